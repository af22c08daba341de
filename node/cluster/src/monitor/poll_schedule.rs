//! Chooses when to poll the nodes that the failure detector does not watch. Pure.
//!
//! They are all polled at the same time, every few seconds. In between, a node whose state has changed polls them once
//! and says so, which makes them poll it.

use std::collections::BTreeSet;

use quorate_cluster_config::NodeId;
use quorate_protocol::Condition;

use crate::peers::Fitness;

/// The number of ticks from one poll of all nodes to the next.
const TICKS_PER_FULL_ROUND: u32 = 8;

/// The part of a node's status and report that all other nodes must learn soon.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct News {
    /// The version of the last change of a replica's state.
    pub(crate) state_version: u64,
    pub(crate) fitness: Fitness,
    pub(crate) conditions: Vec<Condition>,
}

/// The schedule of one node.
#[derive(Debug, Default)]
pub(crate) struct PollSchedule {
    ticks: u32,
    news: News,
    /// The nodes that have been polled since the last change.
    told: BTreeSet<NodeId>,
}

impl PollSchedule {
    /// Counts a tick, and returns true if all nodes are due.
    pub(crate) fn tick(&mut self, news: News) -> bool {
        if self.news != news {
            self.news = news;
            self.told.clear();
        }
        self.ticks = (self.ticks + 1) % TICKS_PER_FULL_ROUND;
        self.ticks == 0
    }

    /// Returns true once after each change. The node must then be polled.
    pub(crate) fn take_news_for(&mut self, node: NodeId) -> bool {
        self.told.insert(node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_due_in_full_rounds_and_once_after_each_change() {
        let mut schedule = PollSchedule::default();
        let is_due = |tick: &u64| {
            let is_full_round = schedule.tick(News { state_version: tick / 10, ..News::default() });
            schedule.take_news_for(NodeId(2)) || is_full_round
        };
        assert_eq!(Vec::from_iter((1..20).filter(is_due)), [1, 8, 10, 16]);
    }
}
