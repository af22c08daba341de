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
    /// Metadata that this build cannot read.
    #[error(transparent)]
    Metadata(#[from] DecodeMetadataError),
    /// A frame is damaged.
    #[error("damaged frame: {0}")]
    Frame(#[from] FrameError),
}
