//! Retention of the entries of a tiered topic that have left this replica's disk.

use quorate_log_engine::SegmentInfo;
use tokio::time::timeout;

use super::policy::{Retention, is_due};
use crate::{
    clock::AgreedTime,
    partition::{PartitionReplica, machine::Committed, read::STORE_WAIT_MAX},
};

impl PartitionReplica {
    /// Returns the first offset that `retention` keeps, as far as the chunks before the first of these segments decide
    /// it.
    pub(super) async fn retained_in_archive(
        &self,
        committed: &Committed,
        segments: &[SegmentInfo],
        retention: &Retention,
        time: Option<AgreedTime>,
    ) -> u64 {
        let mut keep_from = committed.log_start_offset;
        let Some(first) = segments.first().filter(|_| *retention != Retention::default()) else { return keep_from };
        let Ok(Ok((_, chunks))) = timeout(STORE_WAIT_MAX, self.released()).await else { return keep_from };
        let chunks = &chunks.list[..chunks.list.partition_point(|chunk| chunk.name.offset < first.base_offset)];
        // The last chunk may overlap the segments, and counts only with them.
        let mut bytes: u64 = chunks.iter().rev().skip(1).map(|chunk| chunk.name.bytes).sum();
        let local: u64 = segments.iter().map(|segment| segment.bytes).sum();
        let last_end = first.base_offset.min(committed.chain.released_end().offset);
        for (chunk, end) in chunks.iter().zip(chunks.iter().skip(1).map(|next| next.name.offset).chain([last_end])) {
            bytes = bytes.saturating_sub(chunk.name.bytes);
            let is_too_much = retention.bytes.is_some_and(|kept| bytes + local >= kept);
            let is_too_old =
                retention.time.zip(time).is_some_and(|(kept, time)| is_due(chunk.name.times.leader_ms, kept, time));
            if !is_too_much && !is_too_old && end > keep_from {
                break;
            }
            keep_from = keep_from.max(end);
        }
        keep_from
    }
}
