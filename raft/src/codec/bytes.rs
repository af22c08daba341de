//! The error type and length checks that all decoders share.

use bytes::Buf;
use quorate_log_engine::FrameError;
use quorate_metadata::DecodeMetadataError;

/// Malformed bytes from a peer or from disk.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DecodeError {
    /// The message ends too early.
    #[error("the message is truncated")]
    Short,
    /// A field has an impossible value.
    #[error("malformed {0}")]
    Malformed(&'static str),
    /// Metadata that this build cannot read.
    #[error(transparent)]
    Metadata(#[from] DecodeMetadataError),
    /// A frame is damaged.
    #[error("damaged frame: {0}")]
    Frame(#[from] FrameError),
}

pub(crate) fn end(bytes: &impl Buf, what: &'static str) -> Result<(), DecodeError> {
    if bytes.has_remaining() { Err(DecodeError::Malformed(what)) } else { Ok(()) }
}

pub(crate) fn need(bytes: &impl Buf, count: usize) -> Result<(), DecodeError> {
    if bytes.remaining() < count { Err(DecodeError::Short) } else { Ok(()) }
}
