//! The errors of requests, and which of them a client retries.

use std::{fmt::Display, io};

use kafka_protocol::ResponseError;

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    /// The connection failed, or a request timed out.
    #[error(transparent)]
    Network(#[from] io::Error),
    #[error("the broker responded with {0}")]
    Response(ResponseError),
    /// A message violates the protocol.
    #[error("{0}")]
    Protocol(String),
}

impl Error {
    pub(super) fn protocol(why: impl Display) -> Self {
        Self::Protocol(why.to_string())
    }

    /// Discards an error after which standard clients retry, and returns any other.
    pub(super) fn retriable(self) -> Result<(), Self> {
        match &self {
            // No fault alters bytes on the network, and a node must not serve damaged records.
            Self::Protocol(_) | Self::Response(ResponseError::CorruptMessage) => return Err(self),
            Self::Response(error) if !error.is_retriable() => return Err(self),
            Self::Network(_) | Self::Response(_) => tracing::debug!(error = %self, "a Kafka request failed"),
        }
        Ok(())
    }
}

/// Converts the error code of a response.
pub(super) fn check(code: i16) -> Result<(), Error> {
    ResponseError::try_from_code(code).map_or(Ok(()), |error| Err(Error::Response(error)))
}
