//! The payload of a `Survivors` entry: batches with their offsets and leader epochs filled in, in offset order.
//!
//! ```text
//! each batch:  0  its leader time i64, little-endian   8  the batch
//! ```

use bytes::{Buf, BufMut, Bytes, BytesMut};
use quorate_log_engine::{Frame, FrameKind, Stamp, record_timestamps};
use quorate_partition_state::compaction::Contents;
use quorate_record::BatchHeader;

use crate::cold_reads::FetchError;

/// The size of a `Survivors` entry. Four fit into a default fetch, and into a request to a follower.
pub(in crate::partition) const ENTRY_BYTES_MAX: usize = 255 << 10;
const TIME_SIZE: usize = size_of::<i64>();

/// A committed batch, from a run or from its original entry.
#[derive(Clone, Debug)]
pub(in crate::partition) struct StoredBatch {
    /// The log index of the entry that holds it.
    pub(in crate::partition) index: u64,
    pub(in crate::partition) leader_time_ms: i64,
    pub(in crate::partition) header: BatchHeader,
    /// The batch, with its offset and leader epoch.
    pub(in crate::partition) bytes: Bytes,
}

fn malformed(index: u64, error: &dyn std::fmt::Display) -> FetchError {
    FetchError::BrokenOff(format!("entry {index} contains a malformed batch: {error}"))
}

impl StoredBatch {
    pub(in crate::partition) fn new(index: u64, leader_time_ms: i64, bytes: Bytes) -> Result<Self, FetchError> {
        let header = BatchHeader::parse(&bytes).map_err(|error| malformed(index, &error))?;
        Ok(Self { index, leader_time_ms, header, bytes })
    }

    /// Returns the batch of a frame that has a stamp.
    pub(in crate::partition) fn of_frame(frame: Frame) -> Result<Self, FetchError> {
        let bytes = match frame.stamped_batch() {
            // Frames in memory have the bytes that the producer sent.
            Some((head, rest)) if !frame.payload.starts_with(&head) => [&head[..], &rest].concat().into(),
            _ => frame.payload,
        };
        Self::new(frame.index, frame.leader_time_ms, bytes)
    }

    /// Returns the batch in the form in which readers get original batches.
    pub(in crate::partition) fn to_frame(&self) -> Frame {
        Frame {
            kind: FrameKind::KafkaBatch,
            term: self.header.leader_epoch.unsigned_abs().into(),
            index: self.index,
            leader_time_ms: self.leader_time_ms,
            expected_end_offset: None,
            payload: self.bytes.clone(),
            stamp: Some(Stamp { base_offset: self.first_offset(), leader_epoch: self.header.leader_epoch }),
            next_offset: self.next_offset(),
        }
    }

    pub(in crate::partition) fn first_offset(&self) -> u64 {
        self.header.base_offset.unsigned_abs()
    }

    pub(in crate::partition) fn next_offset(&self) -> u64 {
        self.header.next_offset().unsigned_abs()
    }

    pub(in crate::partition) fn record_count(&self) -> u64 {
        self.header.record_count.unsigned_abs().into()
    }

    /// Decompresses the batch if its producer has declared no greatest timestamp.
    pub(in crate::partition) fn contents(&self) -> Contents {
        let BatchHeader { base_timestamp, max_timestamp, .. } = self.header;
        let found = || record_timestamps(&self.to_frame()).map(|(_, time_ms)| time_ms).max().unwrap_or(base_timestamp);
        let timestamp_ms = if max_timestamp >= base_timestamp { max_timestamp } else { found() };
        Contents { end: self.next_offset(), leader_time_ms: self.leader_time_ms, timestamp_ms }
    }

    /// The bytes that it takes in a `Survivors` entry.
    pub(in crate::partition) fn size(&self) -> usize {
        TIME_SIZE + self.bytes.len()
    }

    pub(in crate::partition) fn put(&self, payload: &mut BytesMut) {
        payload.put_i64_le(self.leader_time_ms);
        payload.put_slice(&self.bytes);
    }
}

/// Returns the batches of a `Survivors` entry. They share its memory.
pub(in crate::partition) fn batches_of(frame: &Frame) -> Result<Vec<StoredBatch>, FetchError> {
    let index = frame.index;
    let mut payload = frame.payload.clone();
    let mut batches = Vec::new();
    while payload.has_remaining() {
        let leader_time_ms = payload.try_get_i64_le().map_err(|error| malformed(index, &error))?;
        let header = BatchHeader::parse(&payload).map_err(|error| malformed(index, &error))?;
        if header.total_size() > payload.len() {
            return Err(malformed(index, &"it is truncated"));
        }
        batches.push(StoredBatch { index, leader_time_ms, header, bytes: payload.split_to(header.total_size()) });
    }
    Ok(batches)
}
