//! Two protocols on one port: framing, versions and response order.

use std::time::{Duration, Instant};

use quorate::{ProducerRecord, Record, TopicName};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode, RequestHeader, decode_response,
    messages::{
        ApiVersionsRequest, ApiVersionsResponse, ConsumerGroupDescribeRequest, DescribeConfigsRequest,
        DescribeConfigsRequestResource, DescribeGroupsRequest, FetchResponse, FindCoordinatorRequest, MetadataRequest,
        MetadataRequestTopic, OffsetFetchRequest, OffsetFetchRequestGroup, ProduceResponse,
    },
};
use quorate_protocol::HandshakeError;
use quorate_record::ProducerStamp;
use tokio::{io::AsyncWriteExt, net::TcpStream, time::timeout};

use crate::{
    client::{Client, FETCH, NO_BATCH, PATIENCE, PRODUCE, batch, fetch, produce, records},
    groups::{GROUP, commit},
    server::Server,
};

#[tokio::test(flavor = "multi_thread")]
async fn both_protocols_share_the_port_and_the_records() {
    let server = Server::start().await;
    let mut kafka = server.with_topic("shared", 1).await;
    let sdk = server.sdk().await;
    let topic = TopicName::parse("shared").unwrap();
    let producer = sdk.producer(&topic).build().await.unwrap();
    producer.send(ProducerRecord::from(Record::new("from the SDK", 0))).await.unwrap().await.unwrap();
    let appended = kafka.produce("shared", 0, batch(["from Kafka"], ProducerStamp::NONE)).await;
    assert_eq!((appended.error_code, appended.base_offset), (ErrorCode::NONE, 1));
    let found = kafka.fetch(&fetch("shared", [(0, 0)], PATIENCE)).await;
    assert_eq!(records(&found[0]), [(0, "from the SDK".to_owned()), (1, "from Kafka".to_owned())]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_do_not_wait_for_earlier_ones_but_answers_do() {
    let server = Server::start().await;
    let mut client = server.with_topic("order", 1).await;
    let began = Instant::now();
    // The fetch waits for the record that is sent after it on the same connection.
    let fetching = client.send(FETCH, &fetch("order", [(0, 0)], PATIENCE)).await;
    let producing = client.send(PRODUCE, &produce("order", [(0, batch(["late"], ProducerStamp::NONE))], -1)).await;
    let listing = client.send(3, &ApiVersionsRequest::default()).await;
    let fetched: FetchResponse = client.receive(&fetching).await;
    assert_eq!(records(&fetched.responses[0].partitions[0]), [(0, "late".to_owned())]);
    let produced: ProduceResponse = client.receive(&producing).await;
    assert_eq!(produced.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
    assert!(!client.receive::<ApiVersionsResponse>(&listing).await.api_keys.is_empty());
    assert!(began.elapsed() < PATIENCE / 2);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_of_the_future_is_told_the_versions_and_goes_on() {
    let server = Server::start().await;
    let mut client = Client::connect(&server.address).await;
    // ApiVersions version 99, with correlation ID 7, no client ID, and a body in an unknown format.
    client.stream.write_all(&[0, 0, 0, 13, 0, 18, 0, 99, 0, 0, 0, 7, 0xff, 0xff, 0, 1, 2]).await.unwrap();
    let oldest = RequestHeader { api: ApiKey::ApiVersions, version: 0, correlation_id: 7, client_id: None };
    let told: ApiVersionsResponse = decode_response(&oldest, client.frame().await.unwrap(), 1 << 20).unwrap();
    assert_eq!(told.error_code, ErrorCode::UNSUPPORTED_VERSION);
    let listed: ApiVersionsResponse = client.call(4, &ApiVersionsRequest::default()).await;
    assert_eq!((listed.error_code, &listed.api_keys), (ErrorCode::NONE, &told.api_keys));
    let produce = listed.api_keys.iter().find(|api| api.api_key == ApiKey::Produce.key()).unwrap();
    assert_eq!(produce.min_version, 0, "or librdkafka 2.0 compresses nothing");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_not_served_closes_the_connection_after_the_answers_before_it() {
    let server = Server::start().await;
    for unknown in [
        // Version 2 of Produce, version 99 of Metadata, WriteTxnMarkers, and one that does not exist.
        [0, 0, 0, 10, 0, 0, 0, 2, 0, 0, 0, 7, 0xff, 0xff],
        [0, 0, 0, 10, 0, 3, 0, 99, 0, 0, 0, 7, 0xff, 0xff],
        [0, 0, 0, 10, 0, 27, 0, 0, 0, 0, 0, 7, 0xff, 0xff],
        [0, 0, 0, 10, 0x7f, 0, 0, 0, 0, 0, 0, 7, 0xff, 0xff],
    ] {
        let mut client = Client::connect(&server.address).await;
        let known = client.send(1, &MetadataRequest::default()).await;
        client.stream.write_all(&unknown).await.unwrap();
        client.receive::<quorate_kafka_protocol::messages::MetadataResponse>(&known).await;
        assert_eq!(client.frame().await, None, "{unknown:?}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sizes_beyond_the_limit_close_the_connection_and_others_go_on() {
    let server = Server::start().await;
    let mut bystander = Client::connect(&server.address).await;
    bystander.call(1, &MetadataRequest::default()).await;
    for size in [i32::MAX, (100 << 20) + 1, 7, 0, -1] {
        let mut client = Client::connect(&server.address).await;
        client.call(1, &MetadataRequest::default()).await;
        client.stream.write_all(&size.to_be_bytes()).await.unwrap();
        assert_eq!(client.frame().await, None, "{size}");
    }
    // Half of a request, and then nothing more.
    let mut client = Client::connect(&server.address).await;
    client.stream.write_all(&[0, 0, 1, 0, 0, 3, 0, 1]).await.unwrap();
    client.stream.shutdown().await.unwrap();
    assert_eq!(client.frame().await, None);
    bystander.call(1, &MetadataRequest::default()).await;
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_that_stop_in_the_middle_hold_up_nobody() {
    let server = Server::start().await;
    let mut stalled = Vec::new();
    // An unsupported API, and Metadata: a request of the maximum size, and one that exceeds it.
    for (size, api) in [(16 << 20, 10), (16 << 20, 3), (2 << 20, 3)].repeat(4) {
        let mut client = Client::connect(&server.address).await;
        client.stream.write_i32(size).await.unwrap();
        client.stream.write_i16(api).await.unwrap();
        stalled.push(client);
    }
    tokio::time::sleep(Duration::from_millis(100)).await;
    Client::connect(&server.address).await.call(1, &MetadataRequest::default()).await;
    assert!(stalled.iter().skip(2).step_by(3).all(Client::is_waiting), "the request has waited for their timeouts");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_request_makes_an_answer_much_larger_than_itself() {
    let server = Server::start().await;
    let mut client = server.with_topic("many", 100).await;
    let topic = MetadataRequestTopic { name: Some("many".to_owned()), ..MetadataRequestTopic::default() };
    let request = MetadataRequest { topics: Some(vec![topic; 10_000]), ..MetadataRequest::default() };
    let answer = client.call(12, &request).await;
    assert_eq!(answer.topics.len(), 1);
    assert_eq!(answer.topics[0].partitions.len(), 100);
    // Partitions that do not exist.
    for (count, is_answered) in [(10_000, true), (30_000, false)] {
        let mut client = Client::connect(&server.address).await;
        client.send(FETCH, &fetch("many", (0..count).map(|partition| (partition, 0)), PATIENCE)).await;
        assert_eq!(client.frame().await.is_some(), is_answered, "{count}");
        let mut client = Client::connect(&server.address).await;
        let batches = (0..count).map(|partition| (partition, NO_BATCH));
        client.send(PRODUCE, &produce("many", batches, -1)).await;
        assert_eq!(client.frame().await.is_some(), is_answered, "{count}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_asked_many_times_is_answered_once() {
    const MANY: usize = 5_000;
    let server = Server::start().await;
    let mut client = server.with_topic("orders", 1).await;
    server.coordinates(GROUP).await;
    assert_eq!(commit(&mut client, -1, String::new(), None, 4, &"x".repeat(4_000)).await, ErrorCode::NONE);
    let groups = vec![GROUP.to_owned(); MANY];
    let request = DescribeGroupsRequest { groups: groups.clone(), ..DescribeGroupsRequest::default() };
    assert_eq!(client.call(6, &request).await.groups.len(), 1);
    let request = ConsumerGroupDescribeRequest { group_ids: groups.clone(), ..ConsumerGroupDescribeRequest::default() };
    assert_eq!(client.call(1, &request).await.groups.len(), 1);
    let request = FindCoordinatorRequest { coordinator_keys: groups, ..FindCoordinatorRequest::default() };
    assert_eq!(client.call(6, &request).await.coordinators.len(), 1);
    let group = OffsetFetchRequestGroup { group_id: GROUP.to_owned(), ..OffsetFetchRequestGroup::default() };
    let request = OffsetFetchRequest { groups: vec![group; MANY], ..OffsetFetchRequest::default() };
    assert_eq!(client.call(9, &request).await.groups.len(), 1);
    let topic = DescribeConfigsRequestResource {
        resource_type: 2,
        resource_name: "orders".to_owned(),
        configuration_keys: None,
    };
    let request = DescribeConfigsRequest { resources: vec![topic; MANY], ..DescribeConfigsRequest::default() };
    assert_eq!(client.call(4, &request).await.results.len(), 1);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_begins_once_the_one_before_it_is_answered() {
    let server = Server::start().await;
    let mut client = server.with_topic("parked", 1).await;
    let wait = Duration::from_millis(300);
    let began = Instant::now();
    let first = client.send(FETCH, &fetch("parked", [(0, 0)], wait)).await;
    let second = client.send(FETCH, &fetch("parked", [(0, 0)], wait)).await;
    client.receive::<FetchResponse>(&first).await;
    client.receive::<FetchResponse>(&second).await;
    assert!(began.elapsed() >= 2 * wait, "both have waited at once: {:?}", began.elapsed());
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_limit_of_connections_holds_for_both_protocols() {
    const LIMIT: usize = 3;
    let server = Server::configured(|config| config.limits.client_connections = LIMIT as u32).await;
    let mut clients = Vec::new();
    let filled = async {
        // The SDK connection that waited for the server to start may close slightly later.
        while clients.len() < LIMIT {
            let mut client = Client::connect(&server.address).await;
            client.send(0, &ApiVersionsRequest::default()).await;
            if client.frame().await.is_some() {
                clients.push(client);
            }
        }
    };
    timeout(PATIENCE, filled).await.unwrap();
    let mut refused = Client::connect(&server.address).await;
    refused.send(0, &ApiVersionsRequest::default()).await;
    assert_eq!(refused.frame().await, None);
    let mut sdk = TcpStream::connect((server.address.host(), server.address.port())).await.unwrap();
    let refused = quorate_protocol::connect_client(&mut sdk, PATIENCE).await;
    assert!(matches!(refused, Err(HandshakeError::TooManyConnections)), "{refused:?}");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_that_only_say_hello_make_room_for_clients() {
    const LIMIT: usize = 3;
    let server = Server::configured(|config| config.limits.client_connections = LIMIT as u32).await;
    let mut silent = Vec::new();
    for _ in 0..2 * LIMIT {
        let mut stream = TcpStream::connect((server.address.host(), server.address.port())).await.unwrap();
        // Connections over the limit are rejected.
        drop(quorate_protocol::connect_client(&mut stream, PATIENCE).await);
        silent.push(stream);
    }
    let served = async {
        loop {
            let mut client = Client::connect(&server.address).await;
            client.send(0, &ApiVersionsRequest::default()).await;
            if client.frame().await.is_some() {
                return;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(PATIENCE, served).await.unwrap();
    server.stop().await;
}
