//! The error type for client operations, consumers and producer setup.

use std::time::Duration;

use quorate_cluster_config::{NodeId, PartitionIndex, TopicName};
use quorate_protocol::{ApiError, ErrorCode};

use crate::place::Place;

/// An error from a client operation. It displays as a single line that states what failed, why, and what to do next.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// An argument is invalid; nothing was sent.
    #[error("{0}")]
    InvalidArgument(String),

    /// No node could be reached, so nothing was sent.
    #[error(
        "cannot {action}: no node could be reached within {waited:.1?} (tried {servers}; last: {reason}); check that \
         the cluster is running and that these are its client addresses"
    )]
    Unreachable {
        /// The attempted operation, such as "create topic orders".
        action: String,
        /// The topic and partition of the request, and the last node tried.
        place: Box<Place>,
        /// The addresses tried, separated by commas.
        servers: String,
        /// The time spent on all attempts.
        waited: Duration,
        /// The reason the last node could not be reached.
        reason: String,
    },

    /// A node rejected the request.
    #[error("cannot {action}: {message}{}", unknown(*outcome_unknown))]
    Refused {
        /// The attempted operation.
        action: String,
        /// The topic and partition of the request, and the node that rejected it.
        place: Box<Place>,
        /// The error code.
        code: ErrorCode,
        /// The node's error message.
        message: String,
        /// True if an earlier attempt may have taken effect.
        outcome_unknown: bool,
    },

    /// Every attempt failed with a transient error until the timeout expired.
    #[error(
        "cannot {action} within {waited:.1?}{}; last error{}: {reason}; {}",
        unknown(*outcome_unknown), asked(place), advice(*code)
    )]
    TimedOut {
        /// The attempted operation.
        action: String,
        /// The topic and partition of the request, and the last node contacted.
        place: Box<Place>,
        /// The time spent on all attempts.
        waited: Duration,
        /// A description of the last error.
        reason: String,
        /// The code of the last error, if a node returned it.
        code: Option<ErrorCode>,
        /// True if an attempt may have taken effect.
        outcome_unknown: bool,
    },

    /// The offset is out of range: the record was deleted, or the offset is past the end of the partition.
    #[error(
        "cannot read {place} at offset {offset}: it holds offsets from {log_start_offset} to before \
         {end_offset}{}; seek to an offset in this range, or to the first offset",
        deleted(*offset, *log_start_offset)
    )]
    OffsetOutOfRange {
        /// The partition.
        place: Box<Place>,
        /// The requested offset.
        offset: u64,
        /// The first retained offset at that time.
        log_start_offset: u64,
        /// The end offset at that time: the first uncommitted offset.
        end_offset: u64,
    },

    /// The records received from a node are corrupt. The node also verified them, so the likely cause is the network or
    /// this machine.
    #[error(
        "received corrupt data from {place} at offset {offset}: {reason}; read it again, and also try another replica"
    )]
    Corrupt {
        /// The partition.
        place: Box<Place>,
        /// The offset at which the corruption was found.
        offset: u64,
        /// A description of the corruption.
        reason: String,
    },

    /// A node returned records out of order or with a gap that compaction did not leave. This is a bug; please
    /// report it.
    #[error(
        "internal error: {place} returned offsets {first} to {last} where {expected} was expected; report \
         this as a bug with the logs of the partition's leader"
    )]
    OffsetsNotDense {
        /// The partition.
        place: Box<Place>,
        /// The expected next offset.
        expected: u64,
        /// The first offset of the batch returned.
        first: u64,
        /// The last offset of the batch returned.
        last: u64,
    },
}

fn unknown(outcome_unknown: bool) -> &'static str {
    if outcome_unknown {
        "; the outcome is unknown, so check whether the request took effect before you retry"
    } else {
        ""
    }
}

/// Formats the node that returned the last error.
pub(crate) fn asked(place: &Place) -> String {
    place.node.map_or_else(String::new, |node| format!(" (node {node})"))
}

/// Returns advice for an error that persisted until the timeout.
pub(crate) fn advice(code: Option<ErrorCode>) -> &'static str {
    match code {
        // The node's own message says how to free space.
        Some(ErrorCode::DiskFull) => "writes resume as soon as space is available",
        Some(ErrorCode::Overloaded) => "reduce the load, or increase the timeout",
        Some(ErrorCode::Storage) => "check that node's log: its disk or the archive may be failing",
        _ => "check which nodes are up with `quorate node list`, or increase the timeout",
    }
}

fn deleted(offset: u64, log_start_offset: u64) -> &'static str {
    if offset < log_start_offset { ", what was before is deleted" } else { "" }
}

