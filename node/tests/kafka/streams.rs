//! A listener bound to a stream: the stream's topics have short names, and topics of other streams are hidden.

use quorate::{Address, Name, TopicConfig, TopicName};
use quorate_cluster_config::ListenerConfig;
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        CreatePartitionsRequest, CreatePartitionsRequestTopic, CreateTopicsRequest, CreateTopicsRequestTopic,
        DeleteRecordsRequest, DeleteRecordsRequestPartition, DeleteRecordsRequestTopic, DeleteTopicsRequest,
        DescribeConfigsRequest, DescribeConfigsRequestResource, DescribeGroupsRequest, FetchResponse,
        IncrementalAlterConfigsRequest, IncrementalAlterConfigsRequestConfig, IncrementalAlterConfigsRequestResource,
        JoinGroupRequest, JoinGroupRequestProtocol, ListOffsetsRequest, ListOffsetsRequestPartition,
        ListOffsetsRequestTopic, MetadataRequest, MetadataRequestTopic, OffsetCommitRequest,
        OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetDeleteRequest, OffsetDeleteRequestPartition,
        OffsetDeleteRequestTopic, OffsetFetchRequest, OffsetFetchRequestGroup, SyncGroupRequest,
        SyncGroupRequestAssignment,
    },
};
use quorate_record::ProducerStamp;

use crate::{
    client::{Client, PATIENCE, batch, fetch, records},
    server::Server,
};

/// A node whose second listener is bound to the stream `shop`, with a client at each. Both streams have a topic
/// `orders`: the one of `shop` has two partitions.
async fn shop() -> (Server, Client, Client) {
    let port = quorate_testing::free_ports(1).unwrap()[0];
    let listen = Address::parse(&format!("127.0.0.1:{port}")).unwrap();
    let stream = Some(Name::parse("shop").unwrap());
    let listener =
        ListenerConfig { name: Name::parse("for-the-shop").unwrap(), listen: listen.clone(), advertise: None, stream };
    let server = Server::configured(|config| config.listeners.push(listener)).await;
    let all = server.with_topic("orders", 1).await;
    let mut shop = Client::connect(&listen).await;
    let orders = CreateTopicsRequestTopic {
        name: "orders".to_owned(),
        num_partitions: 2,
        replication_factor: -1,
        ..CreateTopicsRequestTopic::default()
    };
    let foreign = CreateTopicsRequestTopic { name: "other/orders".to_owned(), ..orders.clone() };
    let request = CreateTopicsRequest { topics: vec![orders, foreign], timeout_ms: 10_000, ..Default::default() };
    let created = shop.call(7, &request).await.topics;
    let codes: Vec<_> = created.iter().map(|topic| topic.error_code).collect();
    assert_eq!(codes, [ErrorCode::NONE, ErrorCode::INVALID_TOPIC_EXCEPTION]);
    shop.wait_for_leaders("orders").await;
    (server, all, shop)
}

/// The topics that a client sees, with the numbers of their partitions.
async fn topics(client: &mut Client) -> Vec<(String, usize)> {
    let topics = client.call(12, &MetadataRequest::default()).await.topics;
    topics.into_iter().map(|topic| (topic.name.unwrap(), topic.partitions.len())).collect()
}

