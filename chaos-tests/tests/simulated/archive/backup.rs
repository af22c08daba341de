//! Backups, and restores of clusters and topics.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use bytes::Bytes;
use quorate_chaos_tests::proxy::{Link, Rule};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_cluster_has_the_records_offsets_and_options_of_its_point() {
    let mut source = Source::start(&["orders", "users", "empty"], 3_600 * SECOND).await;
    let client = source.client.clone();
    let group = Name::parse("billing").unwrap();
    for part in 0..4 {
        append(&client, "orders", part * 50..part * 50 + 50).await;
        append(&client, "users", part * 20..part * 20 + 20).await;
        source.point(ArchiveRequest::Now).await;
        source.cluster.nodes[part as usize % 3].kill_9();
        source.cluster.nodes[part as usize % 3].start();
        source.cluster.wait_until_up().await;
    }
    client.trim(&name("orders"), 0, 7).await.unwrap();
    client.alter_topic(&name("users"), &TopicAlteration::default().option("cleanup.policy", "compact")).await.unwrap();
    client.compact(&name("users")).await.unwrap().wait(WITHIN).await.unwrap();
    let orders = client.topic(&name("orders")).await.unwrap();
    client.reset_group(&group, &[(PartitionId { topic: orders.id, index: 0 }, Some(120))]).await.unwrap();
    let expected = (read(&client, "orders").await, read(&client, "users").await);
    let mut producer = client.transactional("open").build().await.unwrap();
    let mut open = producer.begin();
    open.send(&name("orders"), Record::new("never committed", 1)).await.unwrap();
    let id = PartitionId { topic: orders.id, index: 0 };
    let is_sent = async || {
        (client.end_offset(id, Isolation::Uncommitted).await.unwrap() > 200).then_some(()).ok_or(String::new())
    };
    until("the open transaction has a record", WITHIN, is_sent).await;
    let point = source.point(ArchiveRequest::Now).await;
    open.commit().await.unwrap();
    assert_eq!(source.problems(Some(point.hash.clone())).await, [""; 0]);

    for size in [1, 4] {
        let (mut cluster, restored) = source.restore(size, &point).await;
        assert_eq!((read(&restored, "orders").await, read(&restored, "users").await), expected);
        assert_eq!((expected.0.len(), expected.1.len(), read(&restored, "empty").await.len()), (193, 10, 0));
        assert!(format!("{:?}", restored.group(&group).await.unwrap()).contains("offset: 120"));
        restored.key(&name("users"), "3").append([Record::new("new", 1)]).if_last(73).await.unwrap();
        restored.compact(&name("users")).await.unwrap().wait(WITHIN).await.unwrap();
        let mut producer = restored.transactional("open").build().await.unwrap();
        let mut transaction = producer.begin();
        transaction.send(&name("orders"), Record::new("later", 1)).await.unwrap();
        transaction.commit().await.unwrap();
        cluster.nodes.iter_mut().for_each(|node| node.kill_9());
        cluster.nodes.iter_mut().for_each(|node| node.start());
        cluster.wait_until_up().await;
        assert_eq!(read(&restored, "orders").await[193..], [(202, Record::new("later", 1))]);
        assert_eq!(read(&restored, "users").await.len(), 10);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_point_has_a_torn_transaction() {
    let source = Source::start(&["left", "right"], 3_600 * SECOND).await;
    let stop = Arc::new(AtomicBool::new(false));
    let write = |number: u32| {
        let client = source.client.clone();
        let stop = stop.clone();
        tokio::spawn(async move {
            let mut producer = client.transactional(&format!("writer-{number}")).build().await.unwrap();
            for count in (0..).take_while(|_: &u64| !stop.load(Relaxed)) {
                let mut transaction = producer.begin();
                let value = format!("{number}-{count}");
                for topic in ["left", "right"] {
                    transaction.send(&name(topic), Record::new(value.clone(), 1)).await.unwrap();
                }
                transaction.commit().await.unwrap();
            }
        })
    };
    let writers: Vec<_> = (0..6).map(write).collect();
    let mut points = Vec::new();
    let has_records = async || (!read(&source.client, "left").await.is_empty()).then_some(()).ok_or(String::new());
    until("the first commit", WITHIN, has_records).await;
    for _ in 0..8 {
        points.push(source.point(ArchiveRequest::Now).await.time_ms);
    }
    stop.store(true, Relaxed);
    futures::future::try_join_all(writers).await.unwrap();
    for (number, time_ms) in points.into_iter().enumerate() {
        let mut sides = Vec::new();
        for topic in ["left", "right"] {
            let records = source.restore_topic(topic, &format!("{topic}-{number}"), Some(time_ms)).await;
            sides.push(
                records
                    .into_iter()
                    .map(|(_, record)| record.value)
                    .collect::<std::collections::BTreeSet<Option<Bytes>>>(),
            );
        }
        assert!(!sides[0].is_empty() && sides[0] == sides[1], "point {number}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_topic_can_be_restored_until_its_objects_expire() {
    let source = Source::start(&["orders", "other"], 20 * SECOND).await;
    append(&source.client, "orders", 0..100).await;
    let earlier = source.point(ArchiveRequest::Now).await;
    let expected = read(&source.client, "orders").await;
    append(&source.client, "orders", 100..101).await;
    append(&source.client, "other", 0..3).await;
    let points = (source.point(ArchiveRequest::Now).await.hash, source.point(ArchiveRequest::Now).await.hash);
    assert_eq!(points.0, points.1, "an idle cluster writes no points");
    source.client.delete_topic(&name("orders")).await.unwrap();
    source.point(ArchiveRequest::Now).await;
    let chunks = source.objects("chunks");
    assert_eq!(source.restore_topic("orders", "before", Some(earlier.time_ms)).await, expected);
    assert_eq!(source.restore_topic("orders", "last", None).await.len(), 101);

    let are_swept =
        async || (chunks.len() > 1 && !chunks.iter().any(|chunk| chunk.exists())).then_some(()).ok_or(String::new());
    until("the chunks of the deleted topic are gone", WITHIN, are_swept).await;
    let error = source.client.restore_topic(request("orders", "late")).await.unwrap_err();
    assert!(error.to_string().contains("has no topic orders"), "{error}");
    assert_eq!(source.problems(None).await, [""; 0]);
    assert_eq!(
        (source.restore_topic("before", "again", None).await, source.restore_topic("other", "kept", None).await.len()),
        (expected, 3)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_is_named_and_a_lost_mount_loses_nothing() {
    let source = Source::start(&["orders"], 3_600 * SECOND).await;
    append(&source.client, "orders", 0..100).await;
    source.point(ArchiveRequest::Now).await;
    append(&source.client, "orders", 0..1).await;
    source.point(ArchiveRequest::Now).await;
    assert!(source.problems(Some("0".repeat(64))).await[0].contains("expected hash"));
    for kind in ["chunks", "packs", "points"] {
        let path = source.objects(kind).remove(0);
        let bytes = fs::read(&path).unwrap();
        let file_name = path.file_name().unwrap().to_str().unwrap();
        fs::write(&path, [b"?", &bytes[1..]].concat()).unwrap();
        assert!(source.problems(None).await[0].contains(&format!("{file_name} is damaged")), "{kind}");
        fs::write(&path, bytes).unwrap();
    }
    let newest = source.objects("points").pop().unwrap();
    fs::remove_file(&newest).unwrap();
    source.point(ArchiveRequest::Now).await;
    assert_eq!(source.restore_topic("orders", "all", None).await.len(), 101, "the lost point was written again");
    // The nodes may have noticed the damage above, and uploaded the records again. Then only the newer chunks are
    // needed.
    let lost = source.objects("chunks");
    lost.iter().for_each(|chunk| fs::remove_file(chunk).unwrap());
    let error = source.client.restore_topic(request("orders", "copy")).await.unwrap_err().to_string();
    assert!(lost.iter().any(|chunk| error.contains(&format!("{} is missing", chunk.display()))), "{error}");
    source.problems(None).await;
    wait_for_condition(&source.client, "archive_damaged").await;

    let mounted = source.directory.clone();
    let away = source.archive.path().join("away");
    fs::rename(&mounted, &away).unwrap();
    append(&source.client, "orders", 100..150).await;
    assert!(wait_for_condition(&source.client, "archive_behind").await.contains("mounted") && !mounted.exists());
    fs::rename(&away, &mounted).unwrap();
    source.point(ArchiveRequest::Repair).await;
    assert_eq!(source.restore_topic("orders", "copy", None).await, read(&source.client, "orders").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_that_opts_out_is_restored_empty_and_its_chunks_expire() {
    let source = Source::start(&["clicks"], 10 * SECOND).await;
    append(&source.client, "clicks", 0..100).await;
    source.point(ArchiveRequest::Now).await;
    assert!(!source.objects("chunks").is_empty());
    source.client.alter_topic(&name("clicks"), &TopicAlteration::default().option("archive", false)).await.unwrap();
    let (_cluster, restored) = source.restore(1, &source.point(ArchiveRequest::Now).await).await;
    assert_eq!(read(&restored, "clicks").await, []);
    until("its chunks are gone", WITHIN, async || {
        source.objects("chunks").is_empty().then_some(()).ok_or(String::new())
    })
    .await;

    source.client.alter_topic(&name("clicks"), &TopicAlteration::default().option("archive", true)).await.unwrap();
    source.point(ArchiveRequest::Now).await;
    assert_eq!(source.restore_topic("clicks", "copy", None).await.len(), 100);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_archive_follows_an_unsafe_recovery_and_keeps_what_it_has_lost() {
    let mut source = Source::with(5, &["orders"], 3_600 * SECOND, &[]).await;
    let client = source.client.clone();
    let topic = source.client.topic(&name("orders")).await.unwrap();
    let nodes: Vec<_> = topic.partitions[0].replicas.iter().map(|replica| replica.node.0 as usize - 1).collect();
    append(&client, "orders", 0..40).await;
    source.cluster.wait_until_replicas_agree(&client, &topic.name).await;
    source.cluster.nodes[nodes[0]].try_stop().await.unwrap();
    append(&client, "orders", 40..45).await;
    let before = source.point(ArchiveRequest::Now).await;
    source.cluster.nodes[nodes[1]].kill_9();
    source.cluster.nodes[nodes[2]].kill_9();
    source.cluster.nodes[nodes[0]].start();

    let recover = async || {
        let outlook = client.outlook(&topic.name).await.map_err(|error| error.to_string())?.remove(0);
        let survivor = outlook.survivors.first().ok_or("no survivor")?;
        client.recover_partition(&topic.name, outlook.partition, survivor).await.map_err(|error| error.to_string())
    };
    // Rounds must not see the partition before its log is longer than the lost one.
    let mounted = source.directory.clone();
    let away = source.archive.path().join("away");
    fs::rename(&mounted, &away).unwrap();
    until("the partition is recovered", WITHIN, recover).await;
    append(&client, "orders", 100..108).await;
    fs::rename(&away, &mounted).unwrap();
    source.cluster.nodes[nodes[1]].start();
    source.cluster.nodes[nodes[2]].start();
    source.point(ArchiveRequest::Now).await;
    let now = read(&client, "orders").await;
    assert_eq!((now.len(), source.restore_topic("orders", "after", None).await), (48, now.clone()));
    let lost = source.restore_topic("orders", "before", Some(before.time_ms)).await;
    assert!(lost.len() == 45 && lost[..40] == now[..40] && lost[40] != now[40]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partial_point_is_used_only_on_request() {
    let mut source = Source::start(&["orders"], 3_600 * SECOND).await;
    let config = TopicConfig { partitions: 3, replication_factor: 1, ..TopicConfig::default() };
    source.client.create_topic(&name("fragile"), config).await.unwrap();
    append(&source.client, "orders", 0..5).await;
    source.point(ArchiveRequest::Now).await;
    source.cluster.nodes[2].kill_9();
    append(&source.client, "orders", 5..8).await;
    assert!(wait_for_condition(&source.client, "archive_behind").await.contains("topic fragile has no leader"));
    for (new_name, allows_partial, count) in [("whole", false, 5), ("partial", true, 8)] {
        let restored = source
            .client
            .restore_topic(RestoreTopicRequest { allows_partial, ..request("orders", new_name) })
            .await
            .unwrap();
        wait_for_restores(&source.client).await;
        assert_eq!((restored.has_newer_partial, read(&source.client, new_name).await.len()), (!allows_partial, count));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn points_are_whole_while_topics_are_created_all_the_time() {
    let source = Source::start(&["orders"], 3_600 * SECOND).await;
    append(&source.client, "orders", 0..10).await;
    // With these delays, some new partition is always electing its first leader.
    let links = (1..=3).flat_map(|from| (1..=3).map(move |to| (Link { from, to }, Rule::Delay(SECOND / 25))));
    source.cluster.links.install(1, links.collect());
    let churn = async |number: u32| {
        tokio::time::sleep(SECOND / 13 * number).await;
        let topic = name(&format!("temporary-{number}"));
        loop {
            source.client.create_topic(&topic, TopicConfig::default()).await.unwrap();
            source.client.delete_topic(&topic).await.unwrap();
        }
    };
    let later_point = async {
        source.point(ArchiveRequest::Now).await;
        source.point(ArchiveRequest::Now).await
    };
    let point = tokio::select! {
        _ = futures::future::join_all((0..10).map(churn)) => unreachable!(),
        point = later_point => point,
    };
    let (_cluster, restored) = source.restore(1, &point).await;
    assert_eq!(read(&restored, "orders").await.len(), 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_cluster_with_transactions_gets_whole_points() {
    let source = Source::start(&["orders"], 3_600 * SECOND).await;
    let mut producer = source.client.transactional("writer").build().await.unwrap();
    let links = (1..=3).flat_map(|from| (1..=3).map(move |to| (Link { from, to }, Rule::Delay(SECOND / 12))));
    source.cluster.links.install(1, links.collect());
    let mut transaction = producer.begin();
    transaction.send(&name("orders"), Record::new("paid", 1)).await.unwrap();
    transaction.commit().await.unwrap();
    let (_cluster, restored) = source.restore(1, &source.point(ArchiveRequest::Now).await).await;
    assert_eq!(read(&restored, "orders").await.len(), 1);
}
