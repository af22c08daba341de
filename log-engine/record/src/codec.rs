use std::fmt;

use crate::Compression;

/// The compression codec of the records in a batch: any codec that Kafka defines.
///
/// A [`BatchBuilder`](crate::BatchBuilder) writes only the codecs in [`Compression`]. Kafka clients write batches with
/// every codec, and those are also stored and decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Codec {
    /// No compression.
    None,
    /// Gzip, RFC 1952.
    Gzip,
    /// Snappy, as one raw block or in the frames of Java's `snappy-java`.
    Snappy,
    /// LZ4 in its frame format.
    Lz4,
    /// Zstandard.
    Zstd,
}

impl Codec {
    /// The name that all clients use in their configuration.
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Gzip => "gzip",
            Self::Snappy => "snappy",
            Self::Lz4 => "lz4",
            Self::Zstd => "zstd",
        }
    }
}

impl fmt::Display for Codec {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.name())
    }
}

impl From<Compression> for Codec {
    fn from(compression: Compression) -> Self {
        match compression {
            Compression::None => Self::None,
            Compression::Lz4 => Self::Lz4,
            Compression::Zstd => Self::Zstd,
        }
    }
}

/// The codec is returned if only other clients write it.
impl TryFrom<Codec> for Compression {
    type Error = Codec;

    fn try_from(codec: Codec) -> Result<Self, Codec> {
        match codec {
            Codec::None => Ok(Self::None),
            Codec::Lz4 => Ok(Self::Lz4),
            Codec::Zstd => Ok(Self::Zstd),
            Codec::Gzip | Codec::Snappy => Err(codec),
        }
    }
}
