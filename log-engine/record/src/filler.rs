//! The batch that moves a Kafka consumer across a gap at the end of a partition.

use bytes::Bytes;

use crate::Codec;
use crate::compaction::Rewrite;

/// The attributes of a transaction marker: transactional, and control.
const MARKER: i16 = 0b11_0000;
/// A producer id that is never assigned.
const PRODUCER_ID: i64 = i64::MAX;
/// The key (version 0, commit), the value (version 0, coordinator epoch 0) and no headers, as encoded.
const COMMIT: [u8; 13] = [8, 0, 0, 0, 1, 12, 0, 0, 0, 0, 0, 0, 0];

/// Returns a commit marker at `offset`, for the response to a fetch that finds only a gap up to that offset.
///
/// Consumers move their position past a marker without delivering it. Without one, the position would never reach the
/// end offset, which Kafka Connect and Kafka Streams wait for. An empty batch would stall kafkajs.
pub fn filler(offset: i64) -> Bytes {
    let mut marker = Rewrite::new(Codec::None, -1, offset, 0);
    marker.push(offset, 0, &COMMIT);
    marker.encode(MARKER, |header| (header.producer_id, header.producer_epoch) = (PRODUCER_ID, 0))
}
