//! Heartbeats and group descriptions for `group.protocol=consumer`.

use std::time::Duration;

use quorate_cluster_config::{Name, PartitionId};

/// A heartbeat, which is also used to join and leave. `None` means no change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModernHeartbeat {
    /// The group.
    pub group: Name,
    /// The member's id. If it is empty, a member that joins gets `new_member`.
    pub member: String,
    /// An id that was never used before.
    pub new_member: String,
    /// The member's epoch. 0: join, -1: leave, -2: a static member leaves temporarily.
    pub epoch: i32,
    /// The name of a static member.
    pub instance: Option<String>,
    /// The member's rack.
    pub rack: Option<String>,
    /// The client id.
    pub client: String,
    /// The time the member may take to release partitions.
    pub rebalance_timeout: Option<Duration>,
    /// The names of the topics to read.
    pub topics: Option<Vec<String>>,
    /// A regular expression that selects additional topics. An empty one matches nothing.
    pub pattern: Option<String>,
    /// The requested assignor.
    pub assignor: Option<String>,
    /// The partitions that the member has.
    pub owned: Option<Vec<PartitionId>>,
}

/// A `group.protocol=consumer` group, as Kafka tools see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModernGroupInfo {
    /// The Kafka name of its state.
    pub state: &'static str,
    /// The epoch of the last change.
    pub epoch: i32,
    /// Its assignor.
    pub assignor: &'static str,
    /// Its members.
    pub members: Vec<ModernMemberInfo>,
}

/// A member of such a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModernMemberInfo {
    /// Its id.
    pub id: String,
    /// The name of a static member.
    pub instance: Option<String>,
    /// The member's rack.
    pub rack: Option<String>,
    /// Its epoch, or -2 if it has left temporarily.
    pub epoch: i32,
    /// The client id.
    pub client: String,
    /// The topics it reads.
    pub topics: Vec<String>,
    /// A regular expression that selects additional topics.
    pub pattern: Option<String>,
    /// The partitions it should read now.
    pub assigned: Vec<PartitionId>,
    /// Its target assignment.
    pub target: Vec<PartitionId>,
}
