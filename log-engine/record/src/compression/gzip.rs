//! Gzip decompression. Quorate's own clients write only faster codecs.
//!
//! Format: RFC 1952.

use std::io::Read;

use flate2::bufread::MultiGzDecoder;

use super::DecompressError;

/// Decompresses all members, as Java's `GZIPInputStream` does. The output grows as data comes.
pub(super) fn decompress(members: &[u8], size_max: usize) -> Result<Vec<u8>, DecompressError> {
    let mut plain = Vec::new();
    // Read one byte more than allowed, to tell records that are too large from those that just fit.
    let bounded = (size_max as u64).saturating_add(1);
    MultiGzDecoder::new(members).take(bounded).read_to_end(&mut plain).map_err(DecompressError::malformed)?;
    if plain.len() > size_max {
        return Err(DecompressError::TooLarge);
    }
    Ok(plain)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::io::Write;

    use flate2::{Compression, write::GzEncoder};

    use super::*;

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
