//! The codecs of the records in a batch.

mod gzip;
mod lz4;
mod snappy;
mod zstd;

use std::fmt;
use std::str::FromStr;

use bytes::Bytes;
use thiserror::Error;

use crate::{BatchError, BuildError, Codec};

/// The codec with which a [`BatchBuilder`](crate::BatchBuilder) compresses the records of a batch. Batches from Kafka
/// clients may use another [`Codec`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Compression {
    /// No compression.
    #[default]
    None,
    /// LZ4 in its frame format, with independent blocks. Uses the least CPU time.
    Lz4,
    /// Zstandard. Produces the smallest batches.
    Zstd,
}

impl Compression {
    /// The name used in configuration and on the command line: `none`, `lz4` or `zstd`.
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Lz4 => "lz4",
            Self::Zstd => "zstd",
        }
    }
}

impl fmt::Display for Compression {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.name())
    }
}

/// The error for a string that is not a valid codec name.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("unknown compression {found:?}: expected none, lz4 or zstd")]
pub struct ParseCompressionError {
    /// The invalid string.
    pub found: String,
}

impl FromStr for Compression {
    type Err = ParseCompressionError;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        [Self::None, Self::Lz4, Self::Zstd]
            .into_iter()
            .find(|codec| codec.name() == name)
            .ok_or_else(|| ParseCompressionError { found: name.to_owned() })
    }
}

/// Compresses `plain` and writes the result after `head_size` zero bytes. `None` if the codec is none, or if it notices
/// that the result would not be smaller.
pub(crate) fn compress(codec: Compression, plain: &[u8], head_size: usize) -> Result<Option<Vec<u8>>, BuildError> {
    let compressed = match codec {
        Compression::None => return Ok(None),
        Compression::Lz4 => lz4::compress(plain, head_size).map(Some),
        Compression::Zstd => zstd::compress(plain, head_size),
    };
    compressed.map_err(|reason| BuildError::Compress { codec, reason })
}

/// Decompresses `records`. Without a codec, shares their bytes.
///
/// # Errors
///
/// If the records are malformed or would exceed `size_max` bytes. The memory used is bounded by `size_max` plus the
/// codec's own needs. Uncompressed records use no memory, so the limit does not apply to them.
pub(crate) fn decompress(codec: Codec, records: &Bytes, size_max: usize) -> Result<Bytes, BatchError> {
    let plain = match codec {
        Codec::None => return Ok(records.clone()),
        Codec::Gzip => gzip::decompress(records, size_max),
        Codec::Snappy => snappy::decompress(records, size_max),
        Codec::Lz4 => lz4::decompress(records, size_max),
        Codec::Zstd => zstd::decompress(records, size_max),
    };
    plain.map(Bytes::from).map_err(|error| match (Compression::try_from(codec), error) {
        (Ok(codec), DecompressError::TooLarge) => BatchError::DecompressedTooLarge { codec, size_max },
        (Ok(codec), DecompressError::Malformed(reason)) => BatchError::MalformedCompression { codec, reason },
        (Err(codec), DecompressError::TooLarge) => BatchError::ForeignTooLarge { codec: codec.name(), size_max },
        (Err(codec), DecompressError::Malformed(reason)) => {
            BatchError::MalformedForeign { codec: codec.name(), reason }
        }
    })
}

/// A decompression error.
#[derive(Clone, Debug, PartialEq, Eq)]
enum DecompressError {
    TooLarge,
    Malformed(String),
}

impl DecompressError {
    fn malformed(reason: impl ToString) -> Self {
        Self::Malformed(reason.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip_and_others_are_refused() {
        for codec in [Compression::None, Compression::Lz4, Compression::Zstd] {
            assert_eq!(codec.to_string().parse(), Ok(codec));
        }
        let error = ParseCompressionError { found: "gzip".to_owned() };
        assert_eq!("gzip".parse::<Compression>(), Err(error.clone()));
        assert_eq!(error.to_string(), "unknown compression \"gzip\": expected none, lz4 or zstd");
    }
}
