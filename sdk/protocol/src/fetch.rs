//! Fetch and offset requests.

use std::time::Duration;

use quorate_cluster_config::{PartitionIndex, TopicId};
use serde::{Deserialize, Serialize};

use crate::Payload;

/// The replicas that may serve a fetch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ServeFrom {
    /// Only the leader. The response can include the newest committed record.
    #[default]
    Leader,
    /// Any replica, up to its own commit offset, which may lag behind the leader's high watermark. For a later offset,
    /// a follower waits or returns an empty response; it never reports that offset as out of range.
    AnyReplica,
}

/// Reads committed record batches of one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FetchRequest {
    /// The topic's id.
    pub topic: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// The first offset to read. If it is in the middle of a batch, the whole batch is returned.
    pub offset: u64,
    /// The maximum number of bytes to return, 1 to `FETCH_BYTES_MAX`; the first batch is returned even if it is larger.
    pub max_bytes: u32,
    /// Wait until this many bytes can be returned, at most `max_wait`.
    pub min_bytes: u32,
    /// The maximum time to wait for `min_bytes`, at most `FETCH_WAIT_MAX`.
    pub max_wait: Duration,
    /// The replicas that may serve a fetch.
    pub serve_from: ServeFrom,
}

/// Whole record batches, in offset order, as the disk holds them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FetchResponse {
    /// The concatenated batches; empty when nothing was there in time.
    pub batches: Payload,
    /// The first offset not yet committed, as of this response and as far as the responding replica knows.
    pub high_watermark: u64,
    /// The first offset that is retained.
    pub log_start_offset: u64,
}

/// The maximum number of parked fetches per connection.
pub const PARKED_FETCHES_MAX: usize = 16_384;

/// A fetch that waits at the node, without its own request, until the partition's high watermark differs from `offset`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParkedFetch {
    /// The client's number for this fetch. The response repeats it.
    pub number: u64,
    /// The topic's id.
    pub topic: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// The first record wanted.
    pub offset: u64,
    /// The maximum number of bytes to return, at least 1. The first batch is returned even if it is larger, as long as
    /// the whole response has space for it.
    pub max_bytes: u32,
    /// The replicas that may serve a fetch.
    pub serve_from: ServeFrom,
}

/// Parks fetches at a node and waits until any parked fetch can be completed.
///
/// A node keeps a connection's parked fetches until it completes them, so each is sent only once. A client has one such
/// request outstanding. A further request adds fetches and takes over the wait: the node responds to the earlier
/// request immediately.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FetchAnyRequest {
    /// True if the node forgets all fetches that the connection has parked before. This also removes those that the
    /// client no longer needs.
    pub restart: bool,
    /// The fetches to park: with the ones that are parked already, at most [`PARKED_FETCHES_MAX`].
    pub fetches: Vec<ParkedFetch>,
    /// The maximum time to wait, at most `FETCH_WAIT_MAX`.
    pub max_wait: Duration,
}

/// The parked fetches that have ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FetchAnyResponse {
    /// The fetches, in the order of their batches; none if nothing happened in time.
    pub answers: Vec<ParkedAnswer>,
    /// The concatenated batches of all responses.
    pub batches: Payload,
}

/// The result of a parked fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParkedAnswer {
    /// The client's number of the fetch.
    pub number: u64,
    /// The size of its batches in bytes. 0 means that the client must send a [`FetchRequest`], for example because the
    /// records are old, there are many of them, or the leader has changed.
    pub size: u32,
    /// The first offset not yet committed, if there are batches.
    pub high_watermark: u64,
}

impl FetchAnyResponse {
    /// Ends these fetches without batches.
    pub fn without_batches(fetches: impl IntoIterator<Item = ParkedFetch>) -> Self {
        let ended = |fetch: ParkedFetch| ParkedAnswer { number: fetch.number, size: 0, high_watermark: 0 };
        Self { answers: fetches.into_iter().map(ended).collect(), batches: Payload::default() }
    }
}

/// The offset to look up in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OffsetQuery {
    /// The first retained offset.
    First,
    /// The end offset: the first uncommitted offset. Linearizable: greater than the offset of every acknowledged
    /// record.
    Last,
    /// The first offset of the first retained batch that the leader received at or after this time, by the leader's
    /// clock, or the end offset if there is no such batch. Linearizable.
    AtTime {
        /// Milliseconds since the Unix epoch; negative for earlier times.
        ms: i64,
    },
}

/// Asks the leader for an offset.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffsetsRequest {
    /// The topic's id.
    pub topic: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// The offset to look up.
    pub query: OffsetQuery,
}

/// The offset asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffsetsResponse {
    /// The offset.
    pub offset: u64,
}

/// Asks the leader for the first retained record whose own timestamp is at or after a time. The response is the end
/// offset if there is no such record. Linearizable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimestampRequest {
    /// The topic's id.
    pub topic: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// Milliseconds since the Unix epoch. Records with a negative timestamp are never found.
    pub ms: i64,
}

/// Asks the leader for the time at which a record arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArrivalRequest {
    /// The topic's id.
    pub topic: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// The offset of the record. If it was deleted, the first retained record is used.
    pub offset: u64,
}
