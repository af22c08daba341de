//! The description of transactions, their limits and permissions, and clusters that do not support them.

use quorate::{Grant, Name};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{ApiVersionsRequest, DescribeProducersRequest, DescribeProducersRequestTopic, ListTransactionsRequest},
};
use quorate_node::{Build, Levels};

use super::{
    offsets::NO_MEMBER,
    producer::{ID, OK, Producer, TOPIC, V1, V2, connect, coordinator, describe, find_coordinator, start},
};
use crate::{client::Client, groups::GROUP, permissions::log_in, server::Server, support::until};

const DENIED: ErrorCode = ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED;

/// Returns each listed id with its state.
async fn list(client: &mut Client, request: &ListTransactionsRequest) -> Vec<String> {
    let listed = until("the transactions are listed", async || {
        Some(client.call(1, request).await).filter(|got| got.error_code == OK)
    })
    .await;
    let line = |one: &quorate_kafka_protocol::messages::ListTransactionsResponseState| {
        format!("{} {}", one.transactional_id, one.transaction_state)
    };
    let mut lines: Vec<_> = listed.transaction_states.iter().map(line).collect();
    lines.sort();
    lines
}

async fn transaction_version(client: &mut Client) -> Option<i16> {
    let features = client.call(3, &ApiVersionsRequest::default()).await.finalized_features;
    features.iter().find(|feature| feature.name == "transaction.version").map(|feature| feature.max_version_level)
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_and_producers_are_listed_and_described() {
    let (server, mut client) = start().await;
    let all = ListTransactionsRequest::default;
    assert!(list(&mut client, &all()).await.is_empty());
    Producer::start(&server.address, "idle", V1).await;
    assert_eq!(transaction_version(&mut client).await, Some(2));
    let mut done = Producer::start(&server.address, "done", V1).await;
    done.write(0, "committed").await;
    assert_eq!(done.end(true).await, OK);
    let mut open = Producer::start(&server.address, "open", V1).await;
    for index in [0, 0, 1] {
        open.write(index, "open").await;
    }
    assert_eq!(open.add_group(GROUP).await, OK);

    assert_eq!(list(&mut client, &all()).await, ["done CompleteCommit", "idle Empty", "open Ongoing"]);
    let in_state = |state: &str| ListTransactionsRequest { state_filters: vec![state.to_owned()], ..all() };
    for (request, expected) in [
        (in_state("Ongoing"), &["open Ongoing"][..]),
        (in_state("Empty"), &["idle Empty"]),
        (in_state("Sleeping"), &[]),
        (ListTransactionsRequest { producer_id_filters: vec![done.id], ..all() }, &["done CompleteCommit"]),
        (ListTransactionsRequest { duration_filter: 3_600_000, ..all() }, &[]),
    ] {
        assert_eq!(list(&mut client, &request).await, expected, "{request:?}");
    }
    let running = ListTransactionsRequest { duration_filter: 0, ..all() };
    until("only the open transaction is running", async || list(&mut client, &running).await == ["open Ongoing"]).await;
    assert_eq!(client.call(0, &in_state("Sleeping")).await.unknown_state_filters, ["Sleeping"]);

    let found = describe(&mut client, "open").await;
    assert_eq!((found.producer_id, found.producer_epoch, found.transaction_timeout_ms), (open.id, 0, 60_000));
    assert!(found.transaction_state == "Ongoing" && found.transaction_start_time_ms > 0, "{found:?}");
    let topics: Vec<_> = found.topics.iter().map(|topic| (&*topic.topic, &*topic.partitions)).collect();
    assert_eq!(topics, [(TOPIC, &[0, 1][..])], "internal topics are hidden");
    let found = describe(&mut client, "done").await;
    assert_eq!((found.transaction_start_time_ms, found.topics), (-1, Vec::new()));
    coordinator(&server.address, "missing").await;
    assert_eq!(describe(&mut client, "missing").await.error_code, ErrorCode::TRANSACTIONAL_ID_NOT_FOUND);

    let topics = vec![DescribeProducersRequestTopic { name: TOPIC.to_owned(), partition_indexes: vec![0, 2] }];
    let found = client.call(0, &DescribeProducersRequest { topics }).await.topics.remove(0).partitions;
    assert_eq!((found[0].error_code, found[1].error_code), (OK, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
    for (id, expected) in [(done.id, (0, -1)), (open.id, (1, 2))] {
        let producer = found[0].active_producers.iter().find(|producer| producer.producer_id == id).unwrap();
        assert_eq!((producer.last_sequence, producer.current_txn_start_offset), expected);
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ids_and_timeouts_have_limits() {
    let (server, mut client) = start().await;
    let longest = "x".repeat(249);
    coordinator(&server.address, &longest).await;
    for (name, timeout_ms, code) in [
        (&*longest, 3_600_000, OK),
        (&longest, 3_600_001, ErrorCode::INVALID_TRANSACTION_TIMEOUT),
        (&longest, 0, ErrorCode::INVALID_TRANSACTION_TIMEOUT),
        (&longest, -1, ErrorCode::INVALID_TRANSACTION_TIMEOUT),
        (&"x".repeat(250), 1_000, ErrorCode::INVALID_REQUEST),
        ("", 1_000, ErrorCode::INVALID_REQUEST),
    ] {
        let mut producer = Producer { timeout_ms, ..Producer::new(connect(&server.address).await, name, V2) };
        assert_eq!(producer.init().await, code, "{} bytes, {timeout_ms} ms", name.len());
    }
    let found = client.call(3, &find_coordinator("")).await;
    assert!(found.error_message.unwrap().contains("1 to 249 bytes"));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_with_an_older_node_rejects_transactions_and_says_why() {
    let server = Server::built(Build { levels: Levels { min: 1, max: 8 }, ..Build::default() }, |_| {}).await;
    let mut client = server.with_topic(TOPIC, 2).await;
    let found = client.call(3, &find_coordinator(ID)).await;
    assert_eq!(found.error_code, DENIED);
    assert!(found.error_message.unwrap().contains("upgrade node 1"));
    assert_eq!(transaction_version(&mut client).await, None);
    let mut producer = Producer::new(client, ID, V2);
    assert_eq!(producer.init().await, DENIED);
    producer.id = 1;
    producer.epoch = 0;
    assert_eq!(producer.produce(0, "value").await, Err(DENIED));
    server.stop().await;
}

async fn user(server: &Server, name: &str, grants: &[&str]) -> Client {
    let grants: Vec<_> = grants.iter().map(|text| Grant::parse(text).unwrap()).collect();
    let secret = server.owner().await.create_user(&Name::parse(name).unwrap(), &grants, None).await.unwrap();
    log_in(server, name, &secret).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_needs_permissions_on_its_id_its_topics_and_its_groups() {
    let (server, _) = start().await;
    server.with_topic("prices", 1).await;
    server.coordinates(GROUP).await;
    coordinator(&server.address, ID).await;
    Producer::start(&server.address, "other", V1).await;
    user(&server, "anna", &["admin"]).await;
    server.owner().await.require_login().await.unwrap();
    let grants = ["write transaction:billing*", "write orders", "read prices", "read group:billing"];
    let mut producer = Producer::new(user(&server, "bob", &grants).await, ID, V1);
    assert_eq!(producer.init().await, OK);
    assert_eq!(producer.add("prices", &[0]).await, [ErrorCode::TOPIC_AUTHORIZATION_FAILED]);
    assert_eq!(producer.add_group("audit").await, ErrorCode::GROUP_AUTHORIZATION_FAILED);
    assert_eq!(producer.send_offset("audit", NO_MEMBER, 1).await, ErrorCode::GROUP_AUTHORIZATION_FAILED);
    producer.write(0, "value").await;
    assert_eq!((producer.add_group(GROUP).await, producer.send_offset(GROUP, NO_MEMBER, 1).await), (OK, OK));
    let all = ListTransactionsRequest::default();
    assert_eq!(list(&mut producer.client, &all).await, ["billing 1 Ongoing"]);

    // Users who know the producer id and epoch, but have no permission on the transactional id.
    for (name, grants, looks, listed) in
        [("carl", &["manage */*", "manage group:*"][..], DENIED, 0), ("dora", &["monitor", "write orders"], OK, 2)]
    {
        let client = user(&server, name, grants).await;
        let mut other = Producer { id: producer.id, epoch: producer.epoch, ..Producer::new(client, ID, V1) };
        let codes = [
            other.init().await,
            other.add(TOPIC, &[0]).await[0],
            other.produce(0, "forged").await.unwrap_err(),
            other.add_group(GROUP).await,
            other.send_offset(GROUP, NO_MEMBER, 2).await,
            other.end(false).await,
        ];
        assert_eq!(codes, [DENIED; 6], "{name}");
        assert_eq!(other.client.call(3, &find_coordinator(ID)).await.error_code, looks, "{name}");
        assert_eq!(describe(&mut other.client, ID).await.error_code, looks, "{name}");
        assert_eq!(list(&mut other.client, &all).await.len(), listed, "{name}");
    }
    assert_eq!(producer.end(true).await, OK);
    server.stop().await;
}
