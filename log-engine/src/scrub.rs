//! The scrubber: rereads the logs, to find damage before a reader does.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use crate::{
    BackgroundBudget, BackgroundWork, FrameError, Hole, ReadError, SegmentExtent,
    open_logs::OpenLogs,
    read::{Stretch, Walk, WalkSource, open_segment_file},
    shared::Shared,
};
use parking_lot::{Condvar, Mutex};
use quorate_cluster_config::RateLimiter;

/// Bytes read between two checks of the rate.
const CHUNK: u64 = 1 << 20;
/// The time of a read counts toward its pause up to this limit.
const BURST: Duration = Duration::from_millis(50);
/// A segment that is younger than this fraction of the interval waits for the next pass. A scrub would evict it from
/// the page cache while consumers still need it.
const YOUNG_DIVISOR: u32 = 24;

/// The configuration of the scrubber.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScrubOptions {
    /// The maximum read rate in bytes per second, for all logs together.
    pub bytes_per_second: u64,
    /// The shortest time from the start of one pass over all logs to the start of the next.
    pub interval: Duration,
}

/// The result of a pass over one log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScrubReport {
    /// Sealed segments read.
    pub segments: u64,
    /// Bytes read.
    pub bytes: u64,
    /// Damaged ranges found.
    pub damages: u64,
}

/// Counters since the start of the scrubber.
#[derive(Debug, Default)]
pub(crate) struct ScrubCounters {
    passes: AtomicU64,
    bytes: AtomicU64,
    damages: AtomicU64,
}

impl ScrubCounters {
    /// Passes finished, bytes read and damaged ranges found.
    pub(crate) fn read(&self) -> (u64, u64, u64) {
        (self.passes.load(Relaxed), self.bytes.load(Relaxed), self.damages.load(Relaxed))
    }
}

/// Stops the scrubber's thread immediately, even while it waits.
#[derive(Debug, Default)]
struct Stop {
    stopped: Mutex<bool>,
    changed: Condvar,
}

impl Stop {
    /// Waits for `duration`, or until the thread has to stop. Returns whether it has to.
    fn wait(&self, duration: Duration) -> bool {
        let mut stopped = self.stopped.lock();
        self.changed.wait_while_for(&mut stopped, |stopped| !*stopped, duration);
        *stopped
    }
}

/// The scrubber's thread. Dropping this stops it.
#[derive(Debug)]
pub(crate) struct Scrubber(Arc<Stop>);

impl Scrubber {
    pub(crate) fn start(
        options: ScrubOptions,
        logs: Arc<OpenLogs>,
        counters: Arc<ScrubCounters>,
        budget: Arc<BackgroundBudget>,
    ) -> io::Result<Self> {
        let stop = Arc::new(Stop::default());
        let mine = stop.clone();
        std::thread::Builder::new()
            .name("log-scrubber".into())
            .spawn(move || run(options, &logs, &counters, &budget, &mine))?;
        Ok(Self(stop))
    }
}

impl Drop for Scrubber {
    fn drop(&mut self) {
        *self.0.stopped.lock() = true;
        self.0.changed.notify_all();
    }
}

fn run(options: ScrubOptions, logs: &OpenLogs, counters: &ScrubCounters, budget: &BackgroundBudget, stop: &Stop) {
    // Delay the first pass, so that it does not slow down the startup of the node.
    let mut next = options.interval.min(Duration::from_secs(60));
    while !stop.wait(next) {
        let begun = Instant::now();
        let mut rate = RateLimiter::new(BURST);
        let mut pace = |bytes| {
            let now = Instant::now();
            let by_setting = rate.take(bytes, options.bytes_per_second.max(1) as f64, now);
            let by_budget = budget.spend(BackgroundWork::Scrub, bytes, now).unwrap_or(now);
            !stop.wait(by_setting.max(by_budget) - now)
        };
        for log in logs.all() {
            let Some(log) = log.upgrade() else { continue };
            let Some(report) = scrub(&log, options.interval / YOUNG_DIVISOR, &mut pace) else {
                return;
            };
            counters.bytes.fetch_add(report.bytes, Relaxed);
            counters.damages.fetch_add(report.damages, Relaxed);
        }
        counters.passes.fetch_add(1, Relaxed);
        next = options.interval.saturating_sub(begun.elapsed());
    }
}

/// Reads the durable entries of all segments that are at least `age_min` old, and reports damage to the log. Calls
/// `pace` with the number of bytes after each read; stops and returns `None` if `pace` returns false.
pub(crate) fn scrub(log: &Shared, age_min: Duration, pace: &mut dyn FnMut(u64) -> bool) -> Option<ScrubReport> {
    let mut report = ScrubReport::default();
    // Look up the next segment each time: the log may be trimmed or truncated during the scrub.
    let mut next = 0;
    while let Some((stretch, index)) = next_finished(log, next).or_else(|| durable_part(log, next)) {
        if stretch.file.created.get().is_some_and(|created| created.elapsed() < age_min) {
            break;
        }
        next = stretch.extent.number + 1;
        let mut found = damages(log, &stretch, index, &mut |bytes| {
            report.bytes += bytes;
            pace(bytes)
        })?;
        let start = log.lock().start.index;
        found.retain(|hole| !hole.lies_before(start));
        // Ignore damage to a segment that has left the chain.
        let on_chain = next_finished(log, stretch.extent.number)
            .is_some_and(|(same, _)| Arc::ptr_eq(&same.file, &stretch.file) && same.extent == stretch.extent);
        if !stretch.finished && !found.is_empty() && !Arc::ptr_eq(&log.lock().active().file, &stretch.file) {
            // It was sealed or truncated meanwhile, so it is read again.
            next = stretch.extent.number;
            continue;
        }
        // After a failed sync, a log is reopened instead of repaired.
        let counts = if stretch.finished { on_chain } else { log.failure().is_none() };
        if counts && !log.is_closed() {
            report.segments += u64::from(stretch.finished);
            report.damages += found.len() as u64;
            found.into_iter().for_each(|hole| log.report(&stretch.file, hole));
        }
    }
    Some(report)
}

