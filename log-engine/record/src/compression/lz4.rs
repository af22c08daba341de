//! LZ4 in its frame format, with independent blocks. (Kafka's Java client rejects linked blocks, too.)
//!
//! `lz4_flex` writes the frames and decompresses the blocks, but this module parses the frames. The frame decoder of
//! `lz4_flex` allocates the block size that a frame claims (4 MiB and more for a batch of a hundred bytes), accepts a
//! frame without an end, and can panic on frames with linked blocks.
//!
//! Readers skip the frame's checksums: the batch's CRC has covered every byte. New batches need correct ones, for
//! Kafka's clients.
//!
//! Format: <https://github.com/lz4/lz4/blob/dev/doc/lz4_Frame_format.md>

use std::{hash::Hasher, io::Write};

use bytes::{Buf, Bytes};
use lz4_flex::block::{DecompressError as BlockError, decompress_into};
use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};
use twox_hash::XxHash32;

use super::{DecompressError, Opened, Pieces};

const MAGIC: u32 = 0x184d_2204;
const FLAG_VERSION_MASK: u8 = 0b1100_0000;
const FLAG_VERSION_1: u8 = 0b0100_0000;
const FLAG_INDEPENDENT_BLOCKS: u8 = 0b0010_0000;
const FLAG_BLOCK_CHECKSUMS: u8 = 0b0001_0000;
const FLAG_CONTENT_SIZE: u8 = 0b0000_1000;
const FLAG_CONTENT_CHECKSUM: u8 = 0b0000_0100;
const FLAG_DICTIONARY: u8 = 0b0000_0001;
const BLOCK_IS_PLAIN: u32 = 1 << 31;
/// The greatest growth by decompression: each byte of a match's length adds at most 255 bytes.
const EXPANSION_MAX: usize = 255;

/// Appends one frame to `head_size` zero bytes.
pub(super) fn compress(plain: &[u8], head_size: usize) -> Result<Vec<u8>, String> {
    let mut output = Vec::with_capacity(head_size + plain.len() / 2);
    output.resize(head_size, 0);
    // Blocks of 64 KiB, as Kafka clients write them, so that a reader needs no more memory than that at once.
    let info = FrameInfo::new().block_mode(BlockMode::Independent).block_size(BlockSize::Max64KB);
    let mut encoder = FrameEncoder::with_frame_info(info, output);
    // Without the flush, a frame of one block would get a content size: eight bytes that no reader needs.
    encoder.write_all(plain).and_then(|()| encoder.flush()).map_err(|error| error.to_string())?;
    encoder.finish().map_err(|error| error.to_string())
}

/// Decompresses exactly one frame, block by block.
pub(super) fn open(mut frame: Bytes, _size_max: usize) -> Opened {
    let mut blocks = &frame[..];
    let descriptor = Descriptor::read(&mut blocks)?;
    let piece_size_max = descriptor.block_size_max.min(blocks.len().saturating_mul(EXPANSION_MAX));
    frame.advance(frame.len() - blocks.len());
    Ok(Box::new(Blocks { descriptor, piece_size_max, remaining: frame, content: None }))
}

/// The blocks of a frame.
struct Blocks {
    descriptor: Descriptor,
    piece_size_max: usize,
    remaining: Bytes,
    /// The hash of the output so far. Present if checksums are verified.
    content: Option<XxHash32>,
}

impl Pieces for Blocks {
    fn append_to(&mut self, plain: &mut Vec<u8>, size_max: usize) -> Result<bool, DecompressError> {
        let descriptor = &self.descriptor;
        let mut frame = &self.remaining[..];
        let start = plain.len();
        let verifies = self.content.is_some();
        let wrong = |field| Err(DecompressError::malformed(format!("the {field} checksum is wrong")));
        if verifies && !descriptor.is_intact {
            return wrong("header");
        }
        let block_header = read_u32(&mut frame, "block header")?;
        if block_header == 0 {
            if descriptor.has_content_checksum {
                let checksum = read_u32(&mut frame, "content checksum")?;
                if self.content.as_ref().is_some_and(|content| content.finish_32() != checksum) {
                    return wrong("content");
                }
            }
            if !frame.is_empty() {
                return Err(DecompressError::malformed(format!("{} bytes follow the frame", frame.len())));
            }
            return Ok(false);
        }
        let block_size = (block_header & !BLOCK_IS_PLAIN) as usize;
        if block_size > descriptor.block_size_max {
            return Err(DecompressError::malformed(format!("a block of {block_size} bytes exceeds the maximum")));
        }
        let block = take(&mut frame, block_size, "block")?;
        if block_header & BLOCK_IS_PLAIN != 0 {
            if block.len() > size_max {
                return Err(DecompressError::TooLarge);
            }
            plain.extend_from_slice(block);
        } else {
            decompress_block(block, descriptor.block_size_max, size_max, plain)?;
        }
        if descriptor.has_block_checksums {
            let checksum = read_u32(&mut frame, "block checksum")?;
            if verifies && XxHash32::oneshot(0, block) != checksum {
                return wrong("block");
            }
        }
        if let Some(content) = self.content.as_mut().filter(|_| descriptor.has_content_checksum) {
            content.write(&plain[start..]);
        }
        self.remaining.advance(self.remaining.len() - frame.len());
        Ok(true)
    }

