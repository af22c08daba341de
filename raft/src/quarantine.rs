//! Quarantine of a replica whose log is damaged but whose last entries and vote are intact. It votes and appends as
//! usual, but leaves leadership to replicas that can serve the damaged records. `repair` fetches those from its
//! peers.

use std::sync::atomic::Ordering::{AcqRel, Release};

use openraft::{ServerState, async_runtime::watch::WatchReceiver};
use quorate_cluster_config::ReplicaId;

use crate::{leadership::successor, replica::RaftReplica, status::Role};

impl RaftReplica {
    /// Stops the election timer of a replica with a damaged log. It becomes eligible again once the log is repaired.
    /// Until then it rejects leadership transfers to itself. A leader with timers transfers leadership; for the others
    /// the node does, which knows the intact replicas.
    ///
    /// A sole voter continues to lead, because no other replica has its records.
    pub(crate) fn heed_damage(&self) {
        let damage = self.store().damage();
        let Some(damage) = damage else {
            if self.damaged().swap(false, AcqRel) {
                tracing::info!(
                    replica = %self.id(),
                    "the log of this replica has been repaired: it is eligible for leadership again"
                );
                self.raft().runtime_config().elect(self.has_timers());
            }
            return;
        };
        self.damaged().store(true, Release);
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        let voters: Vec<ReplicaId> = metrics.membership_config.membership().voter_ids().collect();
        self.raft().runtime_config().elect(self.has_timers() && voters == [self.id()]);
        let matched = metrics.replication.as_ref();
        // A leader whose transfer failed in this term waits for the others to elect a new one.
        let leads =
            metrics.state == ServerState::Leader && self.role_in(metrics.state, metrics.current_term) == Role::Leader;
        let matched = matched.filter(|_| leads && self.has_timers());
        let others = voters.iter().filter(|voter| **voter != self.id());
        let found = matched.and_then(|matched| successor(others, matched, metrics.local_committed));
        let Some((to, _)) = found else { return };
        tracing::warn!(replica = %self.id(), %to, damage, "the log of this leader is damaged: transferring leadership");
        self.start_transfer(to);
    }
}
