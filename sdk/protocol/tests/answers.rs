//! Checks that responses that grow with the cluster fit into one message at the documented limits. The full topic list
//! does not, so it is paged.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use quorate_cluster_config::{
    Address, ClusterId, Grant, Name, NodeId, PartitionId, ReplicaId, TopicConfig, TopicId, TopicName, limits::*,
};
use quorate_protocol::{
    AssignedTopic, Assignment, ClusterInfo, CommittedOffset, GroupInfo, GroupResponse, GroupState, GroupSummary,
    LeavingInfo, MemberId, MemberInfo, MemberSettings, MetadataRecoveryInfo, MissingInfo, MoveInfo, MoveState,
    NodeInfo, NodeState, OutlookInfo, OwnRights, PartitionInfo, QuorateApiResponse, RecoveryInfo, ReplicaInfo,
    ReplicaRole, SecurityResponse, SurvivorInfo, TRANSACTIONS_SINCE, TasksResponse, TopicInfo, TopicsResponse,
    encoded_size,
};

/// The longest description of a replica's damage.
const DETAIL_BYTES_MAX: usize = 1 << 10;
const REPLICAS: usize = REPLICATION_FACTOR_MAX as usize + 1;

fn long_name() -> Name {
    Name::parse(&"n".repeat(NAME_BYTES_MAX)).unwrap()
}

fn long_topic() -> TopicName {
    TopicName::parse(&format!("{0}/{0}", long_name())).unwrap()
}

fn nodes() -> Vec<NodeInfo> {
    let address =
        Address::parse(&format!("{}:7101", ["h".repeat(60), "h".repeat(60), "h".repeat(60)].join("."))).unwrap();
    let node = NodeInfo {
        id: NodeId(1),
        client_address: address.clone(),
        peer_address: address,
        state: NodeState::Up,
        rack: Some(long_name()),
        drained: false,
        leaving: None,
        metadata_voter: true,
        replica_count: 1,
        leader_count: 1,
        failed_replica_count: 0,
    };
    vec![node; NODES_MAX as usize]
}

fn lost() -> Vec<NodeId> {
    vec![NodeId(1); NODES_MAX as usize]
}

fn topic() -> TopicInfo {
    let replica = ReplicaInfo {
        id: ReplicaId(1),
        node: NodeId(1),
        role: ReplicaRole::Failed,
        log_start_offset: 0,
        log_end_offset: 0,
        log_bytes: 0,
        detail: Some("d".repeat(DETAIL_BYTES_MAX)),
    };
    let partition = PartitionInfo {
        index: 0,
        leader: Some(NodeId(1)),
        leader_epoch: 1,
        high_watermark: 0,
        replicas: vec![replica; REPLICAS],
    };
    let recovery = RecoveryInfo {
        partition: 0,
        metadata_index: 1,
        decided_at_ms: 1,
        node: NodeId(1),
        log_end_offset: 1,
        high_watermark: 1,
        lost: vec![NodeId(1); REPLICAS],
    };
    TopicInfo {
        id: TopicId(1),
        name: long_topic(),
        config: TopicConfig::default(),
        created_at: 1,
        partitions: vec![partition; PARTITIONS_PER_TOPIC_MAX as usize],
        recoveries: vec![recovery; RECOVERIES_KEPT],
    }
}

fn group() -> GroupInfo {
    let partition = PartitionId { topic: TopicId(1), index: 0 };
    // All subscriptions together have a bound; so have the partitions that are shared.
    let topics = GROUP_SETTINGS_BYTES_MAX / long_topic().to_string().len();
    let shared = |member: usize| vec![partition; if member == 0 { PARTITIONS_PER_GROUP_MAX } else { 0 }];
    let member = |member: usize| MemberInfo {
        id: MemberId(1),
        settings: MemberSettings {
            instance: Some(long_name()),
            client: "c".repeat(CLIENT_NAME_BYTES_MAX),
            topics: vec![long_topic(); if member == 0 { topics } else { 0 }],
            session_timeout: Duration::ZERO,
            rebalance_timeout: Duration::ZERO,
        },
        epoch: 1,
        assigned: shared(member),
        revoking: shared(member),
    };
    GroupInfo {
        name: long_name(),
        state: GroupState::Stable,
        epoch: 1,
        members: (0..MEMBERS_PER_GROUP_MAX).map(member).collect(),
        committed: vec![(partition, CommittedOffset { offset: 1, committed_at_ms: 1 }); OFFSETS_PER_GROUP_MAX],
    }
}

