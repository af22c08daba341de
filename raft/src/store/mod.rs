//! Small key-value state: the store trait, its RocksDB implementation, and one module per key family.

mod committed;
mod kv;
mod memory;
mod replica_record;
mod retry;
mod rocks;

pub(crate) use committed::CommittedMarks;
pub use kv::{KvBatch, KvError, KvStore};
pub use memory::MemoryStore;
pub use replica_record::{ReplicaPhase, ReplicaRecord, ReplicaRecords};
pub(crate) use retry::retry_on_shortage;
pub use rocks::RocksStore;

/// Key families, the first byte of every key.
pub(crate) mod family {
    /// See [`super::ReplicaRecords`].
    pub(crate) const REPLICA: u8 = b'r';
    /// See [`super::CommittedMarks`].
    pub(crate) const COMMITTED: u8 = b'c';
    /// See the metadata machine.
    pub(crate) const METADATA: u8 = b'm';
}

/// The family that a node may use for records of its own (its identity).
pub const FAMILY_NODE: u8 = b'n';

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::sync::Arc;

    use quorate_cluster_config::ReplicaId;
    use quorate_layout::{assert_pinned, hex, layout};

    use super::*;
    use crate::types::log_id;

    #[test]
    fn the_stored_types_are_as_written_down() {
        assert_pinned("stored-types.txt", layout::<ReplicaRecord>());
    }

    #[test]
    fn a_commit_mark_has_its_layout() {
        let marks = CommittedMarks(Arc::new(MemoryStore::default()).mount());
        marks.set(ReplicaId(1), log_id(2, 3)).unwrap();
        assert_eq!(hex(&marks.0.get(b"c\0\0\0\0\0\0\0\x01").unwrap().unwrap()), "02000000000000000300000000000000");
        assert_eq!(marks.get(ReplicaId(1)).unwrap(), Some(log_id(2, 3)));
    }
}
