//! The codecs of the records in a batch.

mod gzip;
mod lz4;
mod snappy;
mod snappy_stream;
mod zstd;

use std::fmt;
use std::io::Read;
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

/// Like [`compress`], with any codec that Kafka defines.
pub(crate) fn recompress(codec: Codec, plain: &[u8], head_size: usize) -> Option<Vec<u8>> {
    match Compression::try_from(codec) {
        Ok(own) => compress(own, plain, head_size).ok()?,
        Err(Codec::Gzip) => gzip::compress(plain, head_size),
        Err(_) => snappy::compress(plain, head_size),
    }
}

/// Decompresses `records` completely. Without a codec, shares their bytes.
///
/// # Errors
///
/// If the records are malformed or would exceed `size_max` bytes. The memory used is bounded by `size_max` plus the
/// codec's own needs. Uncompressed records use no memory, so the limit does not apply to them.
pub(crate) fn decompress(codec: Codec, records: &Bytes, size_max: usize) -> Result<Bytes, BatchError> {
    let Some(mut decompressor) = Decompressor::new(codec, records.clone(), size_max)? else {
        return Ok(records.clone());
    };
    let mut plain = Vec::new();
    while decompressor.append_to(&mut plain)? {}
    Ok(plain.into())
}

/// The size of a piece in bytes, for formats whose blocks do not determine it.
const PIECE_SIZE: usize = 256 << 10;

/// A decoder of one format, which produces its output in pieces.
trait Pieces: Send {
    /// Appends the next piece, of at most `size_max` bytes. Returns false if no further piece follows.
    fn append_to(&mut self, plain: &mut Vec<u8>, size_max: usize) -> Result<bool, DecompressError>;

    /// Makes it verify the checksums that it would skip. Call it before the first piece.
    fn verify_checksums(&mut self) {}

    /// Returns the most memory that the decoder and the pieces in use take at once, in bytes. Little of it is allocated
    /// before the first piece.
    fn memory_size(&self) -> usize;
}

/// The incremental decompression of the records of one batch.
pub(crate) struct Decompressor {
    codec: Codec,
    pieces: Box<dyn Pieces>,
    size_max: usize,
    /// The bytes produced so far.
    size: usize,
}

impl Decompressor {
    /// Returns `None` if the records are not compressed.
    pub(crate) fn new(codec: Codec, records: Bytes, size_max: usize) -> Result<Option<Self>, BatchError> {
        let pieces = match codec {
            Codec::None => return Ok(None),
            Codec::Gzip => gzip::open(records, size_max),
            Codec::Snappy => snappy::open(records, size_max),
            Codec::Lz4 => lz4::open(records, size_max),
            Codec::Zstd => zstd::open(records, size_max),
        };
        let pieces = pieces.map_err(|error| error.of_batch(codec, size_max))?;
        Ok(Some(Self { codec, pieces, size_max, size: 0 }))
    }

    /// Appends the next piece, or nothing if it fails. Returns false if no further piece follows.
    pub(crate) fn append_to(&mut self, plain: &mut Vec<u8>) -> Result<bool, BatchError> {
        let start = plain.len();
        let appended = self.pieces.append_to(plain, self.size_max - self.size);
        if appended.is_err() {
            plain.truncate(start);
        }
        self.size += plain.len() - start;
        appended.map_err(|error| error.of_batch(self.codec, self.size_max))
    }

    /// Checks that `size` further bytes would be within the limit.
    pub(crate) fn allows(&self, size: usize) -> Result<(), BatchError> {
        if size > self.size_max - self.size {
            return Err(DecompressError::TooLarge.of_batch(self.codec, self.size_max));
        }
        Ok(())
    }

    /// See [`Pieces::verify_checksums`].
    pub(crate) fn verify_checksums(&mut self) {
        self.pieces.verify_checksums();
    }

    /// See [`Pieces::memory_size`].
    pub(crate) fn memory_size(&self) -> usize {
        self.pieces.memory_size()
    }
}

impl fmt::Debug for Decompressor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Decompressor").field("codec", &self.codec).field("size", &self.size).finish()
    }
}

/// A library's streaming decoder.
struct Stream<R> {
    decoder: R,
    /// The memory of the decoder, in bytes.
    state_size: usize,
}

impl<R: Read + Send> Pieces for Stream<R> {
    fn append_to(&mut self, plain: &mut Vec<u8>, size_max: usize) -> Result<bool, DecompressError> {
        // Read one byte more than allowed, to tell records that are too large from those that just fit.
        let wanted = PIECE_SIZE.min(size_max.saturating_add(1));
        let size = (&mut self.decoder).take(wanted as u64).read_to_end(plain).map_err(DecompressError::malformed)?;
        if size > size_max {
            return Err(DecompressError::TooLarge);
        }
        Ok(size == wanted)
    }

    fn memory_size(&self) -> usize {
        self.state_size + 2 * PIECE_SIZE
    }
}

/// The result of opening compressed records.
type Opened = Result<Box<dyn Pieces>, DecompressError>;

/// Returns all pieces of the decoder that `open` creates.
#[cfg(test)]
fn all(open: fn(Bytes, usize) -> Opened, records: &[u8], size_max: usize) -> Result<Vec<u8>, DecompressError> {
    let mut pieces = open(Bytes::copy_from_slice(records), size_max)?;
    let mut plain = Vec::new();
    loop {
        let left = size_max - plain.len();
        if !pieces.append_to(&mut plain, left)? {
            return Ok(plain);
        }
    }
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

    fn of_batch(self, codec: Codec, size_max: usize) -> BatchError {
        match (Compression::try_from(codec), self) {
            (Ok(codec), Self::TooLarge) => BatchError::DecompressedTooLarge { codec, size_max },
            (Ok(codec), Self::Malformed(reason)) => BatchError::MalformedCompression { codec, reason },
            (Err(codec), Self::TooLarge) => BatchError::ForeignTooLarge { codec: codec.name(), size_max },
            (Err(codec), Self::Malformed(reason)) => BatchError::MalformedForeign { codec: codec.name(), reason },
        }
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
