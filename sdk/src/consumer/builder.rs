//! Consumer configuration.

use std::{sync::Arc, time::Duration};

use futures::{StreamExt, TryStreamExt, stream};
use quorate_cluster_config::{
    NodeId, PartitionId, PartitionIndex, TopicName,
    limits::{FETCH_BYTES_DEFAULT, FETCH_BYTES_MAX, FETCH_WAIT_MAX},
};
use quorate_protocol::{Isolation, ServeFrom};

use super::{
    engine::{Engine, Start},
    handle::Consumer,
    position::{OnTruncated, Position},
    time_kind::TimeKind,
};
use crate::{admin::require_partition, client::Client, error::Error};

/// The maximum number of concurrent offset lookups.
pub(crate) const OFFSETS_IN_FLIGHT_MAX: usize = 64;

/// A builder for a [`Consumer`].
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
    pub(crate) fail_on_missed_delete: bool,
    pub(crate) seek_by: TimeKind,
    pub(crate) isolation: Isolation,
}

impl ConsumerBuilder {
    pub(crate) fn new(client: Client, topic: TopicName) -> Self {
        Self { client, topic, partitions: None, from: Position::First, until: None, fetch: FetchSettings::default() }
    }

    /// Restricts the consumer to these partitions. By default, it reads all partitions of the topic. In that case, new
    /// partitions are picked up within seconds and read from their first record, unless the consumer has an [end
    /// position](Self::until).
    pub fn partitions(mut self, partitions: Vec<PartitionIndex>) -> Self {
        self.partitions = Some(partitions);
        self
    }

    /// Sets the start position in each partition. Default: the first retained record.
    pub fn from(mut self, position: Position) -> Self {
        self.from = position;
        self
    }

    /// Sets the end position, which [`build`](Self::build) resolves to an offset. Records at or after that offset are
    /// not returned, and the stream ends there. [`Position::Last`] replays the records that currently exist. Default:
    /// no end.
    pub fn until(mut self, position: Position) -> Self {
        self.until = Some(position);
        self
    }

    /// Selects the time to which [`Position::AtTime`] and [`Position::Ago`] refer, in [`from`](Self::from),
    /// [`until`](Self::until) and [`Consumer::seek`]. Default: [`TimeKind::Arrival`].
    pub fn seek_by(mut self, kind: TimeKind) -> Self {
        self.fetch.seek_by = kind;
        self
    }

    /// Selects the records of transactions to read. Default: only committed ones, up to the last stable offset, which
    /// is then also the end for [`Position::Last`] and for lag.
    pub fn isolation(mut self, isolation: Isolation) -> Self {
        self.fetch.isolation = isolation;
        self
    }

    /// Sets the maximum size of a fetch, between 1 and `FETCH_BYTES_MAX` bytes. Default: 1 MiB. Up to two fetches per
    /// partition are buffered in memory. A batch that exceeds the limit is still returned whole.
    pub fn fetch_bytes(mut self, bytes: usize) -> Self {
        self.fetch.bytes = bytes;
        self
    }

    /// Sets the maximum time that a single-partition fetch waits at the node for records, at most 30 s. Default: 500
    /// ms. Records that arrive during the wait are returned immediately. Partitions that are read to the end share one
    /// longer wait.
    pub fn max_wait(mut self, max_wait: Duration) -> Self {
        self.fetch.max_wait = max_wait;
        self
    }

    /// Selects the replicas to read from. Default: the leaders. [`ServeFrom::AnyReplica`] prefers followers and spreads
    /// consumers across them. If a replica does not respond, the consumer tries the next one, and the leader last. The
    /// records and their order are the same, but latency may be higher, because followers learn of commits after the
    /// leader. Start offsets are always resolved by the leaders.
    pub fn serve_from(mut self, serve_from: ServeFrom) -> Self {
        self.fetch.serve_from = serve_from;
        self
    }

    /// Reads only from the replicas on this node, regardless of leadership, for example to compare replicas or because
    /// the node is nearby. Polls fail for partitions that have no replica on the node. Overrides
    /// [`serve_from`](Self::serve_from).
    pub fn only_from_node(mut self, node: NodeId) -> Self {
        self.fetch.node = Some(node);
        self
    }

    /// Sets the policy for records that are deleted before they are read. Default: return an error.
    pub fn on_truncated(mut self, policy: OnTruncated) -> Self {
        self.fetch.on_truncated = policy;
        self
    }

    /// Makes a poll fail if compaction may have removed a tombstone that the consumer has not read yet, for a key that
    /// it has read. This happens to a consumer that falls behind by more than `delete.retention.ms`. Default: false.
    ///
    /// The error has the code [`OffsetOutOfRange`](crate::ErrorCode::OffsetOutOfRange), and every poll of the partition
    /// repeats it. Discard the state that was built from the partition, and seek to [`Position::First`]. A consumer
    /// that starts at or seeks to a later position is assumed to have such state for all earlier records.
    pub fn fail_on_missed_delete(mut self, fail: bool) -> Self {
        self.fetch.fail_on_missed_delete = fail;
        self
    }

    /// Looks up the topic, resolves the start offsets, and starts fetching.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if a setting is out of range; [`Error::Refused`] with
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
        let client = &self.client;
        let from = self.from;
        let until = self.until;
        let fetch = self.fetch;
        let starts: Vec<(PartitionId, Start)> = stream::iter(partitions)
            .map(|index| async move {
                let partition = PartitionId { topic: topic.id, index };
                let offset = from.resolve(client, partition, fetch).await?;
                let end = match until {
                    Some(until) => Some(until.resolve(client, partition, fetch).await?),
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
            fail_on_missed_delete: false,
            seek_by: TimeKind::Arrival,
            isolation: Isolation::Committed,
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
