//! Consumer group requests and coordinator responses.
//!
//! Each consumer group belongs to one partition of an internal topic ([`TopicName::consumer_groups`]). The leader of
//! that partition coordinates the group. The design follows KIP-848: the coordinator assigns partitions, and members
//! only send heartbeats.

use std::{fmt, time::Duration};

use quorate_cluster_config::{Name, PartitionId, PartitionIndex, TopicId, TopicName, limits::COORDINATOR_GROUPS};
use serde::{Deserialize, Serialize};

/// Returns the partition of [`TopicName::consumer_groups`] that a consumer group belongs to. The mapping never changes:
/// it is the 64-bit FNV-1a hash of the name, with both halves XORed, modulo [`COORDINATOR_GROUPS`].
#[must_use]
pub fn coordinator_of(group: &Name) -> PartitionIndex {
    let hash = group
        .as_str()
        .bytes()
        .fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3));
    ((hash ^ (hash >> 32)) % u64::from(COORDINATOR_GROUPS)) as PartitionIndex
}

/// The id of a member of a consumer group. A member chooses a new random id each time it joins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MemberId(pub u128);

impl fmt::Display for MemberId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(&format!("{:032x}", self.0))
    }
}

/// The settings that a member sends when it joins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberSettings {
    /// The name of a static member. A new member with this name replaces the previous one and gets its partitions.
    pub instance: Option<Name>,
    /// A human-readable application name, at most `CLIENT_NAME_BYTES_MAX` bytes.
    pub client: String,
    /// The subscribed topics, between 1 and `SUBSCRIPTIONS_MAX`. Topics that do not exist yet are assigned once they
    /// are created.
    pub topics: Vec<TopicName>,
    /// The time without a heartbeat after which the coordinator removes the member; within `SESSION_TIMEOUT_BOUNDS`.
    pub session_timeout: Duration,
    /// The time that the member has to release revoked partitions before the coordinator removes it; within
    /// `REBALANCE_TIMEOUT_BOUNDS`.
    pub rebalance_timeout: Duration,
}

/// A heartbeat of a member. The response is the member's assignment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    /// The group.
    #[serde(deserialize_with = "Name::deserialize_group")]
    pub group: Name,
    /// The member.
    pub member: MemberId,
    /// The epoch of the last assignment that the member received; 0 to join.
    pub epoch: u64,
    /// To join: the member's settings.
    pub join: Option<MemberSettings>,
    /// The previous id of a rejoining member. The member replaces only that id, not another process that has since
    /// taken its instance name.
    pub was: Option<MemberId>,
    /// The partitions that it reads or has not finished with, at most `PARTITIONS_PER_GROUP_MAX`.
    pub owned: Vec<PartitionId>,
    /// The time that the coordinator may delay the response while `epoch` is still current; at most a third of the
    /// session timeout.
    pub max_wait: Duration,
}

/// Partitions of one topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignedTopic {
    /// The topic.
    pub topic: TopicId,
    /// Its name.
    pub name: TopicName,
    /// The partitions, ascending.
    pub partitions: Vec<PartitionIndex>,
}

/// The partitions assigned to a member. It releases all others and confirms that in its next heartbeat.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    /// Greater than the epoch of any earlier assignment in this consumer group.
    pub epoch: u64,
    /// By topic id.
    pub topics: Vec<AssignedTopic>,
}

/// The origin of an offset commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Committer {
    /// A member, for partitions assigned to it in this epoch or earlier. Offsets never decrease.
    Member {
        /// The member.
        member: MemberId,
        /// The epoch of its assignment.
        epoch: u64,
    },
    /// An admin tool, while the group has no members. Offsets may decrease.
    Outside,
}

