//! An in-memory key-value store that loses unflushed writes in a simulated crash. Used by tests and test clusters.

use std::{collections::BTreeMap, sync::Arc};

use super::{KvBatch, KvError, KvStore};
use parking_lot::{Condvar, Mutex, MutexGuard};

/// The store of one node. It survives crashes; the handles from [`MemoryStore::mount`] do not.
#[derive(Debug, Default)]
pub struct MemoryStore {
    state: Mutex<State>,
    /// Wakes the flushes that are held.
    released: Condvar,
}

#[derive(Debug, Default)]
struct State {
    life: u64,
    live: BTreeMap<Vec<u8>, Vec<u8>>,
    flushed: BTreeMap<Vec<u8>, Vec<u8>>,
    refuses: bool,
    is_corrupt: bool,
    holds: bool,
}

impl State {
    fn check_intact(&self) -> Result<(), KvError> {
        if self.is_corrupt { Err(KvError("Corruption: block checksum mismatch".into())) } else { Ok(()) }
    }
}

impl MemoryStore {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// A store that works until the next crash.
    #[must_use]
    pub fn mount(self: &Arc<Self>) -> Arc<dyn KvStore> {
        let life = self.state().life;
        Arc::new(Mount { store: self.clone(), life })
    }

    /// Loses what was not flushed.
    pub fn crash(&self) {
        let mut state = self.state();
        state.life += 1;
        state.live = state.flushed.clone();
        self.released.notify_all();
    }

    /// Enables or disables the failure of all writes.
    pub fn refuse(&self, refuses: bool) {
        self.state().refuses = refuses;
    }

    /// Makes all writes and scans report corruption, as RocksDB does, or ends that.
    pub fn corrupt(&self, is_corrupt: bool) {
        self.state().is_corrupt = is_corrupt;
    }

    /// Blocks all flushes until the next crash, or releases them.
    pub fn hold(&self, holds: bool) {
        self.state().holds = holds;
        self.released.notify_all();
    }

    /// Flushes, as the operating system may at any time.
    pub fn flush(&self) {
        let mut state = self.state();
        state.flushed = state.live.clone();
    }
}

#[derive(Debug)]
struct Mount {
    store: Arc<MemoryStore>,
    life: u64,
}

impl Mount {
    fn with<T>(&self, use_it: impl FnOnce(&mut State) -> T) -> Result<T, KvError> {
        let mut state = self.store.state();
        if state.life == self.life { Ok(use_it(&mut state)) } else { Err(KvError("the node has crashed".into())) }
    }
}

impl KvStore for Mount {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, KvError> {
        self.with(|state| state.live.get(key).cloned())
    }

    fn scan(&self, prefix: &[u8]) -> Result<Vec<(Vec<u8>, Vec<u8>)>, KvError> {
        let matches = |(key, _): &(&Vec<u8>, &Vec<u8>)| key.starts_with(prefix);
        self.with(|state| state.check_intact())??;
        self.with(|state| state.live.iter().filter(matches).map(|(key, value)| (key.clone(), value.clone())).collect())
    }

    fn write(&self, batch: KvBatch) -> Result<(), KvError> {
        self.with(|state| {
            state.check_intact()?;
            if state.refuses {
                return Err(KvError("the disk rejected the write".into()));
            }
            state.live.extend(batch.puts);
            batch.deletes.iter().for_each(|key| drop(state.live.remove(key)));
            Ok(())
        })?
    }

    fn flush(&self) -> Result<(), KvError> {
        self.store.released.wait_while(&mut self.store.state(), |state| state.holds && state.life == self.life);
        self.with(|state| state.flushed = state.live.clone())
    }
}
