//! Chooses the polls that also ask for the offsets of partitions without a replica on this node. Pure.
//!
//! These offsets only serve reports, and their number grows with the whole cluster. All nodes are asked at the same
//! time, so that the replicas of a partition can be compared. The pause after such a round follows the number of
//! statuses that it brought.

use std::{collections::BTreeSet, time::Duration};

use quorate_cluster_config::NodeId;
use tokio::time::Instant;

/// The pause for each status, which allows 20,000 per second.
const PAUSE_PER_STATUS: Duration = Duration::from_micros(50);
/// The time without pauses after a node has sent offsets out of turn. The others' would seem to lag behind them.
const UNPAUSED_FOR: Duration = Duration::from_secs(2);

/// The schedule of one node.
#[derive(Debug)]
pub(crate) struct OffsetRounds {
    next: Instant,
    unpaused_until: Instant,
    /// The nodes that are still to be asked in this round.
    due: BTreeSet<NodeId>,
    /// The nodes whose last such poll has failed.
    missed: BTreeSet<NodeId>,
}

impl OffsetRounds {
    pub(crate) fn new(now: Instant) -> Self {
        Self { next: now, unpaused_until: now, due: BTreeSet::new(), missed: BTreeSet::new() }
    }

    /// Returns true if rounds must follow each other without a pause.
    pub(crate) fn is_urgent(&self, now: Instant) -> bool {
        now < self.unpaused_until
    }

    /// Starts a round among these nodes, unless it has to pause.
    pub(crate) fn tick(&mut self, nodes: &[NodeId], now: Instant) {
        if now >= self.next || self.is_urgent(now) {
            self.next = now;
            self.due = nodes.iter().copied().collect();
            self.missed.retain(|node| nodes.contains(node));
        }
    }

    /// Returns true if the poll that is being sent to this node asks for offsets.
    pub(crate) fn take(&mut self, node: NodeId) -> bool {
        self.due.remove(&node) || self.missed.contains(&node)
    }

    /// Records the result of such a poll: the number of statuses, or `None` if it has failed.
    pub(crate) fn record(&mut self, node: NodeId, statuses: Option<usize>, now: Instant) {
        match statuses {
            Some(_) if self.missed.remove(&node) => self.record_out_of_turn(now),
            Some(count) => self.next += PAUSE_PER_STATUS * u32::try_from(count).unwrap_or(u32::MAX),
            None => _ = self.missed.insert(node),
        }
    }

    /// Records that a node has sent all its offsets, whether or not a round was in progress.
    pub(crate) fn record_out_of_turn(&mut self, now: Instant) {
        self.unpaused_until = now + UNPAUSED_FOR;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the ticks, out of eight in four seconds, at which a node is asked for offsets.
    fn asked(statuses: Option<usize>, has_older_build: bool) -> Vec<u32> {
        let began = Instant::now();
        let mut rounds = OffsetRounds::new(began);
        let is_asked = |tick: &u32| {
            let now = began + Duration::from_millis(500) * *tick;
            rounds.tick(&[NodeId(1), NodeId(2)], now);
            if has_older_build {
                rounds.record_out_of_turn(now);
            }
            if rounds.take(NodeId(2)) {
                rounds.record(NodeId(2), Some(10_000), now);
            }
            rounds.take(NodeId(1)).then(|| rounds.record(NodeId(1), statuses, now)).is_some()
        };
        (0..8).filter(is_asked).collect()
    }

    #[test]
    fn only_large_rounds_are_followed_by_a_pause() {
        let all = Vec::from_iter(0..8);
        assert_eq!(asked(Some(0), false), all);
        assert_eq!(asked(Some(20_000), false), [0, 3, 6]);
        assert_eq!(asked(Some(20_000), true), all);
        assert_eq!(asked(None, false), all);
    }

    #[test]
    fn a_node_that_responds_late_ends_the_pause_and_one_that_is_down_does_not() {
        let now = Instant::now();
        let mut rounds = OffsetRounds::new(now);
        rounds.record(NodeId(1), Some(100_000), now);
        for (statuses, has_round) in [(None, false), (None, false), (Some(100_000), true)] {
            rounds.record(NodeId(2), statuses, now);
            rounds.tick(&[NodeId(1), NodeId(2)], now);
            assert_eq!([1, 2].map(|node| rounds.take(NodeId(node))), [has_round, true]);
        }
    }
}
