//! Commands that would lose more than their user expects.

use quorate::{ErrorCode, Version};
use quorate_chaos_tests::harness::connect;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_topic_is_complete_and_is_found_behind_its_successor() {
    let source = Source::start(&["orders"], HOUR).await;
    source.client.archive(ArchiveRequest::Enable { interval: HOUR, keep: HOUR }).await.unwrap();
    source.point(ArchiveRequest::Now).await;
    append(&source.client, "orders", 0..5).await;
    source.client.delete_topic(&name("orders")).await.unwrap();
    source.cluster.create_topic(&source.client, "orders", 1).await;
    source.point(ArchiveRequest::Now).await;

    let periods = source.client.restore_periods(Some(&name("orders"))).await.unwrap();
    assert_eq!(periods.iter().map(|period| period.has_ended).collect::<Vec<_>>(), [true, false]);
    let plan = source.plan(request("orders", "back")).await.unwrap();
    assert!(plan.warnings[1].ends_with(&quorate_cluster_config::moment::format(periods[0].last_ms)), "{plan:?}");
    assert_eq!(source.restore_topic("orders", "back", Some(periods[0].last_ms)).await.len(), 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_get_their_offsets_before_the_records_or_nothing_changes() {
    let source = Source::start(&["orders", "refunds"], HOUR).await;
    let client = &source.client;
    let group = Name::parse("billing").unwrap();
    let first = async || PartitionId { topic: client.topic(&name("orders")).await.unwrap().id, index: 0 };
    append(client, "orders", 0..5).await;
    client.reset_group(&group, &[(first().await, Some(3))]).await.unwrap();
    // A deletion waits only briefly for a point.
    source.point(ArchiveRequest::Now).await;
    client.delete_topic(&name("orders")).await.unwrap();
    let member = client.group_consumer(&group, [name("refunds")]).build().await.unwrap();
    let mut restore = RestoreRequest::from(request("orders", "orders"));
    restore.with_groups = true;
    assert_eq!(client.restore(restore.clone()).await.unwrap_err().code(), Some(ErrorCode::GroupNotEmpty));
    assert_eq!(client.topic(&name("orders")).await.unwrap_err().code(), Some(ErrorCode::UnknownTopic));

    member.close().await.unwrap();
    client.restore(restore).await.unwrap();
    wait_for_restores(client).await;
    let committed = client.group(&group).await.unwrap().committed;
    let first = first().await;
    assert!(
        committed.iter().any(|(partition, committed)| (*partition, committed.offset) == (first, 3)),
        "{committed:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shorter_keep_time_has_a_grace_period() {
    let source = Source::with(1, &["orders"], 60 * SECOND, &[]).await;
    append(&source.client, "orders", 0..5).await;
    source.client.delete_topic(&name("orders")).await.unwrap();
    tokio::time::sleep(15 * SECOND).await;
    source.client.archive(ArchiveRequest::Enable { interval: SECOND, keep: 10 * SECOND }).await.unwrap();
    tokio::time::sleep(30 * SECOND).await;
    assert_eq!(source.plan(request("orders", "orders")).await.unwrap().topics[0].1, [5]);
    until("the point expires", 2 * WITHIN, async || {
        source.plan(request("orders", "orders")).await.err().ok_or(String::new())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_protected_topic_keeps_its_backup_and_its_replicas() {
    let source = Source::start(&["ledger"], HOUR).await;
    source.set("ledger", "protected", "true").await.unwrap();
    let fewer = TopicAlteration::default().replication_factor(1);
    for error in [
        source.set("ledger", "archive", "false").await.unwrap_err(),
        source.client.archive(ArchiveRequest::Disable).await.unwrap_err().to_string(),
        source.client.alter_topic(&name("ledger"), &fewer).await.unwrap_err().to_string(),
    ] {
        assert!(error.contains("topic ledger is protected"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn compacted_records_prevent_tiering_until_they_are_trimmed() {
    let source = Source::with(1, &["users"], HOUR, &[]).await;
    source.set("users", "index.keys", "false").await.unwrap();
    source.set("users", "cleanup.policy", "compact").await.unwrap();
    append(&source.client, "users", 0..20).await;
    source.compact("users").await;
    source.set("users", "cleanup.policy", "delete").await.unwrap();
    assert!(source.set("users", "remote.storage.enable", "true").await.unwrap_err().contains("compacted records"));
    source.client.trim(&name("users"), 0, 20).await.unwrap();
    source.set("users", "remote.storage.enable", "true").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_object_is_listed_and_is_replaced_before_its_topic_is_deleted() {
    let source = Source::with(1, &["orders"], HOUR, &[]).await;
    append(&source.client, "orders", 0..70).await;
    until("the first upkeep", WITHIN, async || source.objects("summaries").pop().ok_or(String::new())).await;
    source.point(ArchiveRequest::Now).await;
    let damage = async || source.client.restore_periods(None).await.unwrap().pop().unwrap().damage;
    assert_eq!(damage().await, None);
    fs::remove_file(&source.objects("chunks")[0]).unwrap();
    assert!(damage().await.unwrap().contains("is missing"));
    source.client.delete_topic(&name("orders")).await.unwrap();
    assert_eq!(source.restore_topic("orders", "orders", None).await.len(), 70);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_version_of_a_lost_record_conflicts_with_its_successor() {
    let source = Source::with(1, &["accounts"], HOUR, &[]).await;
    let key = source.client.key(&name("accounts"), "anna");
    let append = async |version| {
        key.append([Record::new("event", 1)]).if_version(version).await.map_err(|error| error.code())?;
        Ok(key.read().await.unwrap().version())
    };
    let kept: Option<Version> = append(None).await.unwrap();
    let point = source.point(ArchiveRequest::Now).await;
    tokio::time::sleep(SECOND).await;
    let lost = append(kept).await.unwrap();
    source.client.delete_topic(&name("accounts")).await.unwrap();
    source.restore_topic("accounts", "accounts", Some(point.time_ms)).await;
    let new = append(kept).await.unwrap().unwrap();
    assert_eq!((new.offset, append(lost).await), (lost.unwrap().offset, Err(Some(ErrorCode::EndOffsetMismatch))));
    append(new.to_string().parse().ok()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_can_wait_for_a_repair_and_learns_of_a_failure() {
    let source = Source::with(1, &["orders"], HOUR, &[]).await;
    append(&source.client, "orders", 0..5).await;
    until("the first upkeep", WITHIN, async || source.objects("summaries").pop().ok_or(String::new())).await;
    source.point(ArchiveRequest::Now).await;
    source.objects("packs").iter().for_each(|path| fs::write(path, "damaged").unwrap());
    assert!(source.client.back_up_before_deletion(&name("orders")).await.unwrap());
    assert_eq!(source.restore_topic("orders", "copy", None).await.len(), 5);
    fs::rename(&source.directory, source.archive.path().join("unmounted")).unwrap();
    assert!(!source.client.back_up_before_deletion(&name("orders")).await.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn new_topics_of_a_restored_cluster_accept_no_positions_of_other_clusters() {
    let source = Source::with(1, &["orders"], HOUR, &[]).await;
    let point = source.point(ArchiveRequest::Now).await;
    let mut ids = Vec::new();
    let mut histories = vec![0];
    for _ in 0..2 {
        let (_cluster, client) = source.restore(1, &point).await;
        let config = TopicConfig { replication_factor: 1, ..TopicConfig::default() };
        let late = client.create_topic(&name("late"), config).await.unwrap();
        let timeline = client.timeline(&late).await.unwrap();
        assert!(!ids.contains(&late.id) && histories.iter().all(|other| !timeline.contains(*other, 0, 1)));
        ids.push(late.id);
        histories.push(timeline.id());
    }
}

/// Every point of a successor would pass for the requested one, even if it is older than the request.
#[tokio::test(flavor = "multi_thread")]
async fn a_leader_without_a_majority_names_no_next_round() {
    let mut source = Source::start(&["orders"], HOUR).await;
    source.point(ArchiveRequest::Now).await;
    let info = source.client.cluster_info().await.unwrap();
    let leader =
        info.nodes.iter().find(|node| Some(node.id) == info.metadata_leader).unwrap().client_address.to_string();
    let client = connect(&leader, 10 * SECOND).await;
    source.cluster.nodes.iter_mut().filter(|node| node.client_address() != leader).for_each(|node| node.kill_9());
    for request in [ArchiveRequest::Now, ArchiveRequest::Status] {
        assert_eq!(client.archive(request).await.map(|status| status.next_round).ok(), None);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_waits_for_a_point_although_the_first_round_of_the_leader_has_failed() {
    let mut source = Source::with(1, &["orders"], HOUR, &[]).await;
    source.client.archive(ArchiveRequest::Enable { interval: HOUR, keep: HOUR }).await.unwrap();
    source.point(ArchiveRequest::Now).await;
    let away = source.archive.path().join("away");
    source.cluster.nodes[0].kill_9();
    fs::rename(&source.directory, &away).unwrap();
    source.cluster.nodes[0].start();
    let error = async || {
        source.client.archive(ArchiveRequest::Status).await.ok().and_then(|status| status.error).ok_or(String::new())
    };
    until("the round fails", WITHIN, error).await;
    fs::rename(&away, &source.directory).unwrap();
    append(&source.client, "orders", 0..5).await;
    source.client.delete_topic(&name("orders")).await.unwrap();
    assert_eq!(source.restore_topic("orders", "back", None).await.len(), 5);
}