/// The first sealed segment with this number or a later one that is completely on stable storage, and the log index
/// after its last entry.
fn next_finished(log: &Shared, number: u64) -> Option<(Stretch, u64)> {
    let state = log.lock();
    let mut pairs = state.segments.windows(2);
    // A segment's bytes are durable before its successor is.
    let pair = pairs.find(|pair| pair[0].extent.number >= number && pair[1].extent.number <= state.durable.segment)?;
    let file = pair[0].file.clone();
    let extent = pair[0].extent;
    Some((Stretch { file, extent, point: None, finished: true }, pair[1].extent.base_index))
}

/// The part of the active segment that is on stable storage, if it has entries and at least this number, and the log
/// index after them.
fn durable_part(log: &Shared, number: u64) -> Option<(Stretch, u64)> {
    let state = log.lock();
    let active = state.active();
    let end_index = state.durable.through? + 1;
    let extent = SegmentExtent { end: state.durable.position, ..active.extent };
    (extent.number >= number && extent.number == state.durable.segment && end_index > extent.base_index)
        .then(|| (Stretch { file: active.file.clone(), extent, point: None, finished: false }, end_index))
}

/// All damage in one segment whose entries end before `end_index`; `None` if `pace` returns false.
fn damages(log: &Shared, stretch: &Stretch, end_index: u64, pace: &mut dyn FnMut(u64) -> bool) -> Option<Vec<Hole>> {
    let Stretch { file, extent, .. } = stretch;
    let hole = |indexes, error: &ReadError| Hole {
        indexes,
        path: file.path.clone(),
        kind: error.kind(),
        reason: reason(error),
    };
    // Open the file without the cache, or the scrub would evict the segments that readers use.
    let handle = match file.writing() {
        Some(handle) => Ok(handle),
        None => open_segment_file(log, file, extent),
    };
    let handle = match handle {
        Ok(handle) => handle,
        Err(error) if is_damage(&error) => return Some(vec![hole(extent.base_index..end_index, &error)]),
        Err(_) => return Some(Vec::new()),
    };
    // The page cache would hide damage on the disk.
    handle.will_not_need(0..extent.end);
    let mut holes = Vec::new();
    let source = WalkSource { file: &*handle, path: &file.path, extent };
    let mut walk = Walk::new(source, None, Walk::NO_END, log.payload_bytes_max, CHUNK);
    let mut read = 0;
    loop {
        let step = walk.find().and_then(|found| found.map(|found| walk.take(&found)).transpose());
        match step {
            Ok(Some(_)) => {}
            Ok(None) => {
                if walk.index < end_index && holes.is_empty() {
                    let error = walk.damaged(FrameError::Index { expected: end_index, found: walk.index });
                    holes.push(hole(walk.index..end_index, &error));
                }
                break;
            }
            Err(error) => {
                let from = walk.index;
                // If no intact frame follows, everything up to the end is lost.
                let found = walk.resynchronise().unwrap_or(false);
                if is_damage(&error) {
                    holes.push(hole(from..if found { walk.index } else { end_index }, &error));
                }
                if !found {
                    break;
                }
            }
        }
        if walk.position >= read + CHUNK {
            handle.will_not_need(read..walk.position);
            if !pace(walk.position - read) {
                return None;
            }
            read = walk.position;
        }
    }
    handle.will_not_need(read..extent.end);
    pace(extent.end - read).then_some(holes)
}

/// The text of an error without the path.
fn reason(error: &ReadError) -> String {
    match error {
        ReadError::Damaged { position, source, .. } => format!("damaged frame at byte {position}: {source}"),
        ReadError::Segment { reason, .. } => reason.clone(),
        ReadError::Io { source, .. } => source.to_string(),
        ReadError::Outdated { .. } => error.to_string(),
    }
}

/// Returns true if an error means lost or wrong bytes, and not a shortage.
fn is_damage(error: &ReadError) -> bool {
    match error {
        ReadError::Damaged { .. } | ReadError::Segment { .. } => true,
        ReadError::Outdated { .. } => false,
        ReadError::Io { source, .. } => {
            matches!(source.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof)
                || source.raw_os_error() == Some(rustix::io::Errno::IO.raw_os_error())
        }
    }
}

/// After a read has met damage: finds all damage in that segment and records it.
pub(crate) fn report(log: &Shared, stretch: &Stretch, error: &ReadError) {
    if !stretch.finished {
        // A read from disk only touches bytes on stable storage, even in the active segment. So this is damage, too.
        if let ReadError::Damaged { path, index, .. } = error {
            let indexes = *index..index.saturating_add(1);
            log.report(&stretch.file, Hole { indexes, path: path.clone(), kind: error.kind(), reason: reason(error) });
        }
        return;
    }
    let number = stretch.extent.number;
    let known = log.holes().iter().any(|hole| hole.path == stretch.file.path);
    let Some((stretch, end_index)) = next_finished(log, number).filter(|(same, _)| same.extent == stretch.extent)
    else {
        return;
    };
    if known || !is_damage(error) || log.is_closed() {
        return;
    }
    if let Some(found) = damages(log, &stretch, end_index, &mut |_| true) {
        found.into_iter().for_each(|hole| log.report(&stretch.file, hole));
    }
}
