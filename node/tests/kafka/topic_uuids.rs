//! Topic UUIDs, which differ between clusters and never change.

use std::time::Duration;

use quorate::{TopicConfig, TopicName};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatTopic, MetadataRequest},
};
use quorate_node::Levels;

use crate::{
    client::{Client, fetch},
    groups::{GROUP, connect_to_coordinator},
    nodes::Nodes,
    server::Server,
    support::until,
};

async fn uuid(client: &mut Client, name: &str) -> u128 {
    client.wait_for_leaders(name).await;
    let topics = client.call(12, &MetadataRequest { topics: None, ..MetadataRequest::default() }).await.topics;
    topics.into_iter().find(|topic| topic.name.as_deref() == Some(name)).unwrap().topic_id
}

async fn fetch_by(client: &mut Client, uuid: u128) -> ErrorCode {
    let mut request = fetch("", [(0, 0)], Duration::ZERO);
    request.topics[0].topic_id = uuid;
    client.call(13, &request).await.responses[0].partitions[0].error_code
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_outlives_its_cluster_finds_that_the_topic_is_another() {
    let (former, server) = tokio::join!(Server::start(), Server::start());
    let foreign = uuid(&mut former.with_topic("orders", 1).await, "orders").await;
    let mut client = server.with_topic("orders", 1).await;
    let own = uuid(&mut client, "orders").await;
    assert_eq!(fetch_by(&mut client, own).await, ErrorCode::NONE);
    assert_eq!(fetch_by(&mut client, foreign).await, ErrorCode::UNKNOWN_TOPIC_ID);
    let heartbeat = ConsumerGroupHeartbeatRequest {
        group_id: GROUP.to_owned(),
        member_id: "one".to_owned(),
        member_epoch: 3,
        topic_partitions: Some(vec![ConsumerGroupHeartbeatTopic { topic_id: foreign, partitions: vec![0] }]),
        ..ConsumerGroupHeartbeatRequest::default()
    };
    let response = connect_to_coordinator(&mut client).await.call(1, &heartbeat).await;
    assert_eq!(response.error_code, ErrorCode::UNKNOWN_MEMBER_ID);
    tokio::join!(former.stop(), server.stop());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_changes_only_the_uuids_of_later_topics() {
    let mut nodes = Nodes::start(1, |_, _, build| build.levels = Levels { min: 1, max: 6 }).await;
    let address = nodes.config(0).listen.clone();
    let sdk = nodes.sdk(&address).await;
    let create_at = async |level, name| {
        until(&format!("the metadata level is {level}"), async || {
            (sdk.cluster_info().await.ok()?.metadata_level >= level).then_some(())
        })
        .await;
        let config = TopicConfig { partitions: 1, replication_factor: 1, ..TopicConfig::default() };
        sdk.create_topic(&TopicName::parse(name).unwrap(), config).await.unwrap();
        uuid(&mut Client::connect(&address).await, name).await
    };
    let before = create_at(6, "before").await;
    assert_eq!(before.to_be_bytes()[..8], *b"quorate\x01", "older builds report this UUID");
    nodes.upgrade(0).await;
    let after = create_at(7, "after").await;
    assert_ne!(after >> 64, before >> 64);
    nodes.restart(0).await;
    sdk.cluster_info().await.unwrap();
    let mut client = Client::connect(&address).await;
    assert_eq!([uuid(&mut client, "before").await, uuid(&mut client, "after").await], [before, after]);
    assert_eq!(fetch_by(&mut client, before).await, ErrorCode::NONE);
    nodes.stop().await;
}
