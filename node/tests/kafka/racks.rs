//! Fetching from a follower in the client's rack.

use std::time::Duration;

use quorate::{Name, TopicConfig, TopicName};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{FetchRequest, FetchResponse, FetchResponsePartition, MetadataRequest},
};
use quorate_record::ProducerStamp;

use crate::{
    client::{Client, FETCH, PATIENCE, batch, fetch, records},
    nodes::Nodes,
    support::until,
};

/// A connection to a node. Its rack is named after its index.
struct Broker {
    client: Client,
    index: usize,
    id: i32,
    rack: String,
}

impl Broker {
    async fn fetch(&mut self, rack: &str, offset: i64) -> FetchResponsePartition {
        self.client.fetch(&from_rack(rack, offset, Duration::ZERO)).await.remove(0)
    }
}

fn from_rack(rack: &str, offset: i64, max_wait: Duration) -> FetchRequest {
    FetchRequest { rack_id: rack.to_owned(), ..fetch("orders", [(0, offset)], max_wait) }
}

/// Starts three nodes in three racks. Returns once the leader sends clients to a follower that has one record.
async fn leader_and_follower() -> (Nodes, Broker, Broker) {
    let nodes = Nodes::start(3, |index, config, _| config.rack = Name::parse(&index.to_string()).ok()).await;
    let sdk = nodes.sdk(&nodes.config(0).listen).await;
    let config = TopicConfig { partitions: 1, replication_factor: 3, ..TopicConfig::default() };
    sdk.create_topic(&TopicName::parse("orders").unwrap(), config).await.unwrap();
    let mut client = Client::connect(&nodes.config(0).listen).await;
    let everything = MetadataRequest { topics: None, ..MetadataRequest::default() };
    let (brokers, replicas) = until("the first replica leads and all are in sync", async || {
        let mut found = client.call(12, &everything).await;
        let partition = found.topics.pop()?.partitions.remove(0);
        // Leadership stays with the first replica.
        let is_settled = partition.leader_id == partition.replica_nodes[0] && partition.isr_nodes.len() == 3;
        is_settled.then_some((found.brokers, partition.replica_nodes))
    })
    .await;
    let connect = async |id| {
        let rack = brokers.iter().find(|broker| broker.node_id == id).unwrap().rack.clone().unwrap();
        let index = rack.parse().unwrap();
        Broker { client: Client::connect(&nodes.config(index).listen).await, index, id, rack }
    };
    let mut leader = connect(replicas[0]).await;
    leader.client.wait_for_level("orders").await;
    // If its node has stalled meanwhile, the first replica leads again only after balancing.
    let produced = until("the first replica accepts the record", async || {
        let produced = leader.client.produce("orders", 0, batch(["one"], ProducerStamp::NONE)).await;
        (produced.error_code != ErrorCode::NOT_LEADER_OR_FOLLOWER).then_some(produced)
    })
    .await;
    assert_eq!(produced.error_code, ErrorCode::NONE);
    let mut follower = connect(replicas[1]).await;
    let rack = follower.rack.clone();
    until("the follower is preferred and has the record", async || {
        let is_preferred = leader.fetch(&rack, 0).await.preferred_read_replica == follower.id;
        (is_preferred && follower.fetch(&rack, 0).await.high_watermark == 1).then_some(())
    })
    .await;
    (nodes, leader, follower)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_serves_the_clients_in_its_rack() {
    let (nodes, mut leader, mut follower) = leader_and_follower().await;
    let near = follower.rack.clone();
    let far = leader.rack.clone();
    let redirected = leader.client.fetch(&from_rack(&near, 0, 2 * PATIENCE)).await.remove(0);
    assert_eq!((redirected.preferred_read_replica, records(&redirected)), (follower.id, Vec::new()));
    for rack in ["", "elsewhere", &far] {
        let served = leader.fetch(rack, 0).await;
        assert_eq!((served.preferred_read_replica, records(&served).len()), (-1, 1), "{rack}: {served:?}");
        assert_eq!(follower.fetch(rack, 0).await.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER, "{rack}");
    }
    let waiting = follower.client.send(FETCH, &from_rack(&near, 1, PATIENCE)).await;
    leader.client.produce("orders", 0, batch(["two"], ProducerStamp::NONE)).await;
    let found: FetchResponse = follower.client.receive(&waiting).await;
    assert_eq!(records(&found.responses[0].partitions[0]), [(1, "two".to_owned())]);

    // Only the leader makes a consumer reset its position.
    let beyond = follower.fetch(&near, 9).await;
    assert_eq!((beyond.error_code, beyond.preferred_read_replica), (ErrorCode::OFFSET_NOT_AVAILABLE, leader.id));
    // The leader first has a majority confirm its end, and gives a retriable error until it does.
    let is_final = |found: &FetchResponsePartition| found.error_code != ErrorCode::NOT_LEADER_OR_FOLLOWER;
    let beyond =
        until("the leader confirms its end", async || Some(leader.fetch(&near, 9).await).filter(is_final)).await;
    assert_eq!((beyond.error_code, beyond.preferred_read_replica), (ErrorCode::OFFSET_OUT_OF_RANGE, -1));
    for (epoch, expected) in [(0, ErrorCode::FENCED_LEADER_EPOCH), (i32::MAX, ErrorCode::UNKNOWN_LEADER_EPOCH)] {
        let mut request = from_rack(&near, 0, Duration::ZERO);
        request.topics[0].partitions[0].current_leader_epoch = epoch;
        assert_eq!(follower.client.fetch(&request).await[0].error_code, expected);
    }
    nodes.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_serves_a_rack_whose_follower_is_down() {
    let (mut nodes, mut leader, follower) = leader_and_follower().await;
    nodes.stop_one(follower.index).await;
    until("the leader serves the record itself", async || records(&leader.fetch(&follower.rack, 0).await).pop()).await;
    nodes.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_that_is_cut_off_sends_its_clients_away() {
    let (mut nodes, leader, mut follower) = leader_and_follower().await;
    for index in [3 - leader.index - follower.index, leader.index] {
        nodes.stop_one(index).await;
    }
    let rack = follower.rack.clone();
    until("the follower rejects the fetch", async || {
        follower.fetch(&rack, 1).await.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER
    })
    .await;
    nodes.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_rejects_a_fetch_for_an_earlier_epoch() {
    let (mut nodes, leader, follower) = leader_and_follower().await;
    nodes.stop_one(leader.index).await;
    let mut clients = [follower.client, Client::connect(&nodes.config(3 - leader.index - follower.index).listen).await];
    let mut codes = async |epoch| {
        let mut request = from_rack("", 0, Duration::ZERO);
        request.topics[0].partitions[0].current_leader_epoch = epoch;
        [clients[0].fetch(&request).await[0].error_code, clients[1].fetch(&request).await[0].error_code]
    };
    for (epoch, expected) in [(-1, ErrorCode::NONE), (0, ErrorCode::NONE), (1, ErrorCode::FENCED_LEADER_EPOCH)] {
        until(&format!("a fetch in epoch {epoch} gets {expected}"), async || codes(epoch).await.contains(&expected))
            .await;
    }
    let mut request = from_rack("", 0, Duration::ZERO);
    request.topics[0].partitions[0].current_leader_epoch = 1;
    let topics = clients[0].call(12, &MetadataRequest { topics: None, ..MetadataRequest::default() }).await.topics;
    let topic = topics.iter().find(|topic| topic.name.as_ref() == Some(&request.topics[0].topic));
    request.topics[0].topic_id = topic.unwrap().topic_id;
    until("the response names a later epoch", async || {
        let responses = [clients[0].call(16, &request).await, clients[1].call(16, &request).await];
        let mut partitions = responses.iter().map(|response| &response.responses[0].partitions[0]);
        let fenced = partitions.find(|partition| partition.error_code == ErrorCode::FENCED_LEADER_EPOCH)?;
        (fenced.current_leader.leader_epoch > 1).then_some(())
    })
    .await;
    nodes.stop().await;
}
