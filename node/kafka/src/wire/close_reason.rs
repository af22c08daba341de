//! Why the node closes the connection of a Kafka client. Kafka's protocol has no message for that, so the node's log has to say it.

use std::{io, time::Duration};

use quorate_kafka_protocol::{ApiKey, CodecError};
use quorate_node_broker::{limits::MemoryTimeout, session::AdmissionError};
use quorate_protocol::ApiError;

use super::sasl::SaslError;

/// Why a connection is closed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CloseReason {
    #[error("the connection failed: {0}")]
    Io(#[from] io::Error),
    #[error("it announced a request of {size} bytes; the most are {size_max}")]
    Size { size: i32, size_max: usize },
    #[error("it named {named} topics and partitions in one request; the most are {named_max}")]
    TooManyPartitions { named: usize, named_max: usize },
    #[error("it sent a part of a request, and the rest did not come within {0:?}")]
    Slow(Duration),
    #[error("{0}")]
    MemoryTimeout(#[from] MemoryTimeout),
    #[error("it took its answer too slowly, or not at all")]
    Stalled,
    #[error("it sent a request that this node does not understand: {0}")]
    Malformed(#[from] CodecError),
    #[error("it asked for {0:?}, which this node does not serve")]
    NotServed(ApiKey),
    #[error("it asked for an API that this node does not know: {0}")]
    Unknown(i16),
    #[error("{0}")]
    NotReady(#[from] ApiError),
    #[error("it asked for {0:?} without a login, which this cluster wants: set security.protocol and sasl.mechanism")]
    LoginNeeded(ApiKey),
    #[error("it did not log in within {0:?}")]
    NoLogin(Duration),
    #[error("it could not log in: {0}")]
    LoginRefused(#[from] SaslError),
    #[error("it has not logged in, and {0}")]
    AdmissionError(#[from] AdmissionError),
    #[error("its password or token has expired, and it did not log in again")]
    LoginExpired,
    #[error("an append failed, and the client wants no answers (acks=0): {0}")]
    Unacknowledged(String),
    #[error("more than {0} of its batches were refused and have not come again")]
    Refusals(usize),
    #[error("{0}")]
    Revoked(String),
    #[error("a request failed within the node")]
    Failed,
}