#[test]
fn every_answer_fits_into_a_message_at_the_documented_maximum() {
    let recoveries = MetadataRecoveryInfo { metadata_index: 1, decided_at_ms: 1, node: NodeId(1), lost: lost() };
    let cluster = ClusterInfo {
        cluster_id: ClusterId(1),
        answered_by: NodeId(1),
        metadata_leader: Some(NodeId(1)),
        metadata_index: 1,
        nodes: nodes(),
        topic_count: 1,
        partition_count: 1,
        leaderless_partition_count: 0,
        under_replicated_partition_count: 0,
        metadata_level: 1,
        metadata_recoveries: vec![recoveries; RECOVERIES_KEPT],
    };
    let moved = MoveInfo {
        topic: TopicId(1),
        name: long_topic(),
        partition: 0,
        state: MoveState::Adding,
        to: Some(NodeId(1)),
        from: Some(NodeId(1)),
        bytes_done: 0,
        bytes_total: 0,
    };
    let leaving = LeavingInfo { node: NodeId(1), departure: quorate_protocol::Departure::Dead, replicas: 1 };
    let tasks = TasksResponse {
        // A new metadata leader may not know the moves that its predecessor began.
        moves: vec![moved; 2 * MOVES_PER_COMMAND_MAX],
        leaving: vec![leaving; NODES_MAX as usize],
        evening: true,
        awaited: lost(),
    };
    let survivor =
        SurvivorInfo { replica: ReplicaId(1), node: NodeId(1), log_end_offset: 1, high_watermark: 1, damaged: true };
    let outlook = OutlookInfo {
        partition: 0,
        has_majority: false,
        survivors: vec![survivor; REPLICAS],
        missing: vec![MissingInfo { replica: ReplicaId(1), node: NodeId(1) }; REPLICAS],
    };
    let assigned = |index: usize| AssignedTopic {
        topic: TopicId(1),
        name: long_topic(),
        partitions: vec![0; if index == 0 { PARTITIONS_PER_GROUP_MAX } else { 0 }],
    };
    let assignment = Assignment { epoch: 1, topics: (0..SUBSCRIPTIONS_MAX).map(assigned).collect() };
    let summary =
        GroupSummary { name: long_name(), state: GroupState::Empty, member_count: 1, committed_partition_count: 1 };
    let coordinator = |answer| QuorateApiResponse::Coordinate(Ok(answer));
    let answers = [
        ("cluster", QuorateApiResponse::ClusterInfo(Ok(cluster))),
        ("topic", QuorateApiResponse::CreateTopic(Ok(topic()))),
        (
            "one topic",
            QuorateApiResponse::Topics(Ok(TopicsResponse { metadata_index: 1, nodes: nodes(), topics: vec![topic()] })),
        ),
        ("tasks", QuorateApiResponse::Tasks(Ok(tasks))),
        ("outlook", QuorateApiResponse::Outlook(Ok(vec![outlook; PARTITIONS_PER_TOPIC_MAX as usize]))),
        ("groups", coordinator(GroupResponse::Groups(vec![summary; GROUPS_PER_COORDINATOR_MAX]))),
        ("committed", coordinator(GroupResponse::Committed(group().committed))),
        ("group", coordinator(GroupResponse::Group(group()))),
        ("assignment", coordinator(GroupResponse::Assignment(assignment))),
    ];
    for (what, answer) in answers {
        let size = encoded_size(&answer).unwrap();
        println!("{what}: {size} bytes");
        assert!(size < CLIENT_FRAME_BYTES_MAX as u64 * 3 / 4, "{what}: {size} bytes");
    }
}

#[test]
fn an_older_client_gets_no_permission_on_transactional_ids() {
    let grants = ["read orders", "write transaction:billing"].map(|text| Grant::parse(text).unwrap());
    let own = |grants: &[Grant]| {
        SecurityResponse::OwnRights(OwnRights { grants: grants.to_vec(), only: Some(grants.to_vec()) })
    };
    assert_eq!(own(&grants).for_version(TRANSACTIONS_SINCE), own(&grants));
    assert_eq!(own(&grants).for_version(TRANSACTIONS_SINCE - 1), own(&grants[..1]));
}
