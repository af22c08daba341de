//! The parts of the Kafka protocol that all APIs share: framing, versions, SASL, error codes and limits.

pub(crate) mod api_versions;
pub(crate) mod close_reason;
pub(crate) mod error;
pub(crate) mod frames;
pub(crate) mod memory;
mod oversized;
pub(crate) mod request_limits;
pub(crate) mod sasl;

/// An encoded response, in parts. It is empty if the client expects no response.
pub(crate) type EncodedResponse = Result<Vec<bytes::Bytes>, close_reason::CloseReason>;
