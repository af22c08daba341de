//! An open log: appends, votes, truncations and reads. No call waits for the disk, with one exception: truncating to an
//! entry that is no longer in memory reads the frame headers near it.

mod erasure;
mod reads;
mod segments;
mod times;

pub use reads::{ReadPlan, ReadStart};
pub use segments::SegmentInfo;

use std::{ops::RangeInclusive, path::Path, sync::Arc};

use bytes::{Bytes, BytesMut};

use crate::{
    BackgroundBudget, Completion, Frame, FrameKind, Hole, IndexFile, LogEngine, LogFailure, LogStart, OpenError,
    Opened, Recovery, SEGMENT_HEADER_SIZE, ScrubReport, Vfs, Vote,
    format::BATCH_FRAME_SIZE_MIN,
    recover, scrub,
    segment_file::SegmentFile,
    shared::Shared,
    state::{NewSegment, Segment, State},
    write::{Job, MaintenanceJob, Mark, Roll, WriteJob, checkpoint_state},
};

#[cfg(feature = "planted-bugs")]
fn unless_told_early(done: Completion) -> Completion {
    if !quorate_planted_bugs::PlantedBug::VoteBeforeSync.is_planted() {
        return done;
    }
    done(Ok(()));
    Box::new(|_| ())
}

/// Options for opening a log.
#[derive(Clone, Debug)]
pub struct LogOptions {
    /// The replica the log belongs to. The log of another replica is rejected.
    pub replica: u64,
    /// The id of the cluster the replica belongs to. The log of another cluster is rejected.
    pub owner: u128,
    /// A segment is sealed before it grows beyond this many bytes.
    pub segment_bytes: u64,
    /// The longest payload of a frame.
    pub payload_bytes_max: u64,
    /// True if the log was created before. If so, a missing log is an error; otherwise a new one is created.
    pub must_exist: bool,
    /// A log index known to be on stable storage and never truncated again (in Raft: committed). The open fails if the
    /// log ends before it. Recovery does not start at a checkpoint beyond it, if there is an older one.
    pub settled_through: Option<u64>,
}

/// An open log. Dropping it stops all background work on its files, except writes that are queued already.
pub struct Log {
    shared: Arc<Shared>,
    /// Keeps the engine's threads running while the log is open.
    engine: Arc<LogEngine>,
}

impl std::fmt::Debug for Log {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Log").field("shared", &self.shared).finish_non_exhaustive()
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        self.shared.close();
        self.engine.writers().close(&self.shared);
    }
}

impl Log {
    pub(crate) fn new(shared: Arc<Shared>, engine: Arc<LogEngine>) -> Self {
        engine.logs().add(&shared);
        Self { shared, engine }
    }

    /// Opens or creates the log in `directory`. Blocks. Recovery passes the log's contents to `recovery`. A
    /// previous instance of the log is [closed](LogEngine::close_log) first.
    ///
    /// # Errors
    /// See [`OpenError`]. A rejected log is unchanged, unless the file system failed.
    pub fn open(
        engine: &Arc<LogEngine>,
        vfs: Arc<dyn Vfs>,
        directory: &Path,
        options: &LogOptions,
        recovery: &mut dyn Recovery,
    ) -> Result<Opened, OpenError> {
        recover::open(engine, vfs, directory, options, recovery)
    }

    /// See [`LogEngine::background`].
    #[must_use]
    pub fn background(&self) -> &BackgroundBudget {
        self.engine.background()
    }

    /// One past the last log index.
    #[must_use]
    pub fn next_index(&self) -> u64 {
        self.shared.lock().next_index
    }

    /// The partition's end offset after the last entry.
    #[must_use]
    pub fn end_offset(&self) -> u64 {
        self.shared.lock().end_offset
    }

    /// The greatest log index on stable storage.
    #[must_use]
    pub fn durable_through(&self) -> Option<u64> {
        self.shared.lock().durable.through
    }

    /// Returns the start of the log. Entries before it were trimmed.
    #[must_use]
    pub fn start(&self) -> LogStart {
        self.shared.lock().start
    }

    /// All known damage, in the order it was found.
    #[must_use]
    pub fn holes(&self) -> Vec<Hole> {
        self.shared.holes().clone()
    }

