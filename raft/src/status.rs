//! What a replica reports about itself and its Raft group.

use openraft::ServerState;
use quorate_cluster_config::{NodeId, ReplicaId};

/// The role of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It leads.
    Leader,
    /// It follows and votes.
    Follower,
    /// It receives the log but has no vote, or has not heard of any membership.
    Learner,
    /// It is a candidate in an election.
    Candidate,
    /// It has stopped; see [`RaftStatus::failure`].
    Stopped,
}

impl Role {
    pub(crate) fn of(state: ServerState) -> Self {
        match state {
            ServerState::Leader => Self::Leader,
            ServerState::Follower => Self::Follower,
            ServerState::Candidate => Self::Candidate,
            ServerState::Learner => Self::Learner,
            ServerState::Shutdown => Self::Stopped,
        }
    }
}

/// A replica's view of its Raft group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftStatus {
    /// Its role.
    pub role: Role,
    /// The term.
    pub term: u64,
    /// The leader, if known.
    pub leader: Option<ReplicaId>,
    /// The leader's node, if known.
    pub leader_node: Option<NodeId>,
    /// The reason why it has stopped.
    pub failure: Option<String>,
    /// True if it stopped for lack of disk space or open files. If so, it can be started again once there are some.
    pub storage_full: bool,
    /// The damaged part of its log. The replica still votes and appends, but it leaves leadership to intact
    /// voters, and it serves no read across the damage.
    pub damage: Option<String>,
}