fn named(topics: &[(&str, usize)]) -> Vec<(String, usize)> {
    topics.iter().map(|(name, partitions)| ((*name).to_owned(), *partitions)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_of_the_stream_have_short_names_and_others_are_not_there() {
    let (server, mut all, mut shop) = shop().await;
    assert_eq!(topics(&mut all).await, named(&[("orders", 1), ("shop/orders", 2)]));
    assert_eq!(topics(&mut shop).await, named(&[("orders", 2)]));
    let asked = |name: &str| MetadataRequestTopic { name: Some(name.to_owned()), ..MetadataRequestTopic::default() };
    let request = MetadataRequest { topics: Some(vec![asked("shop/orders"), asked("returns")]), ..Default::default() };
    let codes: Vec<_> = shop.call(12, &request).await.topics.iter().map(|topic| topic.error_code).collect();
    assert_eq!(codes, [ErrorCode::INVALID_TOPIC_EXCEPTION, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION]);

    let grown = CreatePartitionsRequestTopic { name: "orders".to_owned(), count: 3, assignments: None };
    let request = CreatePartitionsRequest { topics: vec![grown], timeout_ms: 10_000, validate_only: false };
    assert_eq!(shop.call(3, &request).await.results[0].error_code, ErrorCode::NONE);
    let config = IncrementalAlterConfigsRequestConfig {
        name: "retention.ms".to_owned(),
        config_operation: 0,
        value: Some("60000".to_owned()),
    };
    let resource = IncrementalAlterConfigsRequestResource {
        resource_type: 2,
        resource_name: "orders".to_owned(),
        configs: vec![config],
    };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    assert_eq!(shop.call(1, &request).await.responses[0].error_code, ErrorCode::NONE);
    for (client, name, retention_ms) in [(&mut shop, "orders", "60000"), (&mut all, "shop/orders", "60000")] {
        let resource = DescribeConfigsRequestResource {
            resource_type: 2,
            resource_name: name.to_owned(),
            configuration_keys: Some(vec!["retention.ms".to_owned()]),
        };
        let request = DescribeConfigsRequest { resources: vec![resource], ..DescribeConfigsRequest::default() };
        let described = client.call(4, &request).await.results.remove(0);
        assert_eq!(described.configs[0].value.as_deref(), Some(retention_ms), "{name}");
    }
    assert_eq!(topics(&mut all).await, named(&[("orders", 1), ("shop/orders", 3)]));

    let request =
        DeleteTopicsRequest { topic_names: vec!["orders".to_owned()], timeout_ms: 10_000, ..Default::default() };
    assert_eq!(shop.call(5, &request).await.responses[0].error_code, ErrorCode::NONE);
    assert_eq!(topics(&mut all).await, named(&[("orders", 1)]));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn records_are_those_of_the_topic_in_the_stream() {
    let (server, mut all, mut shop) = shop().await;
    for value in ["one", "two"] {
        assert_eq!(shop.produce("orders", 1, batch([value], ProducerStamp::NONE)).await.error_code, ErrorCode::NONE);
    }
    let expected = [(0, "one".to_owned()), (1, "two".to_owned())];
    for (client, name) in [(&mut shop, "orders"), (&mut all, "shop/orders")] {
        assert_eq!(records(&client.fetch(&fetch(name, [(1, 0)], PATIENCE)).await[0]), expected);
    }
    let unknown = shop.fetch(&fetch("shop/orders", [(1, 0)], PATIENCE)).await;
    assert_eq!(unknown[0].error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);

    // Newer clients identify topics by ID.
    for (at, code) in [(0, ErrorCode::UNKNOWN_TOPIC_ID), (1, ErrorCode::NONE)] {
        let mut request = fetch("", [(0, 0)], std::time::Duration::ZERO);
        request.topics[0].topic_id = all.call(12, &MetadataRequest::default()).await.topics[at].topic_id;
        let found: FetchResponse = shop.call(17, &request).await;
        assert_eq!(found.responses[0].partitions[0].error_code, code);
    }
    let up_to = DeleteRecordsRequestPartition { partition_index: 1, offset: 1 };
    let topic = DeleteRecordsRequestTopic { name: "orders".to_owned(), partitions: vec![up_to] };
    let deleted = shop.call(2, &DeleteRecordsRequest { topics: vec![topic], timeout_ms: 10_000 }).await;
    assert_eq!(deleted.topics[0].partitions[0].low_watermark, 1);
    let first = ListOffsetsRequestPartition { partition_index: 1, timestamp: -2, ..Default::default() };
    let topic = ListOffsetsRequestTopic { name: "orders".to_owned(), partitions: vec![first] };
    let listed = shop.call(7, &ListOffsetsRequest { topics: vec![topic], ..Default::default() }).await;
    assert_eq!(listed.topics[0].partitions[0].offset, 1);
    server.stop().await;
}

async fn commit(client: &mut Client, topic: &str, committed_offset: i64) {
    let partition = OffsetCommitRequestPartition { committed_offset, ..OffsetCommitRequestPartition::default() };
    let topic = OffsetCommitRequestTopic { name: topic.to_owned(), partitions: vec![partition], ..Default::default() };
    let request = OffsetCommitRequest {
        group_id: "group".to_owned(),
        generation_id_or_member_epoch: -1,
        topics: vec![topic],
        ..OffsetCommitRequest::default()
    };
    let committed = client.call(9, &request).await;
    assert_eq!(committed.topics[0].partitions[0].error_code, ErrorCode::NONE);
}

/// All committed offsets of the group, as a client sees them.
async fn committed(client: &mut Client) -> Vec<(String, i64)> {
    let group = OffsetFetchRequestGroup { group_id: "group".to_owned(), topics: None, ..Default::default() };
    let request = OffsetFetchRequest { groups: vec![group], ..OffsetFetchRequest::default() };
    let topics = client.call(9, &request).await.groups.remove(0).topics;
    topics.into_iter().map(|topic| (topic.name, topic.partitions[0].committed_offset)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_has_offsets_of_all_streams_and_each_listener_shows_its_own() {
    let (server, mut all, mut shop) = shop().await;
    server.coordinates("group").await;
    commit(&mut shop, "orders", 7).await;
    assert_eq!(committed(&mut all).await, [("shop/orders".to_owned(), 7)]);
    commit(&mut all, "orders", 5).await;
    assert_eq!(committed(&mut all).await, [("orders".to_owned(), 5), ("shop/orders".to_owned(), 7)]);
    assert_eq!(committed(&mut shop).await, [("orders".to_owned(), 7)]);
    server.stop().await;
}

fn text(text: &str) -> Vec<u8> {
    [(text.len() as u16).to_be_bytes().as_slice(), text.as_bytes()].concat()
}

/// Builds the subscription of a consumer to one topic.
fn wants(topic: &str) -> Vec<u8> {
    [[0, 0, 0, 0, 0, 1].as_slice(), &text(topic), &[255; 4]].concat()
}

/// Builds the assignment of partition 1 of a topic.
fn gets(topic: &str) -> Vec<u8> {
    [[0, 0, 0, 0, 0, 1].as_slice(), &text(topic), &[0, 0, 0, 1, 0, 0, 0, 1], &[255; 4]].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_group_knows_which_topics_its_members_mean() {
    let (server, mut all, mut shop) = shop().await;
    server.coordinates("group").await;
    let protocol = JoinGroupRequestProtocol { name: "range".to_owned(), metadata: wants("orders").into() };
    let mut request = JoinGroupRequest {
        group_id: "group".to_owned(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 10_000,
        protocol_type: "consumer".to_owned(),
        protocols: vec![protocol],
        ..JoinGroupRequest::default()
    };
    request.member_id = shop.call(9, &request).await.member_id;
    let joined = shop.call(9, &request).await;
    assert_eq!((joined.error_code, &joined.members[0].metadata[..]), (ErrorCode::NONE, &wants("orders")[..]));
    let assignment =
        SyncGroupRequestAssignment { member_id: joined.member_id.clone(), assignment: gets("orders").into() };
    let request = SyncGroupRequest {
        group_id: "group".to_owned(),
        generation_id: joined.generation_id,
        member_id: joined.member_id,
        assignments: vec![assignment],
        ..SyncGroupRequest::default()
    };
    // In this version, clients do not identify themselves as consumers.
    assert_eq!(shop.call(4, &request).await.assignment, gets("orders"));

    let sdk = server.sdk().await;
    let topic = sdk.topic(&TopicName::parse("shop/orders").unwrap()).await.unwrap();
    let member = sdk.group(&Name::parse("group").unwrap()).await.unwrap().members.remove(0);
    assert_eq!((member.settings.topics, member.assigned[0].topic), (vec![topic.name], topic.id));
    for (client, name) in [(&mut shop, "orders"), (&mut all, "shop/orders")] {
        let request = DescribeGroupsRequest { groups: vec!["group".to_owned()], ..DescribeGroupsRequest::default() };
        let member = client.call(5, &request).await.groups.remove(0).members.remove(0);
        assert_eq!((&member.member_metadata[..], &member.member_assignment[..]), (&wants(name)[..], &gets(name)[..]));
    }
    // Offsets of a subscribed topic are not deleted.
    for (name, code) in [("shop/orders", ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC), ("orders", ErrorCode::NONE)] {
        let partitions = vec![OffsetDeleteRequestPartition { partition_index: 0 }];
        let topics = vec![OffsetDeleteRequestTopic { name: name.to_owned(), partitions }];
        let deleted = all.call(0, &OffsetDeleteRequest { group_id: "group".to_owned(), topics }).await;
        assert_eq!(deleted.topics[0].partitions[0].error_code, code, "{name}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_are_created_on_first_use_in_the_stream() {
    let port = quorate_testing::free_ports(1).unwrap()[0];
    let listener = ListenerConfig {
        name: Name::parse("shop").unwrap(),
        listen: Address::parse(&format!("127.0.0.1:{port}")).unwrap(),
        advertise: None,
        stream: Some(Name::parse("shop").unwrap()),
    };
    let listen = listener.listen.clone();
    let server = Server::configured(|config| {
        config.kafka.create_topics = true;
        config.listeners.push(listener);
    })
    .await;
    let topic = MetadataRequestTopic { name: Some("new".to_owned()), ..MetadataRequestTopic::default() };
    let request =
        MetadataRequest { topics: Some(vec![topic]), allow_auto_topic_creation: true, ..MetadataRequest::default() };
    assert_eq!(Client::connect(&listen).await.call(12, &request).await.topics[0].error_code, ErrorCode::NONE);
    let known: Vec<TopicName> =
        server.sdk().await.topics().await.unwrap().into_iter().map(|topic| topic.name).collect();
    assert!(known.contains(&TopicName::parse("shop/new").unwrap()), "{known:?}");
    let config = TopicConfig { partitions: 1, replication_factor: 1, ..TopicConfig::default() };
    server.sdk().await.create_topic(&TopicName::parse("new").unwrap(), config).await.unwrap();
    server.stop().await;
}
