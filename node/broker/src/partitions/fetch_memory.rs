//! The memory of fetch responses, and its division among the partitions that have records.
//!
//! Records are read only into memory that was claimed before, and it stays claimed until the client has received them.
//! So slow readers delay other readers instead of exhausting the node's memory.

use std::time::Duration;

use bytes::Bytes;
use quorate_cluster_config::limits::FETCH_BYTES_DEFAULT;
use quorate_node_cluster::budget::{Claim, ClientBudget};
use tokio::time::{Instant, timeout_at};

use super::read::{Batches, size};

/// The minimum time that a fetch waits for memory before it is rejected.
const CLAIM_WAIT_MIN: Duration = Duration::from_secs(1);

/// Records that were read, with the claim on their memory. Only a [`ReadPermit`](super::fetch_scope::ReadPermit) turns
/// them into the bytes of a response.
#[derive(Debug, Default)]
pub struct HeldRecords(pub(super) Vec<Bytes>);

impl HeldRecords {
    /// The size of the records in bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        size(&self.0)
    }
}

/// Memory that a fetch has claimed and not yet filled. It is released on drop.
///
/// Invariant: a fetch never waits for memory while it has a reservation, because others may be waiting for that one.
#[derive(Debug)]
pub(crate) struct Reservation<'a> {
    budget: &'a ClientBudget,
    claim: Claim,
    /// The time until which the fetch may wait.
    until: Instant,
}

/// Records were larger than their reservation, and no more memory was free. They have been dropped.
#[derive(Debug)]
pub(crate) struct TooLarge {
    bytes: usize,
}

impl<'a> Reservation<'a> {
    /// Waits for memory. Returns `None` on timeout.
    pub(super) async fn wait(budget: &'a ClientBudget, bytes: usize, until: Instant) -> Option<Self> {
        // A fetch that need not wait for records may still have to wait for memory.
        let claim = timeout_at(until.max(Instant::now() + CLAIM_WAIT_MIN), budget.claim(bytes)).await.ok()?;
        Some(Self { budget, claim, until })
    }

    /// Releases this reservation, and waits for one into which the records fit when they are read again.
    pub(super) async fn replace(self, records: &TooLarge) -> Option<Self> {
        let Self { budget, claim, until } = self;
        drop(claim);
        Self::wait(budget, records.bytes, until).await
    }

    /// Moves records into the reservation. They may exceed it if memory is free, because a read returns at least one
    /// batch regardless of its size.
    pub(crate) fn hold(&mut self, parts: Vec<Bytes>) -> Result<HeldRecords, TooLarge> {
        let bytes = size(&parts);
        if !self.try_extend_to(bytes) {
            return Err(TooLarge { bytes });
        }
        let claim = self.claim.split(bytes.min(self.bytes())).ok_or(TooLarge { bytes })?;
        Ok(HeldRecords(attach_claim(parts, claim)))
    }

    fn bytes(&self) -> usize {
        self.claim.units()
    }

    /// Returns true if the reservation has this size, or has got it without waiting.
    fn try_extend_to(&mut self, bytes: usize) -> bool {
        let missing = bytes.saturating_sub(self.bytes());
        missing == 0 || self.budget.try_claim(missing).map(|more| self.claim.merge(more)).is_some()
    }
}

/// Attaches the claim to the last part, so that it is released when that part is written to the client's socket or
/// dropped.
pub fn attach_claim(mut parts: Vec<Bytes>, mut claim: Claim) -> Vec<Bytes> {
    // Release the unused part of the claim. The data that was read takes at most twice its size in memory
    // (`ColdRead::run`).
    claim.shrink(size(&parts));
    if let Some(last) = parts.pop() {
        parts.push(quorate_node_cluster::budget::attach(last, claim));
    }
    parts
}

/// A partition that has records.
pub trait Readable: Send {
    /// Reads at most `bytes_max` bytes, but at least one batch. Returns `None` if the read fails.
    fn read(&mut self, bytes_max: usize) -> impl Future<Output = Option<Batches>> + Send;

    /// Adds the batches to the response.
    fn keep(&mut self, records: HeldRecords);
}

/// A summary of the reads from all partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadTotals {
    /// The total size of the batches in the response.
    pub bytes: usize,
    /// True if more records are available than fit into the response.
    pub is_cut: bool,
}

impl ReadTotals {
    fn cut(self) -> Self {
        Self { is_cut: true, ..self }
    }
}

