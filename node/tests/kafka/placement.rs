//! Reassignments, leader elections and the metadata quorum in a cluster of three nodes.

use std::time::Duration;

use quorate::{TopicConfig, TopicName};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsRequestPartition,
        AlterPartitionReassignmentsRequestTopic, CreatePartitionsRequest, CreatePartitionsRequestAssignment,
        CreatePartitionsRequestTopic, CreateTopicsRequest, CreateTopicsRequestAssignment, CreateTopicsRequestTopic,
        DescribeQuorumRequest, DescribeQuorumRequestPartition, DescribeQuorumRequestTopic, ElectLeadersRequest,
        ElectLeadersRequestTopic, FetchRequest, ListPartitionReassignmentsRequest, MetadataRequest,
    },
};
use quorate_record::ProducerStamp;

use crate::{
    client::{Client, batch, fetch, records},
    nodes::Nodes,
    support::until,
};

pub(crate) const TOPIC: &str = "orders";

/// Assigns the first partitions to these brokers. An empty list cancels.
pub(crate) fn reassignment(targets: &[&[i32]]) -> AlterPartitionReassignmentsRequest {
    let partition = |(partition_index, brokers): (i32, &&[i32])| AlterPartitionReassignmentsRequestPartition {
        partition_index,
        replicas: (!brokers.is_empty()).then(|| brokers.to_vec()),
    };
    let partitions = (0..).zip(targets).map(partition).collect();
    let topics = vec![AlterPartitionReassignmentsRequestTopic { name: TOPIC.to_owned(), partitions }];
    AlterPartitionReassignmentsRequest { topics, ..Default::default() }
}

pub(crate) fn election(election_type: i8) -> ElectLeadersRequest {
    let topic = ElectLeadersRequestTopic { topic: TOPIC.to_owned(), partitions: vec![0] };
    ElectLeadersRequest { election_type, topic_partitions: Some(vec![topic]), timeout_ms: 10_000 }
}

pub(crate) fn quorum() -> DescribeQuorumRequest {
    let partitions = vec![DescribeQuorumRequestPartition { partition_index: 0 }];
    DescribeQuorumRequest {
        topics: vec![DescribeQuorumRequestTopic { topic_name: "__cluster_metadata".to_owned(), partitions }],
    }
}

async fn codes(client: &mut Client, request: &AlterPartitionReassignmentsRequest) -> Vec<ErrorCode> {
    client.call(1, request).await.responses[0].partitions.iter().map(|result| result.error_code).collect()
}

async fn elect(client: &mut Client, election_type: i8) -> ErrorCode {
    client.call(2, &election(election_type)).await.replica_election_results[0].partition_result[0].error_code
}

/// Starts three nodes with a topic, and connects to each. The clients are ordered by broker id.
async fn cluster(partitions: u32, replication_factor: u32) -> (Nodes, Vec<Client>) {
    let nodes = Nodes::start(3, |_, _, _| {}).await;
    let sdk = nodes.sdk(&nodes.config(0).listen).await;
    let config = TopicConfig { partitions, replication_factor, ..TopicConfig::default() };
    sdk.create_topic(&TopicName::parse(TOPIC).unwrap(), config).await.unwrap();
    let mut clients = Vec::new();
    for node in sdk.cluster_info().await.unwrap().nodes {
        let sdk = nodes.sdk(&node.client_address).await;
        until("the level rises", async || sdk.cluster_info().await.unwrap().metadata_level >= 7).await;
        let mut client = Client::connect(&node.client_address).await;
        client.wait_for_leaders(TOPIC).await;
        clients.push(client);
    }
    (nodes, clients)
}

/// Returns the leader and the replicas of each partition.
async fn placement(client: &mut Client) -> Vec<(i32, Vec<i32>)> {
    let topic = client.call(12, &MetadataRequest::default()).await.topics.remove(0);
    topic.partitions.into_iter().map(|partition| (partition.leader_id, partition.replica_nodes)).collect()
}

/// Returns the leader of the first partition once all nodes name the same one. A node that has stalled may still name
/// a leader that the others have replaced.
async fn agreed_leader(clients: &mut [Client]) -> i32 {
    let mut leaders = Vec::new();
    let all_agree = async || {
        leaders.clear();
        for client in clients.iter_mut() {
            leaders.push(placement(client).await[0].0);
        }
        leaders.iter().all(|leader| *leader > 0 && *leader == leaders[0])
    };
    until("all nodes name the same leader", all_agree).await;
    leaders[0]
}

