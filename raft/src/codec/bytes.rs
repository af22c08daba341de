//! The error type and length checks that all decoders share.

use quorate_log_engine::FrameError;
use quorate_metadata::DecodeMetadataError;
pub(crate) use quorate_partition_state::decode::{end, need};

/// Malformed bytes from a peer or from disk.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DecodeError {
    /// Bytes of the wrong length, or a malformed state or entry of a partition.
    #[error(transparent)]
    Bytes(#[from] quorate_partition_state::decode::DecodeError),
    /// A field has an impossible value.
    #[error("malformed {0}")]
    Malformed(&'static str),
    /// A version or a kind that another build has written.
    #[error("{0} {1} is not supported; use the build that wrote it")]
    Unsupported(&'static str, u8),
    /// Metadata that this build cannot read.
    #[error(transparent)]
    Metadata(#[from] DecodeMetadataError),
    /// A frame is damaged.
    #[error("damaged frame: {0}")]
    Frame(#[from] FrameError),
}

impl DecodeError {
    /// Returns true if another build may be able to decode the bytes.
    pub(crate) fn is_unsupported(&self) -> bool {
        matches!(self, Self::Unsupported(..) | Self::Metadata(DecodeMetadataError::Newer))
    }
}
