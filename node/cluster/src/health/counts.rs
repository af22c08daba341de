//! Counts partitions and replicas by their health. Only the partitions that have changed are examined again.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::Arc,
};

use quorate_cluster_config::{NodeId, PartitionId, TopicId};
use quorate_metadata::{Assignment, MetadataState, TopicRow};
use quorate_protocol::ReplicaRole;

use super::{cluster_view::ClusterView, partition_changes::Changed};

/// The counts of some partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    pub(crate) topics: u32,
    pub(crate) partitions: u32,
    pub(crate) leaderless: u32,
    pub(crate) under_replicated: u32,
    pub(crate) nodes: BTreeMap<NodeId, NodeTotals>,
}

/// The counts of a node's replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeTotals {
    pub(crate) replicas: u32,
    pub(crate) leaders: u32,
    /// Those that have failed to start, have stopped or are damaged.
    pub(crate) failed: u32,
}

/// The counts of all topics.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    /// The metadata of the last update, and the nodes that were up.
    state: Arc<MetadataState>,
    up: BTreeSet<NodeId>,
    topics: BTreeMap<TopicId, TopicCounts>,
    /// The sum over `topics`.
    all: Totals,
}

#[derive(Debug)]
struct TopicCounts {
    partitions: Vec<Health>,
    /// The sum over `partitions`, with their replicas.
    totals: Totals,
}

/// The health of one partition.
#[derive(Debug, PartialEq, Eq)]
struct Health {
    leader: Option<NodeId>,
    /// True if it cannot commit. A leader that has lost its majority keeps its role, so that it still serves reads.
    is_leaderless: bool,
    /// True if a replica is down, missing, failed, damaged, or behind an earlier high watermark.
    is_under_replicated: bool,
    /// The nodes of its failed replicas.
    failed: Vec<NodeId>,
}

/// Adds an amount to a count, or subtracts it.
type Operation = fn(&mut u32, u32);
const ADD: Operation = |count, amount| *count += amount;
const SUBTRACT: Operation = |count, amount| *count -= amount;

impl Counts {
    /// Moves on to a newer view, in which the statuses of these partitions have changed. Returns the number of
    /// partitions that it has examined.
    pub(crate) fn update(&mut self, view: &ClusterView, changed: Changed) -> usize {
        let state = view.state();
        let mut topics = state.changed_topics(&self.state);
        self.state = view.state.clone();
        let mut partitions = BTreeSet::new();
        match changed {
            Changed::Listed(listed) => partitions = listed,
            Changed::All => topics.extend(state.topics().map(|topic| topic.id)),
        }
        let up_before = mem::replace(&mut self.up, view.nodes.keys().copied().collect());
        if up_before != self.up {
            let has_changed = |replica: &Assignment| up_before.contains(&replica.node) != view.is_up(replica.node);
            let all = state.topics().flat_map(TopicRow::partition_ids);
            partitions.extend(all.filter(|partition| state.assignments(*partition).any(has_changed)));
        }
        partitions.retain(|partition| !topics.contains(&partition.topic));
        partitions.iter().for_each(|partition| self.update_partition(view, *partition));
        partitions.len() + topics.into_iter().map(|topic| self.update_topic(view, topic)).sum::<usize>()
    }

    /// Returns the counts of all topics except the hidden ones.
    pub(crate) fn without(&self, hidden: impl Iterator<Item = TopicId>) -> Totals {
        let mut totals = self.all.clone();
        hidden.filter_map(|topic| self.topics.get(&topic)).for_each(|topic| totals.combine(&topic.totals, SUBTRACT));
        totals
    }

    fn update_partition(&mut self, view: &ClusterView, partition: PartitionId) {
        let Some(topic) = self.topics.get_mut(&partition.topic) else { return };
        let Some(health) = topic.partitions.get_mut(partition.index as usize) else { return };
        let before = mem::replace(health, Health::of(view, partition));
        if before != *health {
            for totals in [&mut topic.totals, &mut self.all] {
                totals.count(&before, SUBTRACT);
                totals.count(health, ADD);
            }
        }
    }

    /// Returns the number of its partitions.
    fn update_topic(&mut self, view: &ClusterView, id: TopicId) -> usize {
        if let Some(before) = self.topics.remove(&id) {
            self.all.combine(&before.totals, SUBTRACT);
        }
        let Some(topic) = view.state.topic(id) else { return 0 };
        let partitions: Vec<Health> = topic.partition_ids().map(|partition| Health::of(view, partition)).collect();
        let mut totals = Totals { topics: 1, ..Totals::default() };
        partitions.iter().for_each(|health| totals.count(health, ADD));
        for replica in topic.partition_ids().flat_map(|partition| view.state.assignments(partition)) {
            totals.nodes.entry(replica.node).or_default().replicas += 1;
        }
        self.all.combine(&totals, ADD);
        self.topics.insert(id, TopicCounts { partitions, totals });
        topic.partitions.len()
    }
}

impl Totals {
    fn count(&mut self, health: &Health, operation: Operation) {
        operation(&mut self.partitions, 1);
        operation(&mut self.leaderless, health.is_leaderless.into());
        operation(&mut self.under_replicated, health.is_under_replicated.into());
        if let Some(leader) = health.leader {
            operation(&mut self.nodes.entry(leader).or_default().leaders, 1);
        }
        for node in &health.failed {
            operation(&mut self.nodes.entry(*node).or_default().failed, 1);
        }
    }

    fn combine(&mut self, other: &Self, operation: Operation) {
        operation(&mut self.topics, other.topics);
        operation(&mut self.partitions, other.partitions);
        operation(&mut self.leaderless, other.leaderless);
        operation(&mut self.under_replicated, other.under_replicated);
        for (node, counts) in &other.nodes {
            let own = self.nodes.entry(*node).or_default();
            operation(&mut own.replicas, counts.replicas);
            operation(&mut own.leaders, counts.leaders);
            operation(&mut own.failed, counts.failed);
            if *own == NodeTotals::default() {
                self.nodes.remove(node);
            }
        }
    }
}

impl Health {
    fn of(view: &ClusterView, partition: PartitionId) -> Self {
        let voters = view.state.replicas(partition).unwrap_or_default();
        let statuses = Vec::from_iter(voters.iter().map(|voter| view.replica(voter)));
        let working = voters.iter().zip(&statuses).filter(|(voter, status)| {
            view.is_up(voter.node) && status.is_none_or(|status| status.role != ReplicaRole::Failed)
        });
        let settled = statuses.iter().flatten().map(|status| status.settled_offset).max().unwrap_or(0);
        let are_all_in_sync = statuses.iter().all(|status| {
            status.is_some_and(|status| {
                status.role != ReplicaRole::Unknown && !status.has_failed() && status.log_end_offset >= settled
            })
        });
        let leader = view.leader(partition).node;
        Self {
            leader,
            is_leaderless: leader.is_none() || 2 * working.count() <= voters.len(),
            is_under_replicated: !are_all_in_sync,
            failed: view.replicas(partition).filter(|(_, status)| status.has_failed()).map(|(node, _)| node).collect(),
        }
    }
}
