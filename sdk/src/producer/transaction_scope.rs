//! The state that the producers of one transaction share.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};

use parking_lot::Mutex;
use quorate_cluster_config::{PartitionIndex, TopicName, TransactionalId};
use quorate_protocol::ProducerEpoch;
use tokio::{sync::Semaphore, task::AbortHandle};

use super::{builder::Settings, error::ProduceError};

/// The records that a transaction has written to one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Written {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The offset of the first record.
    pub first_offset: u64,
    /// The offset of the last record. Records of other producers may lie between the two.
    pub last_offset: u64,
    /// The number of records.
    pub record_count: u64,
}

/// The identity, buffer, tasks and results of one transaction, over all its topics.
#[derive(Debug)]
pub(crate) struct TransactionScope {
    pub(crate) id: TransactionalId,
    pub(crate) producer: ProducerEpoch,
    /// Free bytes of the buffer.
    pub(super) room: Arc<Semaphore>,
    failure: OnceLock<ProduceError>,
    written: Mutex<BTreeMap<(TopicName, PartitionIndex), Written>>,
    tasks: Mutex<Vec<AbortHandle>>,
}

impl TransactionScope {
    pub(crate) fn new(id: TransactionalId, producer: ProducerEpoch, settings: &Settings) -> Self {
        let room = Arc::new(Semaphore::new(settings.buffer_bytes));
        Self { id, producer, room, failure: OnceLock::new(), written: Mutex::default(), tasks: Mutex::default() }
    }

    /// Returns the error of the first batch that failed.
    pub(crate) fn failure(&self) -> Option<&ProduceError> {
        self.failure.get()
    }

    pub(super) fn note_failed(&self, error: &ProduceError) {
        self.failure.get_or_init(|| error.clone());
    }

    /// Notes an acknowledged batch. Acknowledgments may arrive out of order.
    pub(super) fn note_written(&self, topic: &TopicName, partition: PartitionIndex, first_offset: u64, count: u64) {
        let mut all = self.written.lock();
        let written = all.entry((topic.clone(), partition)).or_insert_with(|| Written {
            topic: topic.clone(),
            partition,
            first_offset,
            last_offset: first_offset,
            record_count: 0,
        });
        written.first_offset = written.first_offset.min(first_offset);
        written.last_offset = written.last_offset.max(first_offset + count.saturating_sub(1));
        written.record_count += count;
    }

    pub(crate) fn take_written(&self) -> Vec<Written> {
        std::mem::take(&mut *self.written.lock()).into_values().collect()
    }

    pub(super) fn add_task(&self, task: AbortHandle) {
        self.tasks.lock().push(task);
    }

    /// Stops the partition tasks. A batch that still arrives after the transaction's end has an old epoch, and is
    /// rejected.
    pub(crate) fn cancel(&self) {
        std::mem::take(&mut *self.tasks.lock()).iter().for_each(AbortHandle::abort);
    }
}
