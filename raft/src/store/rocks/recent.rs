//! An in-memory copy of the writes to the key-value store since its last flush.

use std::collections::BTreeMap;

use crate::store::{KvBatch, KvError};

/// The last value of each key; none for a key that was removed.
type Rows = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// The writes since the last flush: see the parent module. At most one row per key.
#[derive(Debug, Default)]
pub(super) struct Recent {
    rows: Rows,
    /// The error with which RocksDB rejects writes, if it does. Some of the rows are then only in memory.
    refused: Option<KvError>,
}

impl Recent {
    pub(super) fn is_refused(&self) -> bool {
        self.refused.is_some()
    }

    /// Returns the error with which RocksDB rejects writes.
    pub(super) fn reason(&self) -> KvError {
        self.refused.clone().unwrap_or_else(|| KvError("it is not open".to_owned()))
    }

    pub(super) fn refuse(&mut self, error: &KvError) {
        if self.refused.is_none() {
            tracing::error!(%error, "the key-value store is rejecting writes: they are kept in memory only, and a \
                 crash would lose them; check the disk, its free space and the open file limit");
        }
        self.refused = Some(error.clone());
    }

    /// The value of a key, if RocksDB rejects writes and may lack it.
    pub(super) fn refused(&self, key: &[u8]) -> Option<Option<Vec<u8>>> {
        if self.is_refused() { self.rows.get(key).cloned() } else { None }
    }

    /// These rows of RocksDB, ascending, updated with the rows of this prefix that it may lack.
    pub(super) fn over(&self, prefix: &[u8], rows: Vec<(Vec<u8>, Vec<u8>)>) -> Vec<(Vec<u8>, Vec<u8>)> {
        if !self.is_refused() {
            return rows;
        }
        let mut all: Rows = rows.into_iter().map(|(key, value)| (key, Some(value))).collect();
        let newer = self.rows.range(prefix.to_vec()..).take_while(|(key, _)| key.starts_with(prefix));
        all.extend(newer.map(|(key, value)| (key.clone(), value.clone())));
        all.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
    }

    pub(super) fn keep(&mut self, batch: KvBatch) {
        self.rows.extend(batch.puts.into_iter().map(|(key, value)| (key, Some(value))));
        self.rows.extend(batch.deletes.into_iter().map(|key| (key, None)));
    }

    /// Returns true if all that was written is durable.
    pub(super) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Everything, as one batch.
    pub(super) fn as_batch(&self) -> KvBatch {
        self.rows.iter().fold(KvBatch::default(), |batch, (key, value)| match value {
            Some(value) => batch.put(key.clone(), value.clone()),
            None => batch.delete(key.clone()),
        })
    }

    /// Takes out the rows that a flush is about to make durable.
    pub(super) fn begin_flush(&mut self) -> Rows {
        std::mem::take(&mut self.rows)
    }

    /// Restores the rows of a failed flush. Rows written meanwhile are newer.
    pub(super) fn take_back(&mut self, mut before: Rows) {
        before.append(&mut self.rows);
        self.rows = before;
    }

    /// Forgets all rows: RocksDB has them on stable storage.
    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }
}
