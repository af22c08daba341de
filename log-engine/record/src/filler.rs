//! The batch that moves a Kafka consumer across a gap at the end of a partition.

use bytes::Bytes;

use crate::Codec;
use crate::compaction::Rewrite;

/// The attributes of a transaction marker: transactional, and control.
const MARKER: i16 = 0b11_0000;
/// A producer id that is never assigned.
pub(crate) const PRODUCER_ID: i64 = i64::MAX;
/// The key (version 0, commit), the value (version 0, coordinator epoch 0) and no headers, as encoded.
const COMMIT: [u8; 13] = [8, 0, 0, 0, 1, 12, 0, 0, 0, 0, 0, 0, 0];

/// Returns a commit marker at `offset`, in a batch that ends at `last`, for the response to a fetch that finds a gap up
/// to there.
///
/// Consumers move their position past a marker without delivering it. Without one, the position would never reach the
/// end offset, which Kafka Connect and Kafka Streams wait for. An empty batch would stall kafkajs. franz-go orders the
/// positions that it commits by their leader epochs first.
pub fn filler(offset: i64, last: i64, leader_epoch: i32) -> Bytes {
    let mut marker = Rewrite::new(Codec::None, leader_epoch, offset, 0);
    marker.push(offset, 0, &COMMIT);
    marker.encode(MARKER, |header| {
        header.producer_id = PRODUCER_ID;
        header.producer_epoch = 0;
        header.last_offset_delta = i32::try_from(last - offset).unwrap_or(i32::MAX);
    })
}
