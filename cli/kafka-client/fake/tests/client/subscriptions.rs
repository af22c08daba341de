//! Subscriptions: order, sessions, backpressure and errors.

use std::{sync::Arc, time::Duration};

use quorate_fake_kafka::{ApiKey, FakeKafka};
use quorate_kafka_client::{ClientConfig, Error, KafkaClient};
use quorate_record::Record;
use tokio::time::{Instant, sleep, timeout};

use crate::{bases, cluster, next_batches, records, soon, subscribe};

async fn await_fetches(kafka: &FakeKafka, count: u64) {
    let goal = kafka.request_count(ApiKey::Fetch) + count;
    soon(async {
        while kafka.request_count(ApiKey::Fetch) < goal {
            sleep(Duration::from_millis(1)).await;
        }
    })
    .await;
}

#[tokio::test]
async fn every_batch_arrives_once_despite_cut_responses_and_lost_sessions() {
    for (is_old, has_sessions) in [(false, true), (false, false), (true, true), (true, false)] {
        let (kafka, client) = cluster(2, 4);
        kafka.limit_to_kafka_2_3(is_old);
        kafka.set_fetch_sessions(has_sessions);
        kafka.set_response_bytes_max(Some(230));
        let mut subscriptions = Vec::new();
        for index in 0..4 {
            (0..20).for_each(|_| _ = kafka.partition("t", index).append(&records("ab")));
            subscriptions.push(subscribe(&client, index, 1).await);
        }
        for subscription in &mut subscriptions {
            assert_eq!(bases(subscription, 20).await, Vec::from_iter((0..40).step_by(2)));
            kafka.evict_fetch_sessions();
        }
        assert_eq!(kafka.write_request_count(), 0);
    }
}

#[tokio::test]
async fn a_busy_partition_does_not_starve_another_without_a_session() {
    let (kafka, client) = cluster(1, 2);
    kafka.set_fetch_sessions(false);
    kafka.set_response_bytes_max(Some(1));
    (0..200).for_each(|_| _ = kafka.partition("t", 0).append(&records("a")));
    kafka.partition("t", 1).append(&records("a"));
    let leaders = [client.leader("t", 0).await.unwrap(), client.leader("t", 1).await.unwrap()];
    let [mut busy, mut other] = leaders.map(|leader| client.subscribe(&leader, 0));
    // The test's own task is polled so rarely that the queue would fill, which also gives the other partition a turn.
    let halfway = tokio::spawn(async move {
        bases(&mut busy, 100).await;
        next_batches(&mut busy).await.unwrap().requested_at
    });
    let halfway = halfway.await.unwrap();
    assert!(next_batches(&mut other).await.unwrap().requested_at < halfway);
}

#[tokio::test]
async fn an_idle_partition_is_confirmed_unless_the_broker_throttles() {
    let (kafka, client) = cluster(1, 1);
    let mut subscription = subscribe(&client, 0, 0).await;
    let first = soon(subscription.next()).await.unwrap();
    assert!(soon(subscription.next()).await.unwrap().requested_at > first.requested_at);
    kafka.set_throttle(Duration::from_millis(400));
    let throttled_at = Instant::now();
    await_fetches(&kafka, 2).await;
    kafka.partition("t", 0).append(&records("a"));
    await_fetches(&kafka, 4).await;
    while let Ok(fetched) = timeout(Duration::ZERO, subscription.next()).await {
        assert!(fetched.unwrap().requested_at <= throttled_at, "an empty throttled response confirmed old offsets");
    }
    kafka.set_throttle(Duration::ZERO);
    assert_eq!(bases(&mut subscription, 1).await, [0]);
}

