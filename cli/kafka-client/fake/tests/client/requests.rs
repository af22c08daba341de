//! Metadata, configs and offsets.

use std::sync::Arc;

use futures::future::{join_all, try_join_all};
use quorate_fake_kafka::{ApiKey, Format};
use quorate_kafka_client::{Bounds, ClientConfig, Config, Error, KafkaClient};

use crate::{cluster, next_batches, records};

#[tokio::test]
async fn a_missing_topic_differs_from_a_forbidden_one_and_is_not_created() {
    let (kafka, client) = cluster(3, 2);
    kafka.create_topic("secret", 1);
    kafka.deny_topic("secret", true);
    kafka.set_config("t", "retention.ms", "5");
    assert_eq!(client.cluster().await.unwrap().topics, [client.topic("t").await.unwrap()]);
    let missing = client.topic("new\n\u{1b}").await.unwrap_err();
    assert!(missing.is_unknown_topic() && !missing.to_string().contains(char::is_control));
    let forbidden = client.topic("secret").await.unwrap_err();
    assert!(forbidden.is_unauthorized() && !forbidden.is_retryable());
    let configs = client.configs(&["t".into(), "secret".into()]).await.unwrap();
    assert!(configs["secret"].is_err());
    let own: Vec<_> = configs["t"].iter().flatten().filter(|config| !config.is_default).collect();
    assert_eq!(own, [&Config { name: "retention.ms".into(), value: "5".into(), is_default: false, is_of_topic: true }]);
    assert_eq!(kafka.write_request_count(), 0);
}

#[tokio::test]
async fn ten_thousand_concurrent_lookups_share_a_few_requests() {
    let (kafka, client) = cluster(1, 10_000);
    let leaders = try_join_all((0..10_000).map(|index| client.leader("t", index))).await.unwrap();
    try_join_all(leaders.iter().map(|leader| client.bounds(leader))).await.unwrap();
    assert!(kafka.request_count(ApiKey::Metadata) < 10);
    assert!(kafka.request_count(ApiKey::ListOffsets) < 20);
}

#[tokio::test]
async fn offsets_come_only_from_the_leader_in_its_epoch() {
    let (kafka, client) = cluster(2, 1);
    let partition = kafka.partition("t", 0);
    partition.append(&records("abc"));
    let old = client.leader("t", 0).await.unwrap();
    partition.set_epoch(250);
    partition.append_in_transaction(&records("de"), Format { producer_id: Some(7), ..Format::default() });
    partition.set_log_start(1);
    let new = client.leader("t", 0).await.unwrap();
    let (fenced, bounds) = tokio::join!(client.bounds(&old), client.bounds(&new));
    assert!(fenced.unwrap_err().is_retryable());
    assert_eq!(bounds, Ok(Bounds { log_start: 1, last_stable: 3, high_watermark: 5 }));
    let ends = join_all([0, 9, 250, 251].map(|epoch| client.epoch_end(&new, epoch))).await;
    assert_eq!(ends, [Ok(Some(3)), Ok(Some(3)), Ok(Some(5)), Ok(None)]);
    assert_eq!(partition.truncate(4, true), 3);
    partition.append(&records("xyz"));
    assert!(client.epoch_end(&new, 250).await.unwrap_err().is_retryable());
    assert_eq!(client.epoch_end(&client.leader("t", 0).await.unwrap(), 250).await, Ok(Some(3)));
}

#[tokio::test]
async fn another_cluster_at_the_same_address_is_not_read() {
    let (kafka, client) = cluster(2, 1);
    let leader = client.leader("t", 0).await.unwrap();
    kafka.partition("t", 0).append(&records("a"));
    kafka.set_cluster_id("other");
    assert_eq!(client.cluster().await.unwrap().id, "other");
    assert!(matches!(client.bounds(&leader).await, Err(Error::OtherCluster { .. })));
    assert!(matches!(next_batches(&mut client.subscribe(&leader, 0)).await, Err(Error::OtherCluster { .. })));
}

#[tokio::test]
async fn metadata_comes_from_any_known_broker() {
    let (kafka, _) = cluster(2, 1);
    let bootstrap = kafka.addresses()[..1].to_vec();
    let client = KafkaClient::with_dialer(bootstrap, ClientConfig::default(), Arc::new(kafka.clone()));
    client.cluster().await.unwrap();
    kafka.stop_broker(0);
    assert_eq!(client.leader("t", 0).await.unwrap().epoch, 1);
    kafka.stop_broker(1);
    assert!(client.cluster().await.unwrap_err().is_retryable());
    kafka.start_broker(0);
    assert_eq!(client.leader("t", 0).await.unwrap().epoch, 2);
}
