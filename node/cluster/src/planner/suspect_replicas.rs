//! Replaces replicas whose logs are suspect with new ones on the same node. The metadata leader does so after a delay,
//! at a limited rate, and not if many replicas of a node are suspect at the same time.
//!
//! New replicas of a reassignment that cannot be used are handled in `failed_moves.rs`.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate_cluster_config::{NodeId, PartitionId, ReplicaId, limits};
use quorate_metadata::{Change, MetadataCommand, MetadataState};
use tokio::time::Instant;

use crate::JoinedNode;

/// The delay before a replica with a suspect log is replaced.
const REPLACE_AFTER: Duration = Duration::from_secs(10);
/// The minimum interval between replacements of a partition's replica on the same node.
const REPLACED_AGAIN_AFTER: Duration = Duration::from_secs(3600);
/// No replica of a node is replaced if more than [`SUSPECTS_MAX`] of them are suspect, and these are more than one in
/// [`SUSPECT_SHARE_MAX`] of all its replicas.
const SUSPECTS_MAX: usize = 3;
const SUSPECT_SHARE_MAX: usize = 10;

/// The replicas whose logs are suspect.
#[derive(Debug, Default)]
pub(crate) struct SuspectReplicas {
    since: BTreeMap<ReplicaId, Instant>,
    /// The time of each last replacement. A disk that damages every new replica must not fill up with them.
    replaced: BTreeMap<(NodeId, PartitionId), Instant>,
    /// The nodes with too many suspect replicas to replace any, for which a warning was logged.
    held: BTreeSet<NodeId>,
}

impl SuspectReplicas {
    /// Returns the command that replaces replicas that have been suspect for a while, if another replica leads the
    /// partition.
    pub(crate) fn replacements(&mut self, joined: &JoinedNode, state: &MetadataState) -> Option<MetadataCommand> {
        let view = joined.view();
        let doubted = view.failed().filter(|(_, status)| status.in_doubt);
        let doubted = Vec::from_iter(doubted.map(|(node, status)| (node, status.partition, status.replica)));
        self.since.retain(|known, _| doubted.iter().any(|(_, _, replica)| replica == known));
        self.replaced.retain(|_, at| at.elapsed() < REPLACED_AGAIN_AFTER);
        let mut changes = Vec::new();
        for (node, partition, replica) in &doubted {
            if self.since.entry(*replica).or_insert_with(Instant::now).elapsed() < REPLACE_AFTER {
                continue;
            }
            let of_node = doubted.iter().filter(|(other, _, _)| other == node).count();
            let all = state.replicas_of(*node);
            let is_held = of_node > SUSPECTS_MAX && of_node * SUSPECT_SHARE_MAX > all;
            if !is_held {
                self.held.remove(node);
            } else if self.held.insert(*node) {
                // Its disk is probably not mounted, or it runs the wrong build. New replicas do not help then.
                tracing::warn!(%node, of_node, all, "not replacing the suspect replicas of a node because there are \
                     too many; check that its disk is mounted and that it runs the correct build, then restart or \
                     remove the node");
            }
            if is_held || state.move_of(*partition).is_some() {
                continue;
            }
            let is_placed = state.places(*partition, *replica);
            let stays = state.node(*node).is_some_and(|row| row.leaving.is_none());
            let is_led = joined.reported_leader(*partition).is_some_and(|leader| leader != *node)
                || joined.replicas.leads(*partition);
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
