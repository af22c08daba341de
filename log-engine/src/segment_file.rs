//! A segment file: its write handle, and the positions up to which it is filled with frames or zeros.

use std::{
    io,
    ops::Range,
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock,
        atomic::{
            AtomicBool, AtomicU64,
            Ordering::{AcqRel, Acquire, Relaxed, Release},
        },
    },
    time::Instant,
};

use crate::{VfsFile, format::FileKind, read::RecordTimes, write::ActiveFile};
use parking_lot::Mutex;

/// A segment file. Only the active segment is open for writing, from the roll to it until the next roll. Sealed
/// segments are read through the node's bounded cache of open files.
#[derive(Debug)]
pub(crate) struct SegmentFile {
    pub(crate) number: u64,
    pub(crate) path: PathBuf,
    /// Set if the file was created since its log was opened.
    pub(crate) created: OnceLock<Instant>,
    writing: Mutex<Option<Arc<ActiveFile>>>,
    /// The byte position up to which the file's blocks are written, with frames or zeros.
    written_to: AtomicU64,
    /// The byte position up to which frames are written.
    end: AtomicU64,
    /// The byte position up to which everything is on stable storage in this file.
    synced_to: AtomicU64,
    /// The byte position up to which the file was evicted from the page cache.
    evicted_to: AtomicU64,
    /// True if bytes were written since the last sync that only the journal has on stable storage.
    journaled: AtomicBool,
    /// The last turn of the journal that included bytes of this file.
    turn: AtomicU64,
    /// Locked during a sync.
    synced: Mutex<Synced>,
    /// The summary of record timestamps, built on demand. Locked during a lookup.
    pub(crate) times: Mutex<RecordTimes>,
}

/// The outcome of a file's syncs so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Synced {
    /// All of them succeeded.
    Sound,
    /// One has failed. The log is poisoned or is about to be.
    Failed,
    /// One has failed while there were journaled bytes: the file may lack them.
    Lost,
}

/// The minimum number of bytes per page cache eviction, so that small writes do not each cost a system call.
const EVICTION_BYTES_MIN: u64 = 1 << 20;
/// The page cache drops whole pages only. A larger one that crosses the end of a range is dropped with the next range.
const PAGE: u64 = 4096;

impl SegmentFile {
    pub(crate) fn planned(directory: &Path, number: u64) -> Arc<Self> {
        let path = FileKind::Segment.path(directory, number);
        Arc::new(Self {
            number,
            path,
            created: OnceLock::new(),
            writing: Mutex::new(None),
            written_to: AtomicU64::new(0),
            end: AtomicU64::new(0),
            synced_to: AtomicU64::new(0),
            evicted_to: AtomicU64::new(0),
            journaled: AtomicBool::new(false),
            turn: AtomicU64::new(0),
            synced: Mutex::new(Synced::Sound),
            times: Mutex::default(),
        })
    }

    /// The handle for writing, and for reading what was just written. `None` unless the segment is active and its file
    /// exists.
    pub(crate) fn writing(&self) -> Option<Arc<dyn VfsFile>> {
        Some(self.writing.lock().clone()?)
    }

    /// Like [`SegmentFile::writing`], for a segment that must be active.
    pub(crate) fn writable(&self) -> io::Result<Arc<ActiveFile>> {
        self.writing.lock().clone().ok_or_else(|| io::Error::other("the segment is not open for writing"))
    }

    /// Called when the file exists and can be written.
    pub(crate) fn begin(&self, handle: Arc<dyn VfsFile>, written_to: u64) {
        self.written_to.store(written_to, Relaxed);
        *self.writing.lock() = Some(ActiveFile::new(handle));
    }

    /// Syncs the file.
    ///
    /// The kernel reports a failure to only one sync, and the next one succeeds even though bytes are lost. Syncs are
    /// therefore serialized, and all syncs after a failed one also fail.
    pub(crate) fn sync(&self) -> io::Result<()> {
        self.sync_through(&*self.writable()?)
    }

