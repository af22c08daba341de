#![expect(clippy::unwrap_used, reason = "tests")]

use std::sync::LazyLock;

use quorate_cluster_config::{ReplicaId, TopicConfig};
use quorate_metadata::{LEVELS, MetadataCommand, MetadataReply, NodePlace, Row};
use quorate_protocol::encoded_size;

use super::*;
use crate::{
    health::node_status::{NodeStatus, ReplicaStatuses},
    peers::ReplicaStatus,
};

/// The maximum number of replicas of a partition.
const NODES: u64 = limits::REPLICATION_FACTOR_MAX as u64;
const TOPICS: usize = limits::PARTITIONS_MAX / limits::PARTITIONS_PER_TOPIC_MAX as usize;

/// The metadata of a cluster with the maximum number of partitions, in topics of the maximum size with the longest
/// names.
static FULL: LazyLock<MetadataState> = LazyLock::new(|| {
    let mut state = MetadataState::default();
    let mut index = 0;
    let mut apply = |command: &MetadataCommand| {
        index += 1;
        state.apply(command, index).0
    };
    for node in 1..=NODES {
        let place = NodePlace {
            client_address: format!("10.0.0.{node}:7101").parse().unwrap(),
            peer_address: format!("10.0.0.{node}:7102").parse().unwrap(),
            rack: None,
        };
        let metadata_replica = ReplicaId(node);
        let node = NodeId(node);
        let registered = apply(&MetadataCommand::RegisterNode { node, metadata_replica, place, levels: LEVELS });
        assert_eq!(registered, MetadataReply::NodeRegistered);
    }
    for topic in 0..TOPICS {
        let name = TopicName::parse(&format!("{}/{topic:05}", "s".repeat(limits::NAME_BYTES_MAX))).unwrap();
        let partitions = limits::PARTITIONS_PER_TOPIC_MAX;
        let replication_factor = limits::REPLICATION_FACTOR_MAX;
        let config = TopicConfig { partitions, replication_factor, ..TopicConfig::default() };
        let live = (1..=NODES).map(NodeId).collect();
        let created = apply(&MetadataCommand::CreateTopic { name, config, live });
        assert!(matches!(created, MetadataReply::TopicCreated { .. }), "{created:?}");
    }
    state
});

/// Builds a snapshot in which all replicas are damaged, with reasons of the maximum length.
fn snapshot(state: &MetadataState) -> Snapshot {
    let why = "x".repeat(2 * DETAIL_BYTES_MAX);
    let statuses = state.topics().take(2).flat_map(|topic| {
        (0..).zip(&topic.partitions).flat_map(|(index, placed)| {
            let partition = PartitionId { topic: topic.id, index };
            placed.iter().map(move |placed| (placed, partition))
        })
    });
    let status = |(placed, partition): (&Assignment, PartitionId)| {
        let status = ReplicaStatus {
            replica: placed.replica,
            partition,
            role: ReplicaRole::Failed,
            term: 1,
            leader: None,
            high_watermark: 0,
            log_end_offset: 0,
            settled_offset: 0,
            log_start_offset: 0,
            log_bytes: 0,
            failure: Some(why.clone()),
            in_doubt: false,
        };
        (placed.node, status)
    };
    let mut by_node = BTreeMap::<_, Vec<_>>::new();
    statuses.map(status).for_each(|(node, status)| by_node.entry(node).or_default().push(status));
    let of_node = |(node, statuses): (NodeId, Vec<ReplicaStatus>)| {
        let mut replicas = ReplicaStatuses::default();
        statuses.into_iter().for_each(|status| _ = replicas.insert(status));
        (node, Arc::new(NodeStatus { node, low_on_disk: false, levels: LEVELS, replicas }))
    };
    let view = ClusterView { state: Arc::new(state.clone()), nodes: by_node.into_iter().map(of_node).collect() };
    Snapshot { view, metadata_voters: vec![NodeId(1)] }
}

#[test]
fn all_topics_of_the_largest_cluster_come_page_by_page_and_each_page_fits_into_a_message() {
    let state = &*FULL;
    let snapshot = snapshot(state);
    let mut names = Vec::new();
    let mut pages = 0;
    let mut bytes = 0;
    let mut after = None;
    loop {
        let page = snapshot.page(7, after.as_ref(), |_| true);
        let size = encoded_size(&page).unwrap();
        assert!(size < limits::CLIENT_FRAME_BYTES_MAX as u64 / 2, "page {pages} has {size} bytes");
        pages += 1;
        bytes += size;
        assert_eq!(page.found.nodes.len() as u64, NODES);
        names.extend(page.found.topics.into_iter().map(|topic| topic.name));
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    println!("{pages} pages, {bytes} bytes");
    assert!(bytes > limits::CLIENT_FRAME_BYTES_MAX as u64, "or there is no need for pages");
    assert_eq!(names, state.topics().map(|topic| topic.name.clone()).collect::<Vec<_>>());
}

#[test]
fn the_metadata_of_the_largest_cluster_fit_into_a_message_between_nodes() {
    let topics = FULL.topics().map(|topic| encoded_size(&Row::Topic(topic.clone())).unwrap());
    let size: u64 = topics.sum();
    println!("{size} bytes");
    // The rest is for nodes, reassignments and tombstones.
    assert!(size < limits::PEER_FRAME_BYTES_MAX as u64 / 2, "{size}");
}

#[test]
fn the_console_describes_again_only_the_partitions_that_have_changed() {
    let mut now = snapshot(&FULL);
    let mut descriptions = descriptions::Descriptions::default();
    assert_eq!(descriptions.update(&now, Changed::All), limits::PARTITIONS_MAX);
    let node = Arc::make_mut(now.view.nodes.get_mut(&NodeId(1)).unwrap());
    let written = ReplicaStatus { log_end_offset: 7, ..node.replicas.iter().nth(5).unwrap().clone() };
    let changed = Changed::Listed([written.partition].into());
    node.replicas.insert(written);
    assert_eq!(descriptions.update(&now, changed), 1);
    assert!(descriptions.topics().iter().zip(FULL.topics()).all(|(known, row)| *known == now.topic(row)));
    now.view.nodes.remove(&NodeId(1));
    assert_eq!(descriptions.update(&now, Changed::Listed(BTreeSet::new())), limits::PARTITIONS_MAX, "a node is down");
}