#[tokio::test]
async fn a_new_subscription_gets_nothing_that_was_fetched_for_an_old_one() {
    let (kafka, client) = cluster(1, 2);
    let partition = kafka.partition("t", 0);
    (0..3).for_each(|_| _ = partition.append(&records("a")));
    let _keeps_the_session = subscribe(&client, 1, 0).await;
    let leader = client.leader("t", 0).await.unwrap();
    let mut old = client.subscribe(&leader, 3);
    soon(old.next()).await.unwrap();
    await_fetches(&kafka, 1).await;
    drop(old);
    let mut same = client.subscribe(&leader, 3);
    assert_eq!(soon(same.next()).await.unwrap().high_watermark, 3);
    await_fetches(&kafka, 1).await;
    drop(same);
    let mut new = client.subscribe(&leader, 1);
    partition.append(&records("a"));
    assert_eq!(bases(&mut new, 3).await, [1, 2, 3]);
    let mut second = client.subscribe(&leader, 2);
    partition.append(&records("a"));
    assert_eq!(bases(&mut second, 3).await, [2, 3, 4]);
    assert_eq!(bases(&mut new, 1).await, [4]);
}

#[tokio::test]
async fn batches_that_are_held_exhaust_the_memory_budget() {
    let (kafka, client) = cluster(1, 1);
    let record = [Record::new(vec![0; 15 << 20], 0)];
    (0..5).for_each(|_| _ = kafka.partition("t", 0).append(&record));
    let mut subscription = subscribe(&client, 0, 0).await;
    let mut held = Vec::new();
    for _ in 0..4 {
        held.push(next_batches(&mut subscription).await.unwrap());
    }
    assert!(timeout(Duration::from_millis(500), subscription.next()).await.is_err());
    held.pop();
    assert_eq!(bases(&mut subscription, 1).await, [4]);
}

#[tokio::test]
async fn an_error_ends_only_its_subscription() {
    let (kafka, client) = cluster(1, 3);
    let mut moved = subscribe(&client, 0, 0).await;
    let mut beyond = subscribe(&client, 1, 1).await;
    let mut healthy = subscribe(&client, 2, 0).await;
    kafka.partition("t", 0).move_leader(0);
    let error = next_batches(&mut moved).await.unwrap_err();
    assert!(error.is_retryable(), "{error}");
    assert_eq!(moved.next().await.unwrap_err(), error);
    let error = next_batches(&mut beyond).await.unwrap_err();
    assert!(error.is_offset_out_of_range() && !error.is_retryable(), "{error}");
    kafka.partition("t", 2).append(&records("a"));
    assert_eq!(bases(&mut healthy, 1).await, [0]);
    kafka.recreate_topic("t");
    (0..2).for_each(|_| _ = kafka.partition("t", 2).append(&records("a")));
    assert!(next_batches(&mut healthy).await.unwrap_err().is_unknown_topic());
    let mut again = subscribe(&client, 2, 0).await;
    assert_eq!(bases(&mut again, 2).await, [0, 1]);
    kafka.break_connections();
    assert!(matches!(next_batches(&mut again).await, Err(Error::Network { .. })));
    assert_eq!(bases(&mut subscribe(&client, 2, 1).await, 1).await, [1]);
}

#[tokio::test]
async fn a_subscription_outlives_its_login() {
    let (kafka, _) = cluster(1, 1);
    kafka.require_login("anna", "hunter2", Some(Duration::from_secs(1)));
    let client = |password: &str| {
        let file = tempfile::NamedTempFile::new().unwrap();
        let login = "security.protocol=sasl_plaintext\nsasl.mechanism=PLAIN\nsasl.username=anna\nsasl.password=";
        std::fs::write(&file, format!("{login}{password}")).unwrap();
        KafkaClient::with_dialer(kafka.addresses(), ClientConfig::read(file.path()).unwrap().0, Arc::new(kafka.clone()))
    };
    let error = client("wrong").cluster().await.unwrap_err();
    assert!(matches!(error, Error::Login { .. }) && !error.is_retryable(), "{error}");
    let mut subscription = subscribe(&client("hunter2"), 0, 0).await;
    await_fetches(&kafka, 5).await;
    kafka.partition("t", 0).append(&records("a"));
    assert_eq!(bases(&mut subscription, 1).await, [0]);
}
