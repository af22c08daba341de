//! Replica and leader counts per node, updated as topics and reassignments change. Without them, creating a topic would
//! scan all other topics.

use std::collections::BTreeMap;

use quorate_cluster_config::{NodeId, PartitionId, TopicId};

use super::{Assignment, Map, MetadataState, TopicRow, moves::nodes_after};
use crate::moves::MoveRow;

/// The counts of one node, once all reassignments are done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct NodeCounts {
    pub(super) replicas: u32,
    /// The partitions whose preferred leader it is.
    pub(super) leaders: u32,
}

/// The counts of all nodes, and the number of partitions. There are few nodes, so a clone is cheap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ReplicaCounts {
    /// Omits nodes without replicas, so that equal metadata has equal counts.
    shares: BTreeMap<NodeId, NodeCounts>,
    partitions: usize,
}

impl ReplicaCounts {
    pub(super) fn partitions(&self) -> usize {
        self.partitions
    }

    pub(super) fn by(&self, node: NodeId) -> NodeCounts {
        self.shares.get(&node).copied().unwrap_or_default()
    }

    /// Adds a partition to the counts, or subtracts it.
    fn count(&mut self, placed: &[Assignment], row: Option<&MoveRow>, is_in: bool) {
        let add = |count: &mut u32, one: u32| *count = if is_in { *count + one } else { count.saturating_sub(one) };
        let nodes: Vec<NodeId> = placed.iter().map(|assignment| assignment.node).collect();
        let nodes = row.map_or_else(|| nodes.clone(), |row| nodes_after(&nodes, row));
        for (rank, node) in nodes.into_iter().enumerate() {
            let share = self.shares.entry(node).or_default();
            add(&mut share.replicas, 1);
            add(&mut share.leaders, u32::from(rank == 0));
            if *share == NodeCounts::default() {
                self.shares.remove(&node);
            }
        }
    }

    fn count_topic(&mut self, topic: &TopicRow, moves: &Map<PartitionId, MoveRow>, is_in: bool) {
        for (index, placed) in (0..).zip(&topic.partitions) {
            self.count(placed, moves.get(&PartitionId { topic: topic.id, index }), is_in);
        }
        let before = self.partitions;
        let partitions = topic.partitions.len();
        self.partitions = if is_in { before + partitions } else { before.saturating_sub(partitions) };
    }
}

impl MetadataState {
    pub(super) fn load_topic(&mut self, topic: TopicRow) {
        if let Some(before) = self.topics.get(&topic.id) {
            self.carried.count_topic(before, &self.moves, false);
        }
        self.carried.count_topic(&topic, &self.moves, true);
        self.names.insert_mut(topic.name.clone(), topic.id);
        self.topics.insert_mut(topic.id, topic);
    }

    pub(super) fn unload_topic(&mut self, id: TopicId) {
        if let Some(topic) = self.topics.get(&id) {
            self.carried.count_topic(topic, &self.moves, false);
            self.names.remove_mut(&topic.name);
            self.topics.remove_mut(&id);
        }
    }

    pub(super) fn load_move(&mut self, partition: PartitionId, row: Option<MoveRow>) {
        let topic = self.topics.get(&partition.topic);
        if let Some(placed) = topic.and_then(|topic| topic.partitions.get(partition.index as usize)) {
            self.carried.count(placed, self.moves.get(&partition), false);
            self.carried.count(placed, row.as_ref(), true);
        }
        match row {
            Some(row) => self.moves.insert_mut(partition, row),
            None => _ = self.moves.remove_mut(&partition),
        }
    }
}