    /// The term of the entry at this log index; `None` if the log does not have it. The last trimmed entry's term is
    /// still known.
    #[must_use]
    pub fn term_of(&self, index: u64) -> Option<u64> {
        self.shared.lock().term_of(index)
    }

    /// The last vote saved, whether it is on stable storage yet or not.
    #[must_use]
    pub fn vote(&self) -> Option<Vote> {
        self.shared.lock().vote
    }

    /// The failure that poisoned the log, if any.
    #[must_use]
    pub fn failure(&self) -> Option<LogFailure> {
        self.shared.failure().cloned()
    }

    /// The first entry, each term's first entry and the last entry within the range, as (term, index).
    #[must_use]
    pub fn term_starts(&self, range: RangeInclusive<u64>) -> Vec<(u64, u64)> {
        let state = self.shared.lock();
        let (first, last) = range.into_inner();
        let mut starts: Vec<(u64, u64)> = Vec::new();
        starts.extend(state.term_of(first).map(|term| (term, first)));
        starts.extend(
            state.terms.iter().filter(|start| start.index > first && start.index < last).map(|s| (s.term, s.index)),
        );
        starts.extend(state.term_of(last).filter(|_| last > first).map(|term| (term, last)));
        starts
    }

    /// Appends entries. Their log indexes must follow each other, from [`Log::next_index`] on. The entries can be read
    /// immediately; `done` is called when they are on stable storage.
    ///
    /// Returns the first log index of each segment that this append started, so that the caller can write a checkpoint
    /// for it.
    pub fn append(&self, frames: Vec<Frame>, done: Completion) -> Vec<u64> {
        let mut state = self.shared.lock();
        if let Some(failure) = self.shared.write_rejection() {
            // `done` may call this log again, so release the lock first.
            drop(state);
            done(Err(failure));
            return Vec::new();
        }
        let mut begun = Vec::new();
        let mut heads = BytesMut::with_capacity(frames.len() * BATCH_FRAME_SIZE_MIN);
        let mut parts = Vec::with_capacity(frames.len() * 2);
        let mut position = state.active().extent.end;
        for frame in frames {
            let end = state.active().extent.end;
            let is_full = end + frame.disk_size() > self.shared.segment_bytes();
            let is_too_far = frame.kind != FrameKind::Skip
                && frame.stamp.is_some_and(|stamp| state.active().is_beyond_index(stamp.base_offset));
            if end > SEGMENT_HEADER_SIZE as u64 && (is_full || is_too_far) {
                self.write(&state, position, std::mem::take(&mut parts), None);
                begun.push(self.roll(&mut state, Vec::new()));
                position = state.active().extent.end;
            }
            state.push(frame, &mut heads, &mut parts);
        }
        self.write(&state, position, parts, Some(done));
        if !state.next_prepared && state.active().extent.end >= self.shared.segment_bytes() / 2 {
            state.next_prepared = true;
            let log = self.shared.clone();
            let number = state.next_number;
            self.shared.maintenance.push(MaintenanceJob::Prepare { log, number });
        }
        state.check();
        begun
    }

    /// Saves a vote, in order with the appends. `done` is called when the vote is on stable storage.
    pub fn save_vote(&self, vote: Vote, done: Completion) {
        #[cfg(feature = "planted-bugs")]
        let done = unless_told_early(done);
        let mut state = self.shared.lock();
        if let Some(failure) = self.shared.write_rejection() {
            // `done` may call this log again, so release the lock first.
            drop(state);
            return done(Err(failure));
        }
        state.vote = Some(vote);
        state.unmarked = true;
        let position = state.active().extent.end;
        let bytes = state.push_vote();
        self.write(&state, position, vec![bytes], Some(done));
    }

    /// Writes a durable mark if everything in the log is synced and no later frame records that yet. Without the mark,
    /// recovery would mistake later damage to the last entries for a torn tail. Call it about once a second.
    pub fn mark_if_idle(&self) {
        let mut state = self.shared.lock();
        let number = state.active().extent.number;
        let end = state.active().extent.end;
        let synced = state.durable.segment == number && state.durable.position == end;
        if state.unmarked && synced && state.vote.is_some() && self.shared.write_rejection().is_none() {
            state.unmarked = false;
            let bytes = state.push_vote();
            self.write(&state, end, vec![bytes], None);
        }
    }

