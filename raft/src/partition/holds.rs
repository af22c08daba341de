//! Keeps purges and compaction from overtaking the readers of a replica that would otherwise have to begin again.

use std::time::Duration;

use parking_lot::Mutex;
use quorate_archive::StartMax;
use tokio::time::Instant;

/// The time for which the entries of a cut are kept, unless their upload begins.
const CUT_HELD_FOR: Duration = Duration::from_secs(5);
/// The time for which records are kept for the key index, unless it makes progress.
const INDEX_HELD_FOR: Duration = Duration::from_secs(10);

/// The entries that uploads and the key index still need, although no consumer reads them from the disk.
///
/// Invariant: every hold expires, so that an unreachable store or an index that cannot be written does not keep a disk
/// full. A hold only saves work: correctness does not depend on it.
///
/// Lock order: `upload` is locked before the applied state is read, and never while that is borrowed.
#[derive(Debug)]
pub struct PurgeHolds {
    /// The entries of the last cut.
    upload: Mutex<Option<Hold<StartMax>>>,
    /// The first offset of a tiered topic whose row is in no file of the key index. Without the records from there on,
    /// a restart would have to index them from the archive, and conditions would wait for the store.
    index: Mutex<Option<Hold<u64>>>,
    /// The time until which no compaction pass should begin.
    passes_held_until: Mutex<Option<Instant>>,
}

#[derive(Clone, Copy, Debug)]
struct Hold<T> {
    start_max: T,
    until: Instant,
}

impl<T> Hold<T> {
    fn new(start_max: T, time: Duration) -> Self {
        Self { start_max, until: Instant::now() + time }
    }

    fn unless_expired(self) -> Option<T> {
        (Instant::now() < self.until).then_some(self.start_max)
    }
}

/// The holds that are in force at one moment.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ActiveHolds {
    /// The latest start of the log that an upload allows.
    pub(super) upload: Option<StartMax>,
    /// The greatest first offset of the log that the key index allows.
    pub(super) index: Option<u64>,
}

impl PurgeHolds {
    /// A replica that starts with records keeps them until its key index, if it has one, has been opened.
    pub(super) fn new(has_records: bool) -> Self {
        Self {
            upload: Mutex::default(),
            index: Mutex::new(has_records.then(|| Hold::new(0, INDEX_HELD_FOR))),
            passes_held_until: Mutex::default(),
        }
    }

    /// Keeps the entries that the last [cut](super::PartitionReplica::cut) needs for this time from now on.
    pub fn keep_cut(&self, time: Duration) {
        if let Some(hold) = &mut *self.upload.lock() {
            hold.until = Instant::now() + time;
        }
    }

    /// Postpones compaction passes for this time from now on, because an upload needs another round.
    pub fn postpone_passes(&self, time: Duration) {
        *self.passes_held_until.lock() = Some(Instant::now() + time);
    }

    pub(super) fn are_passes_postponed(&self) -> bool {
        self.passes_held_until.lock().is_some_and(|until| Instant::now() < until)
    }

    /// Takes a cut, and holds the entries that it needs. `cut` runs under the lock, so that a purge for a later state
    /// finds the hold.
    pub(super) fn hold_cut<C, E>(&self, cut: impl FnOnce() -> Result<(C, StartMax), E>) -> Result<C, E> {
        let mut upload = self.upload.lock();
        let (cut, start_max) = cut()?;
        *upload = Some(Hold::new(start_max, CUT_HELD_FOR));
        Ok(cut)
    }

    /// Keeps the records from `offset` on for the key index.
    pub(super) fn hold_unindexed(&self, offset: u64) {
        *self.index.lock() = Some(Hold::new(offset, INDEX_HELD_FOR));
    }

    pub(super) fn active(&self) -> ActiveHolds {
        let upload = self.upload.lock().and_then(Hold::unless_expired);
        let index = self.index.lock().and_then(Hold::unless_expired);
        ActiveHolds { upload, index }
    }
}
