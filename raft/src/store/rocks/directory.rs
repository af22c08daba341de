//! The directory of a store. RocksDB creates and deletes files by path, also in the background and when it closes, so
//! it gets a path that keeps its meaning.

use std::{collections::BTreeSet, fs, io, path::Path};

use parking_lot::Mutex;
use quorate_log_engine::{DirectoryId, PinnedDirectory};

use crate::KvError;

/// The stores of this process. Within one process, the lock of RocksDB only compares paths.
static IN_USE: Mutex<BTreeSet<DirectoryId>> = Mutex::new(BTreeSet::new());

#[derive(Debug)]
pub(super) struct StoreDirectory {
    pinned: PinnedDirectory,
    id: DirectoryId,
}

impl StoreDirectory {
    pub(super) fn open(path: &Path) -> Result<Self, KvError> {
        let failed = |error: io::Error| KvError(format!("{}: {error}", path.display()));
        fs::create_dir_all(path).map_err(failed)?;
        let pinned = PinnedDirectory::open(path).map_err(failed)?;
        let id = pinned.id().map_err(failed)?;
        if !IN_USE.lock().insert(id) {
            return Err(failed(io::Error::other("it is already open")));
        }
        Ok(Self { pinned, id })
    }

    /// Returns the path to use, unless another directory has taken the place of this one.
    pub(super) fn path(&self) -> Result<&Path, KvError> {
        self.pinned.check().map_err(|error| KvError(error.to_string()))
    }

    /// Returns true if the path that RocksDB uses leads to another directory.
    pub(super) fn is_lost(&self) -> bool {
        self.pinned.stable_path() == self.pinned.path() && self.pinned.check().is_err()
    }

    /// Makes an error name the path that the operator knows.
    pub(super) fn explain(&self, error: KvError) -> KvError {
        KvError(error.0.replace(&*self.pinned.stable_path().to_string_lossy(), &self.pinned.path().to_string_lossy()))
    }
}

impl Drop for StoreDirectory {
    fn drop(&mut self) {
        IN_USE.lock().remove(&self.id);
    }
}
