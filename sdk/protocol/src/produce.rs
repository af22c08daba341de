//! Produce requests.

use std::time::Duration;

use bytes::Bytes;
use quorate_cluster_config::{PartitionIndex, ProducerId, TopicId};
use serde::{Deserialize, Serialize};

/// The first protocol version whose clients can read batches with a log-append time.
pub const APPEND_TIMES_SINCE: u16 = 12;

/// Appends one record batch to a partition. Sent to the partition's leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProduceRequest {
    /// The topic's id, so that a deleted and recreated topic is never mixed up.
    pub topic: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// One record batch, as [`quorate_record`] builds it; at most `BATCH_BYTES_MAX` bytes.
    pub batch: Bytes,
    /// If given, the append happens only if this is the partition's end offset at that point of the log.
    pub expected_end_offset: Option<u64>,
    /// The time that the node has to respond. After that, the outcome is unknown.
    pub timeout: Duration,
}

/// The batch is durable on a majority of replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProduceResponse {
    /// The offset of the batch's first record.
    pub base_offset: u64,
    /// The leader's term when the batch was appended.
    pub leader_epoch: u64,
    /// True if the batch had been appended before, by an earlier attempt of the same request.
    pub duplicate: bool,
}

/// Notifies the leader that a producer is done with the partition: all its batches have received responses, so no copy
/// is in flight, and it will send no more. The leader may then drop the producer's state. Delivery is best effort.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseRequest {
    /// The topic's id.
    pub topic: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// The producer.
    pub producer: ProducerId,
    /// Its epoch.
    pub producer_epoch: i16,
    /// The sequence that would follow its last batch.
    pub next_sequence: i32,
}
