//! The queue between a fetch task and one subscription.

use std::collections::VecDeque;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, OwnedSemaphorePermit},
    time::Instant,
};

use crate::Error;

const CAPACITY: usize = 2;
/// The size up to which waiting entries are merged. A consumer that follows the end of a partition then gets all new
/// batches at once, instead of falling behind by one of its own round trips for each entry.
const MERGED_BYTES_MAX: usize = 256 << 10;

/// The next batches of a partition, if any, and its offsets.
///
/// The batches count against the client's memory budget until this value is dropped. Drop it before waiting for the
/// next one, because a very large response needs the whole budget.
#[derive(Debug)]
pub struct Fetched {
    /// Whole batches as the source sent them, including aborted ones and markers. The first may begin before the
    /// requested offset.
    pub batches: Bytes,
    /// The aborted transactions that may have records in these batches, ordered by first offset.
    pub aborted: Vec<AbortedTransaction>,
    /// The first offset of the partition.
    pub log_start: u64,
    /// The first offset of the oldest open transaction, or else the high watermark.
    pub last_stable: u64,
    /// The offset after the last replicated record.
    pub high_watermark: u64,
    /// The time just before the request that confirmed these offsets was sent.
    pub requested_at: Instant,
    pub(super) _memory: Option<OwnedSemaphorePermit>,
}

impl Fetched {
    /// Prepends the batches of the previous fetch.
    fn after(mut self, earlier: Self) -> Self {
        self.batches = [earlier.batches, self.batches].concat().into();
        self.aborted.extend(earlier.aborted);
        self.aborted.sort_by_key(|aborted| aborted.first_offset);
        self.aborted.dedup();
        match (&mut self._memory, earlier._memory) {
            (Some(memory), Some(more)) => memory.merge(more),
            (memory @ None, more) => *memory = more,
            (Some(_), None) => {}
        }
        self
    }
}

/// A transaction whose batches are aborted, from its first offset to its producer's next abort marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTransaction {
    /// The producer id.
    pub producer_id: i64,
    /// The first offset of the transaction in this partition.
    pub first_offset: u64,
}

/// A bounded queue that ends with an error. Only its last entry may lack batches, and the next entry replaces that one.
#[derive(Debug, Default)]
pub(super) struct Inbox {
    state: Mutex<State>,
    arrived: Notify,
}

#[derive(Debug, Default)]
struct State {
    queue: VecDeque<Fetched>,
    error: Option<Error>,
}

impl State {
    fn is_full(&self) -> bool {
        self.queue.iter().filter(|fetched| !fetched.batches.is_empty()).count() >= CAPACITY
    }
}

impl Inbox {
    pub(super) fn is_full(&self) -> bool {
        self.state.lock().is_full()
    }

    pub(super) fn push(&self, fetched: Fetched) {
        let mut state = self.state.lock();
        state.queue.pop_back_if(|last| last.batches.is_empty());
        let size = fetched.batches.len();
        let earlier = state.queue.pop_back_if(|last| size > 0 && last.batches.len() + size <= MERGED_BYTES_MAX);
        state.queue.push_back(match earlier {
            Some(earlier) => fetched.after(earlier),
            None => fetched,
        });
        self.arrived.notify_one();
    }

    pub(super) fn fail(&self, error: Error) {
        self.state.lock().error = Some(error);
        self.arrived.notify_one();
    }

    /// Waits for the next entry. Also returns whether the queue was full. Cancel safe.
    pub(super) async fn pop(&self) -> Result<(Fetched, bool), Error> {
        loop {
            {
                let mut state = self.state.lock();
                let was_full = state.is_full();
                if let Some(fetched) = state.queue.pop_front() {
                    return Ok((fetched, was_full));
                }
                if let Some(error) = &state.error {
                    return Err(error.clone());
                }
            }
            self.arrived.notified().await;
        }
    }
}
