//! Snappy, in both framings that Kafka clients use. Quorate's own clients write other codecs, but compaction keeps the
//! codec of a batch.
//!
//! librdkafka writes one raw block. Java's `snappy-java`, and clients that follow it, write a header of 16 bytes and
//! then blocks, each prefixed with its size. No raw block can begin like that header, because its bytes would be a
//! back-reference to data that does not exist yet.
//!
//! Format of a block: <https://github.com/google/snappy/blob/main/format_description.txt>

use bytes::{Buf, Bytes};
use snap::raw::{Decoder, Encoder, decompress_len, max_compress_len};

use super::snappy_stream::LargeBlock;
use super::{DecompressError, Opened, Pieces};

/// The magic bytes of the `snappy-java` framing. Two version fields of four bytes each follow.
const FRAMES_MAGIC: [u8; 8] = *b"\x82SNAPPY\0";
const VERSIONS_SIZE: usize = 8;
/// The greatest growth by decompression: a copy of at most 64 bytes takes three.
const EXPANSION_MAX: usize = 22;

/// Larger blocks are decompressed in pieces, which is slower.
const WHOLE_BLOCK_SIZE_MAX: usize = 1 << 20;

/// Appends one raw block to `head_size` zero bytes.
pub(super) fn compress(plain: &[u8], head_size: usize) -> Option<Vec<u8>> {
    let mut output = vec![0; head_size + max_compress_len(plain.len())];
    let size = Encoder::new().compress(plain, &mut output[head_size..]).ok()?;
    output.truncate(head_size + size);
    Some(output)
}

pub(super) fn open(records: Bytes, _size_max: usize) -> Opened {
    let mut blocks = Blocks { is_framed: records.starts_with(&FRAMES_MAGIC), remaining: Some(records) };
    if let Some(frames) = blocks.remaining.as_mut().filter(|_| blocks.is_framed) {
        // Java's reader accepts all versions that claim to be compatible with the first, and there has been no other.
        take(frames, FRAMES_MAGIC.len() + VERSIONS_SIZE, "versions")?;
    }
    // A malformed block is reported when its turn comes.
    let sizes = blocks.clone().map_while(Result::ok).map(|block| match stated_size(&block) {
        Ok(size) if size > WHOLE_BLOCK_SIZE_MAX => LargeBlock::new(block, size).map_or(0, |block| block.memory_size()),
        size => 2 * size.unwrap_or(0),
    });
    let memory_size = sizes.max().unwrap_or(0);
    Ok(Box::new(Snappy { blocks, large: None, memory_size }))
}

/// The compressed blocks, in either framing.
#[derive(Clone)]
struct Blocks {
    is_framed: bool,
    remaining: Option<Bytes>,
}

impl Iterator for Blocks {
    type Item = Result<Bytes, DecompressError>;

    fn next(&mut self) -> Option<Self::Item> {
        if !self.is_framed {
            return self.remaining.take().map(Ok);
        }
        let frames = self.remaining.as_mut().filter(|frames| !frames.is_empty())?;
        let size = take(frames, size_of::<u32>(), "size of a block");
        Some(size.and_then(|mut size| take(frames, size.get_u32() as usize, "block")))
    }
}

struct Snappy {
    blocks: Blocks,
    /// The block that is partly decompressed.
    large: Option<LargeBlock>,
    memory_size: usize,
}

impl Pieces for Snappy {
    fn append_to(&mut self, plain: &mut Vec<u8>, size_max: usize) -> Result<bool, DecompressError> {
        if let Some(large) = &mut self.large {
            if !large.append_to(plain, size_max)? {
                self.large = None;
            }
            return Ok(true);
        }
        let Some(block) = self.blocks.next().transpose()? else { return Ok(false) };
        if decompress_len(&block).is_ok_and(|size| size > size_max) {
            return Err(DecompressError::TooLarge);
        }
        let start = plain.len();
        let size = stated_size(&block)?;
        if size > WHOLE_BLOCK_SIZE_MAX {
            self.large = Some(LargeBlock::new(block, size)?);
        } else {
            plain.resize(start + size, 0);
            Decoder::new().decompress(&block, &mut plain[start..]).map_err(DecompressError::malformed)?;
        }
        Ok(true)
    }

    fn memory_size(&self) -> usize {
        self.memory_size
    }
}

/// Returns the size of a block after decompression.
fn stated_size(block: &[u8]) -> Result<usize, DecompressError> {
    let size = decompress_len(block).map_err(DecompressError::malformed)?;
    // Check this before allocating: a block of a few bytes may claim the whole limit.
    if size > block.len().saturating_mul(EXPANSION_MAX) {
        return Err(DecompressError::malformed(format!(
            "{} bytes cannot hold the claimed size of {size} bytes",
            block.len()
        )));
    }
    Ok(size)
}

fn take(frames: &mut Bytes, size: usize, field: &str) -> Result<Bytes, DecompressError> {
    if size > frames.len() {
        return Err(DecompressError::malformed(format!("the records end within the {field}")));
    }
    Ok(frames.split_to(size))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use snap::raw::Encoder;

    use super::*;

    fn decompress(records: &[u8], size_max: usize) -> Result<Vec<u8>, DecompressError> {
        crate::compression::all(open, records, size_max)
    }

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
    fn a_large_block_is_read_in_pieces() {
        let noise = (0..300_000u32).flat_map(|number| number.wrapping_mul(2_654_435_761).to_le_bytes());
        let text = (0..100_000).flat_map(|number| format!("all work {number} and no play ").into_bytes());
        let plain: Vec<u8> = noise.chain(text).chain(vec![7; 2 << 20]).collect();
        let compressed = block(&plain);
        assert!(open(compressed.clone().into(), plain.len()).unwrap().memory_size() < 2 << 20);
        assert!(decompress(&compressed, plain.len()).unwrap() == plain);
        let cut = decompress(&compressed[..compressed.len() - 1], plain.len());
        assert!(matches!(cut, Err(DecompressError::Malformed(_))));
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
