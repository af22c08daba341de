//! The state of this node's cleaner: the replicas that wait for a compaction pass, and the totals of past passes.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use parking_lot::Mutex;
use quorate_cluster_config::ReplicaId;
use quorate_raft::{PassReason, PassSummary};
use tokio::{sync::Notify, time::Instant};

/// The bounds of the delay after a failed pass. It doubles with each consecutive failure.
const RETRY_DELAY_MIN: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(120);

/// The totals of the compaction passes since the node started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CleanerTotals {
    /// The number of complete passes.
    pub passes: u64,
    /// The number of failed passes.
    pub failures: u64,
    /// The size of the batches that complete passes have replaced.
    pub read_bytes: u64,
    /// The size of their copies.
    pub written_bytes: u64,
    /// The number of records that complete passes have removed.
    pub removed_records: u64,
}

/// The way in which a pass has ended.
#[derive(Clone, Copy, Debug)]
pub(crate) enum PassEnd {
    Complete(PassSummary),
    Failed,
    /// It was interrupted, postponed or no longer due.
    Abandoned,
}

/// Invariant: no replica is both waiting and running.
#[derive(Debug, Default)]
struct Queue {
    /// The reason for each pass, and the time since which it has waited.
    waiting: BTreeMap<ReplicaId, (PassReason, Instant)>,
    running: BTreeSet<ReplicaId>,
    /// The last delay of each replica whose last pass has failed, and the end of that delay.
    delayed: BTreeMap<ReplicaId, (Duration, Instant)>,
    totals: CleanerTotals,
}

/// The queue of compaction passes.
#[derive(Debug, Default)]
pub struct Cleaner {
    queue: Mutex<Queue>,
    queued: Notify,
    pub(crate) check_requested: Notify,
}

impl Cleaner {
    /// The number of passes that run concurrently. They share `compaction.memory` and `compaction.bytes_per_second`.
    pub const PASSES_AT_ONCE: usize = 2;

    /// Makes the cleaner look for due passes now, instead of at its next interval.
    pub fn check_now(&self) {
        self.check_requested.notify_one();
    }

    /// Returns the totals since the node started.
    pub fn totals(&self) -> CleanerTotals {
        self.queue.lock().totals
    }

    /// Replaces the waiting passes by those that are due now. A replica that was already waiting keeps its position.
    pub(crate) fn set_due(&self, due: &BTreeMap<ReplicaId, PassReason>, now: Instant) {
        let Queue { waiting, running, delayed, .. } = &mut *self.queue.lock();
        delayed.retain(|replica, _| due.contains_key(replica));
        let can_start =
            |replica| !running.contains(replica) && delayed.get(replica).is_none_or(|(_, until)| *until <= now);
        let since = |replica| waiting.get(replica).map_or(now, |(_, since)| *since);
        let ready = due.iter().filter(|(replica, _)| can_start(*replica));
        *waiting = ready.map(|(replica, reason)| (*replica, (*reason, since(replica)))).collect();
        if !waiting.is_empty() {
            self.queued.notify_waiters();
        }
    }

    /// Waits for a due pass, and marks it as running until [`end`](Self::end) is called.
    pub(crate) async fn next(&self) -> ReplicaId {
        loop {
            let queued = self.queued.notified();
            match self.take() {
                Some(replica) => return replica,
                None => queued.await,
            }
        }
    }

    /// Takes the pass with the most urgent reason, and of several the one that has waited longest.
    fn take(&self) -> Option<ReplicaId> {
        let mut queue = self.queue.lock();
        let replica = *queue.waiting.iter().min_by_key(|(_, rank)| **rank)?.0;
        queue.waiting.remove(&replica);
        queue.running.insert(replica);
        Some(replica)
    }

    /// Records the end of a pass. The replica gets another one only after the next check.
    pub(crate) fn end(&self, replica: ReplicaId, end: PassEnd, now: Instant) {
        let Queue { running, delayed, totals, .. } = &mut *self.queue.lock();
        running.remove(&replica);
        match end {
            PassEnd::Complete(summary) => {
                delayed.remove(&replica);
                totals.passes += 1;
                totals.read_bytes += summary.read_bytes;
                totals.written_bytes += summary.written_bytes;
                totals.removed_records += summary.removed_records;
            }
            PassEnd::Failed => {
                let delay = delayed.get(&replica).map_or(RETRY_DELAY_MIN, |(last, _)| RETRY_DELAY_MAX.min(*last * 2));
                delayed.insert(replica, (delay, now + delay));
                totals.failures += 1;
            }
            PassEnd::Abandoned => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use PassReason::{DirtyRatio, Requested};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn check(cleaner: &Cleaner, due: &[(u64, PassReason)], now: Instant) {
        cleaner.set_due(&due.iter().map(|(replica, reason)| (ReplicaId(*replica), *reason)).collect(), now);
    }

    fn take_all(cleaner: &Cleaner) -> Vec<u64> {
        std::iter::from_fn(|| cleaner.take()).map(|replica| replica.0).collect()
    }

    #[test]
    fn the_most_urgent_pass_is_first_and_the_others_take_turns() {
        let cleaner = Cleaner::default();
        let now = Instant::now();
        check(&cleaner, &[(1, DirtyRatio), (2, DirtyRatio), (3, DirtyRatio), (5, DirtyRatio)], now);
        assert_eq!(cleaner.take(), Some(ReplicaId(1)));
        cleaner.end(ReplicaId(1), PassEnd::Abandoned, now);
        let due = [(1, DirtyRatio), (2, DirtyRatio), (3, DirtyRatio), (4, Requested)];
        check(&cleaner, &due, now + SECOND);
        assert_eq!(take_all(&cleaner), [4, 2, 3, 1]);
        check(&cleaner, &due, now + 2 * SECOND);
        assert_eq!(cleaner.take(), None, "all of them are running");
    }

    #[test]
    fn the_delay_after_failures_doubles_up_to_a_limit() {
        let cleaner = Cleaner::default();
        let began = Instant::now();
        let fails_at = |second: &u32| {
            let now = began + *second * SECOND;
            check(&cleaner, &[(1, Requested)], now);
            cleaner.take().map(|replica| cleaner.end(replica, PassEnd::Failed, now)).is_some()
        };
        assert_eq!((0..400).filter(fails_at).collect::<Vec<_>>(), [0, 1, 3, 7, 15, 31, 63, 127, 247, 367]);
        assert_eq!(cleaner.totals(), CleanerTotals { failures: 10, ..CleanerTotals::default() });
    }
}
