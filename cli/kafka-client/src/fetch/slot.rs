//! The fetch task's end of a subscription.

use std::sync::Arc;

use bytes::Bytes;
use quorate_cluster_config::Address;
use quorate_kafka_protocol::messages::FetchResponsePartition;
use tokio::{sync::OwnedSemaphorePermit, time::Instant};

use super::{AbortedTransaction, Fetched, batches, inbox::Inbox};
use crate::{Bounds, Error, coalescer::Partition, error::check};

/// The state of one subscription.
pub(super) struct Slot {
    pub(super) position: Position,
    pub(super) leader_epoch: i32,
    pub(super) inbox: Arc<Inbox>,
    /// The offsets that were last delivered.
    pub(super) bounds: Option<Bounds>,
    /// The request that last returned batches. The partitions that have waited longest lead a full request.
    pub(super) served_at: Option<Instant>,
}

/// The next offset of a subscription. A response counts only for the position that was requested.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) subscription: u64,
    pub(super) topic_id: u128,
    pub(super) offset: i64,
    pub(super) bytes_max: i32,
}

/// The least limit of a partition whose next batch did not fit. Kafka exceeds the limit of only one per response.
const BYTES_MAX_AFTER_MISS: i32 = 1 << 20;

impl Slot {
    /// Interprets the partition's part of a response, and moves the position past its batches.
    pub(super) fn receive(
        &mut self,
        address: &Address,
        partition: &Partition,
        found: FetchResponsePartition,
        requested_at: Instant,
        memory: &mut Option<OwnedSemaphorePermit>,
    ) -> Result<Fetched, Error> {
        check(found.error_code, partition)?;
        let malformed = |problem: &str| Error::malformed(address, format_args!("{partition} {problem}"));
        if found.preferred_read_replica >= 0 {
            return Err(malformed("is redirected to a follower, although the client has no rack"));
        }
        let offset = |offset: i64| u64::try_from(offset).map_err(|_| malformed("has a negative offset"));
        let bounds = Bounds {
            log_start: offset(found.log_start_offset)?,
            last_stable: offset(found.last_stable_offset)?,
            high_watermark: offset(found.high_watermark)?,
        };
        let mut fetched = without_batches(bounds, requested_at);
        let records = found.records.unwrap_or_default().into_bytes();
        let whole = batches::scan(&records, self.position.offset);
        let whole =
            whole.map_err(|_| malformed(&format!("has an invalid batch at offset {}", self.position.offset)))?;
        if whole.size == 0 {
            if bounds.last_stable.cast_signed() > self.position.offset {
                self.position.bytes_max = self.position.bytes_max.max(BYTES_MAX_AFTER_MISS);
            }
            return Ok(fetched);
        }
        for aborted in found.aborted_transactions.unwrap_or_default() {
            let first_offset = offset(aborted.first_offset)?;
            fetched.aborted.push(AbortedTransaction { producer_id: aborted.producer_id, first_offset });
        }
        fetched.aborted.sort_by_key(|aborted| aborted.first_offset);
        // A slice would keep the whole response in memory for as long as one partition stalls.
        fetched.batches = Bytes::copy_from_slice(&records[..whole.size]);
        fetched._memory = memory.as_mut().and_then(|memory| memory.split(whole.size.min(memory.num_permits())));
        self.position.offset = whole.next_offset;
        self.served_at = Some(requested_at);
        Ok(fetched)
    }

    /// Returns true if the broker is known to have records for the next request.
    pub(super) fn is_behind(&self) -> bool {
        self.bounds.is_some_and(|bounds| bounds.last_stable.cast_signed() > self.position.offset)
    }

    /// Returns true if these offsets differ from those that were last delivered.
    pub(super) fn is_news(&self, fetched: &Fetched) -> bool {
        self.bounds != Some(bounds_of(fetched))
    }

    /// Delivers the last offsets again, with a later time.
    pub(super) fn confirm(&self, requested_at: Instant) {
        if let Some(bounds) = self.bounds {
            self.inbox.push(without_batches(bounds, requested_at));
        }
    }

    pub(super) fn deliver(&mut self, fetched: Fetched) {
        self.bounds = Some(bounds_of(&fetched));
        self.inbox.push(fetched);
    }
}

fn bounds_of(&Fetched { log_start, last_stable, high_watermark, .. }: &Fetched) -> Bounds {
    Bounds { log_start, last_stable, high_watermark }
}

fn without_batches(Bounds { log_start, last_stable, high_watermark }: Bounds, requested_at: Instant) -> Fetched {
    let batches = Bytes::new();
    Fetched { batches, aborted: Vec::new(), log_start, last_stable, high_watermark, requested_at, _memory: None }
}
