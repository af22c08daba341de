//! The state of an open log that is shared by its callers, its writer thread and the maintenance thread.

use std::{
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock,
        atomic::{
            AtomicBool, AtomicU64,
            Ordering::{Acquire, Relaxed, Release},
        },
    },
};

use crate::{
    Hole, LogFailure, Vfs, VfsFile,
    read::{CachedLog, OpenSegments, TailCache},
    segment_file::SegmentFile,
    state::{Durable, State},
    write::{MaintenanceQueue, Recycling},
};
use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard};

/// Known holes kept for each log. A single one already keeps a replica from leading.
const HOLES_MAX: usize = 1_000;

/// The file of a new segment: all zeros, and on stable storage with its name.
#[derive(Debug)]
pub(crate) struct Prepared {
    pub(crate) handle: Arc<dyn VfsFile>,
    pub(crate) written_to: u64,
}

/// The next segment's file, if the maintenance thread has created it.
#[derive(Debug, Default)]
pub(crate) struct Preparation {
    /// True if the log is closed. No file is created after that.
    pub(crate) closed: bool,
    /// Its number and its size. It is closed until the roll, so that a log needs only one file descriptor.
    pub(crate) ready: Option<(u64, u64)>,
}

/// The shared state of one open log.
#[derive(Debug)]
pub(crate) struct Shared {
    /// Unique among all logs that this process has opened.
    pub(crate) id: u64,
    /// The number of its writer thread.
    pub(crate) writer: usize,
    pub(crate) vfs: Arc<dyn Vfs>,
    pub(crate) directory: PathBuf,
    /// The directory relative to the root of its journal, once that is known; `None` if it is elsewhere.
    pub(crate) path_in_journal: OnceLock<Option<Box<[u8]>>>,
    segment_bytes: AtomicU64,
    pub(crate) payload_bytes_max: u64,
    pub(crate) open_segments: Arc<OpenSegments>,
    pub(crate) maintenance: MaintenanceQueue,
    cache: TailCache,
    /// Locked while a file is created.
    pub(crate) preparation: Mutex<Preparation>,
    /// See [`Log::set_recycling`](crate::Log::set_recycling).
    pub(crate) recycles: AtomicBool,
    /// Lock it after `work`, and before `preparation`.
    pub(crate) recycling: Mutex<Recycling>,
    closed: AtomicBool,
    /// Locked for reading during every change of files except appends. [`Shared::close`] locks it for writing.
    work: RwLock<()>,
    state: Mutex<State>,
    failure: OnceLock<LogFailure>,
    holes: Mutex<Vec<Hole>>,
    repairing: Mutex<()>,
    troubles: Arc<AtomicU64>,
    /// The newest segment of which the journal has bytes. Older ones are synced: a new segment begins only then.
    journaled: Mutex<Option<Arc<SegmentFile>>>,
    /// The segment number below which no file is known to exist.
    pub(crate) erased_below: AtomicU64,
}

/// The resources shared by the logs of a node.
#[derive(Clone, Debug)]
pub(crate) struct Common {
    pub(crate) open_segments: Arc<OpenSegments>,
    pub(crate) maintenance: MaintenanceQueue,
    pub(crate) cache: TailCache,
    /// The number of times a log has failed or was found to be damaged.
    pub(crate) troubles: Arc<AtomicU64>,
}

impl CachedLog for Shared {
    fn shrink_tail(&self) {
        let mut state = self.lock();
        let evictable = state.durable.through;
        state.tail.shrink(evictable);
    }
}

impl Shared {
    pub(crate) fn new(
        vfs: Arc<dyn Vfs>,
        segment_bytes: u64,
        payload_bytes_max: u64,
        common: Common,
        writer: usize,
        state: State,
    ) -> Self {
        static IDS: AtomicU64 = AtomicU64::new(0);
        Self {
            id: IDS.fetch_add(1, Relaxed),
            writer,
            vfs,
            directory: state.directory.clone(),
            path_in_journal: OnceLock::new(),
            segment_bytes: AtomicU64::new(segment_bytes),
            payload_bytes_max,
            open_segments: common.open_segments,
            maintenance: common.maintenance,
            cache: common.cache,
            preparation: Mutex::default(),
            recycles: AtomicBool::new(false),
            recycling: Mutex::default(),
            closed: AtomicBool::new(false),
            work: RwLock::default(),
            state: Mutex::new(state),
            failure: OnceLock::new(),
            holes: Mutex::default(),
            repairing: Mutex::default(),
            troubles: common.troubles,
            journaled: Mutex::default(),
            erased_below: AtomicU64::new(0),
        }
    }

    /// The size beyond which the active segment must not grow. Existing segments may be larger.
    pub(crate) fn segment_bytes(&self) -> u64 {
        self.segment_bytes.load(Relaxed)
    }

    pub(crate) fn set_segment_bytes(&self, bytes: u64) {
        self.segment_bytes.store(bytes, Relaxed);
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        // A panic under this lock means a broken invariant: the process is about to exit.
        self.state.lock()
    }

