//! Detects removals of dead nodes that need an operator, because some partitions have no replica elsewhere.
//!
//! The metadata leader reports them as one of its conditions.

use quorate_cluster_config::NodeId;
use quorate_metadata::{Leaving, MetadataState, TopicRow};
use quorate_protocol::Condition;
use quorate_raft::Role;

use crate::JoinedNode;

/// Returns the condition that the metadata leader reports if a removal is blocked.
pub(crate) fn condition(joined: &JoinedNode) -> Option<Condition> {
    let leads = joined.metadata.raft().status().role == Role::Leader;
    leads.then(|| waits(&joined.metadata.state())).flatten()
}

fn waits(state: &MetadataState) -> Option<Condition> {
    let is_dead = |node: NodeId| state.node(node).is_some_and(|row| row.leaving == Some(Leaving::Dead));
    let mut dead = state.nodes().filter(|row| row.leaving == Some(Leaving::Dead)).map(|row| row.id);
    let is_lost = |topic: &&TopicRow, node: NodeId| {
        let mut partitions = topic.partitions.iter();
        partitions.any(|placed| {
            placed.iter().any(|placed| placed.node == node) && placed.iter().all(|placed| is_dead(placed.node))
        })
    };
    dead.find_map(|node| {
        let topic = &state.topics().find(|topic| is_lost(topic, node))?.name;
        let message = format!(
            "it was declared dead, but partitions of {topic} have no other replica, so its removal is blocked: their \
             records would be lost with it; if the node can be restarted, keep it (`quorate node remove {node} \
             --cancel`), otherwise delete the topic, which also deletes the records of its other partitions"
        );
        Some(Condition { node, kind: "removal_waits".to_owned(), unhealthy: true, message })
    })
}
