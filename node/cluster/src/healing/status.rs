//! The status of self-healing, as operators see it.

use std::time::Duration;

use quorate_protocol::{HealingStatus, NodeHealing};
use quorate_raft::WallClock;

use super::holds::WHILE_PAUSED;
use crate::{
    JoinedNode,
    peers::{Fitness, Vitals},
};

impl JoinedNode {
    /// Returns the fitness of the nodes, and what the cluster does about it.
    pub fn healing_status(&self) -> HealingStatus {
        let state = self.metadata.state();
        let all = self.vitals();
        let mut status = HealingStatus::default();
        let left_ms = state.healing().paused_until_ms.map(|until_ms| until_ms.saturating_sub(self.clock.now_ms()));
        status.paused_for = left_ms.and_then(|left_ms| u64::try_from(left_ms).ok()).map(Duration::from_millis);
        let dead = Vitals { fitness: Fitness::Down, cause: "it was declared dead".to_owned(), ..Vitals::default() };
        for node in state.nodes().map(|row| row.id) {
            let vitals = all.get(&node).unwrap_or(&dead);
            let actions = all.values().flat_map(|vitals| &vitals.actions).filter(|(about, _)| *about == node);
            let mut actions: Vec<&str> = actions.map(|(_, action)| action.as_str()).collect();
            actions.dedup();
            // The actions may have been reported just before the pause ended.
            actions.retain(|action| status.paused_for.is_some() || !action.ends_with(WHILE_PAUSED));
            if actions.is_empty() && state.healing().rebuilds.contains_key(&node) {
                actions.push("it gets no replicas until it has worked for a while");
            }
            let mut healing = NodeHealing::new(node, vitals.fitness.name(), vitals.cause.clone(), vitals.duration);
            healing.action = (!actions.is_empty()).then(|| actions.join("; "));
            status.nodes.extend((vitals.fitness != Fitness::Fit || healing.action.is_some()).then_some(healing));
        }
        status
    }
}
