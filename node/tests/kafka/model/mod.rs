//! Seeded operations on topics with each permitted combination of settings. After each one, every way to read is
//! compared with a model. `QUORATE_MODEL_SEED` selects other, longer sequences.

mod log;
mod mirrored;
mod reads;
mod sparse;

use std::time::Duration;

use quorate::{
    Address, ArchiveRequest, ErrorCode, OffsetQuery, Record, TopicAlteration, TopicConfig, TopicInfo, TopicName,
    TopicOptionChanges, TopicOptions, Transaction, partition_of_key,
};
use quorate_kafka_protocol::messages::ApiVersionsRequest;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::sleep;

use self::log::{Entry, Log, State};
use crate::{
    client::Client,
    mirrors::SOURCE,
    support::{NodeBuilder, until},
};

const SECOND: Duration = Duration::from_secs(1);
const KEYS: [&str; 4] = ["a", "b", "c", "d"];
/// The rows of the table in the manual, each with its option and the values that turn it on and off.
const SETTINGS: [(&str, &str, &str, &str); 5] = [
    ("compacted", "cleanup.policy", "compact", "delete"),
    ("key index", "index.keys", "true", "false"),
    ("protected", "protected", "true", "false"),
    ("tiered", "remote.storage.enable", "true", "false"),
    ("no backup", "archive", "false", "true"),
];
/// The column that follows those of the settings.
const MORE_PARTITIONS: usize = SETTINGS.len();

/// Returns true if the manual's table has no "no" in a column, in any row that applies to a topic. Only a copier adds
/// partitions to a mirror.
fn is_permitted(options: &TopicOptions, column: usize) -> bool {
    if column == MORE_PARTITIONS && options.is_mirror() {
        return false;
    }
    SETTINGS.iter().filter(|(_, name, on, _)| options.get(name).is_some_and(|value| value.starts_with(on))).all(
        |(row, ..)| {
            let mut lines = include_str!("../../../../docs/reference/topic-options.md").lines();
            let cells = lines.find_map(|line| line.strip_prefix(&format!("| **{row}** |"))).unwrap();
            cells.split('|').nth(column).unwrap().trim() != "no"
        },
    )
}

async fn connect(address: &Address) -> Client {
    let mut kafka = Client::connect(address).await;
    // As real clients do. A node closes a connection that sends nothing in its first seconds.
    kafka.call(3, &ApiVersionsRequest::default()).await;
    kafka
}

/// A topic and its model.
struct Run {
    sdk: quorate::Client,
    kafka: Client,
    http: Address,
    topic: TopicInfo,
    options: TopicOptions,
    logs: Vec<Log>,
    random: StdRng,
}

impl Run {
    async fn write(&mut self, transaction: Option<&mut Transaction<'_>>) {
        let key = KEYS[self.random.random_range(0..KEYS.len())];
        let name = &self.topic.name;
        let partition = partition_of_key(key.as_bytes(), self.topic.config.partitions);
        let timestamp_ms = self.random.random_range(1..100);
        let log = &mut self.logs[partition as usize];
        let value = self.random.random_bool(0.7).then(|| format!("{key}-{partition}-{}", log.end));
        let record = Record { value: value.clone().map(Into::into), ..Record::new("", timestamp_ms).with_key(key) };
        let state = if transaction.is_some() { State::Open } else { State::Committed };
        println!("write {key} to {partition}@{}: {value:?}, {state:?}", log.end);
        match transaction {
            Some(transaction) => transaction.send_to(name, partition, record).await.unwrap(),
            None => _ = self.sdk.append(name).partition(partition).records([record]).await.unwrap(),
        }
        log.entries.push(Entry { offset: log.end, key, value, timestamp_ms, state });
        log.end += 1;
        until("the log ends after the record", async || {
            self.sdk.offset(name, partition, OffsetQuery::Last).await == Ok(log.end)
        })
        .await;
    }

