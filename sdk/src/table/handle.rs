//! The public handle of a table.

use std::{fmt, sync::Arc, time::Instant};

use futures::{StreamExt, TryStreamExt, stream};
use quorate_cluster_config::{PartitionId, PartitionIndex, TopicId};
use quorate_protocol::{Isolation, TopicSelector};
use tokio::{sync::watch, time::timeout_at};

use super::{TableChanges, changes::Subscriber, reader::Reader, state::State};
use crate::{
    client::Client,
    consumer::{AbortOnDrop, ConsumedRecord, Consumer, OFFSETS_IN_FLIGHT_MAX},
    error::Error,
    place::Place,
    time::bounded,
};

/// The latest record of each key of a topic, in memory. A background task keeps it current.
///
/// A tombstone deletes its key, and records without a key are ignored. Reads are local and may lag behind the topic;
/// call [`sync`](Self::sync) first to see all acknowledged writes. Cloning is cheap, and clones share the entries.
///
/// **Missed deletes.** If the table falls so far behind that tombstones or other records were removed before it read
/// them, it loads that partition again. The old entries stay visible until the new ones replace them in one step, and
/// the differences appear as [changes](Self::changes). Retention and trimming do not otherwise remove entries.
///
/// **Keys in several partitions.** Any partitioner may have written the topic. Like compaction, the table treats each
/// partition separately: a tombstone deletes the key only in its own partition. If several partitions have a key, for
/// example because partitions were added, the record with the latest timestamp is visible, or at equal timestamps the
/// one in the highest partition. To delete such a key, send a tombstone to each of these partitions.
///
/// **Errors.** The table retries while the cluster is unavailable. Other errors, such as the deletion of the topic,
/// stop it. It then keeps its entries, and [`error`](Self::error), `sync` and `changes` report the cause.
#[derive(Clone)]
pub struct Table {
    shared: Arc<Shared>,
}

struct Shared {
    client: Client,
    topic: TopicId,
    /// `None` if the table reads all partitions.
    partitions: Option<Vec<PartitionIndex>>,
    state: watch::Sender<State>,
    is_paused: watch::Sender<bool>,
    _task: AbortOnDrop,
}

impl fmt::Debug for Table {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.state();
        formatter.debug_struct("Table").field("topic", &state.topic).field("len", &state.entries.len()).finish()
    }
}

impl Table {
    pub(super) fn start(consumer: Consumer, state: State, has_all_partitions: bool) -> Self {
        let (engine, topic) = consumer.into_parts();
        let partitions = (!has_all_partitions).then(|| engine.partitions().map(|id| id.index).collect());
        let client = engine.client().clone();
        let state = watch::Sender::new(state);
        let is_paused = watch::Sender::new(false);
        let task = tokio::spawn(Reader::new(engine, topic, state.clone()).run(is_paused.subscribe()));
        let shared = Shared { client, topic, partitions, state, is_paused, _task: AbortOnDrop(task.abort_handle()) };
        Self { shared: Arc::new(shared) }
    }