    pub(crate) fn prepare(&self) -> MutexGuard<'_, Preparation> {
        self.preparation.lock()
    }

    pub(crate) fn failure(&self) -> Option<&LogFailure> {
        self.failure.get()
    }

    /// Returns why the log accepts no write: it is poisoned or closed. Keep the state locked from this call until the
    /// write is queued, so that whoever closes the log can wait for it.
    pub(crate) fn write_rejection(&self) -> Option<LogFailure> {
        let closed = || LogFailure { reason: "the log is closed".into(), storage_full: false };
        self.failure().cloned().or_else(|| self.is_closed().then(closed))
    }

    /// Poisons the log permanently. Returns the first failure.
    pub(crate) fn poison(&self, reason: &str, storage_full: bool) -> LogFailure {
        let failure = self.failure.get_or_init(|| LogFailure { reason: reason.into(), storage_full });
        self.troubles.fetch_add(1, Release);
        tracing::error!(%failure, "a log accepts no further writes");
        failure.clone()
    }

    /// Called when everything of `generation` up to this position is on stable storage.
    pub(crate) fn synced(self: &Arc<Self>, generation: u64, through: Option<u64>, segment: u64, position: u64) {
        let mut state = self.lock();
        if state.generation == generation {
            state.durable = Durable { through: state.durable.through.max(through), segment, position };
            let evictable = state.durable.through;
            state.tail.shrink(evictable);
            state.check();
        }
        let visit = state.tail.next_visit();
        drop(state);
        if let Some(position) = visit {
            self.cache.plan_visit(position, Arc::<Self>::downgrade(self));
        }
        self.cache.visit_idle_logs();
    }

    /// Drops the synced bytes of a follower from the page cache, because writing to memory that was just freed is far
    /// cheaper than to memory that the kernel has to find first. A leader keeps them for its consumers, uploads and
    /// lagging followers.
    pub(crate) fn evict_synced(&self, file: &SegmentFile) {
        let Some((bytes, handle)) = file.take_evictable().zip(file.writing()) else { return };
        let state = self.lock();
        let leads = state.vote.is_some_and(|vote| vote.voted_for == state.replica);
        drop(state);
        if !leads {
            handle.will_not_need(bytes);
        }
    }

    /// Permission to change the log's files other than by appending. Hold it for one write and its sync at most. `None`
    /// once the log is closed: another open log may then own the files.
    pub(crate) fn work(&self) -> Option<RwLockReadGuard<'_, ()>> {
        let work = self.work.read();
        (!self.is_closed()).then_some(work)
    }

    /// Stops all work on the log's files, except writes queued already. Once this returns, no other thread changes
    /// them.
    pub(crate) fn close(&self) {
        self.closed.store(true, Release);
        drop(self.work.write());
        // A queued roll still needs the file that is ready.
        self.prepare().closed = true;
        self.open_segments.forget_log(self.id);
    }

    /// Records a file that has bytes in the journal.
    pub(crate) fn note_journaled(&self, file: &Arc<SegmentFile>) {
        *self.journaled.lock() = Some(file.clone());
    }

    /// Syncs the segment whose latest writes are durable only in the journal.
    pub(crate) fn settle(&self) -> io::Result<()> {
        let file = self.journaled.lock().clone();
        file.map_or(Ok(()), |file| file.settle())
    }

    /// Returns the segment of a closed log that may lack bytes which only the journal has.
    pub(crate) fn unsettled(&self) -> Option<Arc<SegmentFile>> {
        let file = self.journaled.lock().clone();
        file.filter(|file| self.is_closed() && file.has_failed())
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed.load(Acquire)
    }

    /// Locked during a repair: a log runs one at a time.
    pub(crate) fn repairing(&self) -> MutexGuard<'_, ()> {
        self.repairing.lock()
    }

    /// Like [`Shared::repairing`]; `None` if a repair is running.
    pub(crate) fn try_repairing(&self) -> Option<MutexGuard<'_, ()>> {
        self.repairing.try_lock()
    }

    /// The known damage. To lock the state too, lock the state first.
    pub(crate) fn holes(&self) -> MutexGuard<'_, Vec<Hole>> {
        self.holes.lock()
    }

    /// Forgets damage to entries from this log index on, which were truncated.
    pub(crate) fn forget_holes_from(&self, index: u64) {
        let mut holes = self.holes();
        holes.retain(|hole| hole.indexes.start < index);
        holes.iter_mut().for_each(|hole| hole.indexes.end = hole.indexes.end.min(index));
    }

    /// Forgets damage to a segment file that was repaired.
    pub(crate) fn forget_holes_of(&self, path: &Path) {
        self.holes().retain(|hole| hole.path != path);
    }

    /// Records damage to a segment file, once. Ignored if the file or the entries no longer belong to an open log.
    pub(crate) fn report(&self, file: &Arc<SegmentFile>, hole: Hole) {
        // Hold both locks, in this order: a trim or repair that follows then finds the hole and removes it.
        let state = self.lock();
        let mut holes = self.holes();
        if self.is_closed() || !state.has_file(file) || hole.lies_before(state.start.index) {
            return;
        }
        if holes.len() < HOLES_MAX
            && !holes.iter().any(|known| (&known.path, &known.indexes) == (&hole.path, &hole.indexes))
        {
            tracing::error!(%hole, "a log is damaged");
            holes.push(hole);
            self.troubles.fetch_add(1, Release);
        }
    }
}
