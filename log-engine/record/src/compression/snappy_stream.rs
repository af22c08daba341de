//! Decompression of one large Snappy block in pieces. `snap` decompresses only whole blocks, and librdkafka writes a
//! whole batch as one.

use bytes::{Buf, Bytes};

use super::{DecompressError, PIECE_SIZE, Pieces};

/// A block whose elements have been checked.
pub(super) struct LargeBlock {
    elements: Bytes,
    /// The greatest distance of a copy. Most encoders stay below 64 KiB.
    window_size: usize,
    element_size_max: usize,
    /// The latest output, at least as much as a copy can refer to.
    history: Vec<u8>,
}

enum Element<'a> {
    Literal(&'a [u8]),
    Copy { distance: usize, size: usize },
}

impl LargeBlock {
    /// Checks that the block decompresses to `stated_size` bytes, without decompressing it.
    pub(super) fn new(block: Bytes, stated_size: usize) -> Result<Self, DecompressError> {
        // The block begins with its size, as a varint.
        let elements = block.slice(block.iter().position(|byte| *byte < 0x80).map_or(block.len(), |last| last + 1)..);
        let mut remaining = &elements[..];
        let mut total = 0;
        let mut window_size = 0;
        let mut element_size_max = 0;
        while !remaining.is_empty() {
            let size = match element(&mut remaining).ok_or_else(truncated)? {
                Element::Literal(bytes) => bytes.len(),
                Element::Copy { distance, size } if (1..=total).contains(&distance) => {
                    window_size = window_size.max(distance);
                    size
                }
                Element::Copy { .. } => return Err(DecompressError::malformed("a copy refers to no earlier data")),
            };
            total += size;
            element_size_max = element_size_max.max(size);
        }
        if total != stated_size {
            return Err(DecompressError::malformed(format!("a block has {total} bytes, but states {stated_size}")));
        }
        Ok(Self { elements, window_size, element_size_max, history: Vec::new() })
    }

    fn history_size_max(&self) -> usize {
        // The slack keeps the cost of moving the window proportional to the output.
        self.window_size + self.window_size / 4 + PIECE_SIZE + self.element_size_max
    }
}

impl Pieces for LargeBlock {
    /// The caller has checked the size of the whole block against the limit.
    fn append_to(&mut self, plain: &mut Vec<u8>, _size_max: usize) -> Result<bool, DecompressError> {
        let history_size_max = self.history_size_max();
        let history = &mut self.history;
        if history.len() > self.window_size + self.window_size / 4 {
            history.drain(..history.len() - self.window_size);
        }
        history.reserve_exact(history_size_max - history.len());
        let start = history.len();
        let mut remaining = &self.elements[..];
        while !remaining.is_empty() && history.len() - start < PIECE_SIZE {
            match element(&mut remaining).ok_or_else(truncated)? {
                Element::Literal(bytes) => history.extend_from_slice(bytes),
                Element::Copy { distance, size } => {
                    // A copy may overlap its own output, which then repeats.
                    let from = history.len() - distance;
                    let end = history.len() + size;
                    while history.len() < end {
                        history.extend_from_within(from..history.len().min(from + end - history.len()));
                    }
                }
            }
        }
        plain.extend_from_slice(&history[start..]);
        self.elements.advance(self.elements.len() - remaining.len());
        Ok(!self.elements.is_empty())
    }

    fn memory_size(&self) -> usize {
        self.history_size_max() + 2 * (PIECE_SIZE + self.element_size_max)
    }
}

/// Reads one element. Returns `None` if the input ends within it.
fn element<'a>(input: &mut &'a [u8]) -> Option<Element<'a>> {
    let tag = usize::from(input.try_get_u8().ok()?);
    let mut number = |size: usize| usize::try_from(input.try_get_uint_le(size).ok()?).ok();
    Some(match (tag & 0b11, tag >> 2) {
        (0, high) => {
            let last = if high < 60 { high } else { number(high - 59)? };
            Element::Literal(input.split_off(..last.checked_add(1)?)?)
        }
        (1, high) => Element::Copy { distance: ((high >> 3) << 8) | number(1)?, size: 4 + (high & 0b111) },
        (2, high) => Element::Copy { distance: number(2)?, size: high + 1 },
        (_, high) => Element::Copy { distance: number(4)?, size: high + 1 },
    })
}

fn truncated() -> DecompressError {
    DecompressError::malformed("a block ends within an element")
}
