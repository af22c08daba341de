//! Kafka clients that read a tiered topic.

use std::time::Duration;

use quorate::{ArchiveRequest, Record, TopicConfig, TopicName, TopicOptionChanges};
use quorate_kafka_protocol::ErrorCode;

use crate::{
    client::{Client, PATIENCE, fetch, records},
    server::Server,
    support::until,
};

#[tokio::test(flavor = "multi_thread")]
async fn a_partition_that_cannot_be_downloaded_does_not_hold_back_the_others() {
    let archive = tempfile::tempdir().unwrap();
    let name = TopicName::parse("events").unwrap();
    let server = Server::configured(|config| config.archive.url = Some(archive.path().display().to_string())).await;
    server.with_topic("other", 1).await;
    let sdk = server.sdk().await;
    let second = Duration::from_secs(1);
    let location =
        sdk.archive(ArchiveRequest::Enable { interval: second, keep: 600 * second }).await.unwrap().location.unwrap();
    let config = TopicConfig { partitions: 2, replication_factor: 1, segment_bytes: 1 << 20, ..TopicConfig::default() };
    sdk.create_topic_with_options(&name, config, TopicOptionChanges::new().tiered(None, Some(1))).await.unwrap();
    // The greatest timestamp is in the archive, and neither first nor last.
    let timestamp = |number: i64| if number == 14 { 9_000 } else { 1_000 + number };
    for number in 0..40 {
        let record = Record::new(format!("{number:010}").repeat(10_000), timestamp(number));
        sdk.append(&name).partition(0).records([record]).await.unwrap();
    }
    sdk.append(&name).partition(1).records([Record::new("recent", 1)]).await.unwrap();
    until("the local log shrinks", async || {
        sdk.topic(&name).await.unwrap().partitions[0].replicas[0].log_bytes < 2 << 20
    })
    .await;

    let mut client = Client::connect(&server.address).await;
    let away = archive.path().join("away");
    std::fs::rename(&location, &away).unwrap();
    let failed = until("the fetch from the missing archive fails", async || {
        let partitions = client.fetch(&fetch("events", [(0, 0), (1, 0)], PATIENCE)).await;
        assert_eq!(records(&partitions[1]), [(0, "recent".to_owned())]);
        Some(partitions[0].error_code).filter(|code| *code != ErrorCode::NONE)
    });
    assert_eq!(failed.await, ErrorCode::KAFKA_STORAGE_ERROR);

    std::fs::rename(&away, &location).unwrap();
    let first = until("the fetch from the archive succeeds", async || {
        let partition = client.fetch(&fetch("events", [(0, 3)], PATIENCE)).await.remove(0);
        (partition.error_code == ErrorCode::NONE).then(|| (partition.log_start_offset, records(&partition).remove(0)))
    });
    assert!(first.await == (0, (3, "0000000003".repeat(10_000))));
    for (wanted, offset) in [(0, 0), (1_012, 12), (1_020, 14), (-3, 14)] {
        assert_eq!(
            crate::lookups::ask(&mut client, "events", wanted).await,
            (ErrorCode::NONE, offset, timestamp(offset)),
            "{wanted}"
        );
    }
    let (_, first_local, _) = crate::lookups::ask(&mut client, "events", -4).await;
    let (_, last_tiered, _) = crate::lookups::ask(&mut client, "events", -5).await;
    assert!(first_local >= 20 && (first_local - 1..40).contains(&last_tiered), "{first_local} {last_tiered}");
    server.stop().await;
}