    fn state(&self) -> watch::Ref<'_, State> {
        self.shared.state.borrow()
    }

    /// Returns the latest record of a key, or `None` if the key does not exist. The record has a key and a value.
    #[must_use]
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<ConsumedRecord> {
        self.state().entries.get(key.as_ref()).cloned()
    }

    /// Returns all entries at one moment, ordered by key. Keys and values are shared with the table, not copied.
    #[must_use]
    pub fn snapshot(&self) -> Vec<ConsumedRecord> {
        self.state().entries.iter().cloned().collect()
    }

    /// Returns an iterator over a [`snapshot`](Self::snapshot).
    pub fn iter(&self) -> std::vec::IntoIter<ConsumedRecord> {
        self.snapshot().into_iter()
    }

    /// Returns the number of keys.
    #[must_use]
    pub fn len(&self) -> usize {
        self.state().entries.len()
    }

    /// Returns true if the table has no keys.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns an estimate of the memory of the entries: their contents, and about 300 bytes each.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.state().entries.bytes()
    }

    /// Returns the number of times that the table has begun to load a partition again.
    #[must_use]
    pub fn reloads(&self) -> u64 {
        self.state().reloads
    }

    /// Returns the error that has stopped the table, if any.
    #[must_use]
    pub fn error(&self) -> Option<Error> {
        self.state().failure.clone()
    }

    /// Returns a stream of the changes from now on.
    pub fn changes(&self) -> TableChanges {
        self.subscribe(|_| ()).1
    }

    /// Returns a [`snapshot`](Self::snapshot), and a stream of exactly the changes after it.
    pub fn snapshot_and_changes(&self) -> (Vec<ConsumedRecord>, TableChanges) {
        self.subscribe(|state| state.entries.iter().cloned().collect())
    }

    fn subscribe<T: Default>(&self, read: impl FnOnce(&State) -> T) -> (T, TableChanges) {
        let (subscriber, changes) = Subscriber::new();
        let mut found = T::default();
        self.shared.state.send_modify(|state| {
            found = read(state);
            state.subscribe(subscriber);
        });
        (found, changes)
    }

    /// Stops fetching until [`resume`](Self::resume) is called, for example to let a stream of changes catch up.
    /// Records that are being applied may still appear.
    pub fn pause(&self) {
        self.shared.is_paused.send_replace(true);
    }

    /// Resumes a paused table.
    pub fn resume(&self) {
        self.shared.is_paused.send_replace(false);
    }

    /// Waits until the table reflects every write and delete that was acknowledged before the call. Reads that follow
    /// are linearizable for each key. Such a write may lie behind the records of an open transaction, so this also
    /// waits for the transactions that are open at the call.
    ///
    /// # Errors
    /// The error that has stopped the table; [`Error::TimedOut`] if a partition has no leader, or if the table makes no
    /// progress for the client's timeout.
    pub async fn sync(&self) -> Result<(), Error> {
        self.sync_to_end(Isolation::Uncommitted).await
    }

    /// Waits until the table has reached the offsets at which a reader with this isolation stops now.
    pub(super) async fn sync_to_end(&self, isolation: Isolation) -> Result<(), Error> {
        if let Some(error) = self.error() {
            return Err(error);
        }
        let mut ends = self.end_offsets(isolation).await?;
        let mut updates = self.shared.state.subscribe();
        let timeout = bounded(self.shared.client.timeout());
        let mut positions = Vec::new();
        let mut deadline = Instant::now() + timeout;
        loop {
            let partition = {
                let state = updates.borrow_and_update();
                if let Some(error) = &state.failure {
                    return Err(error.clone());
                }
                let progress = |partition| state.progress.get(&partition).copied().unwrap_or_default();
                ends.retain(|(partition, end)| progress(*partition).synced_to < Some(*end));
                let Some((partition, _)) = ends.first() else { return Ok(()) };
                let now: Vec<_> = ends.iter().map(|(partition, _)| progress(*partition).position).collect();
                if now != positions {
                    positions = now;
                    deadline = Instant::now() + timeout;
                }
                *partition
            };
            if timeout_at(deadline.into(), updates.changed()).await.is_err() {
                return Err(self.stalled(partition));
            }
        }
    }

    /// Returns the end offset of each partition, including new ones that the task does not know yet.
    async fn end_offsets(&self, isolation: Isolation) -> Result<Vec<(PartitionIndex, u64)>, Error> {
        let client = &self.shared.client;
        let topic = self.shared.topic;
        let partitions = match &self.shared.partitions {
            Some(partitions) => partitions.clone(),
            None => {
                let name = self.state().topic.clone();
                let call = client.call(format!("sync the table of topic {name}")).about(Place::of_topic(&name));
                (0..client.one_topic(call, TopicSelector::Id(topic)).await?.config.partitions).collect()
            }
        };
        let ends = stream::iter(partitions)
            .map(|index| async move { Ok((index, client.end_offset(PartitionId { topic, index }, isolation).await?)) });
        ends.buffered(OFFSETS_IN_FLIGHT_MAX).try_collect().await
    }

    fn stalled(&self, partition: PartitionIndex) -> Error {
        let state = self.state();
        let retried = state.retried.as_ref().filter(|error| error.partition() == Some(partition));
        let reason = match retried {
            _ if *self.shared.is_paused.borrow() => "the table is paused".to_owned(),
            Some(error) => error.to_string(),
            None => format!("no records have arrived from partition {partition}, where a transaction may be open"),
        };
        Error::TimedOut {
            action: format!("sync the table of topic {}", state.topic),
            place: Place::of_partition(Some(&state.topic), partition),
            waited: self.shared.client.timeout(),
            reason,
            code: None,
            outcome_unknown: false,
        }
    }
}
