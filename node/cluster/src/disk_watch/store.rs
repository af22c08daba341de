//! The key-value store, as observed by a [`DiskWatch`].

use std::{path::Path, sync::Arc};

use parking_lot::Mutex;
use quorate_raft::{KvBatch, KvError, KvStore};

use super::DiskWatch;

/// A key-value store that is observed, and that can be closed while tasks still refer to it.
#[derive(Debug)]
pub struct WatchedStore {
    inner: Mutex<Option<Arc<dyn KvStore>>>,
    path: Arc<Path>,
    watch: Arc<DiskWatch>,
}

impl DiskWatch {
    /// Returns a store that behaves like `inner`, which is in the directory `path`.
    pub fn store(self: &Arc<Self>, inner: Arc<dyn KvStore>, path: &Path) -> Arc<WatchedStore> {
        Arc::new(WatchedStore { inner: Mutex::new(Some(inner)), path: path.into(), watch: self.clone() })
    }
}

impl WatchedStore {
    /// Releases the files of the store. All later calls fail. Blocks.
    pub fn close(&self) {
        let inner = self.inner.lock().take();
        drop(inner);
    }

    fn run<T>(&self, name: &'static str, call: impl FnOnce(&dyn KvStore) -> Result<T, KvError>) -> Result<T, KvError> {
        let inner = self.inner.lock().clone().ok_or_else(|| KvError("it is closed".to_owned()))?;
        self.watch
            .run(name, self.path.clone(), || call(&*inner))
            .inspect_err(|_| self.watch.0.lock().has_store_error = true)
    }
}

impl KvStore for WatchedStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, KvError> {
        self.run("read", |store| store.get(key))
    }

    fn scan(&self, prefix: &[u8]) -> Result<Vec<(Vec<u8>, Vec<u8>)>, KvError> {
        self.run("read", |store| store.scan(prefix))
    }

    fn write(&self, batch: KvBatch) -> Result<(), KvError> {
        self.run("write", |store| store.write(batch))
    }

    fn flush(&self) -> Result<(), KvError> {
        self.run("sync", KvStore::flush)
    }
}