    fn sync_through(&self, handle: &ActiveFile) -> io::Result<()> {
        let mut synced = self.synced.lock();
        match *synced {
            Synced::Sound => {}
            Synced::Failed => return Err(io::Error::other("an earlier sync has failed")),
            Synced::Lost => {
                let reason = "an earlier sync has failed; the journal must be replayed into the file";
                return Err(io::Error::other(reason));
            }
        }
        // Before the sync: it may miss bytes that are written meanwhile.
        let journaled = self.journaled.swap(false, AcqRel);
        let end = self.end.load(Acquire);
        // Unlike a failed sync, a failed write loses nothing, and can be repeated.
        handle.flush().inspect_err(|_| self.set_journaled())?;
        match handle.file().sync_data() {
            Ok(()) => _ = self.synced_to.fetch_max(end, Release),
            Err(error) => {
                *synced = if journaled { Synced::Lost } else { Synced::Failed };
                return Err(error);
            }
        }
        Ok(())
    }

    /// Syncs the file if the journal has bytes that the file may lack. Does nothing for a segment that is sealed,
    /// because it was synced at the roll.
    pub(crate) fn settle(&self) -> io::Result<()> {
        // Under the lock, because a running sync has cleared the flag, and may still fail.
        let synced = self.synced.lock();
        let settled = *synced != Synced::Lost && !self.journaled.load(Acquire);
        drop(synced);
        // Get the handle only once: the writer thread may seal the segment concurrently, which is not a failure.
        let Some(handle) = self.writing.lock().clone().filter(|_| !settled) else { return Ok(()) };
        self.sync_through(&handle)
    }

    /// Returns true if a sync has failed while the segment is active. Only a replay of the journal can settle it.
    pub(crate) fn has_failed(&self) -> bool {
        self.writing().is_some() && *self.synced.lock() != Synced::Sound
    }

    /// Called after a write that goes through the journal.
    pub(crate) fn set_journaled(&self) {
        self.journaled.store(true, Release);
    }

    /// Records that the journal includes bytes of this file. Returns true if they are the first of this turn.
    pub(crate) fn joins(&self, turn: u64) -> bool {
        self.turn.swap(turn, Relaxed) != turn
    }

    /// Called when the segment accepts no more writes.
    pub(crate) fn finish(&self) {
        *self.writing.lock() = None;
    }

    pub(crate) fn written_to(&self) -> u64 {
        self.written_to.load(Relaxed)
    }

    pub(crate) fn end(&self) -> u64 {
        self.end.load(Acquire)
    }

    pub(crate) fn synced_to(&self) -> u64 {
        self.synced_to.load(Acquire)
    }

    /// Returns the synced bytes that no earlier call has returned, if there are enough to justify a system call.
    pub(crate) fn take_evictable(&self) -> Option<Range<u64>> {
        let from = self.evicted_to.load(Relaxed);
        let to = self.synced_to() / PAGE * PAGE;
        // Two syncs may race here. Only one of them evicts.
        let is_due = to >= from + EVICTION_BYTES_MIN;
        (is_due && self.evicted_to.compare_exchange(from, to, Relaxed, Relaxed).is_ok()).then_some(from..to)
    }

    /// Records a write of frames up to `end`, and of zeros up to `written_to`.
    pub(crate) fn wrote(&self, end: u64, written_to: u64) {
        self.end.fetch_max(end, Release);
        self.written_to.fetch_max(written_to, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    /// A file whose first sync fails. As on a real system, the later ones succeed.
    #[derive(Debug, Default)]
    struct FailsOnce(AtomicBool);

    impl VfsFile for FailsOnce {
        fn write_all_at(&self, _: &[io::IoSlice<'_>], _: u64) -> io::Result<()> {
            Ok(())
        }

        fn read_at(&self, _: &mut [u8], _: u64) -> io::Result<usize> {
            Ok(0)
        }

        fn sync_data(&self) -> io::Result<()> {
            if self.0.swap(true, Relaxed) { Ok(()) } else { Err(io::Error::other("broken")) }
        }

        fn size(&self) -> io::Result<u64> {
            Ok(0)
        }

        fn truncate(&self, _: u64) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn no_sync_succeeds_after_one_that_has_failed() {
        for journaled in [false, true] {
            let file = SegmentFile::planned(Path::new("/log"), 0);
            file.begin(Arc::new(FailsOnce::default()), 0);
            if journaled {
                file.set_journaled();
            }
            file.sync().unwrap_err();
            file.sync().unwrap_err();
            assert_eq!(file.settle().is_err(), journaled, "only then the journal has what the file lacks");
            // The writer thread may write more before it sees the failure.
            file.set_journaled();
            file.settle().unwrap_err();
            file.sync().unwrap_err();
        }
    }
}
