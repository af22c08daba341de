//! Reads from a follower in the client's rack.
//!
//! The leader sends a client to a follower, and that follower keeps serving it, under the same rule: the follower is in
//! sync with the leader. Each decides from its own replica and the last statuses of the other nodes.

use quorate_cluster_config::{NodeId, PartitionId};
use quorate_metadata::Assignment;
use quorate_node_cluster::{ClusterView, JoinedNode, peers::ReplicaStatus};
use quorate_protocol::ReplicaRole;

/// The replicas as this node sees them, for one request of a client in a rack.
#[derive(Debug)]
pub struct RackView {
    us: NodeId,
    view: ClusterView,
    /// The nodes in the rack that the client can reach, except those that are about to stop.
    nearby: Vec<NodeId>,
}

/// The state of a follower on this node that may serve a client in its rack.
#[derive(Clone, Copy, Debug)]
pub struct LocalFollower {
    /// The node of the leader, if this node can reach it.
    pub leader: Option<NodeId>,
    /// The Raft term of the follower.
    pub term: u64,
    /// The end of its log, including records that it does not know to be committed.
    pub log_end_offset: u64,
    /// True if it is keeping up with the leader.
    pub is_in_sync: bool,
}

impl RackView {
    /// Returns `None` if the rack has no node that could serve the client.
    pub fn new(joined: &JoinedNode, rack: &str, is_reachable: impl Fn(NodeId) -> bool) -> Option<Self> {
        let state = joined.metadata.state();
        let in_rack = state.nodes().filter(|node| node.place.rack.as_ref().is_some_and(|own| own.as_str() == rack));
        let staying = in_rack.filter(|node| !node.drained && node.leaving.is_none()).map(|node| node.id);
        let nearby: Vec<NodeId> = staying.filter(|node| is_reachable(*node)).collect();
        (!nearby.is_empty()).then(|| Self::of(joined, nearby))
    }

    /// Returns the view for a client that reads this node's own replicas, in whichever rack.
    pub fn of_this_node(joined: &JoinedNode) -> Self {
        Self::of(joined, vec![joined.identity.node])
    }

    fn of(joined: &JoinedNode, nearby: Vec<NodeId>) -> Self {
        // A follower counts as in sync only if it learns soon what is committed.
        joined.record_follower_read();
        Self { us: joined.identity.node, view: joined.view(), nearby }
    }

    /// Returns the follower from which the client should read at `offset`, instead of the leader on this node.
    #[must_use]
    pub fn preferred_follower(&self, id: PartitionId, offset: u64) -> Option<NodeId> {
        if self.nearby.contains(&self.us) {
            return None;
        }
        let (_, leader) = self.leader(id).filter(|(node, _)| *node == self.us)?;
        let mut nearby = self.replicas(id).filter(|(node, _)| self.nearby.contains(node));
        let found = nearby.find(|(_, status)| is_in_sync(status, leader) && status.log_start_offset <= offset);
        found.map(|(node, _)| node)
    }

    /// Returns the replica on this node, if the node is in the client's rack and the replica is not the leader.
    #[must_use]
    pub fn local_follower(&self, id: PartitionId) -> Option<LocalFollower> {
        let (_, own) = self.replicas(id).find(|(node, _)| *node == self.us && self.nearby.contains(node))?;
        let leader = self.leader(id);
        (own.role != ReplicaRole::Leader).then(|| LocalFollower {
            leader: leader.map(|(node, _)| node),
            term: own.term,
            log_end_offset: own.log_end_offset,
            is_in_sync: leader.is_some_and(|(_, leader)| is_in_sync(own, leader)),
        })
    }

    /// Returns the newest leader. Without a majority in view, there may be a newer one elsewhere.
    fn leader(&self, id: PartitionId) -> Option<(NodeId, &ReplicaStatus)> {
        let has_majority = 2 * self.replicas(id).count() > self.placed(id).len();
        let leaders = self.replicas(id).filter(|(_, status)| status.role == ReplicaRole::Leader);
        leaders.max_by_key(|(_, status)| status.term).filter(|_| has_majority)
    }

    fn placed(&self, id: PartitionId) -> &[Assignment] {
        self.view.state().replicas(id).unwrap_or_default()
    }

    fn replicas(&self, id: PartitionId) -> impl Iterator<Item = (NodeId, &ReplicaStatus)> {
        self.placed(id).iter().filter_map(|placed| Some((placed.node, self.view.replica(placed)?)))
    }
}

/// Returns true if a replica is intact, follows this leader, and is at most a few seconds behind it.
fn is_in_sync(replica: &ReplicaStatus, leader: &ReplicaStatus) -> bool {
    replica.role == ReplicaRole::Follower
        && replica.term == leader.term
        && replica.failure.is_none()
        && replica.high_watermark >= leader.settled_offset
}

#[cfg(test)]
mod tests {
    use quorate_cluster_config::{ReplicaId, TopicId};

    use super::*;

    #[test]
    fn a_follower_that_lags_is_damaged_or_has_another_leader_is_not_in_sync() {
        let leader = ReplicaStatus {
            replica: ReplicaId(1),
            partition: PartitionId { topic: TopicId(1), index: 0 },
            role: ReplicaRole::Leader,
            term: 2,
            leader: None,
            high_watermark: 90,
            log_end_offset: 90,
            settled_offset: 50,
            log_start_offset: 0,
            log_bytes: 0,
            failure: None,
            in_doubt: false,
        };
        let follower = || ReplicaStatus { role: ReplicaRole::Follower, high_watermark: 50, ..leader.clone() };
        assert!(is_in_sync(&follower(), &leader));
        for other in [
            ReplicaStatus { high_watermark: 49, ..follower() },
            ReplicaStatus { term: 1, ..follower() },
            ReplicaStatus { role: ReplicaRole::Learner, ..follower() },
            ReplicaStatus { failure: Some("damaged".to_owned()), ..follower() },
        ] {
            assert!(!is_in_sync(&other, &leader), "{other:?}");
        }
    }
}
