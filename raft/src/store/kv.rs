//! The key-value store trait. Tests replace the store to inject faults.

use std::fmt::Debug;

use quorate_log_engine::{FailureKind, Shortage};

/// An error of the key-value store, with the store's own message.
#[derive(Clone, Debug, thiserror::Error)]
#[error("key-value store: {0}")]
pub struct KvError(pub String);

impl KvError {
    /// Returns the exhausted resource, disk space or open files, if that is the cause. The same call may succeed later.
    #[must_use]
    pub fn shortage(&self) -> Option<Shortage> {
        Shortage::from_message(&self.0)
    }

    /// Returns the cause. RocksDB reports it only as text, and also speaks of corruption if files are missing,
    /// unreadable or of a newer format.
    #[must_use]
    pub fn kind(&self) -> FailureKind {
        let doubts = ["IO error", "No such file", "Permission denied", "nsupported", "nknown"];
        if self.0.starts_with("Corruption: ") && !doubts.iter().any(|doubt| self.0.contains(doubt)) {
            return FailureKind::Corrupt;
        }
        self.shortage().map_or(FailureKind::Other, FailureKind::Shortage)
    }

    /// Returns true if the error proves that the store is corrupt.
    #[must_use]
    pub fn is_corruption(&self) -> bool {
        self.kind() == FailureKind::Corrupt
    }
}

/// An atomic batch of writes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KvBatch {
    /// Keys to set.
    pub puts: Vec<(Vec<u8>, Vec<u8>)>,
    /// Keys to remove.
    pub deletes: Vec<Vec<u8>>,
}

impl KvBatch {
    /// Sets a key.
    #[must_use]
    pub fn put(mut self, key: Vec<u8>, value: Vec<u8>) -> Self {
        self.puts.push((key, value));
        self
    }

    /// Removes a key.
    #[must_use]
    pub fn delete(mut self, key: Vec<u8>) -> Self {
        self.deletes.push(key);
        self
    }
}

/// An ordered map of byte strings. Calls block.
pub trait KvStore: Debug + Send + Sync + 'static {
    /// The value of a key.
    ///
    /// # Errors
    /// See [`KvError`].
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, KvError>;

    /// All keys with this prefix and their values, ascending.
    ///
    /// # Errors
    /// See [`KvError`].
    #[expect(clippy::type_complexity, reason = "a list of pairs says it best")]
    fn scan(&self, prefix: &[u8]) -> Result<Vec<(Vec<u8>, Vec<u8>)>, KvError>;

    /// Writes a batch. It can be read immediately; a crash may lose it, and every later one with it, until
    /// [`KvStore::flush`] returns.
    ///
    /// # Errors
    /// See [`KvError`].
    fn write(&self, batch: KvBatch) -> Result<(), KvError>;

    /// Syncs all batches written so far to stable storage.
    ///
    /// # Errors
    /// See [`KvError`].
    fn flush(&self) -> Result<(), KvError>;
}