    fn verify_checksums(&mut self) {
        self.content = Some(XxHash32::with_seed(0));
    }

    fn memory_size(&self) -> usize {
        2 * self.piece_size_max
    }
}

/// Decompresses one block, to at most `room` bytes, and appends the result to `plain`.
fn decompress_block(
    block: &[u8],
    block_size_max: usize,
    room: usize,
    plain: &mut Vec<u8>,
) -> Result<(), DecompressError> {
    let start = plain.len();
    let possible = block_size_max.min(block.len().saturating_mul(EXPANSION_MAX));
    plain.resize(start + possible.min(room), 0);
    match decompress_into(block, &mut plain[start..]) {
        Ok(size) => {
            plain.truncate(start + size);
            Ok(())
        }
        Err(BlockError::OutputTooSmall { .. }) if room < possible => Err(DecompressError::TooLarge),
        Err(error) => Err(DecompressError::malformed(error)),
    }
}

/// The header of a frame.
struct Descriptor {
    /// Maximum size of a block, both compressed and decompressed, in bytes.
    block_size_max: usize,
    has_block_checksums: bool,
    has_content_checksum: bool,
    /// True if its own checksum is correct.
    is_intact: bool,
}

impl Descriptor {
    fn read(frame: &mut &[u8]) -> Result<Self, DecompressError> {
        let magic = read_u32(frame, "magic number")?;
        if magic != MAGIC {
            return Err(DecompressError::malformed(format!("expected magic {MAGIC:#010x}, found {magic:#010x}")));
        }
        let start = *frame;
        let mut bytes = take(frame, 2, "frame descriptor")?;
        let flags = bytes.get_u8();
        let block_descriptor = bytes.get_u8();
        if flags & FLAG_VERSION_MASK != FLAG_VERSION_1 {
            return Err(DecompressError::malformed("unknown version of the frame format"));
        }
        if flags & FLAG_INDEPENDENT_BLOCKS == 0 {
            return Err(DecompressError::malformed("linked blocks are not supported"));
        }
        if flags & FLAG_DICTIONARY != 0 {
            return Err(DecompressError::malformed("dictionaries are not supported"));
        }
        let block_size_max = match (block_descriptor >> 4) & 0b111 {
            4 => 64 << 10,
            5 => 256 << 10,
            6 => 1 << 20,
            7 => 4 << 20,
            code => return Err(DecompressError::malformed(format!("unknown block size code {code}"))),
        };
        if flags & FLAG_CONTENT_SIZE != 0 {
            // Skip the content size: the blocks have their own limits, and the stated size may be wrong.
            take(frame, size_of::<u64>(), "content size")?;
        }
        let checksum = XxHash32::oneshot(0, &start[..start.len() - frame.len()]).to_le_bytes()[1];
        Ok(Self {
            is_intact: take(frame, 1, "header checksum")? == [checksum],
            block_size_max,
            has_block_checksums: flags & FLAG_BLOCK_CHECKSUMS != 0,
            has_content_checksum: flags & FLAG_CONTENT_CHECKSUM != 0,
        })
    }
}

fn take<'a>(frame: &mut &'a [u8], size: usize, field: &str) -> Result<&'a [u8], DecompressError> {
    frame.split_off(..size).ok_or_else(|| DecompressError::malformed(format!("the frame ends within the {field}")))
}

