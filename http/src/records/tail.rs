//! Shared readers that fetch new records once and broadcast them to all subscribers.
//!
//! Thousands of subscribers to a topic cost the cluster one consumer, and each record is encoded only once. A
//! subscriber that falls behind reads independently until it has caught up.

use std::{
    collections::HashMap,
    net::IpAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::future::OptionFuture;
use parking_lot::Mutex;
use quorate::{Client, Consumer, Isolation, LoginName, PartitionIndex, Position, RawBatches, TopicId, TopicName};
use tokio::{
    sync::{
        OnceCell,
        broadcast::{self, WeakSender},
    },
    time::timeout,
};

use super::{
    encode::{Encoder, Lines},
    fetch::decode,
    outage::{self, LeftOut},
};
use crate::{budget::ReadersBudget, caller::Caller, problem::Problem};

/// The number of parts that a subscriber may lag before it reads independently. Parts stay in memory until all
/// subscribers have received them.
const PARTS_BEHIND_MAX: usize = 32;
/// The bytes of each fetch, and so of a part.
const PART_BYTES: usize = 64 << 10;
/// The maximum encoded size of one fetch.
const TEXT_BYTES_MAX: usize = 2 << 20;
/// The idle timeout of a reader without subscribers.
const IDLE_MAX: Duration = Duration::from_secs(5);
/// The backoff after a transient error.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// A stream of new records.
pub(super) type Feed = broadcast::Receiver<Arc<Lines>>;

/// The key of a shared reader. Only subscribers with the same permissions share one, regardless of their address.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Key {
    login: Option<LoginName>,
    /// Certificates with the same name may expire at different times.
    certified_at: Option<IpAddr>,
    is_encrypted: bool,
    topic: TopicId,
    partition: Option<PartitionIndex>,
    pub(super) isolation: Isolation,
}

impl Key {
    pub(super) fn new(
        caller: &Caller,
        topic: TopicId,
        partition: Option<PartitionIndex>,
        isolation: Isolation,
    ) -> Self {
        let Caller { login, visitor, .. } = caller;
        let certified_at = visitor.certified.is_some().then(|| visitor.from.ip());
        Self { login: login.clone(), certified_at, is_encrypted: visitor.is_encrypted, topic, partition, isolation }
    }
}

/// A lazily started reader. It stops when it has no subscribers.
type Reader = Arc<OnceCell<WeakSender<Arc<Lines>>>>;

/// The active readers.
#[derive(Debug, Default)]
pub(crate) struct Tails(Mutex<HashMap<Key, Reader>>);

impl Tails {
    /// Subscribes to new records. The feed delivers every record appended after this call, or it closes. It leaves out
    /// the partitions that do not respond `within` this time.
    pub(super) async fn join(
        &self,
        bytes: &ReadersBudget,
        client: &Client,
        topic: &TopicName,
        key: &Key,
        within: Duration,
    ) -> Result<Feed, Problem> {
        for _ in 0..2 {
            let reader = self.reader(key);
            let sender = reader.get_or_try_init(|| start(bytes, client, topic, key, within)).await?;
            if let Some(sender) = sender.upgrade() {
                return Ok(sender.subscribe());
            }
        }
        // A reader that stops immediately probably lacks permission. The subscriber's own reads report the cause.
        Ok(broadcast::channel(1).1)
    }

    /// Returns the reader for this key, after removing stopped and abandoned readers.
    fn reader(&self, key: &Key) -> Reader {
        let mut readers = self.0.lock();
        readers.retain(|_, reader| match reader.get() {
            Some(sender) => sender.upgrade().is_some(),
            None => Arc::strong_count(reader) > 1,
        });
        readers.entry(key.clone()).or_default().clone()
    }
}

async fn start(
    bytes: &ReadersBudget,
    client: &Client,
    topic: &TopicName,
    key: &Key,
    within: Duration,
) -> Result<WeakSender<Arc<Lines>>, Problem> {
    let (consumer, left_out) = consumer(client, topic, key, within).await?;
    let sender = broadcast::Sender::new(PARTS_BEHIND_MAX);
    let weak = sender.downgrade();
    let handing_out = broadcast_records(consumer, topic.to_string(), bytes.clone(), sender);
    let missed = OptionFuture::from(left_out.map(|left_out| left_out.until_missed(client.clone(), topic.clone())));
    tokio::spawn(async move {
        tokio::select! {
            () = handing_out => {}
            // The subscribers start a new reader and catch up on what they missed.
            Some(()) = missed => {}
        }
    });
    Ok(weak)
}