    /// Saves the caller's state as it was before the entry `base_index`, the first of a segment. A later recovery can
    /// then start at that segment. Does nothing if the segment is gone. Written in the background; if that fails,
    /// recovery starts at an older checkpoint.
    pub fn checkpoint(&self, base_index: u64, state: Bytes) {
        if let Some(checkpoint) = self.shared.lock().checkpoint(base_index, state) {
            self.shared.maintenance.push(MaintenanceJob::Checkpoint { log: self.shared.clone(), checkpoint });
        }
    }

    /// The newest checkpoint on stable storage at or before `next_index`: the log index of the first entry that its
    /// state does not include, and the state. Blocks.
    #[must_use]
    pub fn last_checkpoint(&self, next_index: u64) -> Option<(u64, Bytes)> {
        self.checkpoints(next_index).find_map(Result::ok)
    }

    /// Reads the checkpoints at or before `next_index`, newest first. Damaged ones are left out, and unreadable ones
    /// are errors. Blocks.
    pub fn checkpoints(&self, next_index: u64) -> impl Iterator<Item = Result<(u64, Bytes), OpenError>> {
        let mut candidates: Vec<Segment> = self.shared.lock().segments.clone();
        candidates.retain(|segment| segment.checkpointed && segment.extent.base_index <= next_index);
        candidates.into_iter().rev().filter_map(|segment| match checkpoint_state(&self.shared, &segment.extent) {
            Ok(state) => Some(Ok((segment.extent.base_index, state?))),
            Err(source) => Some(Err(OpenError::Io { path: self.shared.directory.clone(), source })),
        })
    }

    /// Truncates the log after `last` (all of it, if `None`); later appends continue from there. Returns the first log
    /// index of the new segment, or `None` if there was nothing to truncate.
    ///
    /// The truncated bytes stay in their file. A new segment begins, whose header holds the end of its predecessor, the
    /// vote and the start of the log. So no crash can lose the vote or the start.
    ///
    /// # Errors
    /// If the position of `last` had to be read from disk and the read failed. The log is then poisoned.
    ///
    /// # Panics
    /// If `last` is before the start of the log.
    pub fn truncate_after(&self, last: Option<u64>) -> Result<Option<u64>, LogFailure> {
        let mut state = self.shared.lock();
        if let Some(failure) = self.shared.write_rejection() {
            return Err(failure);
        }
        let from = last.map_or(0, |last| last + 1);
        if from >= state.next_index {
            return Ok(None);
        }
        assert!(from >= state.start.index, "trimmed entries cannot be truncated");
        // Keep the segment in which the log starts, too: recovery may have no other segment to start at.
        let gone_from = from.max(state.start.index + 1);
        let keep = state.segments.partition_point(|segment| segment.extent.base_index < gone_from);
        // The tail cache may still hold trimmed entries, so look in it only for entries of the last kept segment.
        let first = state.segments[keep - 1].extent.base_index;
        let (end, offset) = match last.filter(|last| *last >= first).and_then(|last| state.tail.get(last)) {
            Some((frame, end)) => (*end, frame.next_offset),
            None => self
                .end_before(&state, keep - 1, from)
                .map_err(|error| self.shared.poison(&error.to_string(), error.shortage().is_some()))?,
        };
        let dropped = state.truncate_from(from, keep, end, offset);
        self.shared.forget_holes_from(from);
        let base_index = self.roll(&mut state, dropped);
        state.check();
        Ok(Some(base_index))
    }

