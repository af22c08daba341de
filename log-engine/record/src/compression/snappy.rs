//! Snappy decompression, for both framings that Kafka clients use. Quorate's own clients write other codecs.
//!
//! librdkafka writes one raw block. Java's `snappy-java`, and clients that follow it, write a header of 16 bytes and
//! then blocks, each prefixed with its size. No raw block can begin like that header, because its bytes would be a
//! back-reference to data that does not exist yet.
//!
//! Format of a block: <https://github.com/google/snappy/blob/main/format_description.txt>

use bytes::Buf;
use snap::raw::{Decoder, decompress_len};

use super::DecompressError;

/// The magic bytes of the `snappy-java` framing. Two version fields of four bytes each follow.
const FRAMES_MAGIC: [u8; 8] = *b"\x82SNAPPY\0";
const VERSIONS_SIZE: usize = 8;
/// The greatest growth by decompression: a copy of at most 64 bytes takes three.
const EXPANSION_MAX: usize = 22;

pub(super) fn decompress(records: &[u8], size_max: usize) -> Result<Vec<u8>, DecompressError> {
    let mut plain = Vec::new();
    let Some(mut frames) = records.strip_prefix(&FRAMES_MAGIC) else {
        decompress_block(records, size_max, &mut plain)?;
        return Ok(plain);
    };
    // Java's reader accepts all versions that claim to be compatible with the first, and there has been no other.
    take(&mut frames, VERSIONS_SIZE, "versions")?;
    while !frames.is_empty() {
        let size = take(&mut frames, size_of::<u32>(), "size of a block")?.get_u32();
        let block = take(&mut frames, size as usize, "block")?;
        decompress_block(block, size_max, &mut plain)?;
    }
    Ok(plain)
}

/// Decompresses one block and appends the result to `plain`, which may have `size_max` bytes then.
fn decompress_block(block: &[u8], size_max: usize, plain: &mut Vec<u8>) -> Result<(), DecompressError> {
    let size = decompress_len(block).map_err(DecompressError::malformed)?;
    if size > size_max - plain.len() {
        return Err(DecompressError::TooLarge);
    }
    // Check this before allocating: a block of a few bytes may claim the whole limit.
    if size > block.len().saturating_mul(EXPANSION_MAX) {
        return Err(DecompressError::malformed(format!(
            "{} bytes cannot hold the claimed size of {size} bytes",
            block.len()
        )));
    }
    let start = plain.len();
    plain.resize(start + size, 0);
    Decoder::new().decompress(block, &mut plain[start..]).map_err(DecompressError::malformed)?;
    Ok(())
}

fn take<'a>(frames: &mut &'a [u8], size: usize, field: &str) -> Result<&'a [u8], DecompressError> {
    frames.split_off(..size).ok_or_else(|| DecompressError::malformed(format!("the records end within the {field}")))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use snap::raw::Encoder;

    use super::*;

    fn block(plain: &[u8]) -> Vec<u8> {
        Encoder::new().compress_vec(plain).unwrap()
    }

    /// As `snappy-java` writes it: 32 KiB a block.
    fn framed(plain: &[u8]) -> Vec<u8> {
        let mut frames = [&FRAMES_MAGIC[..], &1u32.to_be_bytes(), &1u32.to_be_bytes()].concat();
        for part in plain.chunks(32 << 10) {
            let block = block(part);
            frames.extend_from_slice(&(block.len() as u32).to_be_bytes());
            frames.extend_from_slice(&block);
        }
        frames
    }

    #[test]
    fn raw_blocks_and_frames_are_read_up_to_the_limit() {
        let plain: Vec<u8> = b"all work and no play ".iter().copied().cycle().take(100_000).collect();
        for compressed in [block(&plain), framed(&plain)] {
            assert_eq!(decompress(&compressed, plain.len()).unwrap(), plain);
            for size_max in [plain.len() - 1, 32 << 10, 1, 0] {
                assert_eq!(decompress(&compressed, size_max), Err(DecompressError::TooLarge), "{size_max}");
            }
        }
        assert_eq!(decompress(&block(&[]), 0).unwrap(), []);
        assert_eq!(decompress(&framed(&[]), 0).unwrap(), []);
    }

    #[test]
    fn the_most_that_a_block_can_hold_is_read() {
        let zeros = vec![0; 1 << 20];
        assert!(decompress(&block(&zeros), zeros.len()).unwrap() == zeros);
    }

    #[test]
    fn cuts_and_false_sizes_are_refused() {
        for whole in [block(b"all work and no play"), framed(b"all work and no play")] {
            for cut in 0..whole.len() {
                // The header alone is that of no records.
                let refused = decompress(&whole[..cut], 100).is_err();
                assert!(refused || (whole.starts_with(&FRAMES_MAGIC) && cut == 16), "cut at {cut}");
            }
        }
        // 16 MiB in six bytes.
        let bomb = [0x80, 0x80, 0x80, 0x08, 0x00, b'a'];
        assert!(matches!(decompress(&bomb, 1 << 30), Err(DecompressError::Malformed(why)) if why.contains("claim")));
    }
}
