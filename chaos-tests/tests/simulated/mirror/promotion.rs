//! Promotions, with and without the source.

use std::{cell::RefCell, time::Duration};

use bytes::Bytes;
use quorate::{
    PartitionId, Record, TopicConfig,
    mirror::{CopiedRange, MirrorState, Mirrors, OffsetCopy},
    topic_options::MIRROR_SOURCE,
};
use quorate_fake_kafka::{Format, GroupKind};
use quorate_mirror::{MirrorError, Promoted, Selection, UncopiedGroups, force_promotion};
use tokio::time::timeout;

use super::{Copier, Setup, WITHIN, name, records};

const QUIET_TIME: Duration = Duration::from_millis(200);

impl Setup {
    /// Promotes `orders`, and changes the source during the quiet time.
    async fn promote_while(&self, change: impl FnOnce()) -> Result<Promoted, MirrorError> {
        self.mirror().promote(QUIET_TIME, |_| {}, |_| change()).await
    }

    async fn assert_refused(&self, reason: &str, change: impl FnOnce()) {
        let error = self.promote_while(change).await.unwrap_err();
        assert!(matches!(error, MirrorError::NotReady(_)) && error.to_string().contains(reason), "{error}");
        assert!(self.write().await.is_err());
    }

    /// Writes a record to `orders`, and returns its offset.
    async fn write(&self) -> Result<u64, String> {
        let producer = self.client.producer(&name("orders")).build().await.map_err(|error| error.to_string())?;
        let delivery = producer.send(Record::new("local", 0).into()).await.map_err(|error| error.to_string())?;
        delivery.await.map(|written| written.offset).map_err(|error| error.to_string())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_requires_a_complete_copy_of_an_unused_source() {
    let setup = Setup::new(1).await;
    let kafka = &setup.kafka;
    let source = setup.source();
    assert!(setup.promote_while(|| {}).await.unwrap_err().to_string().contains("has not been copied"));
    let copier = setup.copier();
    source.append(&records(0..10));
    setup.wait_for_copy().await;
    drop(copier);

    source.append(&records(10..12));
    setup.assert_refused("behind in partition 0 of orders (at offset 10 of 12)", || {}).await;
    let mut copier = setup.copier();
    source.append_in_transaction(&records(12..13), Format { producer_id: Some(1), ..Format::default() });
    setup.assert_refused("open transactions in partition 0 of orders at offset 12", || {}).await;
    source.abort(1);
    kafka.commit_offset("billing", "orders", 0, 4, "");
    for kind in [GroupKind::Classic, GroupKind::Consumer, GroupKind::Streams] {
        kafka.set_members("billing", kind, &[&["orders"]]);
        setup.assert_refused("have members in the source: billing", || {}).await;
    }
    kafka.set_members("billing", GroupKind::Classic, &[&["other"]]);
    setup.assert_refused("has received records", || _ = source.append(&records(14..15))).await;
    setup.assert_refused("committed new offsets", || kafka.commit_offset("billing", "orders", 0, 5, "")).await;
    kafka.commit_pending_offset("billing", "orders", 0, 6, "");
    setup.assert_refused("group billing", || {}).await;
    kafka.end_pending_offsets("billing", true);
    setup.assert_refused("new topics or partitions: orders", || kafka.add_partitions("orders", 1)).await;
    if crate::is_real_time() {
        return;
    }
    setup.wait_for_copy_of("orders", 1).await;
    setup.wait_for_copy().await;

    // A transaction in another topic does not matter.
    kafka.create_topic("other", 1);
    kafka.commit_pending_offset("unrelated", "other", 0, 1, "");
    kafka.commit_offset("early", "orders", 0, 2, "");
    setup.commit_locally("early", 9).await;
    kafka.commit_offset("billing", "orders", 0, 15, "");
    setup.commit_locally("only.here", 1).await;
    let own_groups = ["early", "only.here"].map(|group| group.parse().unwrap());
    let waiting = |announced: &UncopiedGroups| {
        assert_eq!(announced.local, own_groups);
        kafka.set_config("orders", "retention.ms", "123456");
    };
    let promoted = setup.mirror().promote(QUIET_TIME, |_| {}, waiting).await.unwrap();
    assert_eq!((promoted.topics, promoted.local_groups), (vec![name("orders")], own_groups.to_vec()));
    assert_eq!((setup.offset("billing").await, setup.offset("early").await), (Some(15), Some(9)));
    let topic = setup.client.topic(&name("orders")).await.unwrap();
    assert_eq!(topic.config.retention_time, Some(Duration::from_millis(123_456)));
    setup.write().await.unwrap();
    timeout(WITHIN, &mut copier.task).await.unwrap().unwrap().unwrap();
    assert_eq!(setup.promote_while(|| {}).await.unwrap().promoted_earlier, [name("orders")]);
    setup.mirror().run(drop).await.unwrap();
    assert_eq!(kafka.write_request_count(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_notices_changes_to_selected_topics_that_are_not_mirrors() {
    let setup = Setup::new(1).await;
    let kafka = &setup.kafka;
    let mirror = setup.mirror_of(&["orders*"]);
    kafka.create_topic("orders.old", 1);
    kafka.partition("orders.old", 0).append(&records(0..1));
    setup.source().append(&records(0..1));
    let copier = Copier::start(mirror.clone());
    setup.wait_for_copy().await;
    setup.wait_for_copy_of("orders.old", 0).await;
    drop(copier);
    setup.mirror_of(&["orders.old"]).promote(QUIET_TIME, |_| {}, |_| {}).await.unwrap();

    let refusal =
        async |change: &dyn Fn()| mirror.promote(QUIET_TIME, |_| {}, |_| change()).await.unwrap_err().to_string();
    let error = refusal(&|| _ = kafka.create_topic("orders.new", 1)).await;
    assert!(error.contains("new topics or partitions: orders.new;"), "{error}");
    let error = refusal(&|| {}).await;
    assert!(error.contains("topic orders.new: it has not been copied"), "{error}");
    kafka.delete_topic("orders.new");
    let error = refusal(&|| _ = kafka.partition("orders.old", 0).append(&records(1..3))).await;
    assert!(
        error.starts_with("nothing was promoted") && error.contains("1 to 2 in partition 0 of orders.old"),
        "{error}"
    );
    kafka.add_partitions("orders", 1);
    setup.assert_refused("2 in the source", || {}).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_notices_another_log_of_the_same_length_without_a_copier() {
    let setup = Setup::new(1).await;
    let copier = setup.copier();
    setup.source().append(&records(0..5));
    setup.source().append(&records(5..10));
    setup.wait_for_copy().await;
    drop(copier);
    setup.source().truncate(5, false);
    setup.source().append(&records(105..110));
    setup.assert_refused("the record at offset 9 differs", || {}).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copied_offset_that_the_source_no_longer_shows_prevents_the_promotion() {
    let setup = Setup::new(1).await;
    setup.source().append(&records(0..5));
    let _copier = setup.copier();
    setup.wait_for_copy().await;
    let partition = PartitionId { topic: setup.client.topic(&name("orders")).await.unwrap().id, index: 0 };
    let copy = OffsetCopy { partition, expected: None, offset: 3, metadata: String::new() };
    let hidden = ["hidden1", "hidden2"].map(|group| group.parse().unwrap());
    for group in &hidden {
        Mirrors::of(&setup.client).copy_offsets(group, vec![copy.clone()]).await.unwrap();
    }
    let reason = "have copied offsets that the source no longer shows: hidden1, hidden2";
    setup.assert_refused(reason, || {}).await;
    assert!(setup.mirror().preview().await.unwrap().warnings.concat().contains(reason));
    let mut mirror = setup.mirror();
    mirror.selection = mirror.selection.without_groups(vec!["hid*".parse().unwrap()]);
    mirror.promote(QUIET_TIME, |_| {}, |groups| assert_eq!(groups.unselected, hidden)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pattern_without_a_group_or_an_active_share_group_prevents_the_promotion() {
    let setup = Setup::new(1).await;
    setup.kafka.commit_offset("billing", "orders", 0, 0, "");
    setup.kafka.set_members("workers", GroupKind::Share, &[&["orders"]]);
    let copier = setup.copier();
    copier.wait_for_line("share groups are not copied, because Quorate has none: workers").await;
    setup.assert_refused("have members in the source: workers", || {}).await;
    let mut mirror = setup.mirror();
    let groups = ["billing", "biling"].map(|pattern| pattern.parse().unwrap());
    mirror.selection = Selection::new(vec!["orders".parse().unwrap()], groups.to_vec());
    let reason = "no group of the source matches `biling`;";
    assert!(mirror.preview().await.unwrap().warnings.concat().contains(reason));
    assert!(mirror.promote(QUIET_TIME, |_| {}, |_| {}).await.unwrap_err().to_string().contains(reason));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promoted_topic_remembers_its_source_even_if_it_is_empty() {
    for count in [0, 5] {
        let setup = Setup::new(1).await;
        (0..count).for_each(|number| _ = setup.source().append(&records(number..number + 1)));
        let copier = setup.copier();
        setup.wait_for_state(MirrorState::Following).await;
        setup.wait_for_copy().await;
        drop(copier);
        force_promotion(&setup.client, &setup.mirror().selection).await.unwrap();
        setup.mirror().run(drop).await.unwrap();
        let error = setup.mirror_of(&["orders", "missing"]).run(drop).await.unwrap_err();
        assert!(error.to_string().contains("topic missing is not copied"), "{error}");
        setup.kafka.delete_topic("orders");
        setup.kafka.create_topic("orders", 1);
        setup.source().append(&records(100..105));
        let error = setup.promote_while(|| {}).await.unwrap_err().to_string();
        assert!(error.contains("0 to 4 in partition 0 of orders"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forced_promotion_needs_no_source_and_a_later_one_names_the_stranded_offsets() {
    let setup = Setup::new(1).await;
    setup.source().append(&records(0..10));
    let mut copier = setup.copier();
    setup.wait_for_state(MirrorState::Following).await;
    (0..2).for_each(|broker| setup.kafka.stop_broker(broker));
    setup.source().append(&records(10..13));

    let forced = force_promotion(&setup.client, &setup.mirror().selection).await.unwrap();
    let partition = &forced[0].partitions[0];
    assert!(partition.end_offset == 10 && partition.delay.is_some(), "{partition:?}");
    assert_eq!(setup.write().await, Ok(10));
    let timeline = setup.client.timeline(&setup.client.topic(&name("orders")).await.unwrap()).await.unwrap();
    assert!(timeline.contains(0, 0, 10) && !timeline.contains(0, 0, 11));
    timeout(WITHIN, &mut copier.task).await.unwrap().unwrap().unwrap();
    assert!(force_promotion(&setup.client, &setup.mirror().selection).await.unwrap().is_empty());

    (0..2).for_each(|broker| setup.kafka.start_broker(broker));
    let error = setup.promote_while(|| {}).await.unwrap_err().to_string();
    assert!(error.contains("10 to 12 in partition 0 of orders"), "{error}");
    setup.kafka.create_topic("newer", 1);
    setup.kafka.partition("newer", 0).append(&records(0..2));
    let error = setup.mirror_of(&["*/*"]).promote(QUIET_TIME, |_| {}, |_| {}).await.unwrap_err().to_string();
    assert!(error.contains("0 to 1 in partition 0 of newer, 10 to 12 in"), "{error}");
    setup.kafka.create_topic("wide", 30);
    (0..30).for_each(|index| _ = setup.kafka.partition("wide", index).append(&records(0..1)));
    let error = setup.mirror_of(&["*/*"]).promote(QUIET_TIME, |_| {}, |_| {}).await.unwrap_err();
    assert!(matches!(&error, MirrorError::Stranded { ranges, .. } if ranges.len() == 32), "{error}");
    assert!(force_promotion(&setup.client, &setup.mirror_of(&["none*"]).selection).await.is_err());
    setup.source().truncate(0, true);
    setup.source().append(&records(100..105));
    let error = setup.promote_while(|| {}).await.unwrap_err().to_string();
    assert!(error.contains("0 to 4 in partition 0 of orders (whose log has changed"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_whose_offset_is_beyond_the_end_is_not_said_to_continue_where_it_stopped() {
    let setup = Setup::new(1).await;
    setup.source().append(&records(0..3));
    setup.kafka.commit_offset("billing", "orders", 0, 3, "");
    setup.kafka.commit_offset("ahead", "orders", 0, 4, "");
    let _copier = setup.copier();
    setup.wait_for_copy().await;
    let promoted = setup.promote_while(|| {}).await.unwrap();
    assert_eq!(promoted.groups, ["billing".parse().unwrap()]);
    assert_eq!(promoted.groups_beyond_end, ["ahead".parse().unwrap()]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wildcard_selects_a_name_with_two_underscores_once_it_was_copied() {
    if crate::is_real_time() {
        return;
    }
    for is_forced in [false, true] {
        let setup = Setup::new(1).await;
        setup.kafka.create_topic("__own", 1);
        setup.kafka.partition("__own", 0).append(&records(0..1));
        setup.source().append(&records(0..1));
        let all = setup.mirror_of(&["*/*"]);
        assert!(all.preview().await.unwrap().warnings.concat().contains("underscores: __own;"));
        let copier = Copier::start(setup.mirror_of(&["*/*", "__own"]));
        setup.wait_for_copy().await;
        setup.wait_for_copy_of("__own", 0).await;
        setup.kafka.create_topic("__canary", 1);
        copier.wait_for_line("underscores: __canary;").await;
        let mut promoted = if is_forced {
            let forced = force_promotion(&setup.client, &all.selection).await.unwrap();
            forced.into_iter().map(|topic| topic.name).collect()
        } else {
            let told = RefCell::new(Vec::<String>::new());
            let waiting = |_: &UncopiedGroups| {
                assert!(told.take().concat().contains("underscores: __canary;"));
                setup.kafka.create_topic("__late", 1);
            };
            let omitting = |warning: &str| told.borrow_mut().push(warning.to_owned());
            let promoted = all.promote(QUIET_TIME, omitting, waiting).await.unwrap();
            assert!(told.take().concat().contains("underscores: __canary, __late;"));
            promoted.topics
        };
        promoted.sort();
        assert_eq!(promoted, [name("__own"), name("orders")]);
        setup.kafka.partition("__own", 0).append(&records(1..3));
        let mut omission = String::new();
        let error = all.promote(QUIET_TIME, |warning| omission += warning, |_| {}).await.unwrap_err().to_string();
        assert!(error.contains("1 to 2 in partition 0 of __own;"), "{error}");
        assert!(omission.contains("underscores: __canary"), "{omission}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pattern_that_matches_only_omitted_topics_is_refused_with_their_names() {
    let setup = Setup::new(1).await;
    setup.kafka.create_topic("__canary", 1);
    let mirror = setup.mirror_of(&["_*"]);
    let errors = [
        mirror.preview().await.unwrap_err(),
        mirror.run(|_| {}).await.unwrap_err(),
        mirror.promote(QUIET_TIME, |_| {}, |_| {}).await.unwrap_err(),
    ];
    assert!(errors.iter().all(|error| error.to_string().contains("underscores: __canary;")), "{errors:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn omitted_topics_are_named_even_if_another_topic_is_refused() {
    let setup = Setup::new(1).await;
    setup.kafka.create_topic("__canary", 1);
    let mirror = setup.mirror_of(&["_*", "typo"]);
    let mut omission = String::new();
    let error = mirror.promote(QUIET_TIME, |warning| omission += warning, |_| {}).await.unwrap_err().to_string();
    assert!(error.contains("typo") && omission.contains("underscores: __canary;"), "{error}, {omission}");
    let mut copier = Copier::start(mirror);
    timeout(WITHIN, &mut copier.task).await.unwrap().unwrap().unwrap_err();
    copier.wait_for_line("underscores: __canary;").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stranded_offsets_are_in_doubt_if_the_former_source_is_unknown() {
    let setup = Setup::new(1).await;
    setup.source().append(&records(0..7));
    // Like a restored topic, it has no progress.
    let config = TopicConfig { partitions: 1, replication_factor: 1, ..TopicConfig::default() };
    let options = [(MIRROR_SOURCE.to_owned(), Some("another/1".to_owned()))].into_iter().collect();
    let topic = setup.client.create_topic_with_options(&name("orders"), config, options).await.unwrap();
    let gap = CopiedRange { offsets: 0..5, batches: Bytes::new(), source_epoch: -1, log_start_offset: 0 };
    Mirrors::of(&setup.client).append(PartitionId { topic: topic.id, index: 0 }, gap).await.unwrap();
    force_promotion(&setup.client, &setup.mirror().selection).await.unwrap();
    let error = setup.promote_while(|| {}).await.unwrap_err().to_string();
    assert!(error.contains("5 to 6 in partition 0 of orders (and all earlier ones if"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wildcard_omits_a_name_with_two_underscores_that_was_copied_from_another_cluster() {
    let setup = Setup::new(1).await;
    setup.kafka.create_topic("__own", 1);
    setup.kafka.partition("__own", 0).append(&records(0..1));
    let _first = Copier::start(setup.mirror_of(&["__own"]));
    setup.wait_for_copy_of("__own", 0).await;
    setup.mirror_of(&["__own"]).promote(QUIET_TIME, |_| {}, |_| {}).await.unwrap();

    setup.kafka.set_cluster_id("another");
    setup.source().append(&records(0..1));
    let _second = setup.copier();
    setup.wait_for_copy().await;
    let mut omission = String::new();
    let promoted = setup.mirror_of(&["*/*"]).promote(QUIET_TIME, |warning| omission += warning, |_| {}).await.unwrap();
    assert!(promoted.topics == [name("orders")] && promoted.promoted_earlier.is_empty(), "{promoted:?}");
    assert!(omission.ends_with("from another cluster: __own") && !omission.contains("give their names"), "{omission}");
}
