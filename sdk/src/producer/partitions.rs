//! The partitions of a producer's topic, whose number can grow.

use std::sync::{Arc, OnceLock};

use parking_lot::RwLock;
use quorate_cluster_config::{PartitionIndex, TopicId};

use super::{accumulator::Accumulator, partitioner::Partitioner};
use crate::{client::Client, partition_count::LOOKUP_INTERVAL};

/// An accumulator for each partition. The partitioner chooses only partitions that have a slot.
#[derive(Debug)]
pub(super) struct Partitions {
    /// Each is made with the first record of its partition.
    accumulators: RwLock<Vec<OnceLock<Arc<Accumulator>>>>,
    pub(super) partitioner: Partitioner,
}

impl Partitions {
    pub(super) fn new(count: u32) -> Self {
        let accumulators = RwLock::new((0..count).map(|_| OnceLock::new()).collect());
        Self { accumulators, partitioner: Partitioner::new(count) }
    }

    /// Calls `apply` with the slot of a partition, if the partition is known.
    pub(super) fn with_slot<T>(
        &self,
        partition: PartitionIndex,
        apply: impl FnOnce(&OnceLock<Arc<Accumulator>>) -> T,
    ) -> Option<T> {
        self.accumulators.read().get(partition as usize).map(apply)
    }

    pub(super) fn started(&self) -> Vec<Arc<Accumulator>> {
        self.accumulators.read().iter().filter_map(OnceLock::get).cloned().collect()
    }

    /// Adds the partitions that the topic has gained.
    pub(super) async fn look_up(&self, client: &Client, topic: TopicId) {
        let count = client.current_partition_count(topic, self.partitioner.partition_count()).await;
        let mut accumulators = self.accumulators.write();
        if accumulators.len() < count as usize {
            accumulators.resize_with(count as usize, OnceLock::new);
            self.partitioner.grow(count);
        }
    }

    /// Looks for added partitions, until the future is dropped.
    pub(super) async fn follow(self: Arc<Self>, client: Client, topic: TopicId) {
        loop {
            tokio::time::sleep(LOOKUP_INTERVAL).await;
            self.look_up(&client, topic).await;
        }
    }
}
