//! Gzip. Quorate's own clients write only faster codecs, but compaction keeps the codec of a batch.
//!
//! Format: RFC 1952.

use std::io::Write;

use bytes::{Buf, Bytes};
use flate2::{Compression, bufread::MultiGzDecoder, write::GzEncoder};

use super::{Opened, Stream};

/// The window and the tables of a decoder, in bytes.
const STATE_SIZE: usize = 64 << 10;

/// Appends one member to `head_size` zero bytes.
pub(super) fn compress(plain: &[u8], head_size: usize) -> Option<Vec<u8>> {
    let mut encoder = GzEncoder::new(vec![0; head_size], Compression::default());
    encoder.write_all(plain).and_then(|()| encoder.finish()).ok()
}

/// Decompresses all members, as Java's `GZIPInputStream` does.
pub(super) fn open(members: Bytes, _size_max: usize) -> Opened {
    Ok(Box::new(Stream { decoder: MultiGzDecoder::new(members.reader()), state_size: STATE_SIZE }))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::compression::DecompressError;

    fn decompress(records: &[u8], size_max: usize) -> Result<Vec<u8>, DecompressError> {
        crate::compression::all(open, records, size_max)
    }

    fn member(plain: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(plain).unwrap();
        encoder.finish().unwrap()
    }

    #[test]
    fn members_are_read_one_after_the_other() {
        let both = [member(b"all work "), member(b"and no play")].concat();
        assert_eq!(decompress(&both, 100).unwrap(), b"all work and no play");
    }

    #[test]
    fn the_limit_holds_to_the_byte() {
        let plain = vec![0; 1_000_000];
        let compressed = member(&plain);
        assert!(compressed.len() < 2_000);
        assert_eq!(decompress(&compressed, plain.len()).unwrap(), plain);
        for size_max in [plain.len() - 1, 1, 0] {
            assert_eq!(decompress(&compressed, size_max), Err(DecompressError::TooLarge), "{size_max}");
        }
    }

    #[test]
    fn cuts_damage_and_bytes_behind_the_end_are_refused() {
        let whole = member(b"all work and no play makes Jack a dull boy");
        for cut in 0..whole.len() {
            assert!(matches!(decompress(&whole[..cut], 100), Err(DecompressError::Malformed(_))), "cut at {cut}");
        }
        let longer = [&whole[..], b"more"].concat();
        assert!(matches!(decompress(&longer, 100), Err(DecompressError::Malformed(_))));
        let mut damaged = whole.clone();
        *damaged.last_mut().unwrap() ^= 1;
        assert!(matches!(decompress(&damaged, 100), Err(DecompressError::Malformed(_))));
    }
}
