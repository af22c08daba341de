//! Reads of one key, appends with a condition on one key, and the state of a key index.

use std::{ops::Range, time::Duration};

use bytes::Bytes;
use quorate_cluster_config::PartitionId;
use serde::{Deserialize, Serialize};

use crate::{Payload, ProduceRequest};

/// The first protocol version with the requests of this module.
pub const KEY_STREAMS_SINCE: u16 = 15;

/// Reads the committed records of one key from a partition's leader. Linearizable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRequest {
    /// The partition.
    pub partition: PartitionId,
    /// The key.
    pub key: Bytes,
    /// The first offset. Deleted records are skipped: see [`KeyResponse::retained`].
    pub from: u64,
    /// True if only the last record is needed. A partition without an index returns the others, too.
    pub only_last: bool,
    /// The size after which no further batch is added, 1 to `FETCH_BYTES_MAX`.
    pub max_bytes: u32,
    /// The maximum time to wait for a record if the key has none from that offset on, at most `FETCH_WAIT_MAX`.
    pub max_wait: Duration,
}

impl KeyRequest {
    /// The `max_wait` of a reader that follows a key, but must not wait now. With zero, the request would be a read of
    /// all acknowledged records, which fails if an open transaction holds some back.
    pub const POLL_WAIT: Duration = Duration::from_nanos(1);
}

/// Records of one key. They end before its first record in an open transaction. If committed records of the key follow
/// that, a request without `max_wait` gets an incomplete response, or waits for the transaction until its deadline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyResponse {
    /// Concatenated batches that contain nothing else. There may be none although the response is not complete.
    pub batches: Payload,
    /// The offset at which the next read starts.
    pub next_offset: u64,
    /// The offsets of the partition after the read. If the first offset is not among them, the response does not wait.
    pub retained: Range<u64>,
    /// True if no record of the key follows.
    pub is_complete: bool,
    /// False if the topic has no key index, and the partition was scanned.
    pub is_indexed: bool,
    /// The offset of the key's last record, if it has one and the topic has an index.
    pub last_offset: Option<u64>,
}

/// Appends a batch if its key has not changed. All records have that key, and the batch has an idempotency key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConditionalProduce {
    /// The batch. It has no expected end offset.
    pub request: ProduceRequest,
    /// The offset of the key's last record, or `None` if the key must have no record.
    pub last_offset: Option<u64>,
}

/// The state of the key index on a partition's leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyIndexInfo {
    /// The first retained offset.
    pub log_start_offset: u64,
    /// The first offset that is not indexed.
    pub indexed_to: u64,
    /// The end offset of the partition.
    pub end_offset: u64,
    /// The size of the index's files.
    pub bytes: u64,
    /// The offset and the first 256 bytes of the key of a record that belongs to another partition. Reads of that key
    /// miss it. The key is empty unless the client may read the topic.
    pub misplaced: Option<(u64, Bytes)>,
}
