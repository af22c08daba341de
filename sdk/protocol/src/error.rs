//! Error codes, and errors as they are sent to clients.

use std::fmt;

use quorate_cluster_config::NodeId;
use serde::{Deserialize, Serialize};

use crate::handshake::LOGINS_SINCE;

/// The reason a node rejected a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ErrorCode {
    /// No topic with that name or id exists.
    UnknownTopic,
    /// The topic was deleted. A new topic with the same name is a different topic.
    TopicDeleted,
    /// A topic with that name already exists.
    TopicExists,
    /// The topic has no partition with that index.
    UnknownPartition,
    /// The node is not the partition's leader. The error may include a leader hint.
    NotLeader,
    /// The partition or the metadata group has no leader, or no majority of its replicas responds.
    Unavailable,
    /// The node has reached one of its limits; try again later.
    Overloaded,
    /// The node's disk is nearly full; nothing was written. The node accepts writes again once space is available.
    DiskFull,
    /// The deadline expired; the request may or may not have taken effect.
    Timeout,
    /// The request is malformed or exceeds a limit.
    InvalidRequest,
    /// The record batch is malformed or its checksum does not match.
    CorruptBatch,
    /// The batch or a record in it is larger than allowed.
    TooLarge,
    /// No node with that id is registered.
    UnknownNode,
    /// The node was removed from the cluster.
    NodeRemoved,
    /// The node at that address does not respond.
    NodeUnreachable,
    /// There are too few nodes for the replication factor.
    NotEnoughNodes,
    /// The producer's sequence number is not the one that the partition expects next.
    OutOfOrderSequence,
    /// A newer instance of the producer has taken over, or its transaction has been aborted.
    ProducerFenced,
    /// The partition has no state for this producer, and the sequence number is not 0.
    UnknownProducer,
    /// The partition's producer table is full, and every producer in it has written within the last 30 minutes.
    TooManyProducers,
    /// The condition of an append does not hold: the partition's end offset, or the offset of a key's last record, is
    /// not the expected one.
    EndOffsetMismatch,
    /// The offset is outside the partition's range.
    OffsetOutOfRange,
    /// A storage failure stopped the replica.
    Storage,
    /// The node is stopping or not yet part of a cluster.
    NotReady,
    /// The consumer group does not exist.
    UnknownGroup,
    /// The member is not, or is no longer, in the consumer group and must rejoin.
    UnknownMember,
    /// The partition is no longer assigned to the member.
    MemberFenced,
    /// The consumer group still has members.
    GroupNotEmpty,
    /// A cluster limit has been reached.
    LimitReached,
    /// Authentication is required. Since protocol version 9.
    NotAuthenticated,
    /// The user lacks a permission, which the message names. Since protocol version 9.
    NotAuthorized,
    /// The idempotency key was already used with different records in this partition. Since protocol version 11.
    KeyReused,
    /// A node still runs a build that does not support the request. Since protocol version 11.
    NotUpgraded,
}

/// An error response: a code, a one-line message, and routing information for the client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiError {
    /// The error code.
    pub code: ErrorCode,
    /// A one-line, human-readable message that states what happened, why, and what to do next.
    pub message: String,
    /// For [`ErrorCode::NotLeader`]: the node that leads, as far as this one knows.
    pub leader: Option<NodeId>,
}

impl ApiError {
    /// A rejection without a leader hint.
    #[must_use]
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), leader: None }
    }

    /// The rejection of a node that does not lead.
    #[must_use]
    pub fn not_leader(message: impl Into<String>, leader: Option<NodeId>) -> Self {
        Self { code: ErrorCode::NotLeader, message: message.into(), leader }
    }

    /// Adapts the error for a client of this protocol version, because older clients cannot decode the newest codes.
    #[must_use]
    pub fn for_version(self, version: u16) -> Self {
        match self.code {
            ErrorCode::NotAuthenticated | ErrorCode::NotAuthorized if version < LOGINS_SINCE => {
                Self { code: ErrorCode::InvalidRequest, ..self }
            }
            _ => self,
        }
    }

    /// Returns true if the same request may succeed later or on another node.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        matches!(
            self.code,
            ErrorCode::NotLeader
                | ErrorCode::Unavailable
                | ErrorCode::Overloaded
                | ErrorCode::DiskFull
                | ErrorCode::Timeout
                | ErrorCode::NotReady
                | ErrorCode::Storage
        )
    }

    /// Returns true if the request certainly changed nothing.
    #[must_use]
    pub fn has_no_side_effects(&self) -> bool {
        !matches!(self.code, ErrorCode::Timeout | ErrorCode::Unavailable | ErrorCode::Storage)
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.message)
    }
}

impl std::error::Error for ApiError {}
