//! Reads of one key and conditions on one key, while the log and the index change underneath.

use std::{path::PathBuf, time::Duration};

use futures::future::join_all;
use quorate::{
    Append, Client, ErrorCode, KeyStream, NodeId, Record, TopicAlteration, TopicConfig, TopicName, TopicOptionChanges,
    partition_of_key, tombstone,
};
use quorate_chaos_tests::harness::{Cluster, Node, NodeKind, until};
use tokio::time::timeout;

use crate::{WITHIN, wait_until_idle};

const KEYS: u64 = 10;

struct Events {
    cluster: Cluster,
    client: Client,
    topic: TopicName,
}

fn index_files(node: &Node) -> Vec<PathBuf> {
    let paths = node.disk().unwrap().paths().into_iter();
    paths.filter(|path| path.extension().is_some_and(|extension| extension == "keys")).collect()
}

impl Events {
    /// Each index has so little memory that it writes many files.
    async fn start(size: u16, partitions: u32, options: TopicOptionChanges) -> Self {
        let cluster =
            Cluster::start_with(NodeKind::Simulated, size, &[("QUORATE_LIMITS__KEY_INDEX_MEMORY", "2KiB")]).await;
        let client = cluster.client().await;
        let topic = TopicName::parse("events").unwrap();
        let config = TopicConfig { partitions, replication_factor: size.min(3).into(), ..TopicConfig::default() };
        client.create_topic_with_options(&topic, config, options).await.unwrap();
        Self { cluster, client, topic }
    }

    async fn indexed(size: u16) -> Self {
        Self::start(size, 1, TopicOptionChanges::new().index_keys()).await
    }

    fn key(&self, key: impl ToString) -> KeyStream {
        self.client.key(&self.topic, key.to_string())
    }

    fn append(&self, key: impl ToString) -> Append {
        self.key(key).append([Record::new("event", 0)])
    }

    /// Offset `n` gets the key `n % KEYS`.
    async fn fill(&self, offsets: std::ops::Range<u64>) {
        for first in offsets.step_by(20) {
            let records =
                (first..first + 20).map(|at| Record::new(at.to_string(), 0).with_key((at % KEYS).to_string()));
            assert_eq!(self.client.append(&self.topic).records(records).await.unwrap().first_offset, first);
        }
    }

    async fn offsets(&self, key: impl ToString) -> Vec<u64> {
        let history = self.key(key).read().await.unwrap();
        assert_eq!(history.last_offset(), history.records.last().map(|last| last.offset));
        history.records.iter().map(|consumed| consumed.offset).collect()
    }

    async fn assert_filled(&self, offsets: std::ops::Range<u64>) {
        for key in 0..KEYS {
            assert_eq!(self.offsets(key).await, Vec::from_iter(offsets.clone().filter(|at| at % KEYS == key)), "{key}");
        }
    }

    async fn leader(&self) -> usize {
        self.client.topic(&self.topic).await.unwrap().partitions[0].leader.unwrap().0 as usize - 1
    }

    async fn alter(&self, name: &str, value: impl ToString) -> Result<(), String> {
        let alteration = TopicAlteration::default().option(name, value.to_string());
        self.client.alter_topic(&self.topic, &alteration).await.map(drop).map_err(|error| error.to_string())
    }
}

