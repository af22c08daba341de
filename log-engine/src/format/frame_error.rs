//! Errors from decoding and validating a frame.

use crate::FrameKind;

/// An error decoding or validating a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// Fewer bytes than the frame needs.
    #[error("truncated: {found} of {expected} bytes")]
    Short {
        /// Bytes needed.
        expected: u64,
        /// Bytes available.
        found: u64,
    },
    /// The bytes do not start with a frame's magic number.
    #[error("not a frame (magic {0:#06x})")]
    Magic(u16),
    /// Another disk format.
    #[error("format {0} is not supported")]
    Format(u8),
    /// A kind this build does not know.
    #[error("unknown kind {0}")]
    Kind(u8),
    /// The header does not match its checksum.
    #[error("header checksum {found:#010x}, computed {computed:#010x}")]
    HeaderChecksum {
        /// As stored.
        found: u32,
        /// As computed.
        computed: u32,
    },
    /// The payload does not match its checksum.
    #[error("the payload does not match its checksum")]
    PayloadChecksum,
    /// The payload is longer than allowed.
    #[error("payload of {found} bytes, at most {max} allowed")]
    TooLong {
        /// Bytes stated in the header.
        found: u64,
        /// The limit.
        max: u64,
    },
    /// The previous checksum is not that of the frame before.
    #[error("the checksum chain is broken")]
    Chain,
    /// The log index does not follow the previous one.
    #[error("log index {found}, expected {expected}")]
    Index {
        /// The expected log index.
        expected: u64,
        /// As stored.
        found: u64,
    },
    /// The payload is not valid for this kind of frame.
    #[error("malformed payload of a {0:?} frame")]
    Payload(FrameKind),
}