/// Reads the partitions in order. Each gets an equal share of `space`, plus whatever the previous ones left unused. A
/// batch may exceed its share, so callers should rotate the first partition.
///
/// The bytes are claimed from `budget`. A response waits only for the default fetch size, until `until` at the latest,
/// and takes more only if it is free: clients allow 50 MiB, and the memory stays claimed until they have read it.
pub(super) async fn fill<P: Readable>(
    budget: &ClientBudget,
    parts: Vec<&mut P>,
    mut space: usize,
    until: Instant,
) -> ReadTotals {
    let mut found = ReadTotals::default();
    let count = parts.len();
    let default_size = space.min(FETCH_BYTES_DEFAULT);
    let Some(mut reservation) = Reservation::wait(budget, default_size, until).await else { return found.cut() };
    for (left, part) in (1..=count).rev().zip(parts) {
        if space == 0 {
            return found.cut();
        }
        let wanted = (space / left).max(1);
        let share = if reservation.try_extend_to(wanted) { wanted } else { reservation.bytes().div_ceil(left) };
        if share == 0 {
            return found.cut();
        }
        let Some(batches) = part.read(share).await else { continue };
        // Only the first batch is sent regardless of its size. The next fetch starts with another partition.
        let is_first = found.bytes == 0;
        if !is_first && size(&batches.parts.0) > space.max(reservation.bytes()) {
            return found.cut();
        }
        let mut is_cut = batches.is_cut;
        let mut held = reservation.hold(batches.parts.0);
        if is_first && let Err(too_large) = &held {
            let Some(larger) = reservation.replace(too_large).await else { return found.cut() };
            reservation = larger;
            let Some(again) = part.read(too_large.bytes).await else { continue };
            is_cut = again.is_cut;
            held = reservation.hold(again.parts.0);
        }
        let Ok(records) = held else { return found.cut() };
        found.is_cut |= is_cut;
        found.bytes += records.size();
        space = space.saturating_sub(records.size());
        part.keep(records);
    }
    found
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_node_cluster::budget::Budget;

    use super::*;
    use crate::testing::origin;

    /// A partition with batches of one size.
    struct Full {
        batch: usize,
        reads: usize,
        kept: Vec<Bytes>,
    }

    impl Readable for Full {
        async fn read(&mut self, bytes_max: usize) -> Option<Batches> {
            self.reads += 1;
            let count = (bytes_max / self.batch).max(1);
            let parts = crate::partitions::read::ReadRecords(vec![Bytes::from(vec![0; self.batch]); count]);
            Some(Batches { parts, is_cut: true, compacted: None })
        }

        fn keep(&mut self, records: HeldRecords) {
            self.kept = records.0;
        }
    }

    fn full<const N: usize>(batch: usize) -> [Full; N] {
        std::array::from_fn(|_| Full { batch, reads: 0, kept: Vec::new() })
    }

    #[tokio::test]
    async fn nothing_is_read_once_the_response_is_full() {
        let all = Budget::new(10_000);
        let budget = all.of(origin(1));
        let until = Instant::now();
        for (space, reads) in [(100, [1, 0, 0, 0]), (200, [1, 1, 0, 0]), (250, [1, 1, 1, 0])] {
            let mut parts = full(100);
            let found = fill(&budget, parts.iter_mut().collect(), space, until).await;
            assert_eq!(found, ReadTotals { bytes: space / 100 * 100, is_cut: true });
            assert_eq!(parts.each_ref().map(|part| part.reads), reads, "{space}");
            assert_eq!(all.free(), 10_000 - found.bytes);
        }
    }

    #[tokio::test]
    async fn a_response_exceeds_the_default_size_only_if_memory_is_free() {
        const BATCH: usize = FETCH_BYTES_DEFAULT / 4;
        let all = Budget::with_alone_max(20 * BATCH, 20 * BATCH);
        let budget = all.of(origin(1));
        for (free, batches) in [(20, [6, 6]), (10, [6, 0]), (5, [2, 2]), (4, [2, 2])] {
            let _others = all.of(origin(2)).try_claim((20 - free) * BATCH).unwrap();
            let mut parts = full::<2>(BATCH);
            let found = fill(&budget, parts.iter_mut().collect(), 12 * BATCH, Instant::now()).await;
            assert_eq!(parts.each_ref().map(|part| part.kept.len()), batches, "{free} of 20 are free");
            assert_eq!((found.bytes, found.is_cut), (batches.iter().sum::<usize>() * BATCH, true));
            drop(parts);
            assert_eq!(all.free(), free * BATCH);
        }
    }

    #[tokio::test]
    async fn a_batch_larger_than_the_limit_waits_for_its_memory() {
        let all = Budget::new(100);
        let budget = all.of(origin(1));
        let others = all.of(origin(2)).try_claim(50).unwrap();
        let mut parts = full::<2>(80);
        let until = Instant::now() + Duration::from_secs(20);
        let filling = fill(&budget, parts.iter_mut().collect(), 10, until);
        let freed = async {
            tokio::time::sleep(Duration::from_millis(20)).await;
            assert!(all.of(origin(2)).try_claim(1).is_none(), "the fetch is in the queue");
            drop(others);
        };
        let (found, ()) = tokio::join!(filling, freed);
        assert_eq!(found, ReadTotals { bytes: 80, is_cut: true });
        assert_eq!((parts[0].kept.len(), parts[1].reads, all.free()), (1, 0, 20));
    }

    #[tokio::test]
    async fn the_claim_covers_the_bytes_read_and_is_released_with_the_last_part() {
        let all = Budget::new(1_000);
        let budget = all.of(origin(1));
        let claim = budget.try_claim(600).unwrap();
        let parts = attach_claim(vec![Bytes::from(vec![1; 100]), Bytes::from(vec![2; 50])], claim);
        assert_eq!(all.free(), 850, "the unused part is released immediately");
        let [first, last] = parts.try_into().unwrap();
        drop(first);
        assert_eq!(all.free(), 850);
        drop(last);
        assert_eq!(all.free(), 1_000);
        let claim = budget.try_claim(600).unwrap();
        assert!(attach_claim(Vec::new(), claim).is_empty());
        assert_eq!(all.free(), 1_000, "nothing was read");
    }
}
