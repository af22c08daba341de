//! A copier between an in-memory Kafka and a cluster.

mod copying;
mod groups;
mod promotion;
mod stops;

use std::{
    ops::Range,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::StreamExt;
use quorate::{
    Client, PartitionId, Position, Record, TopicName,
    mirror::{MirrorPosition, MirrorProgress, MirrorState, Mirrors},
};
use quorate_chaos_tests::harness::until;
use quorate_fake_kafka::{FakeKafka, FakePartition};
use quorate_mirror::{Event, Mirror, MirrorError, Selection};
use quorate_testing::Cluster;
use tokio::task::JoinHandle;

/// Longer than two surveys.
const WITHIN: Duration = Duration::from_secs(90);

/// A source with the topic `orders`, and a target.
struct Setup {
    kafka: FakeKafka,
    client: Client,
    _cluster: Cluster,
}

/// A running copier. Dropping it is like a kill.
struct Copier {
    task: JoinHandle<Result<(), MirrorError>>,
    told: Arc<Mutex<Vec<String>>>,
}

impl Drop for Copier {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Copier {
    fn start(mirror: Mirror) -> Self {
        let told = Arc::<Mutex<Vec<String>>>::default();
        let lines = told.clone();
        let notify = move |event| {
            if let Event::Note(line) | Event::Warning(line) = event {
                lines.lock().unwrap().push(line);
            }
        };
        Self { task: tokio::spawn(async move { mirror.run(notify).await }), told }
    }

    async fn wait_for_line(&self, part: &str) {
        let has_line = async || {
            let told = self.told.lock().unwrap();
            told.iter().any(|line| line.contains(part)).then_some(()).ok_or_else(|| format!("{told:?}"))
        };
        until(part, WITHIN, has_line).await;
    }
}

fn name(topic: &str) -> TopicName {
    topic.parse().unwrap()
}

/// Records with three keys, in turn.
fn records(numbers: Range<u64>) -> Vec<Record> {
    let record = |number: u64| {
        Record::new(format!("value {number}"), 1_000 + number as i64)
            .with_key(format!("key {}", number % 3))
            .with_header("number", number.to_string())
    };
    numbers.map(record).collect()
}

impl Setup {
    async fn new(partitions: u32) -> Self {
        let kafka = FakeKafka::new(2);
        kafka.create_topic("orders", partitions);
        let cluster = Cluster::start(1).await.unwrap();
        Self { kafka, client: cluster.client().await.unwrap(), _cluster: cluster }
    }

    /// The first partition of `orders` in the source.
    fn source(&self) -> FakePartition {
        self.kafka.partition("orders", 0)
    }

    fn mirror_of(&self, patterns: &[&str]) -> Mirror {
        let selection = Selection::new(patterns.iter().map(|pattern| pattern.parse().unwrap()).collect(), Vec::new());
        let mut mirror = Mirror::new(self.kafka.client(), self.client.clone(), selection);
        mirror.replication_factor = 1;
        mirror
    }

    fn mirror(&self) -> Mirror {
        self.mirror_of(&["orders"])
    }

    fn copier(&self) -> Copier {
        Copier::start(self.mirror())
    }

    async fn position(&self, topic: &str, index: u32) -> Result<MirrorPosition, String> {
        let topic = self.client.topic(&name(topic)).await.map_err(|error| error.to_string())?.id;
        Mirrors::of(&self.client).position(PartitionId { topic, index }).await.map_err(|error| error.to_string())
    }

    /// Waits until a partition has the offsets of its source.
    async fn wait_for_copy_of(&self, topic: &str, index: u32) {
        let is_copied = async || {
            let bounds = self.kafka.partition(topic, index).bounds();
            let position = self.position(topic, index).await?;
            (position.end_offset == bounds.last_stable).then_some(()).ok_or_else(|| format!("{position:?}, {bounds:?}"))
        };
        until("the partition is copied", WITHIN, is_copied).await;
    }

    async fn wait_for_copy(&self) {
        self.wait_for_copy_of("orders", 0).await;
    }

    async fn copied(&self, topic: &str, index: u32) -> Vec<(u64, Record)> {
        let consumer = self.client.consumer(&name(topic)).partitions(vec![index]).until(Position::Last).build().await;
        consumer.unwrap().map(|found| found.map(|found| (found.offset, found.record)).unwrap()).collect().await
    }

    /// Waits for a partition, and checks that it has exactly the committed records that its source retains.
    async fn assert_same(&self, topic: &str, index: u32) {
        self.wait_for_copy_of(topic, index).await;
        let retained = self.kafka.partition(topic, index).retained().into_iter();
        let expected: Vec<_> = retained.map(|found| (found.offset, found.record)).collect();
        assert!(!expected.is_empty());
        assert_eq!(self.copied(topic, index).await, expected);
    }

    /// Waits until the first partition of `orders` is reported in a state, and returns its progress.
    async fn wait_for_state(&self, state: MirrorState) -> MirrorProgress {
        let has_state = async || {
            let topic = self.client.topic(&name("orders")).await.map_err(|error| error.to_string())?.id;
            let stored =
                Mirrors::of(&self.client).progress(topic, Vec::new()).await.map_err(|error| error.to_string())?;
            let progress = stored.partitions[0].clone();
            if progress.state(stored.now_ms) == state { Ok(progress) } else { Err(format!("{progress:?}")) }
        };
        until(state.name(), WITHIN, has_state).await
    }
}
