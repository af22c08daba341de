//! The bytes of the journal's files.
//!
//! ```text
//! current:      0 magic u32 = "QJCU"   4 format u8    5 reserved [u8; 3]   8 generation u64   16 files u32   20 checksum u32
//! journal file: 0 magic u32 = "QJNL"   4 format u8    5 reserved [u8; 3]   8 salt u64         16 reserved [u8; 4]   20 checksum u32
//! round:        0 magic u32 = "QJRD"   4 format u8    5 reserved [u8; 3]   8 salt u64         16 number u64
//!              24 first round needed u64   32 bytes u32   36 their checksum u32   40 reserved [u8; 4]   44 checksum u32
//!              48 pieces, then zeros up to the next page
//! piece:        0 segment u64   8 position u64   16 bytes of the path u32   20 bytes u32   24 path, bytes
//! ```
//! Integers are little-endian. A checksum is the CRC-32C of the preceding bytes of the same structure, except that the
//! checksum of a round's bytes covers all its pieces. The salt is a random number chosen per file. A path is that of a
//! log's directory, relative to the parent of the journal directory.

use quorate_record::crc32c;

use crate::{
    FailureKind, StorageFailure,
    format::{u32_at, u64_at},
};

/// The alignment of rounds. A partial page write would force the kernel to read the page first. This size is part
/// of the format, whatever the kernel's page size.
pub(super) const PAGE: u64 = 4096;
pub(super) const HEAD_SIZE: usize = 24;
pub(super) const ROUND_HEAD_SIZE: usize = 48;
pub(super) const PIECE_HEAD_SIZE: usize = 24;

const FORMAT: u8 = 1;
const CURRENT: &[u8; 4] = b"QJCU";
const FILE: &[u8; 4] = b"QJNL";
const ROUND: &[u8; 4] = b"QJRD";

/// The contents of the file `current`, which identifies the active journal files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Current {
    pub(super) generation: u64,
    /// 0: the journal is empty.
    pub(super) files: u32,
}

/// The header of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RoundHead {
    /// The salt of the file.
    pub(super) salt: u64,
    /// Consecutive, starting at 1.
    pub(super) number: u64,
    /// All older rounds are in synced segments.
    pub(super) needed_from: u64,
    /// The total size of all pieces.
    pub(super) bytes: u32,
    pub(super) checksum: u32,
}

/// The header of a piece, which is a contiguous byte range of one segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PieceHead {
    pub(super) segment: u64,
    pub(super) position: u64,
    pub(super) path_bytes: u32,
    pub(super) bytes: u32,
}

fn begin<const SIZE: usize>(magic: &[u8; 4]) -> [u8; SIZE] {
    let mut bytes = [0; SIZE];
    bytes[..4].copy_from_slice(magic);
    bytes[4] = FORMAT;
    bytes
}

fn seal<const SIZE: usize>(mut bytes: [u8; SIZE]) -> [u8; SIZE] {
    let checksum = crc32c(&bytes[..SIZE - 4]);
    bytes[SIZE - 4..].copy_from_slice(&checksum.to_le_bytes());
    bytes
}

/// Checks what `begin` and `seal` have written.
fn check(bytes: &[u8], size: usize, magic: &[u8; 4]) -> Result<(), StorageFailure> {
    if bytes.len() < size || bytes[..4] != *magic || crc32c(&bytes[..size - 4]) != u32_at(bytes, size - 4) {
        return Err(FailureKind::Corrupt.with("it is damaged"));
    }
    match bytes[4] {
        FORMAT => Ok(()),
        other => Err(FailureKind::OtherFormat
            .with(format!("format {other} is not supported (this build: {FORMAT}); use the build that wrote it"))),
    }
}

impl Current {
    pub(super) fn encode(self) -> [u8; HEAD_SIZE] {
        let mut bytes = begin(CURRENT);
        bytes[8..16].copy_from_slice(&self.generation.to_le_bytes());
        bytes[16..20].copy_from_slice(&self.files.to_le_bytes());
        seal(bytes)
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, StorageFailure> {
        check(bytes, HEAD_SIZE, CURRENT)?;
        Ok(Self { generation: u64_at(bytes, 8), files: u32_at(bytes, 16) })
    }
}

/// The head of a journal file.
pub(super) fn encode_file_head(salt: u64) -> [u8; HEAD_SIZE] {
    let mut bytes = begin(FILE);
    bytes[8..16].copy_from_slice(&salt.to_le_bytes());
    seal(bytes)
}

/// The salt of a journal file.
pub(super) fn decode_file_head(bytes: &[u8]) -> Result<u64, StorageFailure> {
    check(bytes, HEAD_SIZE, FILE).map(|()| u64_at(bytes, 8))
}

impl RoundHead {
    pub(super) fn encode(&self) -> [u8; ROUND_HEAD_SIZE] {
        let mut bytes = begin(ROUND);
        bytes[8..16].copy_from_slice(&self.salt.to_le_bytes());
        bytes[16..24].copy_from_slice(&self.number.to_le_bytes());
        bytes[24..32].copy_from_slice(&self.needed_from.to_le_bytes());
        bytes[32..36].copy_from_slice(&self.bytes.to_le_bytes());
        bytes[36..40].copy_from_slice(&self.checksum.to_le_bytes());
        seal(bytes)
    }

