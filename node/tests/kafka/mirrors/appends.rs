//! The appends of a copier: what they may contain, and what they delete.

use std::time::Duration;

use bytes::Bytes;
use quorate::{
    ArchiveRequest, OffsetQuery, Record, RestoreTopicRequest, TopicAlteration, TopicConfig, TopicInfo, mirror::Mirrors,
};
use quorate_node::{Build, Levels};
use quorate_record::{layout, mirror::skip};

use super::{batches, batches_at, copy, create, first_partition, mirrored, promote};
use crate::{
    server::Server,
    support::until,
    validation::{changed, fetch_as_older_client},
};

#[tokio::test(flavor = "multi_thread")]
async fn malformed_appends_are_rejected_and_leave_nothing_behind() {
    let server = Server::start().await;
    let sdk = server.sdk().await;
    let partition = first_partition(&create(&sdk, "orders", mirrored()).await);
    copy(&sdk, partition, 0..10, batches_at(&[3]), 0).await.unwrap();
    let before = Mirrors::of(&sdk).position(partition).await.unwrap();

    let joined = |first: &[u64], second: &[u64]| Bytes::from([batches_at(first), batches_at(second)].concat());
    let valid = batches_at(&[12, 13]);
    let with = |at: usize, bytes: &[u8]| changed(&valid, |batch| batch[at..at + bytes.len()].copy_from_slice(bytes));
    let flipped = [&valid[..valid.len() - 1], &[1]].concat().into();
    for (name, offsets, batches, log_start_offset) in [
        ("overlapping", 10..20, joined(&[12, 13], &[13]), 0),
        ("out of order", 10..20, joined(&[15], &[12]), 0),
        ("before the range", 10..20, batches_at(&[9, 10]), 0),
        ("after the range", 10..20, batches_at(&[19, 20]), 0),
        ("before the log start", 10..20, valid.clone(), 13),
        ("a negative offset", 10..20, with(0, &(-1_i64).to_be_bytes()), 0),
        ("an overflowing offset", 10..20, with(0, &i64::MAX.to_be_bytes()), 0),
        ("a producer", 10..20, with(layout::PRODUCER_ID, &[0; 10]), 0),
        ("a transaction", 10..20, with(layout::ATTRIBUTES, &[0, 0x10]), 0),
        ("a marker", 10..20, with(layout::ATTRIBUTES, &[0, 0x20]), 0),
        ("a gap in a batch", 10..20, with(layout::LAST_OFFSET_DELTA, &5_i32.to_be_bytes()), 0),
        ("a skip", 10..20, changed(&skip(5, 0, true), |header| header[..8].copy_from_slice(&10_i64.to_be_bytes())), 0),
        ("a bad CRC", 10..20, flipped, 0),
        ("truncated", 10..20, valid.slice(..valid.len() - 1), 0),
        ("records in an empty range", 10..10, valid.clone(), 0),
        ("a reversed range", std::ops::Range { start: 10, end: 5 }, Bytes::new(), 0),
        ("an endless gap", 10..u64::MAX, Bytes::new(), 0),
        ("a range at the last offset", u64::MAX - 1..u64::MAX, Bytes::new(), 0),
        ("a log start after the range", 10..20, Bytes::new(), 21),
        ("an earlier range", 5..20, valid.clone(), 0),
        ("a later range", 11..20, valid.clone(), 0),
        ("a later range and log start", 11..20, valid.clone(), 11),
        ("a later empty range and log start", 11..11, Bytes::new(), 11),
    ] {
        let copied = copy(&sdk, partition, offsets, batches, log_start_offset).await;
        let error = copied.map(|_| name).unwrap_err();
        assert!(error.code().is_some() && !error.is_retryable(), "{name}: {error}");
        assert_eq!(Mirrors::of(&sdk).position(partition).await.unwrap(), before, "{name}");
    }
    copy(&sdk, partition, 10..20, valid, 0).await.unwrap();
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_deletes_what_its_source_deletes_unless_it_has_its_own_retention_or_is_protected() {
    let server = Server::configured(|config| config.retention.check_interval = Duration::from_millis(500)).await;
    let sdk = server.sdk().await;
    let first = async |topic: &TopicInfo| sdk.offset(&topic.name, 0, OffsetQuery::First).await.unwrap();
    let short = || mirrored().set("retention.ms", 1_000);
    let following = create(&sdk, "following", short()).await;
    let expiring = [
        create(&sdk, "overridden", short().set("mirror.overrides", "retention.ms")).await,
        create(&sdk, "protected", short().protected()).await,
    ];
    for topic in [&following].into_iter().chain(&expiring) {
        copy(&sdk, first_partition(topic), 0..10, batches_at(&[1, 5, 8]), 0).await.unwrap();
    }
    for topic in &expiring {
        until("the topic's own retention applies", async || first(topic).await == 10).await;
    }
    assert_eq!(first(&following).await, 0);
    assert_eq!(copy(&sdk, first_partition(&following), 10..10, Bytes::new(), 3).await, Ok(3));
    assert_eq!(copy(&sdk, first_partition(&following), 10..30, batches_at(&[25]), 20).await, Ok(20));
    promote(&sdk, &following, None).await;
    until("retention applies after the promotion", async || first(&following).await == 30).await;

    for (name, option, value) in [("kept", "retention.ms", "-1"), ("guarded", "protected", "true")] {
        let topic = create(&sdk, name, mirrored()).await;
        let partition = first_partition(&topic);
        copy(&sdk, partition, 0..10, batches_at(&[1]), 0).await.unwrap();
        sdk.alter_topic(&topic.name, &TopicAlteration::default().option(option, value)).await.unwrap();
        assert_eq!(copy(&sdk, partition, 10..12, batches_at(&[11]), 5).await, Ok(0), "{name}");
        let overtaken = copy(&sdk, partition, 12..30, batches_at(&[25]), 20).await.unwrap_err();
        assert!(overtaken.to_string().contains("offsets 12 to 19"), "{overtaken}");
        assert_eq!(first(&topic).await, 0, "{name}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_that_is_restored_alone_continues_and_keeps_what_its_source_has_deleted() {
    let archive = tempfile::tempdir().unwrap();
    let server = Server::configured(|config| config.archive.url = Some(archive.path().display().to_string())).await;
    let sdk = server.sdk().await;
    let topic = create(&sdk, "orders", mirrored()).await;
    let hour = Duration::from_secs(3_600);
    sdk.archive(ArchiveRequest::Enable { interval: hour, keep: hour }).await.unwrap();
    copy(&sdk, first_partition(&topic), 0..10, batches_at(&[4]), 0).await.unwrap();
    assert!(sdk.back_up_before_deletion(&topic.name).await.unwrap());
    sdk.delete_topic(&topic.name).await.unwrap();
    sdk.restore_topic(RestoreTopicRequest::new(topic.name.clone())).await.unwrap();
    let restored = first_partition(&sdk.topic(&topic.name).await.unwrap());
    assert_eq!(Mirrors::of(&sdk).position(restored).await.unwrap().end_offset, 10);
    assert_eq!(copy(&sdk, restored, 10..12, batches_at(&[11]), 10).await, Ok(0));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_forced_promotion_begins_a_new_history() {
    let server = Server::start().await;
    let sdk = server.sdk().await;
    for (name, forked_at) in [("complete", None), ("forced", Some(vec![10]))] {
        let topic = create(&sdk, name, mirrored()).await;
        copy(&sdk, first_partition(&topic), 0..10, batches_at(&[4]), 0).await.unwrap();
        let source = sdk.timeline(&topic).await.unwrap().id();
        promote(&sdk, &topic, forked_at.clone()).await;
        let timeline = sdk.timeline(&topic).await.unwrap();
        assert_eq!([10, 11].map(|end| timeline.contains(source, 0, end)), [true, forked_at.is_none()], "{name}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_native_client_is_told_to_upgrade_at_a_gap() {
    let server = Server::start().await;
    let sdk = server.sdk().await;
    let topic = create(&sdk, "orders", mirrored()).await;
    let records = [0, 5].map(|offset| (offset, Record::new("value", 1)));
    copy(&sdk, first_partition(&topic), 0..7, batches(records), 0).await.unwrap();
    for offset in [0, 5] {
        let batch = fetch_as_older_client(&server, "orders", offset).await.unwrap();
        assert_eq!(batch[..8], offset.to_be_bytes());
    }
    for offset in [1, 4, 6] {
        let error = fetch_as_older_client(&server, "orders", offset).await.unwrap_err();
        assert!(error.message.contains("upgrade the client") && !error.is_retryable(), "{error}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_below_level_13_rejects_mirrors() {
    let server = Server::built(Build { levels: Levels { min: 1, max: 12 }, ..Build::default() }, |_| {}).await;
    server.with_topic("plain", 1).await;
    let sdk = server.sdk().await;
    let plain = sdk.topic(&"plain".parse().unwrap()).await.unwrap();
    let config = TopicConfig { replication_factor: 1, ..TopicConfig::default() };
    let mirrors = Mirrors::of(&sdk);
    for error in [
        sdk.create_topic_with_options(&"orders".parse().unwrap(), config, mirrored()).await.unwrap_err(),
        copy(&sdk, first_partition(&plain), 0..1, batches_at(&[0]), 0).await.unwrap_err(),
        mirrors.list().await.unwrap_err(),
        mirrors.progress(plain.id, Vec::new()).await.unwrap_err(),
        mirrors.copy_offsets(&"billing".parse().unwrap(), Vec::new()).await.unwrap_err(),
        mirrors.promote(Vec::new()).await.unwrap_err(),
    ] {
        assert!(error.to_string().contains("need metadata level 13"), "{error}");
    }
    server.stop().await;
}