    /// Trims the entries before `start.index`. `done` is called when the new start is on stable storage. Only then are
    /// files removed, in the background: those of whole segments that recovery does not need. Does nothing if the log
    /// starts there or later already.
    ///
    /// # Panics
    /// If `start` is beyond the end of the log or its term differs from the log's.
    pub fn trim_prefix(&self, start: LogStart, done: Completion) {
        let mut state = self.shared.lock();
        if let Some(failure) = self.shared.write_rejection() {
            drop(state);
            return done(Err(failure));
        }
        if start.index <= state.start.index {
            drop(state);
            return done(Ok(()));
        }
        assert!(start.index <= state.next_index, "a trim stays within the log");
        assert_eq!(
            state.term_of(start.index - 1),
            Some(start.term),
            "a trim specifies the term of the last entry it removes"
        );
        state.trim(start.index, start.offset);
        self.shared.holes().retain(|hole| !hole.lies_before(start.index));
        let position = state.active().extent.end;
        let bytes = state.push_start();
        state.unmarked = true;
        let log = self.shared.clone();
        let then_remove: Completion = Box::new(move |result| {
            if result.is_ok() {
                let mut state = log.lock();
                // The log may have been restarted at an earlier index since.
                state.durable_start = state.durable_start.max(start.index).min(state.start.index);
                drop(state);
                log.maintenance.push(MaintenanceJob::Trim { log: log.clone() });
            }
            done(result);
        });
        self.write(&state, position, vec![bytes], Some(then_remove));
        state.check();
    }

    /// Discards the whole log and continues at `start`, with the caller's `state` before it. A replica does this after
    /// it has installed a snapshot. The vote stays. `done` is called when the new log is on stable storage; a crash
    /// before that brings the old log back.
    pub fn restart_at(&self, start: LogStart, state: Bytes, done: Completion) {
        let mut log_state = self.shared.lock();
        if let Some(failure) = self.shared.write_rejection() {
            drop(log_state);
            return done(Err(failure));
        }
        let dropped = log_state.segments.iter().map(|segment| segment.file.clone()).collect();
        let NewSegment { file, header, base_index } = log_state.restart(start);
        self.shared.holes().clear();
        let checkpoint = log_state.checkpoint(base_index, state);
        let log = self.shared.clone();
        let mark = Self::mark(&log_state);
        let roll = Roll { log, file, header, mark, finished: Vec::new(), dropped, index: None, checkpoint };
        self.submit(Job::Roll(Box::new(roll)));
        let position = log_state.active().extent.end;
        self.write(&log_state, position, Vec::new(), Some(done));
        log_state.check();
    }

    pub(crate) fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }

    pub(crate) fn remove_trimmed(&self) {
        // A node opens thousands of logs at once, so jobs that have nothing to do would fill the queue.
        if self.shared.lock().has_trimmed_segments() {
            self.shared.maintenance.push(MaintenanceJob::Trim { log: self.shared.clone() });
        }
    }

    /// Rereads all durable entries at full speed. Damage is counted in the report and added to [`Log::holes`]. Blocks.
    #[must_use]
    pub fn scrub(&self) -> ScrubReport {
        scrub::scrub(&self.shared, std::time::Duration::ZERO, &mut |_| true).unwrap_or_default()
    }

    /// Calls `done` once all writes queued so far are done.
    pub fn barrier(&self, done: impl FnOnce() + Send + 'static) {
        self.submit(Job::Barrier { log: self.shared.id, done: Box::new(done) });
    }

    fn submit(&self, job: Job) {
        self.engine.writers().push(&self.shared, job);
    }

    fn mark(state: &State) -> Mark {
        Mark { generation: state.generation, through: state.next_index.checked_sub(1) }
    }

    fn write(&self, state: &State, position: u64, parts: Vec<Bytes>, done: Option<Completion>) {
        if parts.is_empty() && done.is_none() {
            return;
        }
        let log = self.shared.clone();
        let file = state.active().file.clone();
        let mark = Self::mark(state);
        self.submit(Job::Write(WriteJob { log, file, position, parts, mark, done }));
    }

    /// Starts a new segment at the end of the log and returns its first log index. `dropped` are the segments that a
    /// truncation removed from the chain.
    fn roll(&self, state: &mut State, dropped: Vec<Arc<SegmentFile>>) -> u64 {
        let sealed = state.active().clone();
        // After a truncation, the index in memory may belong to a dropped segment.
        let index = dropped.is_empty().then(|| IndexFile {
            segment: sealed.extent.number,
            segment_checksum: sealed.extent.head_checksum,
            index: std::mem::take(&mut state.index),
        });
        let NewSegment { file, header, base_index } = state.roll();
        let log = self.shared.clone();
        let mark = Self::mark(state);
        let finished = vec![sealed.file];
        let roll = Roll { log, file, header, mark, finished, dropped, index, checkpoint: None };
        self.submit(Job::Roll(Box::new(roll)));
        base_index
    }
}
