//! The cost of the statuses and the counts, as one node of a synthetic cluster sees it.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::{collections::BTreeMap, sync::Arc};

use quorate_cluster_config::{NodeId, PartitionId, ReplicaId, TopicConfig, TopicName, limits};
use quorate_metadata::{Assignment, LEVELS, MetadataCommand, MetadataReply, MetadataState, NodePlace, TopicRow};
use quorate_protocol::{ReplicaRole, encoded_size};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::Instant;

use super::{
    cluster_view::ClusterView,
    counts::{Counts, Totals},
    partition_changes::{Changed, PartitionChanges, Reader},
    peer_status::PeerStatusTable,
    status_log::StatusLog,
};
use crate::peers::{ReplicaStatus, StatusChanges, StatusMessage, status::tests::follower};

/// The observer.
const US: NodeId = NodeId(1);

struct Synthetic {
    state: MetadataState,
    index: u64,
    logs: BTreeMap<NodeId, StatusLog>,
    down: Option<NodeId>,
    changes: Arc<PartitionChanges>,
    table: PeerStatusTable,
    counts: Counts,
}

impl Synthetic {
    fn new(nodes: u32, topics: usize, partitions: u32) -> Self {
        let changes = Arc::<PartitionChanges>::default();
        let mut cluster = Self {
            state: MetadataState::default(),
            index: 0,
            logs: (1..=nodes.into()).map(|node| (NodeId(node), StatusLog::new())).collect(),
            down: None,
            table: PeerStatusTable::new(Arc::default(), changes.clone()),
            changes,
            counts: Counts::default(),
        };
        for id in 1..=nodes.into() {
            let address = format!("node{id}:1").parse().unwrap();
            let place =
                NodePlace { peer_address: format!("node{id}:2").parse().unwrap(), client_address: address, rack: None };
            cluster.apply(&MetadataCommand::RegisterNode {
                node: NodeId(id),
                metadata_replica: ReplicaId(id),
                place,
                levels: LEVELS,
            });
        }
        (0..topics).for_each(|_| cluster.create_topic(partitions));
        cluster
    }

    fn apply(&mut self, command: &MetadataCommand) {
        self.index += 1;
        let reply = self.state.apply(command, self.index).0;
        assert!(!matches!(reply, MetadataReply::Refused(_)), "{reply:?}");
    }

    fn create_topic(&mut self, partitions: u32) {
        let name = TopicName::parse(&format!("t{}", self.index)).unwrap();
        let config = TopicConfig { partitions, replication_factor: 3, ..TopicConfig::default() };
        let live = self.logs.keys().copied().collect();
        self.apply(&MetadataCommand::CreateTopic { name: name.clone(), config, live });
        let topic = self.state.topic_named(&name).unwrap();
        for (partition, placed) in topic.partition_ids().zip(&topic.partitions) {
            for Assignment { replica, node } in placed {
                let role = if *node == placed[0].node { ReplicaRole::Leader } else { ReplicaRole::Follower };
                let status =
                    ReplicaStatus { replica: *replica, partition, role, leader: Some(placed[0].node), ..follower(0) };
                self.logs.get_mut(node).unwrap().set(*replica, Some(status));
            }
        }
    }

    fn partitions(&self) -> Vec<PartitionId> {
        self.state.topics().flat_map(TopicRow::partition_ids).collect()
    }

    fn is_shared(&self, partition: PartitionId) -> bool {
        self.state.assignments(partition).any(|replica| replica.node == US)
    }

    /// Changes the statuses of the first `count` replicas of a partition.
    fn change(&mut self, partition: PartitionId, count: usize, change: impl Fn(&mut ReplicaStatus)) {
        for Assignment { replica, node } in self.state.assignments(partition).take(count) {
            let log = self.logs.get_mut(node).unwrap();
            let mut status = log.replicas().get(*replica).unwrap().clone();
            change(&mut status);
            log.set(*replica, Some(status));
        }
    }

    fn append(&mut self, partition: PartitionId) {
        self.change(partition, 3, |status| {
            status.log_end_offset += 10;
            status.settled_offset = status.log_end_offset;
        });
    }

    /// Polls each node, and returns the size of the responses.
    fn poll(&self, with_offsets: bool) -> u64 {
        let poll = |(node, log): (&NodeId, &StatusLog)| {
            let known = self.table.version(*node, with_offsets);
            let (replicas, removed) = log.since(known, |partition| with_offsets || self.is_shared(partition));
            let status = StatusMessage { node: *node, low_on_disk: false, levels: LEVELS, replicas };
            let changes = StatusChanges { version: log.version(), status, removed };
            let size = encoded_size(&changes).unwrap();
            self.table.take(*node, Instant::now(), changes, with_offsets);
            size
        };
        self.logs.iter().map(poll).sum()
    }

    fn view(&self) -> ClusterView {
        let up = self.logs.keys().filter(|node| Some(**node) != self.down);
        let nodes = up
            .filter_map(|node| Some((*node, self.table.with_status(*node, |_, status| Arc::new(status.clone()))?)))
            .collect();
        ClusterView { state: Arc::new(self.state.clone()), nodes }
    }

