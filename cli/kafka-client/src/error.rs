//! The errors of requests to the source.

use std::fmt::Display;

use quorate_cluster_config::Address;
use quorate_kafka_protocol::ErrorCode;

/// The maximum number of characters of foreign text in a message.
const TEXT_CHARS_MAX: usize = 300;

/// The reason a request failed. Text from the source is shortened, and has no control characters.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The client has no bootstrap address.
    #[error("the source has no address: specify one of its brokers")]
    NoAddress,
    /// A connection could not be opened, or broke.
    #[error(
        "no connection to source broker {address}: {reason}; check that it is running, its address and security.protocol"
    )]
    Network {
        /// The broker.
        address: Address,
        /// The cause.
        reason: String,
    },
    /// A broker did not respond in time.
    #[error("source broker {address} did not respond in time; check that it is running and reachable")]
    Timeout {
        /// The broker.
        address: Address,
    },
    /// The TLS handshake failed.
    #[error("no TLS connection to source broker {address}: {reason}; check security.protocol and the ssl.* properties")]
    Tls {
        /// The broker.
        address: Address,
        /// The cause.
        reason: String,
    },
    /// The SASL login failed.
    #[error("cannot log in to source broker {address}: {reason}; check security.protocol and the sasl.* properties")]
    Login {
        /// The broker.
        address: Address,
        /// The cause.
        reason: String,
    },
    /// A broker supports no suitable version of a request.
    #[error("source broker {address} supports no usable version of {api}: the source must be Kafka 2.3 or later")]
    Unsupported {
        /// The broker.
        address: Address,
        /// The name of the request.
        api: String,
    },
    /// A response violates the protocol.
    #[error(
        "source broker {address} sent an invalid response: {reason}; check that this is the address of a Kafka listener"
    )]
    Malformed {
        /// The broker.
        address: Address,
        /// The violation.
        reason: String,
    },
    /// An address from earlier metadata now belongs to another cluster.
    #[error(
        "source broker {address} belongs to cluster {found}, not {expected}; check the source's advertised listeners"
    )]
    OtherCluster {
        /// The broker.
        address: Address,
        /// The cluster id in the metadata.
        expected: String,
        /// The broker's cluster id.
        found: String,
    },
    /// The source responded with an error code.
    #[error("cannot read {subject} from the source: {}", explain(*.code))]
    Rejected {
        /// The topic, partition or group.
        subject: String,
        /// Kafka's error code.
        code: ErrorCode,
    },
}

impl Error {
    /// Returns true if the request may succeed later, with fresh metadata.
    ///
    /// This includes an unknown topic, because brokers also report that while their metadata lags.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::Network { .. } | Self::Timeout { .. } | Self::OtherCluster { .. })
            || self.is_unknown_topic()
            || self.code().is_some_and(is_transient)
    }

    /// Returns true if the requested offset is before the log start or after the end.
    #[must_use]
    pub fn is_offset_out_of_range(&self) -> bool {
        self.code() == Some(ErrorCode::OFFSET_OUT_OF_RANGE)
    }

    /// Returns true if the broker does not know the topic, its id or the partition.
    #[must_use]
    pub fn is_unknown_topic(&self) -> bool {
        use ErrorCode as Code;
        matches!(
            self.code(),
            Some(Code::UNKNOWN_TOPIC_OR_PARTITION | Code::UNKNOWN_TOPIC_ID | Code::INCONSISTENT_TOPIC_ID)
        )
    }

    /// Returns true if a group has offsets in an open transaction.
    #[must_use]
    pub fn is_unstable(&self) -> bool {
        self.code() == Some(ErrorCode::UNSTABLE_OFFSET_COMMIT)
    }

    /// Returns true if the user lacks a permission.
    #[must_use]
    pub fn is_unauthorized(&self) -> bool {
        use ErrorCode as Code;
        matches!(
            self.code(),
            Some(
                Code::TOPIC_AUTHORIZATION_FAILED
                    | Code::GROUP_AUTHORIZATION_FAILED
                    | Code::CLUSTER_AUTHORIZATION_FAILED
            )
        )
    }

    pub(crate) fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Rejected { code, .. } => Some(*code),
            _ => None,
        }
    }

    pub(crate) fn network(address: &Address, reason: impl Display) -> Self {
        Self::Network { address: address.clone(), reason: printable(reason).to_lowercase() }
    }

    pub(crate) fn timeout(address: &Address) -> Self {
        Self::Timeout { address: address.clone() }
    }

    pub(crate) fn malformed(address: &Address, reason: impl Display) -> Self {
        Self::Malformed { address: address.clone(), reason: printable(reason) }
    }

    pub(crate) fn rejected(subject: impl Display, code: ErrorCode) -> Self {
        Self::Rejected { subject: printable(subject), code }
    }
}