    async fn transact(&mut self) {
        let mut producer = self.sdk.transactional("model").timeout(600 * SECOND).build().await.unwrap();
        let mut transaction = producer.begin();
        for step in 0..self.random.random_range(1..5) {
            let is_inside = step == 0 || self.random.random_bool(0.5);
            self.write(is_inside.then_some(&mut transaction)).await;
        }
        self.compare().await;
        let outcome = match self.random.random_bool(0.5) {
            true => transaction.commit().await.map(|_| State::Committed).unwrap(),
            false => transaction.abort().await.map(|()| State::Aborted).unwrap(),
        };
        println!("{outcome:?}");
        self.logs.iter_mut().for_each(|log| log.end_transaction(outcome));
    }

    /// Returns false if the change is rejected.
    async fn alter(&mut self, alteration: TopicAlteration) -> bool {
        let altered = self.sdk.alter_topic(&self.topic.name, &alteration).await;
        println!("{alteration:?}: {altered:?}");
        self.topic = self.sdk.topic(&self.topic.name).await.unwrap();
        self.options = self.sdk.topic_options(&self.topic).await.unwrap();
        self.logs.resize(self.topic.partitions.len(), Log::default());
        altered.map_err(|error| assert_eq!(error.code(), Some(ErrorCode::InvalidRequest))).is_ok()
    }

    async fn set(&mut self, name: &str, value: impl ToString) -> bool {
        self.alter(TopicAlteration::default().option(name, value)).await
    }

    async fn change_setting(&mut self) {
        let column = self.random.random_range(0..=MORE_PARTITIONS);
        let partitions = self.topic.config.partitions;
        let is_permitted = is_permitted(&self.options, column);
        match SETTINGS.get(column) {
            None => assert_eq!(self.alter(TopicAlteration::default().partitions(partitions + 1)).await, is_permitted),
            Some((_, name, on, off)) if self.options.get(name) == Some(on) => _ = self.set(name, off).await,
            // An index requires each key to be in its partition.
            Some(("key index", ..)) if partitions > 2 => {}
            Some((_, name, on, _)) => assert!(!self.set(name, on).await || is_permitted),
        }
        // A pass may also start on its own now.
        self.compact().await;
    }

    async fn compact(&mut self) {
        if !self.options.is_compacted() {
            return;
        }
        let drops_tombstones = self.random.random_bool(0.5) && self.set("delete.retention.ms", 0).await;
        for _ in 0..=u8::from(drops_tombstones) {
            let job = self.sdk.compact(&self.topic.name).await.unwrap();
            until("all partitions are compacted", async || {
                job.status().await.unwrap().iter().all(|(_, info)| info.is_compacted)
            })
            .await;
            sleep(SECOND).await;
        }
        assert!(self.set("delete.retention.ms", 86_400_000).await);
        self.logs.iter_mut().for_each(|log| log.compact(!drops_tombstones));
    }

    async fn trim(&mut self) {
        let partition = self.random.random_range(0..self.logs.len());
        let log = &mut self.logs[partition];
        let before = self.random.random_range(log.start..=log.end);
        println!("trim {partition}@{before}");
        let trimmed = self.sdk.trim(&self.topic.name, partition as u32, before).await;
        assert_eq!(
            trimmed.map(|start| log.trim(start)).is_err(),
            self.options.is_protected() || self.options.is_mirror()
        );
    }

    async fn expire(&mut self) {
        let deletes = self.options.has_retention();
        assert_eq!(self.set("retention.ms", 1_000).await, !(deletes && self.options.is_protected()));
        sleep(3 * SECOND).await;
        for (partition, log) in (0..).zip(&mut self.logs).filter(|_| deletes && !self.options.is_protected()) {
            let first = async || self.sdk.offset(&self.topic.name, partition, OffsetQuery::First).await.unwrap();
            // Retention leaves a gap at the end of a compacted run, which takes no space.
            let is_compacted = self.sdk.partition_compaction(&self.topic, partition).await.unwrap().clean_to == log.end;
            let record_end = log.entries.last().map_or(log.start, |last| last.offset + 1);
            let least = if is_compacted { record_end } else { log.end };
            log.trim(
                until("retention empties the partition", async || Some(first().await).filter(|first| *first >= least))
                    .await,
            );
        }
        assert!(self.set("retention.ms", -1).await);
    }