    /// Returns the counts, and the number of partitions that were examined for them.
    fn count(&mut self) -> (Totals, usize) {
        let examined = self.counts.update(&self.view(), self.changes.take(Reader::Counts));
        (self.counts.without([].into_iter()), examined)
    }
}

#[test]
fn in_the_largest_cluster_bytes_and_steps_follow_the_changes() {
    const NODES: u64 = limits::NODES_MAX as u64;
    const EMPTY_RESPONSE_BYTES: u64 = 50;
    const STATUS_BYTES: u64 = 90;
    let topics = limits::PARTITIONS_MAX / limits::PARTITIONS_PER_TOPIC_MAX as usize;
    let mut cluster = Synthetic::new(limits::NODES_MAX, topics, limits::PARTITIONS_PER_TOPIC_MAX);
    cluster.poll(true);
    let (healthy, _) = cluster.count();
    assert_eq!(
        (healthy.partitions as usize, healthy.leaderless, healthy.under_replicated),
        (limits::PARTITIONS_MAX, 0, 0)
    );

    let idle = cluster.poll(true);
    assert!(idle < NODES * EMPTY_RESPONSE_BYTES, "{idle}");
    assert_eq!(cluster.count(), (healthy.clone(), 0));

    let partitions = cluster.partitions();
    cluster.append(partitions[0]);
    assert!((1..3 * STATUS_BYTES).contains(&(cluster.poll(true) - idle)));
    assert_eq!(cluster.count(), (healthy.clone(), 1));

    // Between the rounds for offsets, the cost is that of the observer's own partitions.
    let busy = &partitions[..limits::PARTITIONS_MAX / 10];
    busy.iter().for_each(|partition| cluster.append(*partition));
    let shared = busy.iter().filter(|partition| cluster.is_shared(**partition)).count();
    assert!(cluster.poll(false) - idle < 3 * STATUS_BYTES * shared as u64);
    assert_eq!(cluster.count(), (healthy.clone(), shared));

    cluster.down = Some(NodeId(NODES));
    let (degraded, examined) = cluster.count();
    let lost = healthy.nodes[&NodeId(NODES)];
    assert_eq!(
        (degraded.under_replicated, degraded.leaderless, examined),
        (lost.replicas, lost.leaders, lost.replicas as usize)
    );
}

#[test]
fn an_election_between_two_rounds_for_offsets_is_reported_at_once_and_shows_no_lag() {
    let mut cluster = Synthetic::new(6, 1, 12);
    cluster.poll(true);
    cluster.changes.take(Reader::Elections);
    let partitions = cluster.partitions();
    let other = *partitions.iter().find(|partition| !cluster.is_shared(**partition)).unwrap();
    partitions.iter().for_each(|partition| cluster.append(*partition));
    cluster.change(other, 1, |leader| leader.term = 2);
    cluster.poll(false);
    assert_eq!(cluster.view().leader(other).epoch, 2);
    assert_eq!(cluster.changes.take(Reader::Elections), Changed::Listed([other].into()));
    assert_eq!(cluster.count().0.under_replicated, 0);

    cluster.change(other, 1, |leader| leader.settled_offset += 1);
    cluster.poll(true);
    assert_eq!(cluster.count().0.under_replicated, 1);
}

#[test]
fn the_known_statuses_and_counts_equal_those_of_a_new_observer() {
    let mut random = StdRng::seed_from_u64(1);
    let mut cluster = Synthetic::new(5, 3, 4);
    for _ in 0..400 {
        let partitions = cluster.partitions();
        let partition = partitions[random.random_range(0..partitions.len())];
        let count = random.random_range(1..=3);
        match random.random_range(0..8) {
            0 => cluster.append(partition),
            1 => cluster.change(partition, count, |status| status.settled_offset += 1),
            2 => cluster.change(partition, count, |status| status.role = ReplicaRole::Failed),
            3 => cluster.change(partition, count, |status| status.role = ReplicaRole::Follower),
            4 => cluster.down = Some(NodeId(random.random_range(1..10))),
            5 => {
                // A restart.
                let log = cluster.logs.get_mut(&NodeId(random.random_range(1..=5))).unwrap();
                for status in std::mem::replace(log, StatusLog::new()).replicas().iter() {
                    log.set(status.replica, Some(status.clone()));
                }
            }
            6 => {
                let topic = cluster.state.topic(partition.topic).unwrap().clone();
                for Assignment { replica, node } in topic.partitions.iter().flatten() {
                    cluster.logs.get_mut(node).unwrap().set(*replica, None);
                }
                cluster.apply(&MetadataCommand::DeleteTopic { topic: topic.id, name: topic.name });
                cluster.create_topic(count as u32);
            }
            _ => {}
        }
        if random.random_ratio(1, 3) {
            continue;
        }
        let with_offsets = random.random();
        cluster.poll(with_offsets);
        for (node, status) in cluster.view().nodes.iter().filter(|_| with_offsets) {
            assert!(status.replicas.iter().eq(cluster.logs[node].replicas().iter()));
        }
        let mut fresh = Counts::default();
        fresh.update(&cluster.view(), Changed::All);
        assert_eq!(cluster.count().0, fresh.without([].into_iter()));
        let all = cluster.state.topics().map(|topic| topic.id);
        assert_eq!(cluster.counts.without(all), Totals::default());
    }
}
