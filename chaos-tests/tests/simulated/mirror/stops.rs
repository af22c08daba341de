//! The reasons for which a partition stops. Each stop must outlast a restart of the copier.

use std::{
    io,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use futures::future::{BoxFuture, select};
use quorate::{
    Address, Record, TopicAlteration, TopicOptionChanges,
    mirror::{MirrorState, Severity},
};
use quorate_chaos_tests::harness::until;
use quorate_fake_kafka::{Cleaning, FakeKafka};
use quorate_kafka_client::{ClientConfig, Dial, KafkaClient, Stream};
use tokio::sync::oneshot;

use super::{Copier, Setup, WITHIN, name, records};

/// Copies ten records into each of two partitions, and kills the copier.
async fn copied_and_killed(prepare: impl FnOnce(&Setup)) -> Setup {
    let setup = Setup::new(2).await;
    prepare(&setup);
    let _copier = setup.copier();
    for index in 0..2 {
        (0..10).for_each(|number| _ = setup.kafka.partition("orders", index).append(&records(number..number + 1)));
        setup.wait_for_copy_of("orders", index).await;
    }
    setup.wait_for_state(MirrorState::Following).await;
    setup
}

/// Checks that two copiers in turn stop the first partition for a reason, at this end offset.
async fn assert_stops(setup: &Setup, reason: &str, end_offset: u64) -> (Copier, Severity) {
    let first = setup.copier();
    first.wait_for_line(reason).await;
    let problem = setup.wait_for_state(MirrorState::Stopped).await.problem.unwrap();
    assert!(problem.message.contains(reason), "{problem:?}");
    drop(first);
    let second = setup.copier();
    second.wait_for_line(reason).await;
    assert_eq!(setup.position("orders", 0).await.unwrap().end_offset, end_offset);
    (second, problem.severity)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_that_was_truncated_and_has_regrown_stops_only_that_partition() {
    for (bumps_epoch, reason) in [(true, "leader epoch 0 ends at offset 7"), (false, "record at offset 9 differs")] {
        let setup = copied_and_killed(|_| {}).await;
        setup.source().truncate(7, bumps_epoch);
        setup.source().append(&records(100..110));
        let (_copier, severity) = assert_stops(&setup, reason, 10).await;
        assert_eq!(severity, Severity::Final);
        setup.kafka.partition("orders", 1).append(&records(10..12));
        setup.assert_same("orders", 1).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_truncation_under_a_running_copier_is_noticed() {
    let setup = copied_and_killed(|_| {}).await;
    let copier = setup.copier();
    setup.source().append(&records(10..11));
    setup.wait_for_copy().await;
    setup.source().truncate(9, true);
    setup.source().append(&records(100..110));
    copier.wait_for_line("the source has lost or replaced copied records").await;
    assert_eq!(setup.position("orders", 0).await.unwrap().end_offset, 11);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_that_stays_behind_stops_the_copy_even_after_the_evidence_is_gone() {
    if crate::is_real_time() {
        return;
    }
    let setup = copied_and_killed(|_| {}).await;
    setup.source().truncate(7, false);
    let copier = setup.copier();
    copier.wait_for_line("the source ends at offset 7, but the copy at offset 10, so the source has lost").await;
    let is_stored = async || {
        let progress = setup.wait_for_state(MirrorState::Stopped).await;
        progress.final_problem().map(drop).ok_or(format!("{progress:?}"))
    };
    until("the stop is final", WITHIN, is_stored).await;
    drop(copier);
    setup.source().append(&records(7..20));
    assert_stops(&setup, "the source ends at offset 7", 10).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_that_was_created_again_stops_with_and_without_topic_ids() {
    for (is_old, reason) in [(false, "another ID in the source"), (true, "record at offset 9 differs")] {
        let setup = copied_and_killed(|setup| setup.kafka.limit_to_kafka_2_3(is_old)).await;
        setup.kafka.recreate_topic("orders");
        setup.source().append(&records(100..120));
        assert_stops(&setup, reason, 10).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_topic_and_another_cluster_stop_the_copy_and_delete_nothing() {
    let setup = copied_and_killed(|_| {}).await;
    setup.kafka.delete_topic("orders");
    assert_stops(&setup, "does not exist", 10).await;
    let setup = copied_and_killed(|_| {}).await;
    let copier = setup.copier();
    copier.wait_for_line("copying topic orders").await;
    setup.kafka.set_cluster_id("another");
    setup.kafka.break_connections();
    copier.wait_for_line("but the source is cluster another").await;
    setup.wait_for_state(MirrorState::Stopped).await;
    let error = setup.mirror().run(drop).await.unwrap_err().to_string();
    assert!(error.contains("but the source is cluster another"), "{error}");
    assert_eq!(setup.copied("orders", 0).await.len(), 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn tombstones_that_may_have_expired_unseen_stop_the_copy_until_the_mirror_is_deleted() {
    if crate::is_real_time() {
        return;
    }
    for is_late in [false, true] {
        let setup = copied_and_killed(|setup| {
            setup.kafka.set_config("orders", "cleanup.policy", "compact");
            setup.kafka.set_config("orders", "delete.retention.ms", "30000");
        })
        .await;
        setup.source().append(&[Record { value: None, ..records(0..1).remove(0) }]);
        setup.source().append(&records(1..2));
        setup.source().append(&records(4..5));
        setup.source().compact(Cleaning::default());
        if !is_late {
            let _copier = setup.copier();
            setup.wait_for_copy().await;
            continue;
        }
        // The rule is about the time that has passed.
        tokio::time::sleep(Duration::from_secs(31)).await;
        setup.source().compact(Cleaning { drops_tombstones: true, ..Cleaning::default() });
        // That comes too late.
        setup.kafka.set_config("orders", "delete.retention.ms", "86400000");
        drop(assert_stops(&setup, "may have removed tombstones from offset 10 on", 10).await);
        assert_eq!(setup.wait_for_state(MirrorState::Stopped).await.lag(), 3);
        let (_copier, _) = assert_stops(&setup, "may have removed tombstones", 10).await;
        setup.client.delete_topic(&name("orders")).await.unwrap();
        setup.assert_same("orders", 0).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_that_overtakes_the_copy_is_a_warning_unless_the_mirror_has_its_own() {
    if crate::is_real_time() {
        return;
    }
    let setup = copied_and_killed(|_| {}).await;
    let own = TopicAlteration::default().option("retention.ms", -1);
    setup.client.alter_topic(&name("orders"), &own).await.unwrap();
    setup.source().append(&records(10..20));
    setup.source().set_log_start(15);
    let (copier, severity) =
        assert_stops(&setup, "deleted offsets 10 to 14 before they were copied, and this", 10).await;
    assert_eq!((severity, setup.copied("orders", 0).await.len()), (Severity::Stopped, 10));
    setup.client.alter_topic(&name("orders"), &TopicAlteration::default().reset_option("retention.ms")).await.unwrap();
    copier.wait_for_line("so the mirror now begins at offset 15").await;
    setup.assert_same("orders", 0).await;
    setup.wait_for_state(MirrorState::Following).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_that_cannot_be_stored_stops_the_copy_at_its_offset() {
    let old_format: fn(&Setup) = |setup: &Setup| _ = setup.source().append_legacy(&Record::new("old", 0));
    let huge: fn(&Setup) = |setup: &Setup| _ = setup.source().append(&[Record::new(vec![1; 9 << 20], 0)]);
    let cases = [
        (old_format, "offset 12 cannot be copied: it has message format 1"),
        (huge, "offset 12 cannot be copied: a record has"),
    ];
    for (append, reason) in cases {
        let setup = copied_and_killed(|_| {}).await;
        setup.source().append(&records(10..12));
        append(&setup);
        setup.source().append(&records(13..14));
        assert_stops(&setup, reason, 12).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_indexed_mirror_stops_at_a_misplaced_key_and_at_added_partitions() {
    let setup = Setup::new(2).await;
    let mut mirror = setup.mirror();
    mirror.overrides = TopicOptionChanges::new().index_keys();
    let copier = Copier::start(mirror);
    let misplaced = (0..).map(|key: u32| key.to_string()).find(|key| quorate::partition_of_key(key.as_bytes(), 2) == 1);
    setup.source().append(&[Record::new("value", 0).with_key(misplaced.unwrap())]);
    copier.wait_for_line("a key that the default partitioner assigns to another partition").await;
    drop(copier);
    drop(assert_stops(&setup, "default partitioner", 0).await);
    setup.kafka.add_partitions("orders", 1);
    let copier = setup.copier();
    copier.wait_for_line("partitions 0, 1: stopped: the source has 3 partitions now").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copier_that_was_cut_off_does_not_stop_a_copy_that_another_one_has_kept_complete() {
    if crate::is_real_time() {
        return;
    }
    let setup = Setup::new(1).await;
    setup.kafka.set_config("orders", "cleanup.policy", "compact");
    setup.kafka.set_config("orders", "delete.retention.ms", "30000");
    setup.source().append(&records(0..3));
    let link = Arc::new(Link { kafka: setup.kafka.clone(), is_up: true.into() });
    let mut mirror = setup.mirror();
    mirror.source = KafkaClient::with_dialer(setup.kafka.addresses(), ClientConfig::default(), link.clone());
    let _cut_off = Copier::start(mirror);
    setup.wait_for_state(MirrorState::Following).await;
    link.is_up.store(false, Relaxed);
    setup.kafka.break_connections();
    let other = setup.copier();
    setup.source().append(&records(3..6));
    setup.wait_for_copy().await;
    // The rule is about the time that has passed.
    tokio::time::sleep(Duration::from_secs(40)).await;
    drop(other);
    (6..12).for_each(|number| _ = setup.source().append(&records(number..number + 1)));
    setup.source().compact(Cleaning::default());
    link.is_up.store(true, Relaxed);
    setup.wait_for_copy().await;
}

/// Deletes the first key, so that only a gap remains of its tombstone after 31 seconds.
async fn lose_tombstone(setup: &Setup) {
    setup.source().append(&[Record { value: None, ..records(0..1).remove(0) }]);
    setup.source().append(&records(4..5));
    setup.source().compact(Cleaning::default());
    // The rule is about the time that has passed.
    tokio::time::sleep(Duration::from_secs(31)).await;
    setup.source().compact(Cleaning { drops_tombstones: true, ..Cleaning::default() });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copier_that_was_cut_off_reads_the_configs_before_it_skips_offsets() {
    if crate::is_real_time() {
        return;
    }
    // The first fetch may come before or after the next survey.
    for delay in 0..5 {
        let setup = Setup::new(1).await;
        setup.source().append(&records(0..3));
        let link = Arc::new(Link { kafka: setup.kafka.clone(), is_up: true.into() });
        let mut mirror = setup.mirror();
        mirror.source = KafkaClient::with_dialer(setup.kafka.addresses(), ClientConfig::default(), link.clone());
        let copier = Copier::start(mirror);
        setup.wait_for_state(MirrorState::Following).await;
        link.is_up.store(false, Relaxed);
        setup.kafka.break_connections();
        setup.kafka.set_config("orders", "cleanup.policy", "compact");
        setup.kafka.set_config("orders", "delete.retention.ms", "30000");
        lose_tombstone(&setup).await;
        tokio::time::sleep(Duration::from_secs(40 + 7 * delay)).await;
        link.is_up.store(true, Relaxed);
        copier.wait_for_line("may have removed tombstones from offset 3 on").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copier_that_was_paused_learns_of_a_retention_that_only_another_one_has_seen() {
    if crate::is_real_time() {
        return;
    }
    let setup = Setup::new(1).await;
    setup.source().append(&records(0..3));
    let mirror = setup.mirror();
    let (pause, paused) = oneshot::channel::<()>();
    let (resume, resumed) = std::sync::mpsc::channel::<()>();
    let (stop, stopped) = oneshot::channel::<()>();
    // Blocking its only thread pauses all tasks of this copier.
    let copier = tokio::task::spawn_blocking(move || {
        let controlled = async {
            paused.await.unwrap();
            resumed.recv().unwrap();
            stopped.await.unwrap();
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async { drop(select(pin!(mirror.run(|_| {})), pin!(controlled)).await) });
    });
    setup.wait_for_state(MirrorState::Following).await;
    pause.send(()).unwrap();
    setup.kafka.break_connections();
    setup.kafka.set_config("orders", "cleanup.policy", "compact");
    setup.kafka.set_config("orders", "delete.retention.ms", "30000");
    let other = setup.copier();
    let has_retention = async || {
        let progress = setup.wait_for_state(MirrorState::Following).await;
        progress.tombstone_retention.ok_or_else(|| format!("{progress:?}"))
    };
    until("the retention is stored", WITHIN, has_retention).await;
    drop(other);
    setup.source().append(&records(2..3));
    lose_tombstone(&setup).await;
    setup.kafka.set_config("orders", "cleanup.policy", "delete");
    resume.send(()).unwrap();
    let problem = setup.wait_for_state(MirrorState::Stopped).await.problem.unwrap();
    assert!(problem.message.contains("may have removed tombstones from offset 4 on"), "{problem:?}");
    stop.send(()).unwrap();
    copier.await.unwrap();
}

/// A connection to the source that can be cut.
#[derive(Debug)]
struct Link {
    kafka: FakeKafka,
    is_up: AtomicBool,
}

impl Dial for Link {
    fn dial(&self, address: &Address) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        match self.is_up.load(Relaxed) {
            true => self.kafka.dial(address),
            false => Box::pin(async { Err(io::ErrorKind::ConnectionRefused.into()) }),
        }
    }
}