async fn code(append: Append) -> Option<ErrorCode> {
    let error = append.await.err()?;
    assert!(error.has_no_side_effects(), "{error}");
    error.code()
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_racing_writers_succeeds_and_its_retry_is_no_conflict_on_the_next_leader() {
    let mut events = Events::indexed(3).await;
    let racers = join_all((0..8).map(|_| code(events.append("a").if_new())));
    let (racers, others) = tokio::join!(racers, join_all((0..8).map(|key| code(events.append(key).if_new()))));
    assert_eq!(racers.iter().filter(|code| **code == Some(ErrorCode::EndOffsetMismatch)).count(), 7, "{racers:?}");
    assert_eq!((others, events.offsets("a").await.len()), (vec![None; 8], 1));

    let stream = events.key("a");
    let last = events.offsets("a").await[0];
    let pay = || stream.append([Record::new("paid", 0), Record::new("sent", 0)]).if_last(last).idempotency_key("pay");
    let first = pay().await.unwrap();
    let leader = events.leader().await;
    events.cluster.nodes[leader].kill_9();
    let retry = pay().await.unwrap();
    assert_eq!((retry.first_offset, retry.duplicate), (first.first_offset, true));
    assert_eq!(events.offsets("a").await, [last, 9, 10]);
    assert_eq!(stream.read_from(10).await.unwrap().records.len(), 1);
    assert_eq!(stream.get().await.unwrap().unwrap(), "sent");
    let mut follower = stream.follow(11);
    assert_eq!(follower.try_next().await.unwrap(), None);
    let write = async { (events.append("b").await.unwrap(), events.append("a").if_last(10).await.unwrap()) };
    assert_eq!(tokio::join!(timeout(WITHIN, follower.next()), write).0.unwrap().unwrap().offset, 12);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_is_recognized_in_the_log_after_its_idempotency_key_is_forgotten() {
    let events = Events::start(1, 1, TopicOptionChanges::new().index_keys().compacted()).await;
    events.append("a").await.unwrap();
    let pay = || events.append("a").if_last(0).idempotency_key("pay");
    pay().await.unwrap();
    for round in 0..41 {
        let others =
            (0..250).map(|number| events.append("b").idempotency_key(format!("{round}-{number}")).into_future());
        assert!(join_all(others).await.iter().all(Result::is_ok));
    }
    for _ in 0..2 {
        assert_eq!(pay().await.map(|retry| (retry.first_offset, retry.duplicate)).unwrap(), (1, true));
        events.client.compact(&events.topic).await.unwrap().wait(WITHIN).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_or_lost_index_is_rebuilt_and_a_removed_one_leaves_no_files() {
    let mut events = Events::indexed(1).await;
    events.fill(0..200).await;
    events.assert_filled(0..200).await;
    for (is_stopped, is_lost) in [(false, false), (false, true), (true, false), (true, true)] {
        let node = &mut events.cluster.nodes[0];
        let written = async || Some(index_files(node)).filter(|files| !files.is_empty()).ok_or("no file".to_owned());
        until("the index has files", WITHIN, written).await;
        if is_stopped {
            node.kill_9();
        }
        for (path, disk) in index_files(node).iter().zip(std::iter::repeat(node.disk().unwrap())) {
            if is_lost { disk.lose(path) } else { disk.damage(path, |bytes| bytes[4_096..].fill(0)) }
        }
        if is_stopped {
            node.start();
            events.cluster.wait_until_up().await;
        }
        assert_eq!(code(events.append(3).if_new()).await, Some(ErrorCode::EndOffsetMismatch));
        events.assert_filled(0..200).await;
    }
    events.alter("index.keys", false).await.unwrap();
    let files = async || match index_files(&events.cluster.nodes[0]) {
        files if files.is_empty() => Ok(()),
        files => Err(format!("{files:?}")),
    };
    until("the files are deleted", WITHIN, files).await;
    events.assert_filled(0..200).await;
    assert!(!events.key(3).read_last().await.unwrap().is_indexed);
}

#[tokio::test(flavor = "multi_thread")]
async fn trims_compaction_and_moves_keep_the_index_right() {
    let events = Events::indexed(4).await;
    events.fill(0..200).await;
    events.client.trim(&events.topic, 0, 195).await.unwrap();
    events.assert_filled(195..200).await;
    for from in [194, 201] {
        let error = events.key(5).read_from(from).await.unwrap_err();
        assert!(
            matches!(error, quorate::Error::OffsetOutOfRange { log_start_offset: 195, end_offset: 200, .. }),
            "{error}"
        );
    }
    assert_eq!(code(events.append(5).if_new()).await, Some(ErrorCode::EndOffsetMismatch));
    assert_eq!(code(events.append(4).if_last(194)).await, Some(ErrorCode::EndOffsetMismatch));
    events.fill(200..300).await;
    // Each node is drained in turn, so the leader's replica is new in the end.
    for node in (1..=4).map(NodeId) {
        events.client.drain_node(node, true).await.unwrap();
        wait_until_idle(&events.client).await;
        events.client.drain_node(node, false).await.unwrap();
        events.assert_filled(195..300).await;
    }
    events.alter("cleanup.policy", "compact").await.unwrap();
    events.client.compact(&events.topic).await.unwrap().wait(WITHIN).await.unwrap();
    events.assert_filled(290..300).await;
    events.key(1).append([tombstone("1")]).if_last(291).await.unwrap();
    assert_eq!((events.key(1).get().await.unwrap(), events.offsets(1).await), (None, vec![291, 300]));
    events.alter("delete.retention.ms", 0).await.unwrap();
    let dropped = async || {
        events.client.compact(&events.topic).await.unwrap().wait(WITHIN).await.unwrap();
        if events.offsets(1).await.is_empty() { Ok(()) } else { Err("the tombstone exists".to_owned()) }
    };
    until("the tombstone is removed", WITHIN, dropped).await;
    assert_eq!(code(events.append(1).if_new()).await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_index_shrinks_after_its_keys_are_deleted() {
    let options = TopicOptionChanges::new().index_keys().compacted().set("delete.retention.ms", 0);
    let events = Events::start(1, 1, options).await;
    let client = &events.client;
    let topic = &events.topic;
    events.fill(0..200).await;
    client.append(topic).records((0..10_000).map(|key| tombstone(format!("deleted-{key}")))).await.unwrap();
    let info = client.topic(topic).await.unwrap();
    let size = async || client.key_index(&info, 0).await.unwrap().bytes;
    until("the index is written", WITHIN, async || (size().await > 200_000).then_some(()).ok_or(String::new())).await;
    let has_shrunk = async || {
        client.compact(topic).await.unwrap().wait(WITHIN).await.unwrap();
        (size().await < 50_000).then_some(()).ok_or(String::new())
    };
    until("the index has shrunk", WITHIN, has_shrunk).await;
    events.assert_filled(190..200).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_transaction_holds_back_only_its_own_keys() {
    let events = Events::indexed(1).await;
    let mut producer = events.client.transactional("import").build().await.unwrap();
    for (key, commits) in [("aborted", false), ("committed", true)] {
        let mut transaction = producer.begin();
        transaction.send(&events.topic, Record::new("imported", 0).with_key(key)).await.unwrap();
        let open = async || {
            events.client.partition_transactions(&events.topic, 0).await.unwrap().open.pop().ok_or(String::new())
        };
        until("the transaction is open", WITHIN, open).await;
        events.append(commits).if_new().await.unwrap();
        assert_eq!((events.offsets(commits).await.len(), events.offsets(key).await.len()), (1, 0));
        let mut waiting = Box::pin(code(events.append(key).if_new()));
        assert!(timeout(Duration::from_millis(300), &mut waiting).await.is_err());
        if commits { transaction.commit().await.map(drop) } else { transaction.abort().await }.unwrap();
        assert_eq!(waiting.await, commits.then_some(ErrorCode::EndOffsetMismatch));
        assert_eq!(events.offsets(key).await.len(), 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_input_changes_nothing() {
    let events = Events::start(1, 2, TopicOptionChanges::new()).await;
    let client = &events.client;
    let topic = &events.topic;
    let away = 1 - partition_of_key(b"a", 2);
    let error = async |append: Append| append.await.unwrap_err().to_string();
    assert!(error(events.append("a").if_new()).await.contains("has no key index"));
    events.append("a").partition(away).await.unwrap();
    events.alter("index.keys", true).await.unwrap();
    assert!(error(events.append("a").partition(away)).await.contains("belongs to partition"));
    let several = ["a", "b"].map(|key| Record::new("", 0).with_key(key));
    assert!(error(client.append(topic).records(several).partition(0).if_new()).await.contains("several keys"));
    let grown = client.alter_topic(topic, &TopicAlteration::default().partitions(3).option("index.keys", false)).await;
    assert!(grown.unwrap_err().to_string().contains("has a key index"));
    let neighbor = (0..).find(|key: &u32| partition_of_key(key.to_string().as_bytes(), 2) == away).unwrap();
    assert!(error(events.append(neighbor).if_new()).await.contains("the key index is unusable"));
    assert!(events.key(neighbor).get().await.unwrap_err().to_string().contains("the key index is unusable"));
    let info = client.topic(topic).await.unwrap();
    let found = async || client.key_index(&info, away).await.unwrap().misplaced.ok_or(String::new());
    until("the misplaced key is found", WITHIN, found).await;
    let states = join_all([away, 1 - away].map(|partition| client.key_index(&info, partition))).await;
    let states: Vec<_> = states.into_iter().flatten().map(|state| (state.end_offset, state.misplaced)).collect();
    assert_eq!(states, [(1, Some((0, "a".into()))), (0, None)]);

    events.alter("protected", true).await.unwrap();
    let config = client.topic(topic).await.unwrap().config;
    assert_eq!((config.retention_time, config.retention_bytes), (None, None));
    let shorter = TopicAlteration::default().retention_time(Some(Duration::from_secs(3_600)));
    let errors = [
        client.delete_topic(topic).await.unwrap_err().to_string(),
        client.trim(topic, away, 1).await.unwrap_err().to_string(),
        client.alter_topic(topic, &shorter).await.unwrap_err().to_string(),
        events.alter("cleanup.policy", "compact").await.unwrap_err(),
        {
            events.alter("index.keys", false).await.unwrap();
            client.alter_topic(topic, &TopicAlteration::default().partitions(3)).await.unwrap_err().to_string()
        },
    ];
    assert!(errors.iter().all(|error| error.contains("--no-protected")), "{errors:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_followers_do_not_hold_up_other_requests() {
    if crate::is_real_time() {
        return;
    }
    let events = Events::indexed(1).await;
    let follow = |key| {
        let mut follower = events.key(key).follow(0);
        tokio::spawn(async move { follower.next().await.unwrap().offset })
    };
    let followers: Vec<_> = (0..600).map(follow).collect();
    // If each follower held a request of the connection, these appends would queue behind them for minutes.
    let appends = async {
        for key in (0..600).rev() {
            events.append(format!("other-{key}")).await.unwrap();
        }
    };
    tokio::time::timeout(WITHIN, appends).await.unwrap();
    let appended = join_all((0..600).map(|key| events.append(key).into_future())).await;
    let offsets: Vec<_> = appended.into_iter().map(|appended| appended.unwrap().first_offset).collect();
    assert_eq!(join_all(followers).await.into_iter().flatten().collect::<Vec<_>>(), offsets);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_append_follows_a_topic_that_another_client_has_replaced() {
    let events = Events::indexed(1).await;
    for _ in 0..2 {
        events.append("a").await.unwrap();
    }
    let other = events.cluster.client().await;
    let config = other.topic(&events.topic).await.unwrap().config;
    other.delete_topic(&events.topic).await.unwrap();
    other.create_topic(&events.topic, config).await.unwrap();
    assert_eq!(events.append("a").await.unwrap().first_offset, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_misplaced_key_is_reported_by_its_own_partition_until_it_is_trimmed() {
    let events = Events::start(3, 3, TopicOptionChanges::new()).await;
    for away in (0..3).filter(|partition| *partition != partition_of_key(b"a", 3)) {
        until("the leader accepts it", WITHIN, async || {
            events.append("a").partition(away).await.map_err(|error| error.to_string())
        })
        .await;
        events.alter("index.keys", true).await.unwrap();
        let reason = format!("offset 0 of partition {away} belongs to another");
        assert!(events.append("a").if_new().await.unwrap_err().to_string().contains(&reason));
        assert!(events.key("a").get().await.unwrap_err().to_string().contains(&reason));
        events.client.trim(&events.topic, away, 1).await.unwrap();
        assert!(events.key("a").get().await.unwrap().is_none());
        events.alter("index.keys", false).await.unwrap();
        let has_no_index = async || match events.append("a").if_last(99).await {
            Err(error) if error.to_string().contains("has no key index") => Ok(()),
            other => Err(format!("{other:?}")),
        };
        until("the key's leader has applied the change", WITHIN, has_no_index).await;
    }
}
