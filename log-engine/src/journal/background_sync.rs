//! The background sync thread. A journal region can be reused once the segments of its rounds are synced.

use std::{
    collections::VecDeque,
    io,
    sync::{
        Arc,
        atomic::{
            AtomicBool, AtomicU64,
            Ordering::{AcqRel, Acquire, Release},
        },
        mpsc::{Receiver, RecvTimeoutError, Sender, channel},
    },
    thread::JoinHandle,
    time::{Duration, Instant},
};

use parking_lot::{Mutex, MutexGuard};

use super::{JournalOptions, contents::Contents};
use crate::{Shortage, segment_file::SegmentFile, shared::Shared, write::Pool};

/// The longest time from one background sync to the next, while there are more.
const STEP_MAX: Duration = Duration::from_millis(5);
/// The number of concurrent syncs, so that a slow disk keeps the pace.
const SYNCS_MAX: usize = 8;

/// The status of a journal, shared between its threads and the engine's statistics.
#[derive(Debug)]
pub(crate) struct JournalStatus {
    /// The first round whose segments may not be synced yet.
    needed_from: AtomicU64,
    /// True if a segment cannot be synced. Its region cannot be reused, and the journal soon runs out of regions.
    is_stuck: AtomicBool,
    /// True if a write or sync of the journal has failed. The file is then left unchanged for the next startup.
    has_failed: AtomicBool,
    /// True from a request to replace the file until the attempt has ended.
    is_replacing: AtomicBool,
    contents: Mutex<Contents>,
}

impl JournalStatus {
    /// The first round whose segments may not be synced yet.
    pub(super) fn needed_from(&self) -> u64 {
        self.needed_from.load(Acquire)
    }

    pub(super) fn fail(&self) {
        self.has_failed.store(true, Release);
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed.load(Acquire)
    }

    /// Returns true if each log must sync its own file, or soon must, until the fault is fixed.
    pub(crate) fn is_out_of_use(&self) -> bool {
        self.has_failed() || self.is_stuck()
    }

    pub(super) fn is_stuck(&self) -> bool {
        self.is_stuck.load(Acquire)
    }

    pub(crate) fn contents(&self) -> MutexGuard<'_, Contents> {
        self.contents.lock()
    }

    /// Returns true if the caller must ask the writer thread to replace the file, and false if another caller has.
    pub(crate) fn claim_replacement(&self) -> bool {
        !self.is_replacing.swap(true, AcqRel)
    }

    pub(super) fn end_replacement(&self) {
        self.is_replacing.store(false, Release);
    }
}

/// A segment that has bytes in the journal.
#[derive(Clone, Debug)]
pub(super) struct DirtySegment {
    pub(super) log: Arc<Shared>,
    pub(super) file: Arc<SegmentFile>,
    /// The position before which these bytes end. A sync for earlier rounds may cover them.
    pub(super) end: u64,
}

impl DirtySegment {
    /// Returns true if the journal's copy of this segment's writes is no longer needed. Syncs the segment if necessary.
    fn is_settled(&self, options: &JournalOptions) -> bool {
        #[cfg(feature = "planted-bugs")]
        if quorate_planted_bugs::PlantedBug::JournalReusedUnsynced.is_planted() {
            return true;
        }
        // Many logs are closed to be removed, and then a sync would be wasted.
        let is_gone = || self.is_gone(options);
        self.file.synced_to() >= self.end || self.log.is_closed() && is_gone() || self.settle() || is_gone()
    }

    /// Syncs the segment if it was not synced since. Returns false if that fails, and poisons the log, unless it is
    /// open and only its buffer has found no space. The buffer stays readable, and is written by a later attempt.
    fn settle(&self) -> bool {
        let settled = self.file.settle();
        if let Err(error) = &settled
            && self.log.failure().is_none()
        {
            let is_full = Shortage::of(error) == Some(Shortage::DiskSpace);
            if !is_full || self.file.has_failed() || self.log.is_closed() {
                self.log.poison(&format!("{}: {error}", self.file.path.display()), is_full);
            }
        }
        self.log.evict_synced(&self.file);
        settled.is_ok()
    }

    /// Returns true if the log was removed. A directory that cannot be read may still be there, and so may one whose
    /// disk is not mounted.
    fn is_gone(&self, options: &JournalOptions) -> bool {
        let found = options.while_mounted(|| self.log.vfs.list(&self.log.directory));
        matches!(found, Ok(Err(error)) if error.kind() == io::ErrorKind::NotFound)
    }
}

/// Rounds whose segments are due for a sync, because their region is full or they are old.
#[derive(Debug)]
pub(super) struct PendingRounds {
    pub(super) touched: Vec<DirtySegment>,
    /// The number of the last round.
    pub(super) last: u64,
    /// The time over which the syncs may be spread.
    pub(super) within: Duration,
}

