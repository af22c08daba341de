//! The reasons for closing a Kafka connection. The Kafka protocol cannot send them to the client, so the node logs
//! them.

use std::{io, time::Duration};

use quorate_kafka_protocol::{ApiKey, CodecError};
use quorate_node_broker::{limits::MemoryTimeout, session::AdmissionError};
use quorate_protocol::ApiError;

use super::sasl::SaslError;

/// The reason for closing a connection.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CloseReason {
    #[error("the connection failed: {0}")]
    Io(#[from] io::Error),
    #[error("invalid request size of {size} bytes; the maximum is {size_max}")]
    Size { size: i32, size_max: usize },
    #[error("the request contains {count} topics and partitions; the maximum is {count_max}")]
    TooManyPartitions { count: usize, count_max: usize },
    #[error("the client sent a partial request, and the rest did not arrive within {0:?}")]
    Slow(Duration),
    #[error("{0}")]
    MemoryTimeout(#[from] MemoryTimeout),
    #[error("the client read the response too slowly or not at all")]
    Stalled,
    #[error("malformed or unsupported request: {0}")]
    Malformed(#[from] CodecError),
    #[error("this node does not support the {0:?} API")]
    UnsupportedApi(ApiKey),
    #[error("unknown API key {0}")]
    Unknown(i16),
    #[error("{0}")]
    NotReady(#[from] ApiError),
    #[error("authentication required for {0:?}: set security.protocol and sasl.mechanism")]
    LoginNeeded(ApiKey),
    #[error("the client did not log in within {0:?}")]
    LoginTimeout(Duration),
    #[error("authentication failed: {0}")]
    LoginFailed(#[from] SaslError),
    #[error("the client has not logged in, and {0}")]
    AdmissionError(#[from] AdmissionError),
    #[error("the client's password or token expired, and it did not reauthenticate")]
    LoginExpired,
    #[error("a produce request with acks=0 failed: {0}")]
    Unacknowledged(String),
    #[error("more than {0} batches were rejected and have not been retried")]
    TooManyRejections(usize),
    #[error("{0}")]
    Revoked(String),
    #[error(
        "the transactional producer has used another connection since it opened this one, or its coordinator has moved"
    )]
    StaleConnection,
    #[error("a request failed with an internal error")]
    Failed,
}
