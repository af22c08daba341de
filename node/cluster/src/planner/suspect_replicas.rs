//! Replaces replicas whose logs are in doubt by new ones on the same node. The metadata leader does so not too soon, not too often,
//! and not if many replicas of a node are in doubt at once.
//!
//! Not here: new replicas of a move that cannot be used (`arrivals.rs`).

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate_cluster_config::{NodeId, PartitionId, ReplicaId, limits};
use quorate_metadata::{Change, MetadataCommand, MetadataState};
use tokio::time::Instant;

use crate::Member;

/// A replica whose log is in doubt is replaced after so long.
const REPLACE_AFTER: Duration = Duration::from_secs(10);
/// How long a partition's replica on a node is not replaced again.
const REPLACED_AGAIN_AFTER: Duration = Duration::from_secs(3600);
/// None is replaced if more than [`DOUBTED_MAX`] replicas of a node are in doubt, and more than one in [`DOUBTED_SHARE_MAX`] of all
/// it has.
const DOUBTED_MAX: usize = 3;
const DOUBTED_SHARE_MAX: usize = 10;

/// The replicas whose logs are in doubt.
#[derive(Debug, Default)]
pub(crate) struct Doubts {
    since: BTreeMap<ReplicaId, Instant>,
    /// When a replica was last replaced. A disk that damages each new replica must not fill up with them.
    replaced: BTreeMap<(NodeId, PartitionId), Instant>,
    /// The nodes with too many replicas in doubt to replace any, which was logged.
    held: BTreeSet<NodeId>,
}

impl Doubts {
    /// The command that replaces replicas which have been in doubt for a while, if the partition has another replica that leads.
    pub(crate) fn replacements(&mut self, member: &Member, state: &MetadataState) -> Option<MetadataCommand> {
        let statuses = member.peer_statuses.up();
        let of_others = statuses.iter().flat_map(|status| {
            let doubted = status.replicas.iter().filter(|replica| replica.in_doubt);
            doubted.map(|replica| (status.node, replica.partition, replica.replica))
        });
        let ours = member.replicas.in_doubt().into_iter();
        let ours = ours.map(|(partition, replica)| (member.identity.node, partition, replica));
        let doubted: Vec<(NodeId, PartitionId, ReplicaId)> = of_others.chain(ours).collect();
        self.since.retain(|known, _| doubted.iter().any(|(_, _, replica)| replica == known));
        self.replaced.retain(|_, at| at.elapsed() < REPLACED_AGAIN_AFTER);
        let mut changes = Vec::new();
        for (node, partition, replica) in &doubted {
            if self.since.entry(*replica).or_insert_with(Instant::now).elapsed() < REPLACE_AFTER {
                continue;
            }
            let of_node = doubted.iter().filter(|(other, _, _)| other == node).count();
            let all = state.replicas_of(*node);
            let is_held = of_node > DOUBTED_MAX && of_node * DOUBTED_SHARE_MAX > all;
            if !is_held {
                self.held.remove(node);
            } else if self.held.insert(*node) {
                // Its disk is probably not mounted, or it runs the wrong build. New replicas do not help then.
                tracing::warn!(%node, of_node, all, "many replicas of a node are in doubt at once; is its disk mounted, is it the right build? They are not replaced: restart the node or remove it");
            }
            if is_held || state.move_of(*partition).is_some() {
                continue;
            }
            let is_placed = state.places(*partition, *replica);
            let stays = state.node(*node).is_some_and(|row| row.leaving.is_none());
            let is_led = member.peer_statuses.leader(*partition).node.is_some_and(|leader| leader != *node)
                || member.replicas.leads(*partition);
            if is_placed && stays && is_led && !self.replaced.contains_key(&(*node, *partition)) {
                changes.push(Change { partition: *partition, add: Some(*node), drop: Some(*node) });
            }
        }
        changes.truncate(limits::MOVES_PER_COMMAND_MAX.saturating_sub(state.moves().count()));
        let now = Instant::now();
        self.replaced.extend(changes.iter().filter_map(|change| Some(((change.drop?, change.partition), now))));
        (!changes.is_empty()).then_some(MetadataCommand::StartMoves { changes })
    }
}