impl PendingRounds {
    /// Syncs the segments at an even pace, because a thousand consecutive syncs would delay concurrent appends. Stops
    /// pacing as soon as other work arrives, and returns that work.
    fn settle_evenly(
        &self,
        work: &Receiver<Work>,
        pool: &Arc<Pool>,
        options: &Arc<JournalOptions>,
    ) -> Option<Result<Work, RecvTimeoutError>> {
        let step = (self.within / u32::try_from(self.touched.len()).unwrap_or(u32::MAX).max(1)).min(STEP_MAX);
        let mut due = Instant::now();
        let mut came = None;
        let (running, finished) = channel::<()>();
        for touched in self.touched.iter().filter(|touched| touched.file.synced_to() < touched.end) {
            if came.is_none() {
                let waited = work.recv_timeout(due.saturating_duration_since(Instant::now()));
                came = Some(waited).filter(|waited| !matches!(waited, Err(RecvTimeoutError::Timeout)));
                due += step;
            }
            let touched = touched.clone();
            let options = options.clone();
            let running = running.clone();
            pool.spawn(move || {
                touched.is_settled(&options);
                drop((touched, running));
            });
        }
        drop(running);
        finished.recv().ok();
        came
    }
}

#[derive(Debug)]
enum Work {
    Rounds(PendingRounds),
    /// Segments of logs that were closed. Their rounds follow later.
    Closed(Vec<DirtySegment>),
}

/// The background sync thread of one journal.
#[derive(Debug)]
pub(super) struct BackgroundSync {
    /// Bounded by the number of regions and closed logs.
    work: Sender<Work>,
    status: Arc<JournalStatus>,
    thread: JoinHandle<()>,
}

impl BackgroundSync {
    /// Starts the thread.
    pub(super) fn start(options: &JournalOptions) -> io::Result<Self> {
        let (work, receiver) = channel();
        let status = JournalStatus {
            needed_from: AtomicU64::new(1),
            is_stuck: AtomicBool::new(false),
            has_failed: AtomicBool::new(false),
            is_replacing: AtomicBool::new(false),
            contents: Mutex::default(),
        };
        let status = Arc::new(status);
        let shared = status.clone();
        let options = Arc::new(options.clone());
        let thread =
            std::thread::Builder::new().name("log-settler".into()).spawn(move || run(&receiver, &shared, &options))?;
        Ok(Self { work, status, thread })
    }

    pub(super) fn status(&self) -> &Arc<JournalStatus> {
        &self.status
    }

    /// Schedules a sync of the segments of these rounds.
    pub(super) fn settle(&self, rounds: PendingRounds) {
        // The thread exits only after this sender is dropped.
        self.work.send(Work::Rounds(rounds)).ok();
    }

    /// Schedules a sync of segments that receive no more writes. Otherwise their files would stay open until their
    /// rounds are due.
    pub(super) fn close(&self, touched: Vec<DirtySegment>) {
        self.work.send(Work::Closed(touched)).ok();
    }

    /// Waits until all rounds are done, and returns the first one whose segments are not synced.
    pub(super) fn finish(self) -> u64 {
        let Self { work, status, thread } = self;
        drop(work);
        thread.join().ok();
        status.needed_from()
    }
}

fn run(work: &Receiver<Work>, status: &JournalStatus, options: &Arc<JournalOptions>) {
    // If a segment cannot be synced, the next startup needs its rounds and all later ones. Until then, the rounds keep
    // its log in memory, so that it cannot be reopened without the lost bytes.
    let mut unsettled = VecDeque::<PendingRounds>::new();
    let mut closed = Vec::new();
    let mut came = None;
    let pool = Pool::new("log-settler", SYNCS_MAX);
    loop {
        let next = came.take().unwrap_or_else(|| match unsettled.is_empty() && closed.is_empty() {
            true => work.recv().map_err(Into::into),
            false => work.recv_timeout(options.recheck_interval),
        });
        match next {
            Ok(Work::Closed(touched)) => closed.extend(touched),
            Ok(Work::Rounds(mut rounds)) => {
                rounds.touched.append(&mut closed);
                came = rounds.settle_evenly(work, &pool, options);
                unsettled.push_back(rounds);
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        let lists = unsettled.iter_mut().map(|rounds| &mut rounds.touched).chain([&mut closed]);
        lists.for_each(|touched| touched.retain(|touched| !touched.is_settled(options)));
        while let Some(rounds) = unsettled.pop_front_if(|rounds| rounds.touched.is_empty()) {
            status.needed_from.store(rounds.last + 1, Release);
        }
        status.is_stuck.store(!(unsettled.is_empty() && closed.is_empty()), Release);
    }
}