impl Error {
    /// The same error for a read-only call, whose outcome is never unknown.
    pub(crate) fn without_effects(mut self) -> Self {
        if let Self::Refused { outcome_unknown, .. } | Self::TimedOut { outcome_unknown, .. } = &mut self {
            *outcome_unknown = false;
        }
        self
    }

    /// Returns true if retrying the same operation may succeed.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Unreachable { .. } | Self::TimedOut { .. } | Self::Corrupt { .. } => true,
            Self::Refused { code, .. } => ApiError::new(*code, "").is_retryable(),
            Self::InvalidArgument(_) | Self::OffsetOutOfRange { .. } | Self::OffsetsNotDense { .. } => false,
        }
    }

    /// Returns true if the operation is guaranteed to have had no effect.
    #[must_use]
    pub fn has_no_side_effects(&self) -> bool {
        match self {
            Self::InvalidArgument(_)
            | Self::Unreachable { .. }
            | Self::OffsetOutOfRange { .. }
            | Self::Corrupt { .. }
            | Self::OffsetsNotDense { .. } => true,
            Self::Refused { outcome_unknown, .. } | Self::TimedOut { outcome_unknown, .. } => !outcome_unknown,
        }
    }

    /// Returns the topic, partition and last contacted node of the failed operation, where known.
    #[must_use]
    pub fn place(&self) -> Option<&Place> {
        match self {
            Self::InvalidArgument(_) => None,
            Self::Unreachable { place, .. }
            | Self::Refused { place, .. }
            | Self::TimedOut { place, .. }
            | Self::OffsetOutOfRange { place, .. }
            | Self::Corrupt { place, .. }
            | Self::OffsetsNotDense { place, .. } => Some(place),
        }
    }

    /// Returns the topic of the failed operation.
    #[must_use]
    pub fn topic(&self) -> Option<&TopicName> {
        self.place()?.topic.as_ref()
    }

    /// Returns the partition of the failed operation.
    #[must_use]
    pub fn partition(&self) -> Option<PartitionIndex> {
        self.place()?.partition
    }

    /// Returns the last node contacted.
    #[must_use]
    pub fn node(&self) -> Option<NodeId> {
        self.place()?.node
    }

    /// Returns the error code, if the cluster rejected the request.
    #[must_use]
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused { code, .. } => Some(*code),
            Self::TimedOut { code, .. } => *code,
            Self::OffsetOutOfRange { .. } => Some(ErrorCode::OffsetOutOfRange),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_one_line_that_says_what_why_and_what_to_do() {
        let unreachable = Error::Unreachable {
            action: "list topics".into(),
            place: Box::default(),
            servers: "127.0.0.1:7101".into(),
            waited: Duration::from_secs(10),
            reason: "connection refused".into(),
        };
        assert_eq!(
            unreachable.to_string(),
            "cannot list topics: no node could be reached within 10.0s (tried 127.0.0.1:7101; last: connection \
             refused); \
             check that the cluster is running and that these are its client addresses"
        );
        let refused = Error::Refused {
            action: "create topic orders".into(),
            place: Box::default(),
            code: ErrorCode::TopicExists,
            message: "it exists".into(),
            outcome_unknown: false,
        };
        assert_eq!(refused.to_string(), "cannot create topic orders: it exists");
        let timed_out = Error::TimedOut {
            action: "delete topic orders".into(),
            place: Place::default().at(Some(NodeId(2))),
            waited: Duration::from_secs(3),
            reason: "no leader".into(),
            code: Some(ErrorCode::Unavailable),
            outcome_unknown: true,
        };
        assert_eq!(
            timed_out.to_string(),
            "cannot delete topic orders within 3.0s; the outcome is unknown, so check whether the request took \
             effect before you retry; last error (node 2): no leader; check which nodes are up with \
             `quorate node list`, or increase the timeout"
        );
    }

    #[test]
    fn errors_tell_whether_to_retry_and_whether_anything_changed() {
        let refused = |code| Error::Refused {
            action: String::new(),
            place: Box::default(),
            code,
            message: String::new(),
            outcome_unknown: false,
        };
        assert!(!refused(ErrorCode::TopicExists).is_retryable());
        assert!(refused(ErrorCode::TopicExists).has_no_side_effects());
        assert!(refused(ErrorCode::NotLeader).is_retryable());
        assert_eq!(refused(ErrorCode::NotLeader).code(), Some(ErrorCode::NotLeader));
        let invalid = Error::InvalidArgument("in_flight must be between 1 and 5".into());
        assert!(!invalid.is_retryable() && invalid.has_no_side_effects() && invalid.code().is_none());
    }
}
