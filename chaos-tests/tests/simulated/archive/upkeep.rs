//! An archive that ages, loses objects, or competes with compaction.

use std::sync::Arc;

use quorate_archive::{Archives, Directory, Operation};
use quorate_chaos_tests::harness::WayIn;
use quorate_cluster_config::ArchiveConfig;

use super::*;

impl Source {
    async fn compacted(keep: Duration, settings: &[(&str, &str)]) -> Self {
        let source = Self::with(1, &["users", "quiet"], keep, settings).await;
        source.set("users", "cleanup.policy", "compact").await.unwrap();
        source
    }

    async fn put(&self, keys: std::ops::Range<u32>, value: &str) {
        for key in keys {
            self.client
                .append(&name("users"))
                .records([Record::new(value.to_owned(), 1).with_key(key.to_string())])
                .await
                .unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn points_are_whole_while_passes_are_faster_than_uploads() {
    let source = Source::compacted(HOUR, &[("QUORATE_ARCHIVE__BYTES_PER_SECOND", "200KiB")]).await;
    source.put(0..10, &"x".repeat(100_000)).await;
    let passes = async {
        loop {
            source.put(10..11, "small").await;
            source.client.compact(&name("users")).await.unwrap();
            tokio::time::sleep(2 * SECOND).await;
        }
    };
    let points = async { (source.point(ArchiveRequest::Now).await, source.point(ArchiveRequest::Now).await) };
    tokio::select! { () = passes => {}, _ = points => {} }
    let periods = source.client.restore_periods(None).await.unwrap();
    assert!(periods.len() == 1 && periods[0].is_whole, "{periods:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partial_point_keeps_the_old_copy_of_a_compacted_partition() {
    let mut source = Source::compacted(HOUR, &[]).await;
    source.put(0..30, &"x".repeat(100_000)).await;
    source.point(ArchiveRequest::Now).await;
    source.client.archive(ArchiveRequest::Disable).await.unwrap();
    source.compact("users").await;
    let node = &mut source.cluster.nodes[0];
    node.stop().await;
    node.settings.push(("QUORATE_ARCHIVE__BYTES_PER_SECOND".to_owned(), "50KiB".to_owned()));
    node.start();
    source.cluster.wait_until_up().await;
    source.client.archive(ArchiveRequest::Enable { interval: SECOND, keep: HOUR }).await.unwrap();
    append(&source.client, "quiet", 0..1).await;
    let partial = RestoreTopicRequest { allows_partial: true, ..request("users", "copy") };
    let is_partial =
        async || Some(source.plan(partial.clone()).await?).filter(|plan| !plan.is_whole).ok_or(String::new());
    assert!(until("a partial point", 3 * WITHIN, is_partial).await.warnings[0].contains("partial"));
    source.client.restore_topic(partial).await.unwrap();
    wait_for_restores(&source.client).await;
    assert_eq!(read(&source.client, "copy").await.len(), 30);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erased_value_leaves_the_archive_of_an_idle_cluster() {
    let source = Source::compacted(10 * SECOND, &[]).await;
    let has_secret = || {
        let mut objects = files(&source.directory).into_iter().filter_map(|path| fs::read(path).ok());
        objects.any(|bytes| bytes.windows(6).any(|part| part == b"SECRET"))
    };
    source.client.append(&name("quiet")).records([Record::new("one", 1)]).await.unwrap();
    source.put(0..1, "SECRET").await;
    source.point(ArchiveRequest::Now).await;
    assert!(has_secret());
    source.put(0..1, "public").await;
    source.compact("users").await;
    until("the value is gone", 2 * WITHIN, async || (!has_secret()).then_some(()).ok_or(String::new())).await;
    assert_eq!(source.restore_topic("quiet", "copy", None).await.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_do_not_grow_with_the_number_of_points() {
    let source = Source::with(1, &["deleted", "orders"], HOUR, &[("QUORATE_ARCHIVE__CHUNK_BYTES", "16MiB")]).await;
    append(&source.client, "deleted", 0..3).await;
    let first = source.point(ArchiveRequest::Now).await;
    source.client.delete_topic(&name("deleted")).await.unwrap();
    for number in 0..400 {
        append(&source.client, "orders", number..number + 1).await;
        source.point(ArchiveRequest::Now).await;
    }
    let config =
        ArchiveConfig { restore_from: Some(source.directory.display().to_string()), ..ArchiveConfig::default() };
    let archives = Archives::new(&config, |url| Arc::new(Directory::new(url)));
    let archive = archives.sources().await.unwrap().remove(0);
    let newest = archive.snapshot(archive.newest(|_| true, |_| true).await.unwrap().unwrap(), |_| true).await.unwrap();
    archive.pieces(newest.pieces.into_values().flatten().collect()).await.unwrap();
    assert!(archives.traffic(Operation::Get).requests < 100, "{:?}", archives.traffic(Operation::Get));
    // Summaries and full points have the same period, but not the same phase.
    let full = source.directory.join("summaries").join(newest.full.text());
    let is_summarized = async || {
        source
            .objects("summaries")
            .pop()
            .filter(|last| *last >= full && last.extension().is_none())
            .ok_or(String::new())
    };
    until("a summary covers the full point", 7 * WITHIN, is_summarized).await;
    assert_eq!(archive.point_with(&first.hash).await.unwrap().unwrap().time_ms, first.time_ms);
    assert!(archives.traffic(Operation::Get).requests < 200, "{:?}", archives.traffic(Operation::Get));

    assert_eq!(source.restore_topic("orders", "copy", None).await, read(&source.client, "orders").await);
    assert_eq!(source.restore_topic("deleted", "by-time", Some(first.time_ms)).await.len(), 3);
    assert_eq!(source.restore_topic("deleted", "by-name", None).await.len(), 3);
    source.objects("summaries").iter().for_each(|path| fs::write(path, "damaged").unwrap());
    assert_eq!(source.restore_topic("deleted", "without-summaries", None).await.len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_and_damaged_objects_are_replaced_without_a_command() {
    for (kind, is_deleted) in
        [("packs", true), ("packs", false), ("chunks", true), ("chunks", false), ("points", false)]
    {
        let source = Source::with(1, &["orders"], 60 * SECOND, &[]).await;
        for numbers in [0..70, 70..71] {
            append(&source.client, "orders", numbers).await;
            source.point(ArchiveRequest::Now).await;
        }
        let before = source.point(ArchiveRequest::Now).await;
        let path = source.objects(kind).pop().unwrap();
        if is_deleted { fs::remove_file(path) } else { fs::write(path, "damaged") }.unwrap();
        fs::remove_file(source.directory.join("marker")).unwrap();
        let is_replaced = async || {
            let point = source.client.archive(ArchiveRequest::Status).await.unwrap().point;
            point.filter(|point| point.hash != before.hash).ok_or(kind.to_owned())
        };
        until("a new point", WITHIN, is_replaced).await;
        assert_eq!(source.restore_topic("orders", "copy", None).await.len(), 71, "{kind}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_copy_of_the_store_is_noticed_and_can_be_completed() {
    let mut source = Source::with(1, &["orders"], HOUR, &[]).await;
    let old = source.archive.path().join("old");
    let current = source.archive.path().join("current");
    source.point(ArchiveRequest::Now).await;
    copy(&source.directory, &old);
    append(&source.client, "orders", 0..70).await;
    let noted = source.point(ArchiveRequest::Now).await;
    source.cluster.nodes[0].stop().await;
    fs::rename(&source.directory, &current).unwrap();
    fs::rename(&old, &source.directory).unwrap();
    source.cluster.nodes[0].start();
    assert!(wait_for_condition(&source.client, "archive_damaged").await.contains("old copy"));
    source.point(ArchiveRequest::Now).await;
    assert_eq!(source.restore_topic("orders", "meanwhile", None).await.len(), 70);
    copy(&current, &source.directory);
    assert_eq!(source.problems(Some(noted.hash)).await, [""; 0]);
    assert_eq!(source.restore_topic("orders", "noted", Some(noted.time_ms)).await.len(), 70);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_cannot_use_the_store_leads_nothing() {
    let mut source = Source::start(&[], HOUR).await;
    let topic = source.cluster.create_topic(&source.client, "orders", 3).await;
    source.point(ArchiveRequest::Now).await;
    let elsewhere = TempDir::new().unwrap();
    copy(source.archive.path(), elsewhere.path());
    source.client.append(&topic).records([Record::new("newer than the copy", 1)]).await.unwrap();
    source.point(ArchiveRequest::Now).await;
    let node = &mut source.cluster.nodes[1];
    node.settings.push(("QUORATE_ARCHIVE__URL".to_owned(), elsewhere.path().display().to_string()));
    node.kill_9();
    node.start();
    assert!(wait_for_condition(&source.client, "archive_unreachable").await.contains("is missing"));
    for partition in (0..3).cycle().take(30) {
        source.client.append(&topic).partition(partition).records([Record::new("more", 1)]).await.unwrap();
        tokio::time::sleep(SECOND).await;
    }
    source.point(ArchiveRequest::Now).await;
    assert!(
        source.client.topic(&topic).await.unwrap().partitions.iter().all(|partition| partition.leader.unwrap().0 != 2)
    );
    assert_eq!(source.problems(None).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_cluster_grows_and_finds_the_topics_of_its_source() {
    let source = Source::with(1, &["deleted"], HOUR, &[]).await;
    append(&source.client, "deleted", 0..5).await;
    source.client.delete_topic(&name("deleted")).await.unwrap();
    source.point(ArchiveRequest::Now).await;
    let renamed = source.archive.path().join("monday");
    copy(&source.directory, &renamed);
    let mut cluster =
        Cluster::start_with(NodeKind::Simulated, 1, &[("QUORATE_ARCHIVE__RESTORE_FROM", renamed.to_str().unwrap())])
            .await;
    let client = cluster.client().await;
    client.restore_topic(request("deleted", "deleted")).await.unwrap();
    wait_for_restores(&client).await;
    assert_eq!(read(&client, "deleted").await.len(), 5);
    fs::remove_dir_all(renamed).unwrap();
    cluster.start_another(WayIn::Seeds(cluster.nodes[0].peer_address()));
    cluster.wait_until_up().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_that_a_restore_meets_is_repaired() {
    let source = Source::with(1, &["orders"], HOUR, &[]).await;
    append(&source.client, "orders", 0..5).await;
    until("the first upkeep", WITHIN, async || source.objects("summaries").pop().ok_or(String::new())).await;
    source.point(ArchiveRequest::Now).await;
    source.objects("packs").iter().for_each(|path| fs::remove_file(path).unwrap());
    assert!(source.plan(request("orders", "copy")).await.unwrap_err().contains("is missing"));
    until("the repair", WITHIN, async || source.plan(request("orders", "copy")).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_that_hangs_in_a_topic_without_a_backup_does_not_prevent_whole_points() {
    let mut source = Source::start(&["orders"], HOUR).await;
    let client = source.client.clone();
    let config = TopicConfig { replication_factor: 1, ..TopicConfig::default() };
    let scratch = client
        .create_topic_with_options(&name("scratch"), config, TopicOptionChanges::new().set("archive", false))
        .await
        .unwrap();
    let mut producer = client.transactional("writer").build().await.unwrap();
    let mut transaction = producer.begin();
    for topic in ["scratch", "orders"] {
        transaction.send(&name(topic), Record::new("paid", 1)).await.unwrap();
    }
    let id = PartitionId { topic: scratch.id, index: 0 };
    let is_sent =
        async || (client.end_offset(id, Isolation::Uncommitted).await.unwrap() > 0).then_some(()).ok_or(String::new());
    until("the record is sent", WITHIN, is_sent).await;
    source.point(ArchiveRequest::Now).await;
    source.cluster.nodes[scratch.partitions[0].replicas[0].node.0 as usize - 1].kill_9();
    drop(tokio::time::timeout(15 * SECOND, transaction.commit()).await);
    source.point(ArchiveRequest::Now).await;
    assert_eq!(source.restore_topic("orders", "copy", None).await.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_loss_of_a_deleted_topic_stays_reported_while_others_are_checked() {
    let topics = ["orders", "a", "b", "c", "d", "e", "f", "g", "h"];
    let source = Source::with(1, &topics, 80 * SECOND, &[]).await;
    append(&source.client, "orders", 0..70).await;
    for topic in topics {
        source.client.delete_topic(&name(topic)).await.unwrap();
    }
    source.point(ArchiveRequest::Now).await;
    fs::remove_file(&source.objects("chunks")[0]).unwrap();
    let damage = async || source.client.archive(ArchiveRequest::Status).await.unwrap().damage.ok_or(String::new());
    until("the loss is found", 60 * SECOND, damage).await;
    assert!(wait_for_condition(&source.client, "archive_damaged").await.contains("former topic orders"));
    // Longer than the interval of the upkeep.
    for _ in 0..23 {
        tokio::time::sleep(SECOND).await;
        assert!(damage().await.is_ok());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_round_is_reported_before_it_ends() {
    let source = Source::compacted(HOUR, &[("QUORATE_ARCHIVE__BYTES_PER_SECOND", "50KiB")]).await;
    source.put(0..30, &"x".repeat(100_000)).await;
    assert!(wait_for_condition(&source.client, "archive_behind").await.contains("is slow"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_topic_is_read_and_its_damage_is_reported_until_the_next_repair() {
    let source = Source::with(1, &["orders"], HOUR, &[]).await;
    append(&source.client, "orders", 0..70).await;
    source.client.delete_topic(&name("orders")).await.unwrap();
    source.point(ArchiveRequest::Now).await;
    let chunk = source.objects("chunks").remove(0);
    let mut bytes = fs::read(&chunk).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(chunk, bytes).unwrap();
    let damage = async || source.client.archive(ArchiveRequest::Status).await.unwrap().damage.ok_or(String::new());
    until("the damage is found", 400 * SECOND, damage).await;
    assert!(damage().await.unwrap().contains("former topic orders"));
    source.point(ArchiveRequest::Repair).await;
    assert!(damage().await.is_err());
}