fn read_u32(frame: &mut &[u8], field: &str) -> Result<u32, DecompressError> {
    take(frame, size_of::<u32>(), field).map(|mut bytes| bytes.get_u32_le())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::io::Read;

    use lz4_flex::frame::FrameDecoder;

    use super::*;

    fn decompress(records: &[u8], size_max: usize) -> Result<Vec<u8>, DecompressError> {
        crate::compression::all(open, records, size_max)
    }

    fn text(size: usize) -> Vec<u8> {
        b"all work and no play ".iter().copied().cycle().take(size).collect()
    }

    fn frame(info: FrameInfo, plain: &[u8]) -> Vec<u8> {
        let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
        encoder.write_all(plain).unwrap();
        encoder.finish().unwrap()
    }

    #[test]
    fn frames_of_every_kind_of_independent_blocks_are_read() {
        let plain = text(700_000);
        for block_size in [BlockSize::Max64KB, BlockSize::Max256KB, BlockSize::Max1MB, BlockSize::Max4MB] {
            for checksums in [false, true] {
                let info = FrameInfo::new()
                    .block_size(block_size)
                    .block_checksums(checksums)
                    .content_checksum(checksums)
                    .content_size(checksums.then_some(plain.len() as u64));
                assert_eq!(decompress(&frame(info, &plain), plain.len()).unwrap(), plain);
            }
        }
    }

    #[test]
    fn others_can_read_our_frames() {
        for plain in [0, 100, 200_000].map(text) {
            let compressed = compress(&plain, 3).unwrap();
            // FLG: version 1, independent blocks. BD: 64 KiB. Then the header checksum, as from all Kafka clients.
            assert_eq!(compressed[..10], [0, 0, 0, 0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82]);
            let mut read = Vec::new();
            FrameDecoder::new(&compressed[3..]).read_to_end(&mut read).unwrap();
            assert_eq!(read, plain);
        }
    }

    #[test]
    fn a_frame_by_hand_is_read() {
        // One plain block "abc", then one of a literal "z" repeated by a match of length 8 at distance 1, and "end!!".
        let mut bytes = vec![0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82];
        bytes.extend_from_slice(&[3, 0, 0, 0x80, b'a', b'b', b'c']);
        bytes.extend_from_slice(&[10, 0, 0, 0, 0x14, b'z', 1, 0, 0x50, b'e', b'n', b'd', b'!', b'!']);
        bytes.extend_from_slice(&[0, 0, 0, 0]);
        assert_eq!(decompress(&bytes, 17).unwrap(), b"abczzzzzzzzzend!!");
        assert_eq!(decompress(&bytes, 16), Err(DecompressError::TooLarge));
        assert_eq!(decompress(&bytes, 2), Err(DecompressError::TooLarge));
        for cut in 0..bytes.len() {
            assert!(matches!(decompress(&bytes[..cut], 17), Err(DecompressError::Malformed(_))), "cut at {cut}");
        }
    }

    #[test]
    fn the_limit_holds_to_the_byte() {
        let plain = vec![0; 1_000_000];
        let compressed = compress(&plain, 0).unwrap();
        assert!(compressed.len() < 10_000);
        assert_eq!(decompress(&compressed, plain.len()).unwrap(), plain);
        for size_max in [plain.len() - 1, 65_536, 1, 0] {
            assert_eq!(decompress(&compressed, size_max), Err(DecompressError::TooLarge), "{size_max}");
        }
    }

    #[test]
    fn linked_blocks_and_second_frames_are_refused() {
        let linked = frame(FrameInfo::new().block_mode(BlockMode::Linked), &text(100));
        assert!(
            matches!(decompress(&linked, 1000), Err(DecompressError::Malformed(reason)) if reason.contains("linked"))
        );
        let one = compress(&text(100), 0).unwrap();
        let two = [&one[..], &one[..]].concat();
        assert!(matches!(decompress(&two, 1000), Err(DecompressError::Malformed(reason)) if reason.contains("follow")));
    }

    #[test]
    fn each_wrong_checksum_is_found_on_request() {
        let info = FrameInfo::new().block_mode(BlockMode::Independent).block_checksums(true).content_checksum(true);
        let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
        encoder.write_all(&[7; 100]).unwrap();
        let frame = encoder.finish().unwrap();
        let verified = |frame: Vec<u8>| {
            let mut pieces = open(frame.into(), 100)?;
            pieces.verify_checksums();
            while pieces.append_to(&mut Vec::new(), 100)? {}
            Ok(())
        };
        assert_eq!(verified(frame.clone()), Ok(()));
        for (at, field) in [(6, "header"), (frame.len() - 9, "block"), (frame.len() - 1, "content")] {
            let mut wrong = frame.clone();
            wrong[at] ^= 1;
            assert_eq!(crate::compression::all(open, &wrong, 100).unwrap(), [7; 100]);
            assert_eq!(verified(wrong), Err(DecompressError::malformed(format!("the {field} checksum is wrong"))));
        }
    }
}
