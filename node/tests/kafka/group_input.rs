//! Group names and committed offsets that Kafka accepts and older builds reject.

use std::time::Duration;

use quorate::{ErrorCode as ApiCode, Grant, Name, PartitionId, Position, TopicName, coordinator_of};
use quorate_cluster_config::GROUP_NAME_BYTES_MAX;
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        ConsumerGroupHeartbeatRequest, DeleteGroupsRequest, FindCoordinatorRequest, JoinGroupRequest,
        JoinGroupRequestProtocol, ListGroupsRequest,
    },
};
use quorate_node::{Build, Levels};
use quorate_protocol::{
    CoordinatorRequest, FREE_FORM_GROUPS_SINCE, GroupRequest, GroupResponse, MessageTransport, QuorateApiClient,
    SecurityRequest, SecurityResponse,
};
use quorate_record::ProducerStamp;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::{
    client::{Client, PATIENCE, batch},
    groups::{GROUP, commit, committed, connect_to_coordinator},
    nodes::Nodes,
    server::Server,
    support::until,
};

fn group(name: &str) -> Name {
    Name::parse_group(name).unwrap()
}

fn orders() -> TopicName {
    TopicName::parse("orders").unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn any_text_names_a_group_of_each_protocol() {
    let server = Server::start().await;
    let mut client = server.with_topic("orders", 1).await;
    let sdk = server.sdk().await;
    let long = "é".repeat(GROUP_NAME_BYTES_MAX / 2 - 1);
    let names = ["shop::orders", "$Default", "a/b c#@%*", "-x", "\0\x1b[2J\n", &long];
    for name in names {
        let [classic, modern] = ["1", "2"].map(|suffix| format!("{name}{suffix}"));
        server.coordinates(&classic).await;
        let join = JoinGroupRequest {
            group_id: classic.clone(),
            session_timeout_ms: 60_000,
            group_instance_id: Some("pod/1\n".to_owned()),
            protocol_type: "consumer".to_owned(),
            protocols: vec![JoinGroupRequestProtocol { name: "range".to_owned(), ..Default::default() }],
            ..JoinGroupRequest::default()
        };
        assert_eq!(client.call(9, &join).await.error_code, ErrorCode::NONE, "{name:?}");
        server.coordinates(&modern).await;
        let heartbeat = ConsumerGroupHeartbeatRequest {
            group_id: modern.clone(),
            member_id: "one \x1b/é".to_owned(),
            instance_id: Some("pod/1\n".to_owned()),
            rebalance_timeout_ms: 60_000,
            subscribed_topic_names: Some(vec!["orders".to_owned()]),
            topic_partitions: Some(Vec::new()),
            ..ConsumerGroupHeartbeatRequest::default()
        };
        assert_eq!(client.call(1, &heartbeat).await.error_code, ErrorCode::NONE, "{name:?}");
        for joined in [classic, modern] {
            let members = sdk.group(&group(&joined)).await.unwrap().members;
            assert_eq!(members[0].settings.client, r"test, instance pod/1\n (Kafka)");
        }
        let native = sdk.group_consumer(&group(name), [orders()]).build().await.unwrap();
        native.close().await.unwrap();
        let listed = client.call(5, &ListGroupsRequest::default()).await.groups;
        assert!(listed.iter().any(|listed| listed.group_id == name), "{name:?}");
        assert!(sdk.groups().await.unwrap().iter().any(|listed| listed.name.as_str() == name), "{name:?}");
        let deleted = client.call(2, &DeleteGroupsRequest { groups_names: vec![name.to_owned()] }).await;
        assert_eq!(deleted.results[0].error_code, ErrorCode::NONE);
    }
    let too_long = FindCoordinatorRequest { key: "x".repeat(GROUP_NAME_BYTES_MAX + 1), ..Default::default() };
    assert_eq!(client.call(3, &too_long).await.error_code, ErrorCode::INVALID_GROUP_ID);
    server.stop().await;
}

/// Connects as a client from before free-form names.
async fn older_client(server: &Server) -> QuorateApiClient {
    let version = (FREE_FORM_GROUPS_SINCE - 1).to_be_bytes();
    let mut hello = [&b"QRTC"[..], &version, &version, &[0; 4]].concat();
    hello.extend(crc32c::crc32c(&hello).to_be_bytes());
    let mut stream = Client::connect(&server.address).await.stream;
    stream.write_all(&hello).await.unwrap();
    stream.read_exact(&mut hello).await.unwrap();
    QuorateApiClient::new(tarpc::client::Config::default(), MessageTransport::new(stream, 1 << 20)).spawn()
}

#[tokio::test(flavor = "multi_thread")]
async fn older_clients_get_only_the_groups_and_permissions_that_they_can_decode() {
    let server = Server::start().await;
    server.with_topic("orders", 1).await;
    let sdk = server.sdk().await;
    let partition = PartitionId { topic: sdk.topic(&orders()).await.unwrap().id, index: 0 };
    let plain = group(GROUP);
    let index = coordinator_of(&group(GROUP));
    let free = (0..).map(|number| group(&format!("a {number}"))).find(|name| coordinator_of(name) == index).unwrap();
    for name in [&plain, &free] {
        sdk.reset_group(name, &[(partition, Some(0))]).await.unwrap();
    }
    let grants = ["read group:a b*", "read group:billing"].map(|grant| Grant::parse(grant).unwrap());
    let bob = Name::parse("bob").unwrap();
    sdk.create_user(&bob, &grants, None).await.unwrap();
    assert!(sdk.users().await.unwrap().iter().any(|user| user.grants.contains(&grants[0])));

    let api = older_client(&server).await;
    let context = tarpc::context::current;
    let topic = api.consumer_groups_topic(context()).await.unwrap().unwrap();
    let list = CoordinatorRequest { coordinator: PartitionId { topic, index }, request: GroupRequest::List };
    let GroupResponse::Groups(groups) = api.coordinate(context(), list).await.unwrap().unwrap() else { panic!() };
    assert_eq!(groups.into_iter().map(|listed| listed.name).collect::<Vec<_>>(), [plain]);
    let users = api.security(context(), SecurityRequest::Users).await.unwrap().unwrap();
    let SecurityResponse::Users(users) = users else { panic!("{users:?}") };
    assert_eq!(users.iter().find(|user| user.name == bob).unwrap().grants, grants[1..]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_that_older_nodes_cannot_read_is_stored() {
    let server = Server::built(Build { levels: Levels { min: 1, max: 6 }, ..Build::default() }, |_| {}).await;
    let mut bootstrap = server.with_topic("orders", 1).await;
    let sdk = server.sdk().await;
    let mut client = connect_to_coordinator(&mut bootstrap).await;
    assert_eq!(commit(&mut client, -1, String::new(), None, -2, "").await, ErrorCode::OFFSET_OUT_OF_RANGE);
    let found = client.call(3, &FindCoordinatorRequest { key: "a b".to_owned(), ..Default::default() }).await;
    assert_eq!(found.error_code, ErrorCode::INVALID_GROUP_ID);
    assert!(found.error_message.unwrap().ends_with("upgrade node 1"));
    let joined = sdk.group_consumer(&group("a b"), [orders()]).build().await;
    assert_eq!(joined.err().unwrap().code(), Some(ApiCode::NotUpgraded));
    let created = sdk.create_user(&Name::parse("bob").unwrap(), &["read group:a b".parse().unwrap()], None).await;
    assert!(created.err().unwrap().to_string().contains("upgrade node 1"));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn negative_offsets_and_free_form_names_survive_a_restart() {
    let mut nodes = Nodes::start(1, |_, _, _| {}).await;
    let address = nodes.config(0).listen.clone();
    let sdk = nodes.sdk(&address).await;
    let config = quorate::TopicConfig { partitions: 1, replication_factor: 1, ..Default::default() };
    let partition = PartitionId { topic: sdk.create_topic(&orders(), config).await.unwrap().id, index: 0 };
    let mut client = connect_to_coordinator(&mut Client::connect(&address).await).await;
    client.wait_for_leaders("orders").await;
    client.produce("orders", 0, batch(["one", "two"], ProducerStamp::NONE)).await;
    sdk.reset_group(&group(".."), &[(partition, Some(1))]).await.unwrap();
    for offset in [1, -1, i64::MIN, -2] {
        assert_eq!(commit(&mut client, -1, String::new(), None, offset, "\0é").await, ErrorCode::NONE);
        assert_eq!(committed(&mut client).await, (offset, 3, "\0é".to_owned()));
    }
    nodes.restart(0).await;
    assert_eq!(sdk.group(&group("..")).await.unwrap().committed[0].1.offset, 1);
    assert_eq!(sdk.group(&group(GROUP)).await.unwrap().committed, []);
    assert_eq!(committed(&mut Client::connect(&address).await).await.0, -2);

    let mut member = sdk.group_consumer(&group(GROUP), [orders()]).from(Position::First).build().await.unwrap();
    let first = until("the member receives a record", async || {
        member.poll(PATIENCE).await.unwrap().first().map(|record| record.offset)
    })
    .await;
    assert_eq!(first, 0, "a native member starts at its configured position");
    member.poll(Duration::ZERO).await.unwrap();
    member.commit().await.unwrap();
    assert_eq!(committed(&mut Client::connect(&address).await).await.0, 2);
    nodes.stop().await;
}
