//! A pool of idle producer ids for reuse by [`Append`](super::Append).
//!
//! Each in-flight append has its own producer id, so that appends do not wait for each other. A partition tracks a
//! limited number of producers, so the next append to the same partition reuses an idle id.

use std::collections::VecDeque;

use parking_lot::Mutex;
use quorate_cluster_config::PartitionId;

use super::producer_state::ProducerState;

/// The pool size. Beyond it, the least recently used ids are evicted.
const SPARE_MAX: usize = 4_096;

/// Idle producers and their partitions, with the most recently used last.
#[derive(Debug, Default)]
pub(crate) struct SpareProducers(Mutex<VecDeque<(PartitionId, ProducerState)>>);

impl SpareProducers {
    /// The producer that wrote last to this partition.
    pub(super) fn take(&self, partition: PartitionId) -> Option<ProducerState> {
        let mut spare = self.0.lock();
        let last = spare.iter().rposition(|(of, _)| *of == partition)?;
        spare.remove(last).map(|(_, producer)| producer).filter(|producer| !producer.is_retired(true))
    }

    /// Returns a producer to the pool once all its batches have received responses.
    pub(super) fn keep(&self, partition: PartitionId, producer: ProducerState) {
        let mut spare = self.0.lock();
        if spare.len() == SPARE_MAX {
            spare.pop_front();
        }
        spare.push_back((partition, producer));
    }
}

#[cfg(test)]
mod tests {
    use quorate_cluster_config::{ProducerId, TopicId};

    use super::*;

    fn partition(index: u32) -> PartitionId {
        PartitionId { topic: TopicId(1), index }
    }

    fn taken(spare: &SpareProducers, index: u32) -> Option<u64> {
        spare.take(partition(index)).and_then(|producer| producer.id).map(|id| id.0)
    }

    #[test]
    fn each_partition_gets_back_its_own_the_last_used_first() {
        let spare = SpareProducers::default();
        for (index, id) in [(0, 10), (1, 11), (0, 12)] {
            spare.keep(partition(index), ProducerState::new(Some(ProducerId(id))));
        }
        assert_eq!([0, 0, 0, 1, 1].map(|index| taken(&spare, index)), [Some(12), Some(10), None, Some(11), None]);
    }

    #[test]
    fn those_unused_for_longest_are_given_up_when_there_are_too_many() {
        let spare = SpareProducers::default();
        for index in 0..=SPARE_MAX as u32 {
            spare.keep(partition(index), ProducerState::new(Some(ProducerId(index.into()))));
        }
        assert_eq!((taken(&spare, 0), taken(&spare, 1)), (None, Some(1)));
    }
}
