//! The errors that a coordinator returns to native clients.

use quorate_cluster_config::{Name, PartitionId};
use quorate_protocol::{ApiError, ErrorCode, MemberId};

/// The reason a request was rejected. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The member was removed, left, or never joined.
    #[error(
        "group {group} has no member {member}: its session timed out, it did not release its partitions in time, or \
         another member took over its instance name; join again"
    )]
    UnknownMember {
        /// The group.
        group: Name,
        /// The member.
        member: MemberId,
    },
    /// The partition is not, or is no longer, assigned to the member.
    #[error("partition {partition} is no longer assigned to member {member} of group {group}; nothing was committed")]
    Fenced {
        /// The group.
        group: Name,
        /// The member.
        member: MemberId,
        /// The partition.
        partition: PartitionId,
    },
    /// Another client has joined with the same instance name and is alive.
    #[error("another consumer has joined group {group} as instance {instance}; give each its own instance name")]
    InstanceTaken {
        /// The group.
        group: Name,
        /// The name.
        instance: Name,
    },
    /// Only an empty group can be changed by a non-member.
    #[error("group {group} has {members} members; stop them first")]
    NotEmpty {
        /// The group.
        group: Name,
        /// The number of members.
        members: usize,
    },
    /// The members are Kafka clients.
    #[error("group {group} has {members} members that are Kafka clients; stop them first, or use another group")]
    KafkaMembers {
        /// The group.
        group: Name,
        /// The number of members.
        members: usize,
    },
    /// A group with pending offsets cannot be reset or deleted.
    #[error("an open transaction has offsets of group {0}; wait for it, or find it with `quorate transaction list`")]
    InTransaction(Name),
    /// The committed offsets may be about to change.
    #[error("an open transaction has offsets of group {0}; try again, or find it with `quorate transaction list`")]
    Unstable(Name),
    /// No such group.
    #[error("there is no group {0}")]
    UnknownGroup(Name),
    /// A limit is reached.
    #[error("{0}")]
    LimitReached(String),
    /// The request is invalid.
    #[error("{0}")]
    Invalid(String),
}

impl Refusal {
    /// The error code for clients.
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::UnknownMember { .. } => ErrorCode::UnknownMember,
            Self::Fenced { .. } | Self::InstanceTaken { .. } => ErrorCode::MemberFenced,
            Self::NotEmpty { .. } | Self::KafkaMembers { .. } | Self::InTransaction(_) => ErrorCode::GroupNotEmpty,
            Self::Unstable(_) => ErrorCode::NotReady,
            Self::UnknownGroup(_) => ErrorCode::UnknownGroup,
            Self::LimitReached(_) => ErrorCode::LimitReached,
            Self::Invalid(_) => ErrorCode::InvalidRequest,
        }
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        Self::new(refusal.code(), refusal.to_string())
    }
}