    /// The head of a round of the file with this salt; `None` if there is none.
    pub(super) fn decode(bytes: &[u8], salt: u64) -> Option<Self> {
        check(bytes, ROUND_HEAD_SIZE, ROUND).ok()?;
        let head = Self {
            salt: u64_at(bytes, 8),
            number: u64_at(bytes, 16),
            needed_from: u64_at(bytes, 24),
            bytes: u32_at(bytes, 32),
            checksum: u32_at(bytes, 36),
        };
        (head.salt == salt).then_some(head)
    }

    /// The bytes that the round takes in the file.
    pub(super) fn size(&self) -> u64 {
        (ROUND_HEAD_SIZE as u64 + u64::from(self.bytes)).next_multiple_of(PAGE)
    }
}

impl PieceHead {
    pub(super) fn encode(&self) -> [u8; PIECE_HEAD_SIZE] {
        let mut bytes = [0; PIECE_HEAD_SIZE];
        bytes[..8].copy_from_slice(&self.segment.to_le_bytes());
        bytes[8..16].copy_from_slice(&self.position.to_le_bytes());
        bytes[16..20].copy_from_slice(&self.path_bytes.to_le_bytes());
        bytes[20..24].copy_from_slice(&self.bytes.to_le_bytes());
        bytes
    }

    /// Splits a piece off the front of a round's bytes: its head, its path and its bytes. `None` if they are cut short.
    pub(super) fn split<'a>(round: &mut &'a [u8]) -> Option<(Self, &'a [u8], &'a [u8])> {
        let (head, rest) = round.split_at_checked(PIECE_HEAD_SIZE)?;
        let head = Self {
            segment: u64_at(head, 0),
            position: u64_at(head, 8),
            path_bytes: u32_at(head, 16),
            bytes: u32_at(head, 20),
        };
        let (path, rest) = rest.split_at_checked(head.path_bytes as usize)?;
        let (bytes, rest) = rest.split_at_checked(head.bytes as usize)?;
        *round = rest;
        Some((head, path, bytes))
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn each_structure_is_read_back_and_no_flipped_byte_passes() {
        let current = Current { generation: 7, files: 2 };
        let round = RoundHead { salt: 5, number: 9, needed_from: 3, bytes: 4_060, checksum: 1 };
        assert_eq!(Current::decode(&current.encode()), Ok(current));
        assert_eq!(decode_file_head(&encode_file_head(5)), Ok(5));
        assert_eq!(RoundHead::decode(&round.encode(), 5), Some(round));
        assert_eq!(RoundHead::decode(&round.encode(), 6), None, "a round of another file");
        assert_eq!(round.size(), 2 * PAGE);
        for at in 0..ROUND_HEAD_SIZE {
            let mut bytes = round.encode();
            bytes[at] ^= 1;
            assert_eq!(RoundHead::decode(&bytes, 5), None);
        }
        for at in 0..HEAD_SIZE {
            let mut current = current.encode();
            let mut file = encode_file_head(5);
            current[at] ^= 1;
            file[at] ^= 1;
            assert!(Current::decode(&current).is_err() && decode_file_head(&file).is_err());
        }
    }

    #[test]
    fn each_structure_has_its_layout() {
        use quorate_layout::hex;
        let round = RoundHead { salt: 2, number: 3, needed_from: 4, bytes: 5, checksum: 6 };
        let piece = PieceHead { segment: 2, position: 3, path_bytes: 4, bytes: 5 };
        assert_eq!(
            hex(&Current { generation: 2, files: 3 }.encode()),
            "514a435501000000020000000000000003000000d847f830"
        );
        assert_eq!(hex(&encode_file_head(2)), "514a4e4c01000000020000000000000000000000be6e555c");
        assert_eq!(
            hex(&round.encode()),
            "514a524401000000020000000000000003000000000000000400000000000000050000000600000000000000519259f0"
        );
        assert_eq!(hex(&piece.encode()), "020000000000000003000000000000000400000005000000");
    }

    #[test]
    fn a_file_of_a_later_format_is_refused_with_its_number() {
        let mut bytes = Current::default().encode();
        bytes[4] = 2;
        let error = Current::decode(&seal(bytes)).unwrap_err();
        assert_eq!(error.kind, FailureKind::OtherFormat);
        let error = error.message;
        assert!(error.contains("format 2"), "{error}");
    }

    #[test]
    fn pieces_follow_each_other_and_a_cut_one_is_none() {
        let head = PieceHead { segment: 1, position: 128, path_bytes: 3, bytes: 2 };
        let mut bytes = head.encode().to_vec();
        bytes.extend(b"logab");
        bytes.extend_from_within(..);
        let mut rest = &bytes[..];
        for _ in 0..2 {
            assert_eq!(PieceHead::split(&mut rest), Some((head, &b"log"[..], &b"ab"[..])));
        }
        assert!(rest.is_empty());
        for length in 0..bytes.len() / 2 {
            assert_eq!(PieceHead::split(&mut &bytes[..length]), None);
        }
    }
}
