//! Replicas that wait until their logs are built from an archive. They can be neither started nor deleted meanwhile.

use quorate_cluster_config::{GroupId, PartitionId};
use quorate_raft::ReplicaRecord;

use super::{Replicas, Slot};

impl Replicas {
    /// Saves the creation record of a replica, and leaves its start to [`end_restore`](Self::end_restore).
    pub(crate) async fn begin_restore(&self, record: &ReplicaRecord, partition: PartitionId) -> bool {
        let records = self.records.clone();
        let saved = record.clone();
        if !matches!(tokio::task::spawn_blocking(move || records.put(&saved)).await, Ok(Ok(()))) {
            return false;
        }
        self.note_log(record);
        self.restoring.lock().insert(record.replica, record.clone());
        self.change(record.replica, |slots| slots.insert(record.replica, (partition, Slot::Starting)));
        true
    }

    /// Returns the replicas whose logs must be built.
    pub fn restoring(&self) -> Vec<(PartitionId, ReplicaRecord)> {
        let with_partition = |record: &ReplicaRecord| match record.group {
            GroupId::Partition(partition) => Some((partition, record.clone())),
            _ => None,
        };
        self.restoring.lock().values().filter_map(with_partition).collect()
    }

    /// Starts a replica whose log is no longer being built, or allows its deletion.
    pub async fn end_restore(&self, record: &ReplicaRecord, is_wanted: bool) {
        if is_wanted {
            self.start(record).await;
        } else {
            self.change(record.replica, |slots| slots.remove(&record.replica));
        }
        self.restoring.lock().remove(&record.replica);
    }
}
