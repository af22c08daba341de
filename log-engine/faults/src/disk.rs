//! The test's handle to a simulated disk.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, PoisonError},
    time::Duration,
};

use quorate_log_engine::Vfs;

use crate::{
    fault::Fault,
    filter::{Filter, OperationKind},
    image::Image,
    journal::Journal,
    operation::{FileId, Operation},
    power_cut::PowerCut,
    rules::FaultId,
    state::{Shared, State},
    vfs::DiskVfs,
};

/// How long a test waits for an operation that it has stopped.
const GATE_PATIENCE: Duration = Duration::from_secs(60);

/// A disk in memory. Clones are the same disk; for a copy, see [`Disk::fork`].
///
/// All methods may be called while processes use the disk. Methods with a file's path panic if the file does not exist.
#[derive(Clone, Debug, Default)]
pub struct Disk(Arc<Shared>);

impl Disk {
    /// A disk with these files and their directories, all on stable storage.
    #[must_use]
    pub fn of(contents: &[(PathBuf, Vec<u8>)]) -> Self {
        let mut image = Image::default();
        contents.iter().for_each(|(path, bytes)| image.insert_durably(path, bytes.clone()));
        Self::of_image(image)
    }

    pub(crate) fn of_image(image: Image) -> Self {
        let disk = Self::default();
        disk.0.lock().image = image;
        disk
    }

    /// A copy of the disk, with all unsynced changes. Cheap: bytes are copied when they change. The copy has no
    /// process, journal, fault, closed gate or capacity limit.
    #[must_use]
    pub fn fork(&self) -> Self {
        Self::of_image(self.0.lock().image.clone())
    }

    /// A file system for a new process. Earlier processes are dead: their handles fail.
    #[must_use]
    pub fn vfs(&self) -> Arc<dyn Vfs> {
        let mut state = self.0.lock();
        self.end_epoch(&mut state);
        Arc::new(DiskVfs::new(self.0.clone(), state.epoch))
    }

    fn end_epoch(&self, state: &mut State) {
        state.epoch += 1;
        state.changes = 0;
        state.changes_max = None;
        state.open_files = 0;
        // Wake dead processes that wait at a gate.
        self.0.changed.notify_all();
    }

    /// The number of changes since the last [`Disk::vfs`]. Each sync counts, even if it fails or is ignored.
    #[must_use]
    pub fn changes(&self) -> u64 {
        self.0.lock().changes
    }

    /// Lets the process make this many changes in total, counted as by [`Disk::changes`]. Later changes fail; reads
    /// still work.
    pub fn crash_after(&self, changes: u64) {
        self.0.lock().changes_max = Some(changes);
    }

    /// Kills the process and cuts the power.
    pub fn power_cut(&self, cut: PowerCut) {
        let mut state = self.0.lock();
        let changes = state.changes;
        let changes_max = state.changes_max;
        self.end_epoch(&mut state);
        // Until the next process begins, a test can still ask how many changes the dead one had made.
        state.changes = changes;
        state.changes_max = changes_max;
        state.happen(Operation::PowerCut(cut));
    }

    /// All files, directory by directory.
    #[must_use]
    pub fn paths(&self) -> Vec<PathBuf> {
        self.0.lock().image.live().map(|(path, _)| path.to_path_buf()).collect()
    }

    /// The bytes of a file as a process sees them.
    #[must_use]
    pub fn bytes(&self, path: &Path) -> Vec<u8> {
        let state = self.0.lock();
        state.image.contents(file(&state, path)).live().to_vec()
    }

    /// The number of bytes of a file that a cache was told to drop, by [`VfsFile::will_not_need`]. Bytes named twice
    /// count twice.
    ///
    /// [`VfsFile::will_not_need`]: quorate_log_engine::VfsFile::will_not_need
    #[must_use]
    pub fn bytes_given_up(&self, path: &Path) -> u64 {
        let state = self.0.lock();
        state.given_up.get(&file(&state, path)).copied().unwrap_or_default()
    }

    /// All files and their bytes as a process sees them, directory by directory. Compare two results to see that
    /// nothing changed.
    #[must_use]
    pub fn contents(&self) -> Vec<(PathBuf, Vec<u8>)> {
        self.0.lock().image.all()
    }

    /// Changes a file without the process's knowledge. `damage` is called twice: for the bytes a process sees, and for
    /// those on stable storage. Unsynced writes are applied to the latter afterwards.
    pub fn damage(&self, path: &Path, damage: impl Fn(&mut Vec<u8>)) {
        let mut state = self.0.lock();
        let file = file(&state, path);
        let (live, durable) = state.image.contents(file).damaged(damage);
        state.happen(Operation::Damage { path: path.into(), file, live, durable });
    }

    /// Flips the bits of `mask` in the byte at `position` for good: in the bytes a process sees, on stable storage and
    /// in unsynced writes.
    pub fn flip(&self, path: &Path, position: u64, mask: u8) {
        let mut state = self.0.lock();
        let file = file(&state, path);
        let size = state.image.contents(file).live().len();
        assert!(position < size as u64, "byte {position} of {}, which has {size} bytes", path.display());
        state.happen(Operation::Flip { path: path.into(), file, position, mask });
    }

