//! Division of the space in a fetch response among the partitions that have records.

use bytes::Bytes;
use quorate_cluster_config::limits::FETCH_BYTES_DEFAULT;
use quorate_node_cluster::budget::{Claim, ClientBudget};
use tokio::time::Instant;

use super::read::{Batches, attach_claim, claim_for_fetch, size};

/// A partition that has records.
pub trait Readable: Send {
    /// Reads at most `bytes_max` bytes, but at least one batch. Returns `None` if the read fails.
    fn read(&mut self, bytes_max: usize) -> impl Future<Output = Option<Batches>> + Send;

    /// Adds the batches to the response.
    fn keep(&mut self, batches: Vec<Bytes>);
}

/// A summary of the reads from all partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadTotals {
    /// The total size of the batches in the response.
    pub bytes: usize,
    /// True if more records are available than fit into the response.
    pub is_cut: bool,
}

/// Reads the partitions in order. Each gets an equal share of `space`, plus whatever the previous ones left unused. A
/// batch may exceed its share, so callers should rotate the first partition.
///
/// The bytes are claimed from `budget`. A response waits only for the default fetch size, until `until` at the latest,
/// and takes more only if it is free: clients allow 50 MiB, and the memory stays claimed until they have read it.
pub async fn fill<P: Readable>(
    budget: &ClientBudget,
    parts: Vec<&mut P>,
    mut space: usize,
    until: Instant,
) -> ReadTotals {
    let mut found = ReadTotals::default();
    let count = parts.len();
    let default_size = space.min(FETCH_BYTES_DEFAULT);
    let Some(mut claim) = claim_for_fetch(budget, default_size, until).await else {
        return ReadTotals { is_cut: true, ..found };
    };
    for (left, part) in (1..=count).rev().zip(parts) {
        if space == 0 {
            found.is_cut = true;
            break;
        }
        let wanted = (space / left).max(1);
        let is_free = wanted <= claim.units() || extend(budget, &mut claim, wanted);
        let share = if is_free { wanted } else { claim.units().div_ceil(left) };
        if share == 0 {
            found.is_cut = true;
            break;
        }
        let Some(mut batches) = part.read(share).await else { continue };
        let needed = size(&batches.parts);
        // The first batch is sent regardless of its size.
        let is_first = found.bytes == 0;
        let fits = needed <= claim.units() || (is_first || needed <= space) && extend(budget, &mut claim, needed);
        if is_first && !fits {
            // Release the memory before waiting: other fetches may be waiting for it.
            drop((batches, claim));
            claim = match claim_for_fetch(budget, needed, until).await {
                Some(claim) => claim,
                None => return ReadTotals { is_cut: true, ..found },
            };
            let Some(again) = part.read(needed).await else { continue };
            batches = again;
        }
        let bytes = size(&batches.parts);
        let Some(claimed) = claim.split(bytes) else {
            // The next fetch starts with another partition.
            found.is_cut = true;
            break;
        };
        part.keep(attach_claim(batches.parts, claimed));
        found.is_cut |= batches.is_cut;
        found.bytes += bytes;
        space = space.saturating_sub(bytes);
    }
    found
}

/// Extends the claim to `bytes` if that is possible without waiting.
fn extend(budget: &ClientBudget, claim: &mut Claim, bytes: usize) -> bool {
    budget.try_claim(bytes - claim.units()).map(|more| claim.merge(more)).is_some()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::time::Duration;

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
            Some(Batches { parts: vec![Bytes::from(vec![0; self.batch]); count], is_cut: true, compacted: None })
        }

        fn keep(&mut self, batches: Vec<Bytes>) {
            self.kept = batches;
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
}
