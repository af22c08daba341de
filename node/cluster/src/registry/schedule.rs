//! Which replicas a loop has to look at: those that have changed, and a few of the others.
//!
//! With thousands of idle partitions, questions to each of them at every tick would take most of a node's processor time. So the
//! replicas note their changes ([`Changes`](quorate_raft::Changes)). *No loop relies on that alone:* each replica also has its turn
//! once in [`ROUND`], so a change that was not noted costs time and nothing else.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use quorate_cluster_config::ReplicaId;
use quorate_raft::Watcher;

use super::Replicas;

/// How long it takes until each replica has had its turn.
const ROUND: Duration = Duration::from_secs(30);

/// Turns that are spread evenly over a period.
#[derive(Debug)]
pub(crate) struct Turns {
    period: Duration,
    before: Option<Instant>,
    /// The part of a turn that is left over from the last call.
    begun: f64,
    next: usize,
}

impl Turns {
    pub(crate) fn new(period: Duration) -> Self {
        Self { period, before: None, begun: 0.0, next: 0 }
    }

    /// The positions, of `count`, whose turn has come since the last call; each of them once at most.
    pub(crate) fn take(&mut self, count: usize, now: Instant) -> impl Iterator<Item = usize> + use<> {
        let elapsed = self.before.replace(now).map_or(Duration::ZERO, |before| now.duration_since(before));
        let due = self.begun + count as f64 * elapsed.as_secs_f64() / self.period.as_secs_f64();
        self.begun = due.fract();
        let (from, due) = (self.next, (due as usize).min(count));
        self.next = (from + due) % count.max(1);
        (from..from + due).map(move |at| at % count)
    }
}

/// The replicas that a loop has to look at.
#[derive(Debug)]
pub(crate) struct Looks {
    /// Those that have changed.
    pub(crate) changed: BTreeSet<ReplicaId>,
    /// Those whose turn it is.
    pub(crate) others: Vec<ReplicaId>,
}

impl Looks {
    /// All of them.
    pub(crate) fn all(self) -> BTreeSet<ReplicaId> {
        let Self { mut changed, others } = self;
        changed.extend(others);
        changed
    }
}

/// What one loop has seen so far.
#[derive(Debug)]
pub(crate) struct Due {
    watcher: Watcher,
    turns: Turns,
    /// [`LogEngine::troubles`](quorate_log_engine::LogEngine::troubles) at the last look.
    troubles: u64,
}

impl Due {
    pub(crate) fn new(watcher: Watcher) -> Self {
        Self { watcher, turns: Turns::new(ROUND), troubles: 0 }
    }

    /// The replicas to look at now; some of them may be gone.
    pub(crate) fn take(&mut self, replicas: &Replicas, now: Instant) -> Looks {
        let environment = replicas.environment();
        let troubles = environment.engine.troubles();
        let changed = environment.changes.take(self.watcher);
        let running = replicas.all_running();
        let turns = self.turns.take(running.len(), now);
        let id = |at: usize| running[at].raft().id();
        let others = match std::mem::replace(&mut self.troubles, troubles) == troubles {
            true => turns.map(id).collect(),
            // A log has failed or was found damaged. Logs do not say which one it was.
            false => (0..running.len()).map(id).collect(),
        };
        Looks { changed, others }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_has_its_turn_once_in_a_period() {
        let (mut turns, began) = (Turns::new(ROUND), Instant::now());
        assert_eq!(turns.take(1_000, began).count(), 0);
        let mut looks = vec![0; 1_000];
        for tick in 1..=40 {
            let due: Vec<usize> = turns.take(1_000, began + tick * ROUND / 40).collect();
            assert!((24..=26).contains(&due.len()), "{}", due.len());
            due.into_iter().for_each(|at| looks[at] += 1);
        }
        assert!(looks.iter().filter(|looks| **looks == 1).count() >= 999, "but for a rounded one");
        assert_eq!(turns.take(3, began + 10 * ROUND).collect::<BTreeSet<_>>().len(), 3, "after a long pause once, too");
        assert_eq!(turns.take(0, began + 20 * ROUND).count(), 0);
    }
}
