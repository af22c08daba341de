//! The error type and length checks of this crate's decoders.

use bytes::Buf;

/// Malformed bytes in an entry or a checkpoint.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    /// The bytes end too early.
    #[error("the message is truncated")]
    Short,
    /// A field has an impossible value.
    #[error("malformed {0}")]
    Malformed(&'static str),
}

/// Fails if bytes remain after `what`.
pub fn end(bytes: &impl Buf, what: &'static str) -> Result<(), DecodeError> {
    if bytes.has_remaining() { Err(DecodeError::Malformed(what)) } else { Ok(()) }
}

/// Fails unless `count` bytes remain.
pub fn need(bytes: &impl Buf, count: usize) -> Result<(), DecodeError> {
    if bytes.remaining() < count { Err(DecodeError::Short) } else { Ok(()) }
}
