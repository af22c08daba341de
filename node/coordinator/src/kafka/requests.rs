//! Requests from Kafka clients to a coordinator, and their responses and errors.

use std::time::Duration;

use bytes::Bytes;
use quorate_cluster_config::{Name, PartitionId};

use super::{ModernGroupInfo, ModernHeartbeat};

/// A handle that matches a response to its pending request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// A request to the coordinator of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KafkaRequest {
    /// The response is [`KafkaAnswer::Joined`] once all members have joined.
    Join(KafkaJoin),
    /// The response is [`KafkaAnswer::Assigned`] once the leader has assigned.
    Sync(KafkaSync),
    /// A heartbeat of the classic protocol.
    Heartbeat {
        /// The group.
        group: Name,
        /// The member.
        caller: Caller,
    },
    /// A heartbeat of the newer protocol. The response is [`KafkaAnswer::Heartbeat`].
    ModernHeartbeat(ModernHeartbeat),
    /// Members leave. The response is [`KafkaAnswer::Left`].
    Leave {
        /// The group.
        group: Name,
        /// The ids of members, empty if only the name of a static member is given, and that name.
        members: Vec<(String, Option<String>)>,
    },
    /// Commits offsets, forward or backward.
    Commit {
        /// The group.
        group: Name,
        /// A member, or a client outside the group.
        caller: Caller,
        /// No partition twice.
        offsets: Vec<(PartitionId, KafkaOffset)>,
    },
    /// Asks for committed offsets. The response is [`KafkaAnswer::Committed`].
    Committed {
        /// The group.
        group: Name,
        /// The id of a member, and the epoch or generation that it knows; `None` from outside of the group.
        reader: Option<(String, i32)>,
        /// The partitions; `None` for all.
        partitions: Option<Vec<PartitionId>>,
    },
    /// Removes committed offsets. The response is [`KafkaAnswer::OffsetsDeleted`].
    DeleteOffsets {
        /// The group.
        group: Name,
        /// The partitions.
        partitions: Vec<PartitionId>,
    },
    /// Asks for a group of any kind. The response is [`KafkaAnswer::Group`].
    Describe {
        /// The group.
        group: Name,
    },
    /// Asks for a group of the newer protocol. The response is [`KafkaAnswer::ModernGroup`].
    DescribeModern {
        /// The group.
        group: Name,
    },
    /// Asks for all groups of this coordinator. The response is [`KafkaAnswer::Groups`].
    List,
    /// Deletes a group without members.
    Delete {
        /// The group.
        group: Name,
    },
}

/// A request to join or rejoin a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KafkaJoin {
    /// The group.
    pub group: Name,
    /// The member's id, empty at first.
    pub member: String,
    /// The id that the member gets if it has none. Never used before.
    pub new_member: String,
    /// The name of a static member.
    pub instance: Option<String>,
    /// The client id.
    pub client: String,
    /// The client's address.
    pub host: String,
    /// The member is removed after this long without a request.
    pub session_timeout: Duration,
    /// The time that the other members wait for it during a rebalance.
    pub rebalance_timeout: Duration,
    /// The protocol type, such as `consumer`. It is the same for all members.
    pub kind: String,
    /// The assignment protocols that the client supports, in order of preference, each with its metadata for the
    /// leader.
    pub protocols: Vec<(String, Bytes)>,
    /// True if the client joins in two steps: it receives its id first, and then joins with it.
    pub in_two_steps: bool,
    /// True if the client supports being the leader without computing an assignment.
    pub may_skip: bool,
}

/// A request for a member's assignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KafkaSync {
    /// The group.
    pub group: Name,
    /// The member.
    pub caller: Caller,
    /// The protocol type, if the client sends it.
    pub kind: Option<String>,
    /// The selected assignment protocol, if the client sends it.
    pub protocol: Option<String>,
    /// From the leader: what each member gets.
    pub assignments: Vec<(String, Bytes)>,
}

/// The identity that a client claims.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The member's id, empty from outside of the group.
    pub member: String,
    /// The name of a static member.
    pub instance: Option<String>,
    /// The generation that it knows, or -1 from outside of the group.
    pub generation: i32,
}

/// A committed offset with its Kafka metadata.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct KafkaOffset {
    /// The next offset to read, or a negative number in two's complement.
    pub offset: u64,
    /// The leader epoch of the last record that was read, or -1.
    pub leader_epoch: i32,
    /// Any text.
    pub metadata: String,
}