/// Turns an error code into a result.
pub(crate) fn check(code: ErrorCode, subject: impl Display) -> Result<(), Error> {
    if code == ErrorCode::NONE { Ok(()) } else { Err(Error::rejected(subject, code)) }
}

/// Makes untrusted text safe for one line of a terminal.
pub(crate) fn printable(text: impl Display) -> String {
    let is_safe = |character: char| character.is_alphanumeric() || matches!(character, ' '..='~');
    let text = text.to_string();
    text.chars().take(TEXT_CHARS_MAX).map(|character| if is_safe(character) { character } else { '?' }).collect()
}

fn is_transient(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::UNKNOWN_SERVER_ERROR
            | ErrorCode::LEADER_NOT_AVAILABLE
            | ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::REQUEST_TIMED_OUT
            | ErrorCode::BROKER_NOT_AVAILABLE
            | ErrorCode::REPLICA_NOT_AVAILABLE
            | ErrorCode::NETWORK_EXCEPTION
            | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
            | ErrorCode::COORDINATOR_NOT_AVAILABLE
            | ErrorCode::NOT_COORDINATOR
            | ErrorCode::NOT_CONTROLLER
            | ErrorCode::KAFKA_STORAGE_ERROR
            | ErrorCode::FETCH_SESSION_ID_NOT_FOUND
            | ErrorCode::INVALID_FETCH_SESSION_EPOCH
            | ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR
            | ErrorCode::LISTENER_NOT_FOUND
            | ErrorCode::FENCED_LEADER_EPOCH
            | ErrorCode::UNKNOWN_LEADER_EPOCH
            | ErrorCode::OFFSET_NOT_AVAILABLE
            | ErrorCode::UNSTABLE_OFFSET_COMMIT
            | ErrorCode::THROTTLING_QUOTA_EXCEEDED
            | ErrorCode::REBOOTSTRAP_REQUIRED
    )
}

fn explain(code: ErrorCode) -> String {
    let text = match code {
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {
            "it does not exist, or the user may not see it; check the name and the permissions"
        }
        ErrorCode::UNKNOWN_TOPIC_ID | ErrorCode::INCONSISTENT_TOPIC_ID => {
            "the broker does not know the topic's id; check whether the topic was deleted"
        }
        ErrorCode::INVALID_TOPIC_EXCEPTION => "the name is not valid; check it",
        ErrorCode::TOPIC_AUTHORIZATION_FAILED => "not authorized; grant Read and DescribeConfigs on the topic",
        ErrorCode::GROUP_AUTHORIZATION_FAILED => "not authorized; grant Describe on the group",
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED => "not authorized; grant Describe on the cluster",
        ErrorCode::OFFSET_OUT_OF_RANGE => "the offset is out of range; check whether records were deleted",
        ErrorCode::LEADER_NOT_AVAILABLE => "it has no leader; check the source's brokers",
        ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::FENCED_LEADER_EPOCH | ErrorCode::UNKNOWN_LEADER_EPOCH => {
            "its leader has changed; try again"
        }
        ErrorCode::UNSTABLE_OFFSET_COMMIT => "it has offsets in an open transaction; try again",
        _ if is_transient(code) => return format!("the broker reports {code}; try again"),
        _ => return format!("the broker reports {code}; see its log"),
    };
    text.to_owned()
}
