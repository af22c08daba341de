//! Records, topics and configs.

use quorate::{Record, TopicAlteration, TopicConfig, TopicOptionChanges, mirror::MirrorState};
use quorate_chaos_tests::harness::until;
use quorate_fake_kafka::{Cleaning, Codec, Format};

use super::{Copier, Setup, WITHIN, name, records};

fn of_producer(producer_id: i64) -> Format {
    Format { producer_id: Some(producer_id), ..Format::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn committed_records_of_every_kind_keep_their_offsets() {
    let setup = Setup::new(1).await;
    let source = setup.source();
    source.set_log_start(1 << 40);
    for codec in [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        source.append_with(&records(0..3), Format { codec, ..Format::default() });
        source.append_with(&records(0..900), Format { codec, producer_id: Some(7), log_append_time: Some(77) });
    }
    source.set_log_start((1 << 40) + 1);
    source.append(&[Record::default(), Record::new("", -1).with_key("")]);
    source.append_in_transaction(&records(10..12), of_producer(1));
    source.append_in_transaction(&records(20..22), of_producer(2));
    source.abort(1);
    source.append_in_transaction(&records(12..14), of_producer(1));
    source.commit(2);
    source.commit(1);
    source.append_in_transaction(&records(30..32), of_producer(2));
    source.abort(2);

    let _copier = setup.copier();
    setup.assert_same("orders", 0).await;
    assert_eq!(setup.position("orders", 0).await.unwrap().log_start_offset, (1 << 40) + 1);
    assert_eq!(setup.wait_for_state(MirrorState::Following).await.lag(), 0);
    assert_eq!(setup.kafka.write_request_count(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_transaction_holds_the_copy_back_and_the_status_says_so() {
    if crate::is_real_time() {
        return;
    }
    let setup = Setup::new(1).await;
    let source = setup.source();
    source.append(&records(0..2));
    source.append_in_transaction(&records(2..4), of_producer(1));
    source.append(&records(4..6));
    let _copier = setup.copier();
    setup.wait_for_state(MirrorState::Copying).await;
    let stale = setup.wait_for_state(MirrorState::Stale).await;
    assert!(stale.problem.unwrap().message.contains("transaction in the source is open at offset 2"));
    source.abort(1);
    setup.assert_same("orders", 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_batches_of_a_cleaner_are_copied_in_any_response_size() {
    let setup = Setup::new(1).await;
    setup.kafka.set_config("orders", "cleanup.policy", "compact");
    setup.kafka.set_response_bytes_max(Some(700));
    let source = setup.source();
    let keyed = |key: u64| Record::new("value", 5).with_key(key.to_string());
    for batch in 0..40 {
        let keys =
            (0..7).map(|position| if (batch + position) % 3 == 0 { batch * 7 + position } else { 1_000 + position });
        source.append_with(&keys.map(keyed).collect::<Vec<_>>(), of_producer(batch.cast_signed() % 2));
    }
    source.append_with(&[keyed(1_000)], of_producer(9));
    source.append(&[Record { value: None, ..keyed(0) }, keyed(1_000)]);
    source.compact(Cleaning::default());
    let _copier = setup.copier();
    setup.assert_same("orders", 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn copiers_that_overlap_and_are_killed_copy_each_record_once() {
    let setup = Setup::new(2).await;
    let mut copiers = [setup.copier(), setup.copier()];
    for round in 0..12 {
        for index in 0..2 {
            let source = setup.kafka.partition("orders", index);
            source.append(&records(round * 2_000..round * 2_000 + 2_000));
            source.append_in_transaction(&records(0..2), of_producer(1));
            if round % 2 == 0 {
                source.abort(1)
            } else {
                source.commit(1)
            };
        }
        match round % 3 {
            0 => copiers[round as usize % 2] = setup.copier(),
            1 => setup.source().move_leader(round as usize % 2),
            _ => setup.kafka.break_connections(),
        }
        setup.wait_for_copy().await;
    }
    setup.assert_same("orders", 0).await;
    setup.assert_same("orders", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn new_topics_partitions_and_configs_follow_unless_they_are_overridden() {
    if crate::is_real_time() {
        return;
    }
    let setup = Setup::new(1).await;
    setup.kafka.set_config("orders", "min.insync.replicas", "3");
    setup.kafka.create_topic("order.copies", 1);
    setup.kafka.create_topic("other", 1);
    let config = TopicConfig { replication_factor: 1, ..TopicConfig::default() };
    setup.client.create_topic(&name("order.copies"), config).await.unwrap();
    let copier = Copier::start(setup.mirror_of(&["order*"]));
    copier.wait_for_line("order.copies is not copied: it exists in this cluster").await;
    copier.wait_for_line("min.insync.replicas=3").await;

    setup.client.alter_topic(&name("orders"), &TopicAlteration::default().option("segment.ms", 70_000)).await.unwrap();
    setup.kafka.set_config("orders", "segment.ms", "80000");
    setup.kafka.set_config("orders", "retention.ms", "90000");
    setup.kafka.add_partitions("orders", 1);
    setup.kafka.create_topic("orders2", 1);
    setup.kafka.partition("orders", 1).append(&records(0..3));
    setup.kafka.partition("orders2", 0).append(&records(0..3));
    setup.assert_same("orders", 1).await;
    setup.assert_same("orders2", 0).await;
    let options = setup.client.topic_options(&setup.client.topic(&name("orders")).await.unwrap()).await.unwrap();
    assert_eq!((options.get("segment.ms"), options.get("retention.ms")), (Some("70000"), Some("90000")));
    assert!(setup.client.topic(&name("other")).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_deletes_what_its_source_deletes_unless_it_has_its_own_retention() {
    for keeps_all in [false, true] {
        let setup = Setup::new(1).await;
        let mut mirror = setup.mirror();
        if keeps_all {
            mirror.overrides = TopicOptionChanges::new().set("retention.ms", -1);
        }
        let _copier = Copier::start(mirror);
        setup.source().append(&records(0..10));
        setup.wait_for_copy().await;
        setup.source().set_log_start(4);
        let has_start = async |offset| {
            let position = setup.position("orders", 0).await?;
            (position.log_start_offset == offset).then_some(()).ok_or(format!("{position:?}"))
        };
        if keeps_all {
            setup.source().append(&records(10..11));
            setup.wait_for_copy().await;
        }
        until("the start follows", WITHIN, async || has_start(if keeps_all { 0 } else { 4 }).await).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dry_run_names_topics_groups_and_obstacles_and_changes_nothing() {
    let setup = Setup::new(2).await;
    setup.source().append(&records(0..5));
    setup.kafka.commit_offset("billing", "orders", 0, 3, "");
    for (topic, partitions) in [("huge", 1_001), ("secret", 1), ("tiered", 1)] {
        setup.kafka.create_topic(topic, partitions);
    }
    setup.kafka.deny_topic("secret", true);
    setup.kafka.set_config("tiered", "remote.storage.enable", "true");
    let preview = setup.mirror_of(&["*/*", "missing", "secret"]).preview().await.unwrap();
    let found: Vec<_> = preview.topics.iter().map(|topic| (topic.name.to_string(), topic.action)).collect();
    let expected = [
        ("huge", "blocked"),
        ("missing", "blocked"),
        ("orders", "create"),
        ("secret", "blocked"),
        ("tiered", "blocked"),
    ];
    assert_eq!(found, expected.map(|(topic, action)| (topic.to_owned(), action)));
    let obstacles = preview.topics.iter().filter_map(|topic| topic.obstacle.as_ref());
    for (obstacle, part) in obstacles.zip(["1001 partitions", "does not exist", "grant Read", "archive"]) {
        assert!(obstacle.contains(part), "{obstacle}");
    }
    assert_eq!((preview.topics[2].offset_count, preview.groups), (Some(5), vec!["billing".parse().unwrap()]));
    assert!(setup.client.topics().await.unwrap().iter().all(|topic| topic.name.is_system()));

    let config = quorate::TopicConfig { replication_factor: 1, ..Default::default() };
    setup.client.create_topic(&name("orders"), config).await.unwrap();
    assert_eq!(setup.mirror().preview().await.unwrap().topics[0].action, "blocked");
    assert!(setup.client.topic(&quorate::TopicName::consumer_groups()).await.is_err());
}
