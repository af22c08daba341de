//! Selects the replicas that a background task must check: those that have changed, and a few of the others.
//!
//! With thousands of idle partitions, polling each one at every tick would use most of a node's CPU time. Replicas
//! therefore report their changes ([`Changes`](quorate_raft::Changes)). *No task relies on that alone:* each replica is
//! also checked in turn, so an unreported change only causes a delay.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use quorate_cluster_config::ReplicaId;
use quorate_raft::Watcher;

use super::Replicas;

/// The period in which every replica is checked once. With more replicas than [`CHECKS_PER_ROUND_MAX`], that takes
/// longer.
const ROUND: Duration = Duration::from_secs(30);
pub(crate) const CHECKS_PER_ROUND_MAX: usize = 1_000;

/// A round-robin schedule that spreads the replicas evenly over a period.
#[derive(Debug)]
pub(crate) struct RoundRobin {
    period: Duration,
    /// The maximum number of items per period.
    items_max: usize,
    before: Option<Instant>,
    /// The fraction of an item carried over from the last call.
    remainder: f64,
    /// The replicas that are left in this round, the next one last.
    left: Vec<ReplicaId>,
}

impl RoundRobin {
    pub(crate) fn new(period: Duration, items_max: usize) -> Self {
        Self { period, items_max, before: None, remainder: 0.0, left: Vec::new() }
    }

    /// Returns the replicas that have become due since the last call. Some of them may have been removed.
    pub(crate) fn take(&mut self, replicas: &Replicas, now: Instant) -> Vec<ReplicaId> {
        self.take_of(replicas.count(), || replicas.ids(), now)
    }

    /// `all` is called only when a round begins.
    fn take_of(&mut self, count: usize, all: impl FnOnce() -> Vec<ReplicaId>, now: Instant) -> Vec<ReplicaId> {
        let elapsed = self.before.replace(now).map_or(Duration::ZERO, |before| now.duration_since(before));
        let due = self.remainder + count.min(self.items_max) as f64 * elapsed.as_secs_f64() / self.period.as_secs_f64();
        self.remainder = due.fract();
        let due = (due as usize).min(count);
        // After many removals, the others would wait for turns that serve no replica.
        if self.left.len() > 2 * count {
            self.left.clear();
        }
        if self.left.len() < due {
            self.left.splice(..0, all().into_iter().rev());
        }
        self.left.split_off(self.left.len().saturating_sub(due))
    }
}

/// The replicas that a task must check.
#[derive(Debug)]
pub(crate) struct DueReplicas {
    /// The replicas that have changed.
    pub(crate) changed: BTreeSet<ReplicaId>,
    /// The replicas that are due for their periodic check.
    pub(crate) others: Vec<ReplicaId>,
}

impl DueReplicas {
    /// Returns both sets combined.
    pub(crate) fn all(self) -> BTreeSet<ReplicaId> {
        let Self { mut changed, others } = self;
        changed.extend(others);
        changed
    }
}

/// The check schedule of one task.
#[derive(Debug)]
pub(crate) struct Due {
    watcher: Watcher,
    turns: RoundRobin,
    /// [`LogEngine::troubles`](quorate_log_engine::LogEngine::troubles) at the last check.
    troubles: u64,
}

impl Due {
    pub(crate) fn new(watcher: Watcher) -> Self {
        // What holds back a purge may end without a change of the replica.
        let checks_max = if watcher == Watcher::Upkeep { usize::MAX } else { CHECKS_PER_ROUND_MAX };
        Self { watcher, turns: RoundRobin::new(ROUND, checks_max), troubles: 0 }
    }

    /// Returns the replicas to check now. Some of them may have been removed.
    pub(crate) fn take(&mut self, replicas: &Replicas, now: Instant) -> DueReplicas {
        let environment = replicas.environment();
        let troubles = environment.engine.troubles();
        let changed = environment.changes.take(self.watcher);
        let turns = self.turns.take(replicas, now);
        let others = match std::mem::replace(&mut self.troubles, troubles) == troubles {
            true => turns,
            // A log has failed or was found damaged. The engine does not report which one.
            false => replicas.ids(),
        };
        DueReplicas { changed, others }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_has_its_turn_once_in_a_period() {
        let mut turns = RoundRobin::new(ROUND, CHECKS_PER_ROUND_MAX);
        let began = Instant::now();
        let mut take = |count: usize, now| turns.take_of(count, || (0..count as u64).map(ReplicaId).collect(), now);
        assert_eq!(take(1_000, began), []);
        let mut looks = vec![0; 1_000];
        for tick in 1..=40 {
            let due = take(1_000, began + tick * ROUND / 40);
            assert!((24..=26).contains(&due.len()), "{}", due.len());
            due.into_iter().for_each(|replica| looks[replica.0 as usize] += 1);
        }
        assert!(looks.iter().filter(|looks| **looks == 1).count() >= 999, "except one lost to rounding");
        assert_eq!(take(3, began + 10 * ROUND).len(), 3, "one round, even after a long pause");
        assert_eq!(take(0, began + 20 * ROUND), []);
        assert_eq!(take(100_000, began + 21 * ROUND).len(), CHECKS_PER_ROUND_MAX);
        assert_eq!(take(2, began + 22 * ROUND), [ReplicaId(1), ReplicaId(0)], "the others were removed");
    }
}
