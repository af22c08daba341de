//! Settings of a consumer.

use std::{sync::Arc, time::Duration};

use futures::{StreamExt, TryStreamExt, stream};
use quorate_cluster_config::{
    NodeId, PartitionId, PartitionIndex, TopicName,
    limits::{FETCH_BYTES_DEFAULT, FETCH_BYTES_MAX, FETCH_WAIT_MAX},
};
use quorate_protocol::ServeFrom;

use super::{
    engine::{Engine, Start},
    handle::Consumer,
    position::{OnTruncated, Position},
};
use crate::{admin::require_partition, client::Client, error::Error};

/// How many partitions are asked for their offsets at once.
pub(crate) const OFFSETS_IN_FLIGHT_MAX: usize = 64;

/// Settings of a [`Consumer`].
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until `build` is called"]
pub struct ConsumerBuilder {
    client: Client,
    topic: TopicName,
    partitions: Option<Vec<PartitionIndex>>,
    from: Position,
    until: Option<Position>,
    fetch: FetchSettings,
}

/// The settings of each fetch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchSettings {
    pub(crate) bytes: usize,
    pub(crate) max_wait: Duration,
    pub(crate) serve_from: ServeFrom,
    /// The only node whose replicas are read.
    pub(crate) node: Option<NodeId>,
    pub(crate) on_truncated: OnTruncated,
}

impl ConsumerBuilder {
    pub(crate) fn new(client: Client, topic: TopicName) -> Self {
        Self { client, topic, partitions: None, from: Position::First, until: None, fetch: FetchSettings::default() }
    }

    /// The partitions to read, and no others. Default: all partitions of the topic. New partitions are then added
    /// within seconds and read from their first record, unless the consumer has an [end position](Self::until).
    pub fn partitions(mut self, partitions: Vec<PartitionIndex>) -> Self {
        self.partitions = Some(partitions);
        self
    }

    /// Where to read each partition from. Default: the first retained record.
    pub fn from(mut self, position: Position) -> Self {
        self.from = position;
        self
    }

    /// Where to stop. [`build`](Self::build) looks up the offset of this position. Records from there on are not
    /// returned, and the stream ends. [`Position::Last`] replays the records there are now. Default: never.
    pub fn until(mut self, position: Position) -> Self {
        self.until = Some(position);
        self
    }

    /// The most bytes a fetch returns, 1 to `FETCH_BYTES_MAX`; default 1 MiB. Up to two fetches per partition are held
    /// in memory. A larger batch is returned whole.
    pub fn fetch_bytes(mut self, bytes: usize) -> Self {
        self.fetch.bytes = bytes;
        self
    }

    /// How long a node may hold a fetch from one partition until there are records, at most 30 s. Default 500 ms. Records
    /// that arrive meanwhile are returned at once. Partitions that are read to their end wait together, and longer.
    pub fn max_wait(mut self, max_wait: Duration) -> Self {
        self.fetch.max_wait = max_wait;
        self
    }

    /// Which replicas are read. Default: the leaders. [`ServeFrom::AnyReplica`] prefers followers, and different
    /// consumers prefer different ones. If a replica does not answer, the next one is asked, and the leader last.
    /// Records and their order are the same, but they may come later, since a follower learns after the leader what is
    /// committed. Start offsets always come from the leaders.
    pub fn serve_from(mut self, serve_from: ServeFrom) -> Self {
        self.fetch.serve_from = serve_from;
        self
    }

    /// Reads only replicas on this node, leaders or not: to compare replicas, or because the node is close. Polls of a
    /// partition without a replica there fail. Overrides [`serve_from`](Self::serve_from).
    pub fn only_from_node(mut self, node: NodeId) -> Self {
        self.fetch.node = Some(node);
        self
    }

    /// What to do if records are deleted before they are read. Default: report it.
    pub fn on_truncated(mut self, policy: OnTruncated) -> Self {
        self.fetch.on_truncated = policy;
        self
    }

    /// Looks the topic up, finds the start offsets, and starts to fetch.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] for a setting beyond its bounds; [`Error::Refused`] with
    /// [`ErrorCode::UnknownTopic`](crate::ErrorCode::UnknownTopic) or
    /// [`ErrorCode::UnknownPartition`](crate::ErrorCode::UnknownPartition).
    pub async fn build(self) -> Result<Consumer, Error> {
        self.fetch.check()?;
        let topic = self.client.topic(&self.topic).await?;
        // New partitions did not exist when the end positions were looked up.
        let grows = self.partitions.is_none() && self.until.is_none();
        let partitions = self.partitions.unwrap_or_else(|| (0..topic.config.partitions).collect());
        for partition in &partitions {
            require_partition(&topic, *partition)?;
        }
        let (client, from, until) = (&self.client, self.from, self.until);
        let starts: Vec<(PartitionId, Start)> = stream::iter(partitions)
            .map(|index| async move {
                let partition = PartitionId { topic: topic.id, index };
                let offset = from.resolve(client, partition).await?;
                let end = match until {
                    Some(until) => Some(until.resolve(client, partition).await?),
                    None => None,
                };
                Ok::<_, Error>((partition, Start { offset, at_first: from == Position::First, was_read: false, end }))
            })
            .buffer_unordered(OFFSETS_IN_FLIGHT_MAX)
            .try_collect()
            .await?;
        let mut engine = Engine::new(self.client, self.fetch);
        let name = Arc::new(topic.name);
        for (partition, start) in starts {
            engine.add(partition, Arc::clone(&name), start);
        }
        if grows {
            engine.grow_with(topic.id, name, topic.config.partitions);
        }
        Ok(Consumer::new(engine, topic.id))
    }
}

impl Default for FetchSettings {
    fn default() -> Self {
        Self {
            bytes: FETCH_BYTES_DEFAULT,
            max_wait: Duration::from_millis(500),
            serve_from: ServeFrom::Leader,
            node: None,
            on_truncated: OnTruncated::Error,
        }
    }
}

impl FetchSettings {
    pub(crate) fn check(&self) -> Result<(), Error> {
        let Self { bytes, max_wait, .. } = *self;
        if !(1..=FETCH_BYTES_MAX).contains(&bytes) {
            let message = format!("fetch_bytes is {bytes}, but must be between 1 and {FETCH_BYTES_MAX}");
            return Err(Error::InvalidArgument(message));
        }
        if max_wait > FETCH_WAIT_MAX {
            let message = format!("max_wait is {max_wait:?}, but must be at most {FETCH_WAIT_MAX:?}");
            return Err(Error::InvalidArgument(message));
        }
        Ok(())
    }
}
