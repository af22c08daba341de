//! Observes the node's use of its storage: the operations in progress, the duration of syncs, and errors of the
//! key-value store.
//!
//! Reading the observations touches no disk, and takes no lock that is held during I/O.

mod store;
mod vfs;

use std::{
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

pub use store::WatchedStore;

/// The observations of one node's storage.
#[derive(Debug, Default)]
pub struct DiskWatch(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The number of samples so far. Ages are counted in samples, so that the time of a paused process does not count.
    samples: u32,
    /// One slot for each thread that is using the storage.
    running: Vec<Option<Operation>>,
    longest_sync: Option<Duration>,
    has_store_error: bool,
}

/// An operation in progress.
#[derive(Clone, Debug)]
pub(crate) struct Operation {
    pub(crate) name: &'static str,
    pub(crate) path: Arc<Path>,
    began: u32,
}

/// The observations since the previous sample.
#[derive(Debug)]
pub(crate) struct Sample {
    /// The oldest operation in progress, and the number of whole intervals between samples that it has lasted.
    pub(crate) oldest: Option<(Operation, u32)>,
    /// The longest successful sync of a file, if there was any.
    pub(crate) longest_sync: Option<Duration>,
    pub(crate) has_store_error: bool,
}

/// Frees the slot of an operation, however that ends.
struct Running<'a> {
    watch: &'a DiskWatch,
    slot: usize,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.watch.0.lock().running[self.slot] = None;
    }
}

impl DiskWatch {
    fn run<T>(&self, name: &'static str, path: Arc<Path>, operation: impl FnOnce() -> T) -> T {
        let mut state = self.0.lock();
        let slot = state.running.iter().position(Option::is_none).unwrap_or_else(|| {
            state.running.push(None);
            state.running.len() - 1
        });
        state.running[slot] = Some(Operation { name, path, began: state.samples });
        drop(state);
        let _running = Running { watch: self, slot };
        operation()
    }

    fn sync<E>(&self, path: Arc<Path>, sync: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        let began = Instant::now();
        self.run("sync", path, sync)?;
        let took = began.elapsed();
        let mut state = self.0.lock();
        state.longest_sync = state.longest_sync.max(Some(took));
        Ok(())
    }

    pub(crate) fn sample(&self) -> Sample {
        let mut state = self.0.lock();
        let aged = state
            .running
            .iter()
            .flatten()
            .map(|operation| (operation.clone(), state.samples.wrapping_sub(operation.began)));
        let oldest = aged.max_by_key(|(_, age)| *age);
        state.samples = state.samples.wrapping_add(1);
        Sample {
            oldest,
            longest_sync: state.longest_sync.take(),
            has_store_error: std::mem::take(&mut state.has_store_error),
        }
    }
}
