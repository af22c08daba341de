//! Derives the fitness of a node from evidence. The time is an argument.

use std::{collections::BTreeMap, time::Duration};

use quorate_cluster_config::NodeId;
use tokio::time::Instant;

use crate::peers::{Fitness, Vitals};

/// The time for which a disk operation may be in progress.
pub(super) const STALLED_AFTER: Duration = Duration::from_secs(5);
/// A node is slow only if it is this many times slower than the others, and slower than these limits.
const SLOW_FACTOR: u32 = 5;
const SLOW_ROUND_TRIP: Duration = Duration::from_millis(100);
const SLOW_SYNC: Duration = Duration::from_millis(250);
/// The time without a fault after which a node counts as fit again. It doubles with each relapse.
const PROBATION: Duration = Duration::from_secs(30);
const PROBATION_MAX: Duration = Duration::from_secs(15 * 60);
/// The time that a node needs to notice its full disk, and the others to learn of it.
pub(super) const FULL_DISK_REPORT_DELAY: Duration = Duration::from_secs(3);

/// The current signs of faults, each with its description.
pub(super) type Evidence = BTreeMap<Fitness, String>;

/// Returns the time for which a sign must last. That of `Slow` exceeds the window of the measurements, so one burst is
/// not enough.
fn onset(fitness: Fitness) -> Duration {
    Duration::from_secs(match fitness {
        Fitness::Slow => 15,
        Fitness::Partitioned => 5,
        Fitness::Failed => 2,
        _ => 0,
    })
}

/// The fitness of a node, and what it takes to change it.
#[derive(Debug)]
pub(super) struct Verdict {
    pub(super) fitness: Fitness,
    pub(super) cause: String,
    pub(super) since: Instant,
    first_seen: BTreeMap<Fitness, Instant>,
    probation: Duration,
    /// The first time that the disk was full since the node was last fit.
    filled_at: Option<Instant>,
}

impl Verdict {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            fitness: Fitness::Fit,
            cause: String::new(),
            since: now,
            first_seen: BTreeMap::new(),
            probation: Duration::ZERO,
            filled_at: None,
        }
    }

    pub(super) fn update(&mut self, mut evidence: Evidence, now: Instant) {
        self.first_seen.retain(|fitness, _| evidence.contains_key(fitness));
        evidence.retain(|fitness, _| now >= *self.first_seen.entry(*fitness).or_insert(now) + onset(*fitness));
        #[cfg(feature = "planted-bugs")]
        if quorate_planted_bugs::PlantedBug::NoProbation.is_planted() {
            self.probation = Duration::ZERO;
        }
        let (fitness, cause) = match evidence.pop_last() {
            Some(worst) => worst,
            None if self.fitness.is_unfit() => {
                let was = self.fitness.name();
                let seconds = self.probation.as_secs();
                (Fitness::Recovering, format!("it was {was}, and regains leadership after {seconds} s without a fault"))
            }
            None if self.fitness == Fitness::Recovering && now < self.since + self.probation => return,
            None => (Fitness::Fit, String::new()),
        };
        if self.fitness == Fitness::Fit && fitness.is_unfit() {
            let is_relapse = now < self.since + PROBATION_MAX;
            self.probation = if is_relapse { (2 * self.probation).clamp(PROBATION, PROBATION_MAX) } else { PROBATION };
        }
        match fitness {
            Fitness::Fit => self.filled_at = None,
            Fitness::Full => self.filled_at = self.filled_at.or(Some(now)),
            _ => {}
        }
        if fitness != self.fitness {
            self.fitness = fitness;
            self.cause = cause;
            self.since = now;
        }
    }

    /// Returns true if the disk is full, but the other nodes may not have reported yet that theirs are too.
    pub(super) fn has_just_filled_up(&self, now: Instant, report_delay: Duration) -> bool {
        self.fitness == Fitness::Full && self.filled_at.is_some_and(|at| now < at + report_delay)
    }
}

/// Describes how node `us` is far slower than most of the others, if it is. Nodes that are all slow have no such
/// result. `usual` returns the round trip that the distance of another node explains.
pub(super) fn slowness(
    us: NodeId,
    own: &Vitals,
    others: &BTreeMap<NodeId, Vitals>,
    usual: impl Fn(NodeId) -> Duration,
) -> Option<&'static str> {
    let holds_for_most = |holds: &dyn Fn(NodeId, &Vitals) -> bool| {
        let up = || others.iter().filter(|(_, vitals)| vitals.fitness != Fitness::Down);
        // An older build reports no measurements.
        2 * up().filter(|(node, vitals)| !vitals.round_trips.is_empty() && holds(**node, vitals)).count() > up().count()
    };
    let responds_slowly = |node, peer: &Vitals| {
        let ours = peer.round_trips.get(&us).max(own.round_trips.get(&node));
        let mut others: Vec<_> = peer.round_trips.iter().filter(|(to, _)| **to != us).map(|(_, time)| *time).collect();
        others.sort_unstable();
        // Not the best: among many busy nodes, one is always lucky.
        let median = others.get(others.len().saturating_sub(1) / 2);
        // Jitter adds to a long round trip as it does to the short ones.
        let excess = ours.map(|ours| ours.saturating_sub(usual(node)));
        excess
            .zip(median)
            .is_some_and(|(excess, median)| excess > SLOW_ROUND_TRIP.max(median.saturating_mul(SLOW_FACTOR)))
    };
    if holds_for_most(&responds_slowly) {
        return Some("it responds far more slowly than the other nodes");
    }
    let syncs_slowly = |_, peer: &Vitals| own.disk_delay > SLOW_SYNC.max(peer.disk_delay.saturating_mul(SLOW_FACTOR));
    holds_for_most(&syncs_slowly).then_some("its disk syncs far more slowly than those of the other nodes")
}

/// Returns true if a node whose storage does not work can leave its work to this peer. If all disks are overloaded,
/// none is far better.
pub(super) fn can_rely_on(own: &Vitals, peer: &Vitals) -> bool {
    // An older build reports no measurements, so its disk may be stalled as well.
    let is_unknown = own.fitness == Fitness::Stalled && peer.round_trips.is_empty();
    let delay = if is_unknown { STALLED_AFTER } else { peer.disk_delay };
    peer.fitness < Fitness::Stalled && !peer.is_withdrawn && delay <= own.disk_delay.max(STALLED_AFTER) / SLOW_FACTOR
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_fast_node_does_not_make_the_busy_ones_slow() {
        let is_slow = |round_trip_ms: fn(u64) -> u64| {
            let vitals = |of: u64| {
                let others = (1..=9).filter(|to| *to != of);
                let time = |to| (NodeId(to), Duration::from_millis(round_trip_ms(to)));
                Vitals { round_trips: others.map(time).collect(), ..Vitals::default() }
            };
            let others = (2..=9).map(|node| (NodeId(node), vitals(node))).collect();
            slowness(NodeId(1), &vitals(1), &others, |_| Duration::ZERO).is_some()
        };
        assert!(is_slow(|node| if node == 1 { 600 } else { 20 }));
        assert!(!is_slow(|node| [600, 200, 200, 200, 200, 200, 200, 20, 20][node as usize - 1]));
    }
}
