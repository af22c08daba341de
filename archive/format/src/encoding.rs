//! The encodings that objects share.
//!
//! ```text
//! sealed    "QRTARCH"  format version u8   bincode with variable-length integers   SHA-256 of all earlier bytes
//! entries   each: u8 1 if it takes offsets, otherwise 0   the frame, as it is sent between nodes
//! name      hexadecimal numbers of 16 digits, separated by dashes
//! ```

use std::fmt;

use bincode::Options;
use bytes::{Buf, Bytes, BytesMut};
use quorate_log_engine::{Frame, Stamp};
use quorate_record::BatchHeader;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// The size limit of an object that is read.
pub const OBJECT_BYTES_MAX: u64 = 1 << 30;

const MAGIC: &[u8] = b"QRTARCH";
const MISMATCH: &str = "its checksum does not match";
/// The error for bytes that have a valid hash and cannot be decoded. All other errors describe damage.
pub const UNSUPPORTED: &str = "this build does not support its format";

/// The format in which objects are written. An archive may have objects of each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Format {
    /// Parts have SHA-256 hashes.
    #[default]
    V1 = 1,
    /// Parts have BLAKE3 hashes, because SHA-256 limits the rate of restores and of tiered reads. Since metadata
    /// level 12.
    V2 = 2,
    /// Like `V2`, with the entries and the group offsets of mirrors. Since metadata level 13.
    V3 = 3,
}

impl Format {
    const ALL: [Self; 3] = [Self::V3, Self::V2, Self::V1];
    /// One format for each hash of parts, the newest first.
    const HASHES: [Self; 2] = [Self::V2, Self::V1];

    fn hash_part(self, bytes: &[u8]) -> Hash {
        match self {
            Self::V1 => Hash::of(bytes),
            Self::V2 | Self::V3 => Hash(blake3::hash(bytes).into()),
        }
    }
}

/// A cryptographic hash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Hash([u8; 32]);

impl Hash {
    /// Hashes bytes with SHA-256.
    pub fn of(bytes: &[u8]) -> Self {
        Self(digest(&SHA256, bytes).as_ref().try_into().unwrap_or_default())
    }

    /// Its first digits, for a name. Never 0.
    pub fn id(self) -> u64 {
        self.0.first_chunk().copied().map_or(0, u64::from_be_bytes).max(1)
    }
}

impl fmt::Display for Hash {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(formatter, "{byte:02x}"))
    }
}

/// Consecutive bytes of an object, with their hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The position of the first byte.
    pub position: u64,
    /// The number of bytes.
    pub length: u64,
    hash: Hash,
}

impl Part {
    /// The bytes of `object` from `position` to its end.
    pub fn of(object: &[u8], position: usize, format: Format) -> Self {
        Self {
            position: position as u64,
            length: (object.len() - position) as u64,
            hash: format.hash_part(&object[position..]),
        }
    }

    /// Its range in an object in which the positions count from `base`.
    pub fn range(self, base: u64) -> std::ops::Range<u64> {
        let start = base.saturating_add(self.position);
        start..start.saturating_add(self.length)
    }

    /// Returns `bytes` if they have the hash of this part.
    pub fn check(self, bytes: Bytes) -> Result<Bytes, &'static str> {
        // A point also names pieces that were written before an upgrade, so its own format does not tell theirs.
        if Format::HASHES.iter().any(|format| format.hash_part(&bytes) == self.hash) {
            Ok(bytes)
        } else {
            Err(MISMATCH)
        }
    }

    /// Returns this part of a whole object, verified.
    pub fn cut(self, object: &Bytes) -> Result<Bytes, &'static str> {
        let range = Some(self.range(0)).filter(|range| range.end <= object.len() as u64).ok_or("it is truncated")?;
        self.check(object.slice(range.start as usize..range.end as usize))
    }
}

/// Formats numbers as a name that sorts like them.
pub fn name_of(numbers: &[u64]) -> String {
    numbers.iter().map(|number| format!("{number:016x}")).collect::<Vec<_>>().join("-")
}

/// Parses a name of exactly `N` numbers.
pub fn numbers_of<const N: usize>(name: &str) -> Option<[u64; N]> {
    let numbers = name.split('-').map(|digits| u64::from_str_radix(digits, 16).ok());
    numbers.collect::<Option<Vec<_>>>()?.try_into().ok()
}

/// Encodes contents with the format version, and appends their hash.
pub fn seal(contents: &impl Serialize, format: Format) -> Result<(Vec<u8>, Hash), &'static str> {
    let mut bytes = [MAGIC, &[format as u8]].concat();
    bincode::options().serialize_into(&mut bytes, contents).map_err(|_| "it cannot be encoded")?;
    let hash = Hash::of(&bytes);
    bytes.extend(hash.0);
    Ok((bytes, hash))
}

/// Decodes sealed contents, which must have the `expected` hash if one is given.
pub fn unseal<T: DeserializeOwned>(bytes: &[u8], expected: Option<Hash>) -> Result<(T, Hash), &'static str> {
    let (body, hash) = bytes.split_last_chunk().map(|(body, hash)| (body, Hash(*hash))).ok_or("it is truncated")?;
    if Hash::of(body) != hash {
        return Err(MISMATCH);
    }
    if expected.is_some_and(|expected| expected != hash) {
        return Err("it is not the object to which the hash chain refers");
    }
    let encoded = Format::ALL.iter().find_map(|format| body.strip_prefix(MAGIC)?.strip_prefix(&[*format as u8]));
    let contents = encoded.and_then(|contents| bincode::options().deserialize(contents).ok());
    Ok((contents.ok_or(UNSUPPORTED)?, hash))
}

/// Appends entries to an object.
pub fn put_entries(entries: &[Frame], object: &mut Vec<u8>) {
    let mut heads = BytesMut::new();
    let mut parts = Vec::new();
    object.reserve(entries.iter().map(|entry| 1 + entry.wire_size()).sum());
    for entry in entries {
        object.push(entry.stamp.is_some().into());
        entry.encode_for_wire(&mut heads, &mut parts);
        parts.drain(..).for_each(|part| object.extend_from_slice(&part));
    }
}

/// Decodes entries that begin at `offset`.
pub fn entries(mut bytes: Bytes, mut offset: u64) -> Result<Vec<Frame>, &'static str> {
    let mut entries = Vec::new();
    while let Ok(takes_offsets) = bytes.try_get_u8() {
        let mut entry = Frame::decode_from_wire(&mut bytes, OBJECT_BYTES_MAX).map_err(|_| UNSUPPORTED)?;
        if takes_offsets != 0 {
            entry.stamp =
                Some(Stamp { base_offset: offset, leader_epoch: i32::try_from(entry.term).unwrap_or(i32::MAX) });
            let count = BatchHeader::parse(&entry.payload).map_err(|_| UNSUPPORTED)?.record_count;
            offset = offset.saturating_add(count.unsigned_abs().into());
        }
        entries.push(Frame { next_offset: offset, ..entry });
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_of_each_format_have_its_hash_and_are_checked() {
        for (format, digits) in [(Format::V1, "ba7816bf8f01cfea"), (Format::V2, "6437b3ac38465133")] {
            let part = Part::of(b"--abc", 2, format);
            assert!(part.hash.to_string().starts_with(digits), "{format:?}");
            assert_eq!((part.cut(&"++abc".into()), part.cut(&"--abd".into())), (Ok("abc".into()), Err(MISMATCH)));
        }
    }
}