    async fn step(&mut self) {
        match self.random.random_range(0..20) {
            0..12 if self.options.is_mirror() => self.copy().await,
            0..5 => self.write(None).await,
            5..12 => self.transact().await,
            12..15 => self.change_setting().await,
            15..18 if self.options.is_tiered() => _ = self.sdk.archive(ArchiveRequest::Now).await.unwrap(),
            15..18 => self.compact().await,
            18 => self.trim().await,
            _ => self.expire().await,
        }
    }
}

/// Tries all combinations of the other settings with a cleanup policy. Mirrors are promoted halfway, and the node is
/// restarted once for each.
async fn compare_topics(policy: &str, are_mirrors: bool) {
    let (seed, steps) = std::env::var("QUORATE_MODEL_SEED").map_or((1_u64, 6), |seed| (seed.parse().unwrap(), 20));
    let archive = tempfile::tempdir().unwrap();
    let node = NodeBuilder::new().with_http().with_own_runtime().configure(|config| {
        config.archive.url = Some(archive.path().display().to_string());
        config.compaction.check_interval = SECOND / 5;
        config.retention.check_interval = SECOND / 2;
    });
    let mut node = node.start().await;
    let http = node.http_address();
    let sdk = node.client().await;
    sdk.archive(ArchiveRequest::Enable { interval: 5 * SECOND, keep: 3_600 * SECOND }).await.unwrap();
    for combination in 0..16 {
        let columns = || (1..SETTINGS.len()).filter(|column| combination << 1 >> column & 1 == 1);
        let mut changes = TopicOptionChanges::new().set("cleanup.policy", policy);
        changes = columns().fold(changes, |changes, column| changes.set(SETTINGS[column].1, SETTINGS[column].2));
        if changes.names("remote.storage.enable") {
            changes = changes.set("segment.ms", 500).set("local.retention.bytes", 1);
        }
        if are_mirrors {
            changes = changes.set("mirror.source", SOURCE);
        }
        let mut options = TopicOptions::default();
        let config = TopicConfig { partitions: 2, replication_factor: 1, ..TopicConfig::default() };
        drop(options.apply(&changes, &mut config.clone()));
        println!("\n{options:?}");
        let name = TopicName::parse(&format!("topic-{combination}")).unwrap();
        let created = sdk.create_topic_with_options(&name, config, changes).await;
        assert_eq!(created.is_ok(), columns().all(|column| is_permitted(&options, column)), "{created:?}");
        let Ok(topic) = created else { continue };
        let keeps_history =
            options.is_protected() || options.is_tiered() || options.has_key_index() && !options.is_compacted();
        assert_eq!(topic.config.retention_time.is_none(), keeps_history);
        assert_eq!(topic.config.retention_bytes.is_none(), keeps_history || options.is_compacted());

        let kafka = connect(&node.config.listen).await;
        let random = StdRng::seed_from_u64(seed << 16 | combination << 8 | policy.len() as u64);
        let mut run =
            Run { sdk: sdk.clone(), kafka, http: http.clone(), topic, options, logs: vec![Log::default(); 2], random };
        let restart_step = are_mirrors.then(|| run.random.random_range(1..steps));
        for step in 0..steps {
            if are_mirrors && step == steps / 2 {
                run.promote().await;
            }
            run.step().await;
            if restart_step == Some(step) {
                println!("restart");
                node.restart().await;
                for (partition, log) in (0..).zip(&run.logs) {
                    assert_eq!(sdk.offset(&name, partition, OffsetQuery::Last).await, Ok(log.end));
                }
                run.kafka = connect(&node.config.listen).await;
            }
            run.compare().await;
        }
        let grows = is_permitted(&run.options, MORE_PARTITIONS);
        assert_eq!(run.alter(TopicAlteration::default().partitions(run.topic.config.partitions + 1)).await, grows);
        run.compare().await;
        run.set("protected", false).await;
        sdk.delete_offsets(&reads::group(), &name).await.unwrap();
        sdk.delete_topic(&name).await.unwrap();
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_with_retention_agree_with_the_model() {
    compare_topics("delete", false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn compacted_topics_agree_with_the_model() {
    compare_topics("compact", false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_with_both_policies_agree_with_the_model() {
    compare_topics("compact,delete", false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mirrors_with_retention_agree_with_the_model() {
    compare_topics("delete", true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mirrors_with_both_policies_agree_with_the_model() {
    compare_topics("compact,delete", true).await;
}