/// A consumer at the end of the partitions, and those that it leaves out because they have no leader.
async fn consumer(
    client: &Client,
    topic: &TopicName,
    key: &Key,
    within: Duration,
) -> Result<(Consumer, Option<LeftOut>), Problem> {
    let builder = || client.consumer(topic).from(Position::Last).fetch_bytes(PART_BYTES).isolation(key.isolation);
    if let Some(partition) = key.partition {
        return Ok((builder().partitions(vec![partition]).build().await?, None));
    }
    if let Ok(consumer) = timeout(within, builder().build()).await {
        return Ok((consumer?, None));
    }
    let of = client.topic(topic).await?.config.partitions;
    let mut partitions: Vec<_> = (0..of).collect();
    let silent = outage::silent(client, topic, &partitions, within).await;
    partitions.retain(|partition| !silent.contains(partition));
    match (partitions.is_empty(), silent.is_empty()) {
        (true, _) => Err(Problem::not_ready(format!("no partition of topic {topic} has a leader"))),
        (_, true) => Ok((builder().build().await?, None)),
        _ => Ok((builder().partitions(partitions).build().await?, Some(LeftOut { silent, of }))),
    }
}

/// Reads until the idle timeout or a permanent error. The subscribers then get that error from their own reads.
async fn broadcast_records(
    mut consumer: Consumer,
    topic: String,
    bytes: ReadersBudget,
    subscribers: broadcast::Sender<Arc<Lines>>,
) {
    let mut heard = Instant::now();
    let mut covered = HashMap::new();
    loop {
        if subscribers.receiver_count() > 0 {
            heard = Instant::now();
        } else if heard.elapsed() >= IDLE_MAX {
            return;
        }
        let polled = match consumer.poll_raw(IDLE_MAX).await {
            Ok(polled) => polled,
            Err(error) if error.is_retryable() => {
                tracing::debug!(topic, %error, "reading new records failed; retrying");
                tokio::time::sleep(RETRY_PAUSE).await;
                continue;
            }
            Err(error) => {
                tracing::debug!(topic, %error, "reading new records failed");
                return;
            }
        };
        for raw in polled {
            let from = covered.get(&raw.partition).copied();
            for lines in parts(&bytes, &topic, raw, from).await {
                covered.insert(lines.partition, lines.next_offset());
                // There may be no subscribers left.
                drop(subscribers.send(Arc::new(lines)));
            }
        }
    }
}

/// Encodes the records. Those that exceed the size limit or the free memory, or cannot be decoded, are marked as
/// missing. Each subscriber then reads them itself.
///
/// The parts begin at `from`, where the previous ones ended. Otherwise each subscriber would have to read across the
/// gap that every transaction leaves.
async fn parts(budget: &ReadersBudget, topic: &str, raw: RawBatches, from: Option<u64>) -> Vec<Lines> {
    let RawBatches { partition, batches, next_offset } = raw;
    let encoded = async {
        let claim = budget.claim(batches.len()).await.ok()?;
        let encoder = Encoder::new(topic.to_owned(), partition, TEXT_BYTES_MAX, usize::MAX);
        let decoded = decode(budget, claim, batches, 0, encoder).await.ok()?;
        // The memory of a large line covers only one subscriber.
        Some((decoded.sink.finish(decoded.claim).filter(|lines| !lines.is_large())?, decoded.is_complete))
    };
    let Some((mut lines, is_complete)) = encoded.await else { return vec![Lines::missing(partition, next_offset)] };
    lines.first = lines.first.min(from.unwrap_or(u64::MAX));
    let mut parts = lines.split(PART_BYTES);
    if !is_complete && parts.last().map(Lines::next_offset) != Some(next_offset) {
        parts.push(Lines::missing(partition, next_offset));
    }
    parts
}