/// The response to a successful request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KafkaAnswer {
    /// A new generation begins.
    Joined {
        /// The generation.
        generation: i32,
        /// The protocol type.
        kind: String,
        /// The selected assignment protocol.
        protocol: String,
        /// The id of the member that assigns.
        leader: String,
        /// True if the leader must leave the assignment unchanged.
        skip_assignment: bool,
        /// The id of this member.
        member: String,
        /// For the leader: all members with their instance names and their metadata for the selected protocol.
        members: Vec<(String, Option<String>, Bytes)>,
    },
    /// The member's assignment.
    Assigned {
        /// The protocol type.
        kind: String,
        /// The selected assignment protocol.
        protocol: String,
        /// The assignment from the leader.
        assignment: Bytes,
    },
    /// The response to heartbeats, commits and deletes.
    Done,
    /// The response to a heartbeat with `group.protocol=consumer`.
    Heartbeat {
        /// The member's id.
        member: String,
        /// Its epoch.
        epoch: i32,
        /// The time to the next heartbeat.
        interval: Duration,
        /// The member's assignment; `None` if it is unchanged.
        assignment: Option<Vec<PartitionId>>,
    },
    /// The result for each leaving member.
    Left(Vec<Result<(), KafkaRefusal>>),
    /// By partition, where there are any.
    /// The second field has the partitions for which an open transaction has a pending offset.
    Committed(Vec<(PartitionId, KafkaOffset)>, std::collections::BTreeSet<PartitionId>),
    /// For each partition, true if it has no offset now. False if a member reads its topic.
    OffsetsDeleted(Vec<bool>),
    /// A group.
    Group(KafkaGroupInfo),
    /// A group of the newer protocol.
    ModernGroup(ModernGroupInfo),
    /// By name.
    Groups(Vec<KafkaGroupSummary>),
}

/// A group of any kind, as Kafka tools see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KafkaGroupInfo {
    /// The Kafka name of its state.
    pub state: &'static str,
    /// The protocol type, empty without members.
    pub kind: String,
    /// The selected assignment protocol.
    pub protocol: String,
    /// Its members.
    pub members: Vec<KafkaMemberInfo>,
}

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KafkaMemberInfo {
    /// Its id.
    pub id: String,
    /// The name of a static member.
    pub instance: Option<String>,
    /// The client id.
    pub client: String,
    /// The client's address.
    pub host: String,
    /// Its metadata for the selected protocol.
    pub metadata: Bytes,
    /// Its assignment.
    pub assignment: Bytes,
}

/// The summary of a group of any protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KafkaGroupSummary {
    /// Its name.
    pub name: Name,
    /// The Kafka name of its state.
    pub state: &'static str,
    /// The protocol type, empty without members.
    pub kind: String,
    /// True if it uses `group.protocol=consumer`.
    pub is_modern: bool,
}

/// The reason a request was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KafkaRefusal {
    /// The client has to join with the id that it gets here.
    #[error("join again as member {0}")]
    MemberIdRequired(String),
    /// The member was removed, left, or never joined.
    #[error("the group has no such member")]
    UnknownMember,
    /// Another client has since joined with the same instance name.
    #[error("another client has taken over the instance name")]
    FencedInstance,
    /// The member's generation is not the current one.
    #[error("the member's generation is not the group's current generation")]
    OtherGeneration,
    /// The member has to join again.
    #[error("the group is rebalancing")]
    Rebalancing,
    /// The client and the members have no assignment protocol in common, or have different protocol types.
    #[error("the client's protocols are incompatible with those of the group's members")]
    OtherProtocol,
    /// The members use the native protocol.
    #[error("the group has {0} members that use Quorate's native protocol; stop them first, or use another group")]
    OwnMembers(usize),
    /// The members use the classic protocol.
    #[error("the group has {0} members with group.protocol=classic; stop them first, or use another group")]
    ClassicMembers(usize),
    /// The members use the newer protocol.
    #[error("the group has {0} members with group.protocol=consumer; stop them first, or use another group")]
    ModernMembers(usize),
    /// The member's epoch or reported partitions do not match the group's state. It has to join again.
    #[error("the member's epoch or partitions do not match the group's state; release all partitions and join again")]
    FencedEpoch,
    /// The member has to receive its latest epoch first.
    #[error("the member's epoch does not match the group's state")]
    StaleEpoch,
    /// Another client has the instance name and has not left.
    #[error("another member has the instance name, and has neither left nor timed out")]
    UnreleasedInstance,
    /// The assignor is unknown.
    #[error("there is no assignor {0}; use uniform or range")]
    UnknownAssignor(String),
    /// A regular expression cannot be used.
    #[error("{0}")]
    Pattern(String),
    /// The request is invalid.
    #[error("{0}")]
    Invalid(String),
    /// Only an empty group can be changed by a non-member.
    #[error("the group has members")]
    NotEmpty,
    /// No such group.
    #[error("there is no such group")]
    UnknownGroup,
    /// The group is of another kind, or there is none. Kafka tools then ask for it in the classic protocol.
    #[error("there is no such group with group.protocol=consumer")]
    NotModern,
    /// The session timeout is out of range.
    #[error("the session timeout is out of bounds")]
    SessionTimeout,
    /// The group has reached its limit on members or member metadata.
    #[error("the group has reached its limit on members or member metadata")]
    GroupFull,
    /// The assignment exceeds the size limit.
    #[error("the assignment exceeds the size limit of a group")]
    AssignmentTooLarge,
    /// The coordinator has reached its limit on groups, or the group its limit on offsets.
    #[error("{0}")]
    LimitReached(String),
    /// The offset metadata exceeds the size limit.
    #[error("the group's offset metadata exceeds the size limit")]
    NotesTooLarge,
}