async fn reassign(client: &mut Client, targets: &[&[i32]]) {
    assert_eq!(codes(client, &reassignment(targets)).await, vec![ErrorCode::NONE; targets.len()]);
    let list = ListPartitionReassignmentsRequest::default();
    until("the reassignment ends", async || client.call(0, &list).await.topics.is_empty()).await;
    let replicas: Vec<_> = placement(client).await.into_iter().map(|(_, replicas)| replicas).collect();
    assert_eq!(replicas, targets);
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_move_to_named_nodes_with_their_records_and_change_the_replication_factor() {
    let (nodes, mut clients) = cluster(2, 1).await;
    let from = placement(&mut clients[0]).await[0].0;
    let appended = clients[from as usize - 1].produce(TOPIC, 0, batch(["kept"], ProducerStamp::NONE)).await;
    assert_eq!(appended.error_code, ErrorCode::NONE);
    let to = from % 3 + 1;
    let client = &mut clients[to as usize - 1];
    let invalid = ErrorCode::INVALID_REPLICA_ASSIGNMENT;
    assert_eq!(
        codes(client, &reassignment(&[&[9], &[-1], &[1]])).await,
        [invalid, invalid, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION]
    );
    assert_eq!(codes(client, &reassignment(&[&[1, 2]])).await, [invalid], "only one of two partitions");
    assert_eq!(codes(client, &reassignment(&[&[]])).await, [ErrorCode::NO_REASSIGNMENT_IN_PROGRESS]);
    let fixed = AlterPartitionReassignmentsRequest {
        allow_replication_factor_change: false,
        ..reassignment(&[&[1, 2], &[1, 2]])
    };
    assert_eq!(codes(client, &fixed).await, [ErrorCode::INVALID_REPLICATION_FACTOR; 2]);

    reassign(client, &[&[to], &[to]]).await;
    let request = fetch(TOPIC, [(0, 0)], Duration::ZERO);
    until("the new node leads", async || client.fetch(&request).await[0].error_code == ErrorCode::NONE).await;
    assert_eq!(records(&client.fetch(&request).await[0]), [(0, "kept".to_owned())]);
    reassign(client, &[&[3, 1, 2], &[2, 3, 1]]).await;
    let topic = nodes.sdk(&nodes.config(0).listen).await.topic(&TopicName::parse(TOPIC).unwrap()).await.unwrap();
    assert_eq!(topic.config.replication_factor, 3);
    nodes.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn any_node_elects_the_preferred_leader() {
    let (nodes, mut clients) = cluster(1, 3).await;
    for asked in [0, 1] {
        let from = agreed_leader(&mut clients).await;
        let order = [from % 3 + 1, (from + 1) % 3 + 1, from];
        // First the leader is asked, then a node that has to forward the request.
        let client = &mut clients[[from, order[1]][asked] as usize - 1];
        reassign(client, &[&order]).await;
        // The new leader's node may not have reported its replica yet.
        until("the election succeeds", async || elect(client, 0).await == ErrorCode::NONE).await;
        assert_eq!(placement(client).await[0].0, order[0]);
        assert_eq!(elect(client, 0).await, ErrorCode::ELECTION_NOT_NEEDED);
        for client in &mut clients {
            until("all know the leader", async || placement(client).await[0].0 == order[0]).await;
        }
    }
    assert_eq!(elect(&mut clients[0], 1).await, ErrorCode::ELECTION_NOT_NEEDED);
    assert_eq!(elect(&mut clients[0], 2).await, ErrorCode::INVALID_REQUEST);
    nodes.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn any_node_describes_the_metadata_quorum() {
    let (nodes, mut clients) = cluster(1, 1).await;
    for client in &mut clients {
        let is_caught_up = async || {
            let response = client.call(2, &quorum()).await;
            assert_eq!((response.error_code, response.nodes.len()), (ErrorCode::NONE, 3));
            let group = &response.topics[0].partitions[0];
            assert!((1..=3).contains(&group.leader_id) && group.high_watermark > 0, "{group:?}");
            let voters = group.current_voters.iter();
            voters
                .filter(|voter| voter.log_end_offset >= group.high_watermark && voter.last_caught_up_timestamp > 0)
                .count()
                == 3
        };
        until("all voters have the log", is_caught_up).await;
    }
    nodes.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reassignment_to_a_stopped_node_is_listed_survives_a_restart_and_is_canceled() {
    let (mut nodes, mut clients) = cluster(1, 1).await;
    let from = placement(&mut clients[0]).await[0].0;
    let to = from % 3 + 1;
    let brokers = clients[0].call(12, &MetadataRequest::default()).await.brokers;
    let number = |id: i32| {
        let port = brokers.iter().find(|broker| broker.node_id == id).unwrap().port;
        (0..3).find(|number| i32::from(nodes.config(*number).listen.port()) == port).unwrap()
    };
    let source = number(from);
    let target = number(to);
    nodes.stop_one(target).await;
    let client = &mut clients[from as usize - 1];
    until("it starts", async || codes(client, &reassignment(&[&[from, to]])).await == [ErrorCode::NONE]).await;
    nodes.restart(source).await;
    let client = &mut Client::connect(&nodes.config(source).listen).await;
    let list = ListPartitionReassignmentsRequest::default();
    until("it is listed", async || !client.call(0, &list).await.topics.is_empty()).await;
    let listed = client.call(0, &list).await.topics.remove(0).partitions.remove(0);
    assert_eq!((listed.replicas, listed.adding_replicas, listed.removing_replicas), (vec![from, to], vec![to], vec![]));
    assert_eq!(codes(client, &reassignment(&[&[]])).await, [ErrorCode::NONE]);
    until("it is rolled back", async || client.call(0, &list).await.topics.is_empty()).await;
    assert_eq!(placement(client).await[0].1, [from]);
    nodes.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_verification_tool_reads_every_replica() {
    let (nodes, mut clients) = cluster(1, 3).await;
    let leader = agreed_leader(&mut clients).await;
    // A leader rejects appends while it suspects the other nodes, as it may just after their start.
    let is_appended = async || {
        let appended = clients[leader as usize - 1].produce(TOPIC, 0, batch(["copied"], ProducerStamp::NONE)).await;
        appended.error_code == ErrorCode::NONE
    };
    until("the record is appended", is_appended).await;
    let request = FetchRequest { replica_id: -2, ..fetch(TOPIC, [(0, 0)], Duration::ZERO) };
    for client in &mut clients {
        let has_record = async || {
            let partition = client.fetch(&request).await.remove(0);
            partition.error_code == ErrorCode::NONE && records(&partition) == [(0, "copied".to_owned())]
        };
        until("the replica serves the record", has_record).await;
    }
    nodes.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn new_partitions_are_on_the_nodes_that_their_request_names() {
    let nodes = Nodes::start(3, |_, _, _| {}).await;
    let sdk = nodes.sdk(&nodes.config(0).listen).await;
    until("the level rises", async || {
        sdk.cluster_info().await.is_ok_and(|info| info.metadata_level >= 7 && info.nodes.len() == 3)
    })
    .await;
    let mut client = Client::connect(&nodes.config(0).listen).await;
    let invalid = ErrorCode::INVALID_REPLICA_ASSIGNMENT;
    for (second, code) in [
        ((2, vec![3, 2]), invalid),
        ((1, vec![3]), invalid),
        ((1, vec![3, 4]), invalid),
        ((1, vec![3, 2]), ErrorCode::NONE),
    ] {
        let assigned = |(partition_index, broker_ids)| CreateTopicsRequestAssignment { partition_index, broker_ids };
        let name = TOPIC.to_owned();
        let assignments = [second, (0, vec![3, 1])].map(assigned).into();
        let topics = vec![CreateTopicsRequestTopic {
            name,
            num_partitions: -1,
            replication_factor: -1,
            assignments,
            configs: Vec::new(),
        }];
        assert_eq!(
            client.call(7, &CreateTopicsRequest { topics, ..Default::default() }).await.topics[0].error_code,
            code
        );
    }
    for (count, broker_ids, code) in [(4, vec![3, 1], invalid), (3, vec![3], invalid), (3, vec![3, 1], ErrorCode::NONE)]
    {
        let assignments = Some(vec![CreatePartitionsRequestAssignment { broker_ids }]);
        let topics = vec![CreatePartitionsRequestTopic { name: TOPIC.to_owned(), count, assignments }];
        let request = CreatePartitionsRequest { topics, timeout_ms: 30_000, validate_only: false };
        assert_eq!(client.call(3, &request).await.results[0].error_code, code);
    }
    let wanted = [(3, vec![3, 1]), (3, vec![3, 2]), (3, vec![3, 1])];
    until("the replicas and leaders are as assigned", async || placement(&mut client).await == wanted).await;
    nodes.stop().await;
}
