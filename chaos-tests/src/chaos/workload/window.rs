//! A limit on the outstanding bursts of a producer, so that a slow or busy machine lowers the rate of a run.

use std::{collections::BTreeMap, sync::Arc};

use quorate_cluster_config::UNOPTIMIZED_NOTICE;
use quorate_testing::simulation::is_simulated;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::history::{PartitionKey, Recorder};

/// The fastest producers return to a partition every 0.8 s, so they slow down before the latency reaches the 3 s at
/// which other requests time out.
const DEVELOPMENT_BURSTS_MAX: usize = 3;
/// 48 s at the full rate, which exceeds the delivery timeouts of the SDK's producers.
const OPTIMIZED_BURSTS_MAX: usize = 500;

/// On a slow machine, other producers leave this partition to the conditional writers, which could otherwise never win.
/// They write to it while a check waits for writes, or that check would report a hang.
pub(super) const CALM: PartitionKey = PartitionKey { topic: 0, index: 3 };

/// The permit of a burst. Each of its records holds a clone until it has an outcome.
pub(super) type Permit = Arc<OwnedSemaphorePermit>;

/// The outstanding bursts of one producer. Each partition has its own limit, so that an unavailable partition does not
/// stop the writes to the others.
pub(super) struct Window {
    bursts_max: usize,
    partitions: BTreeMap<PartitionKey, Arc<Semaphore>>,
}

impl Window {
    pub(super) fn new() -> Self {
        let bursts_max = match UNOPTIMIZED_NOTICE {
            // Virtual time does not depend on the machine.
            _ if is_simulated() => Semaphore::MAX_PERMITS,
            Some(_) => DEVELOPMENT_BURSTS_MAX,
            None => OPTIMIZED_BURSTS_MAX,
        };
        Self { bursts_max, partitions: BTreeMap::new() }
    }

    /// Returns a permit, or `None` if the burst must be skipped.
    pub(super) fn try_acquire(&mut self, partition: PartitionKey, recorder: &Recorder) -> Option<Permit> {
        if partition == CALM && self.outstanding() >= self.bursts_max && !recorder.are_writes_awaited() {
            return None;
        }
        let permits = self.partitions.entry(partition).or_insert_with(|| Arc::new(Semaphore::new(self.bursts_max)));
        Arc::clone(permits).try_acquire_owned().ok().map(Arc::new)
    }

    fn outstanding(&self) -> usize {
        self.partitions.values().map(|permits| self.bursts_max - permits.available_permits()).sum()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::chaos::healed::writable;

    #[test]
    fn only_a_full_partition_and_the_calm_one_are_skipped_and_only_until_a_burst_ends() {
        let recorder = Recorder::new();
        let mut window = Window { bursts_max: 1, ..Window::new() };
        let slow = PartitionKey { topic: 0, index: 0 };
        let burst = window.try_acquire(slow, &recorder);
        assert!(burst.is_some() && window.try_acquire(slow, &recorder).is_none());
        assert!(window.try_acquire(PartitionKey { index: 1, ..slow }, &recorder).is_some());
        assert!(window.try_acquire(CALM, &recorder).is_none());
        drop(burst);
        assert!(window.try_acquire(CALM, &recorder).is_some());
        assert!(window.try_acquire(slow, &recorder).is_some());
    }

    #[tokio::test]
    async fn a_producer_with_a_backlog_writes_to_the_calm_partition_while_a_check_waits_for_that() {
        let recorder = Recorder::new();
        let mut window = Window { bursts_max: 1, ..Window::new() };
        let _backlog = window.try_acquire(PartitionKey { topic: 0, index: 0 }, &recorder);
        let mut check = Box::pin(writable(&recorder, Some(0), Duration::from_secs(60)));
        assert!(futures::poll!(&mut check).is_pending());
        assert!(window.try_acquire(CALM, &recorder).is_some());
        drop(check);
        assert!(window.try_acquire(CALM, &recorder).is_none());
    }
}
