//! The state that all handles of a disk share, and the checks before each operation.

use std::{
    collections::BTreeMap,
    fmt, io,
    path::Path,
    sync::{Condvar, Mutex, MutexGuard, PoisonError},
    thread,
    time::Duration,
};

use quorate_log_engine::Shortage;

use crate::{
    filter::OperationKind,
    gates::Gates,
    image::Image,
    journal::Journal,
    operation::{FileId, Operation},
    rules::{Rules, Strike},
};

#[derive(Debug, Default)]
pub(crate) struct State {
    /// Grows with each new process and each power cut. Handles of earlier epochs are dead.
    pub(crate) epoch: u64,
    pub(crate) image: Image,
    /// Changes by the current process, and its limit.
    pub(crate) changes: u64,
    pub(crate) changes_max: Option<u64>,
    pub(crate) capacity_bytes: Option<u64>,
    /// Files that the current process has open, and its limit.
    pub(crate) open_files: usize,
    pub(crate) open_files_max: Option<usize>,
    pub(crate) journal: Option<Journal>,
    pub(crate) rules: Rules,
    pub(crate) gates: Gates,
    /// Bytes that a cache was told to drop, for each file.
    pub(crate) given_up: BTreeMap<FileId, u64>,
}

#[derive(Default)]
pub(crate) struct Shared {
    /// Not a `parking_lot` mutex, which can be handed to a waiting thread of a paused node and would then block the
    /// test.
    state: Mutex<State>,
    pub(crate) changed: Condvar,
}

/// The file, or the paths, that an operation affects.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Subject<'a> {
    Path(&'a Path),
    Paths(&'a Path, &'a Path),
    File(FileId),
}

/// Leaves out the contents, which are long.
impl fmt::Debug for Shared {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Shared").finish_non_exhaustive()
    }
}

fn crashed() -> io::Error {
    io::Error::other("crashed")
}

impl State {
    fn may_change(&self) -> io::Result<()> {
        if self.changes_max.is_some_and(|max| self.changes >= max) { Err(crashed()) } else { Ok(()) }
    }

    /// Checks that the process is still alive.
    pub(crate) fn may(&self, kind: OperationKind, epoch: u64) -> io::Result<()> {
        if self.epoch != epoch {
            return Err(crashed());
        }
        if kind.changes_disk() { self.may_change() } else { Ok(()) }
    }

    fn strike(&mut self, kind: OperationKind, subject: Subject<'_>) -> Strike {
        if self.rules.is_empty() {
            return Strike::default();
        }
        let paths = match subject {
            Subject::Path(path) => [path; 2],
            Subject::Paths(from, to) => [from, to],
            Subject::File(file) => [&**self.image.path(file); 2],
        };
        self.rules.strike(kind, paths)
    }

    /// Performs one change by the process, if it is still alive.
    pub(crate) fn perform(&mut self, operation: Operation) -> io::Result<()> {
        self.may_change()?;
        self.changes += 1;
        self.happen(operation);
        Ok(())
    }

    /// Performs a change, by a process or by the test.
    pub(crate) fn happen(&mut self, operation: Operation) {
        self.image.apply(&operation);
        if let Some(journal) = &mut self.journal {
            journal.push(operation);
        }
    }

    /// Checks that the process can open another file or directory.
    pub(crate) fn may_open(&self) -> io::Result<()> {
        if self.open_files_max.is_some_and(|max| self.open_files >= max) { Err(Shortage::Files.into()) } else { Ok(()) }
    }

    /// The free room, in bytes.
    pub(crate) fn room(&self) -> u64 {
        self.capacity_bytes.map_or(u64::MAX, |capacity| capacity.saturating_sub(self.image.bytes_used()))
    }
}

impl Shared {
    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until the operation's gate is open and its delay is over. The caller then applies the returned strike.
    pub(crate) fn enter(
        &self,
        epoch: u64,
        kind: OperationKind,
        subject: Subject<'_>,
    ) -> io::Result<(MutexGuard<'_, State>, Strike)> {
        let mut state = self.lock();
        if state.gates.is_closed(kind) {
            state.gates.arrive(kind);
            self.changed.notify_all();
            let is_held = |state: &mut State| state.gates.is_closed(kind) && state.epoch == epoch;
            state = self.changed.wait_while(state, is_held).unwrap_or_else(PoisonError::into_inner);
            state.gates.leave(kind);
        }
        state.may(kind, epoch)?;
        let strike = state.strike(kind, subject);
        if strike.delay > Duration::ZERO {
            drop(state);
            thread::sleep(strike.delay);
            state = self.lock();
            state.may(kind, epoch)?;
        }
        Ok((state, strike))
    }

    /// Like [`Shared::enter`], for operations that can only fail without effect.
    pub(crate) fn enter_sound(
        &self,
        epoch: u64,
        kind: OperationKind,
        subject: Subject<'_>,
    ) -> io::Result<MutexGuard<'_, State>> {
        let (state, strike) = self.enter(epoch, kind, subject)?;
        strike.fault.and_then(crate::Fault::error).map_or(Ok(state), Err)
    }
}