    /// Removes a file for good, without the process's knowledge.
    pub fn lose(&self, path: &Path) {
        let mut state = self.0.lock();
        file(&state, path);
        state.happen(Operation::Lose { path: path.into() });
    }

    /// Limits the total size of all files; `None`, the default, sets no limit. Existing data stays, even beyond the
    /// limit. Operations that need more room fail with `StorageFull`; a write first writes what fits. Removed files
    /// free their room at once.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.0.lock().capacity_bytes = bytes;
    }

    /// Limits the number of files that the process can have open; `None`, the default, sets no limit. At the limit, the
    /// process cannot open or create files, nor list or sync directories, since that also takes an open file.
    pub fn set_open_files_max(&self, files: Option<usize>) {
        self.0.lock().open_files_max = files;
    }

    /// How many files the process has open.
    #[must_use]
    pub fn open_files(&self) -> usize {
        self.0.lock().open_files
    }

    /// The total size of all files, in bytes.
    #[must_use]
    pub fn bytes_used(&self) -> u64 {
        self.0.lock().image.bytes_used()
    }
}

fn file(state: &State, path: &Path) -> FileId {
    state.image.file(path).unwrap_or_else(|| panic!("{} is not there", path.display()))
}

/// Faults.
impl Disk {
    /// Adds a fault for the matching operations. If several faults strike the same operation, the one added first
    /// counts, but all delays add up. Faults survive processes and power cuts.
    ///
    /// Panics if the fault can never strike.
    pub fn inject(&self, filter: Filter, fault: Fault) -> FaultId {
        self.0.lock().rules.add(filter, fault)
    }

    /// Makes the matching syncs return success without making anything durable.
    pub fn ignore_syncs(&self, filter: Filter) -> FaultId {
        self.inject(filter, Fault::IgnoredSync)
    }

    /// Makes the next sync of a file or a directory fail.
    pub fn fail_next_sync(&self) -> FaultId {
        self.inject(Filter::syncs().nth(0), Fault::Broken)
    }

    /// The number of operations that a fault has struck.
    #[must_use]
    pub fn struck(&self, fault: FaultId) -> u64 {
        self.0.lock().rules.struck(fault)
    }

    /// Ends a fault. Its effects stay.
    pub fn heal(&self, fault: FaultId) {
        self.0.lock().rules.heal(fault);
    }

    /// Ends all faults. Their effects stay.
    pub fn heal_all(&self) {
        self.0.lock().rules.heal_all();
    }
}

/// The journal.
impl Disk {
    /// Starts a [`Journal`] of the disk's changes from now on. Drops an earlier journal.
    pub fn record(&self) {
        let mut state = self.0.lock();
        state.journal = Some(Journal::new(state.image.clone()));
    }

    /// Adds a note to the journal, for example that an append was acknowledged. Does nothing without a journal.
    pub fn note(&self, note: u64) {
        if let Some(journal) = &mut self.0.lock().journal {
            journal.note(note);
        }
    }

    /// Ends the journal and returns it. Panics if none was started.
    #[must_use]
    pub fn stop_recording(&self) -> Journal {
        let Some(journal) = self.0.lock().journal.take() else { panic!("no journal was begun") };
        journal
    }

    /// The disk after a crash that followed exactly `length` operations of a journal. To check many lengths, use
    /// [`Journal::prefixes`], which does not start from the beginning each time.
    #[must_use]
    pub fn replay(journal: &Journal, length: usize, cut: PowerCut) -> Self {
        let disk = Self::of_image(journal.image(length));
        disk.power_cut(cut);
        disk
    }
}

/// Gates.
impl Disk {
    /// Makes operations of this kind wait until the gate is opened or their process is dead.
    pub fn close_gate(&self, kind: OperationKind) {
        self.0.lock().gates.close(kind);
    }

    /// Lets operations of this kind continue.
    pub fn open_gate(&self, kind: OperationKind) {
        self.0.lock().gates.open(kind);
        self.0.changed.notify_all();
    }

    /// Lets all operations continue.
    pub fn open_gates(&self) {
        self.0.lock().gates.open_all();
        self.0.changed.notify_all();
    }

    /// Blocks until an operation of this kind waits at its closed gate. Panics if none does for a minute.
    pub fn wait_at_gate(&self, kind: OperationKind) {
        let waited =
            self.0.changed.wait_timeout_while(self.0.lock(), GATE_PATIENCE, |state| state.gates.waiting(kind) == 0);
        let (state, timeout) = waited.unwrap_or_else(PoisonError::into_inner);
        drop(state);
        assert!(!timeout.timed_out(), "no {kind:?} has come to the gate");
    }

    /// Makes syncs of files wait.
    pub fn close_syncs(&self) {
        self.close_gate(OperationKind::SyncFile);
    }

    /// Makes writes wait.
    pub fn close_writes(&self) {
        self.close_gate(OperationKind::Write);
    }

    /// Blocks until a sync of a file waits at the closed gate.
    pub fn wait_for_sync(&self) {
        self.wait_at_gate(OperationKind::SyncFile);
    }

    /// Blocks until a write waits at the closed gate.
    pub fn wait_for_write(&self) {
        self.wait_at_gate(OperationKind::Write);
    }
}