/// A request to the coordinator of a consumer group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupRequest {
    /// See [`Heartbeat`].
    Heartbeat(Heartbeat),
    /// A member leaves.
    Leave {
        /// The group.
        #[serde(deserialize_with = "Name::deserialize_group")]
        group: Name,
        /// The member.
        member: MemberId,
    },
    /// Commits offsets. Each is the offset of the next record to read.
    Commit {
        /// The group.
        #[serde(deserialize_with = "Name::deserialize_group")]
        group: Name,
        /// The origin of the commit.
        committer: Committer,
        /// At most `OFFSETS_PER_COMMIT_MAX`, no partition twice. `None` removes the committed offset, which only
        /// [`Committer::Outside`] may do.
        offsets: Vec<(PartitionId, Option<u64>)>,
    },
    /// Fetches committed offsets. Linearizable.
    Committed {
        /// The group.
        #[serde(deserialize_with = "Name::deserialize_group")]
        group: Name,
        /// Of which partitions, at most `OFFSETS_PER_GROUP_MAX`; `None` for all.
        partitions: Option<Vec<PartitionId>>,
    },
    /// Describes a group.
    Describe {
        /// The group.
        #[serde(deserialize_with = "Name::deserialize_group")]
        group: Name,
    },
    /// Lists all groups of this coordinator.
    List,
    /// Deletes a consumer group and its committed offsets. The group must have no members.
    Delete {
        /// The group.
        #[serde(deserialize_with = "Name::deserialize_group")]
        group: Name,
    },
}

impl GroupRequest {
    /// The request's consumer group; `None` if it is about all groups of a coordinator.
    #[must_use]
    pub fn group(&self) -> Option<&Name> {
        match self {
            Self::Heartbeat(heartbeat) => Some(&heartbeat.group),
            Self::Leave { group, .. }
            | Self::Commit { group, .. }
            | Self::Committed { group, .. }
            | Self::Describe { group }
            | Self::Delete { group } => Some(group),
            Self::List => None,
        }
    }
}

/// A request to one of the coordinators.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CoordinatorRequest {
    /// The partition of [`TopicName::consumer_groups`].
    pub coordinator: PartitionId,
    /// The request.
    pub request: GroupRequest,
}

/// A committed offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommittedOffset {
    /// The offset of the next record to read.
    pub offset: u64,
    /// The commit time, in milliseconds since the Unix epoch by the coordinator's clock.
    pub committed_at_ms: i64,
}

/// A coordinator's response. Each variant lists the requests that it responds to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupResponse {
    /// The response to a heartbeat.
    Assignment(Assignment),
    /// The response to a leave or a delete.
    Done,
    /// The response to a commit, and to a request for committed offsets: the offsets committed now, by partition, where
    /// there are any.
    Committed(Vec<(PartitionId, CommittedOffset)>),
    /// The response to a describe.
    Group(GroupInfo),
    /// The response to a list, by name.
    Groups(Vec<GroupSummary>),
}

/// The state of a consumer group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupState {
    /// The group has no members. Its committed offsets are retained.
    Empty,
    /// Partitions are being reassigned between members.
    Rebalancing,
    /// All members own their assigned partitions.
    Stable,
}

impl fmt::Display for GroupState {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(match self {
            Self::Empty => "empty",
            Self::Rebalancing => "rebalancing",
            Self::Stable => "stable",
        })
    }
}

/// A summary of a consumer group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupSummary {
    /// Its name.
    #[serde(deserialize_with = "Name::deserialize_group")]
    pub name: Name,
    /// The group's state.
    pub state: GroupState,
    /// The number of members.
    pub member_count: u32,
    /// The number of partitions with a committed offset.
    pub committed_partition_count: u32,
}

/// A member of a consumer group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberInfo {
    /// The member id.
    pub id: MemberId,
    /// The settings that it joined with.
    pub settings: MemberSettings,
    /// The epoch of its assignment.
    pub epoch: u64,
    /// The partitions assigned to it.
    pub assigned: Vec<PartitionId>,
    /// The partitions that are being revoked and that it has not released yet.
    pub revoking: Vec<PartitionId>,
}

/// A description of a consumer group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupInfo {
    /// Its name.
    #[serde(deserialize_with = "Name::deserialize_group")]
    pub name: Name,
    /// The group's state.
    pub state: GroupState,
    /// The epoch of its last assignment.
    pub epoch: u64,
    /// Its members, by id.
    pub members: Vec<MemberInfo>,
    /// Its committed offsets, by partition.
    pub committed: Vec<(PartitionId, CommittedOffset)>,
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn a_group_belongs_to_the_same_coordinator_for_ever() {
        let of = |name: &str| coordinator_of(&Name::parse(name).unwrap());
        assert_eq!(["billing", "audit", "a", "b", "c"].map(of), [6, 4, 0, 1, 6]);
        let mut counts = [0; COORDINATOR_GROUPS as usize];
        (0..8_000).for_each(|number| counts[of(&format!("group-{number}")) as usize] += 1);
        assert!(counts.iter().all(|count| (900..1_100).contains(count)), "{counts:?}");
    }
}
