//! The payloads of a partition's control entries: trims and producer expiries, little-endian. Those of compaction,
//! transactions and the archive are bincode with fixed-width integers.
//!
//! ```text
//! trim:    0  offset u64: records before it are deleted
//! expiry:  0  producers u32   4  each: producer id i64, log index of its last batch u64
//! ```

use alloc::vec::Vec;

use bincode::Options;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use quorate_cluster_config::limits::PRODUCERS_PER_PARTITION_MAX;
use serde::{Serialize, de::DeserializeOwned};

use crate::decode::{DecodeError, end, need};

/// A producer that the leader found idle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdleProducer {
    /// The producer.
    pub producer_id: i64,
    /// The log index of its last batch when it was found idle. If it has written since, it is not forgotten.
    pub last_index: u64,
}

fn format() -> impl Options {
    bincode::DefaultOptions::new().with_fixint_encoding()
}

/// Encodes the payload of a `Compaction`, `Aborts` or `Archived` entry.
pub fn encode(value: &impl Serialize) -> Bytes {
    #[expect(clippy::expect_used, reason = "these types have no unsized sequence and no fallible field")]
    format().serialize(value).expect("bincode can encode integers and vectors").into()
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8], what: &'static str) -> Result<T, DecodeError> {
    format().deserialize(bytes).map_err(|_| DecodeError::Malformed(what))
}

/// Decodes the payload of an `Archived` entry.
pub fn decode_change(payload: &[u8]) -> Result<quorate_archive_format::Change, DecodeError> {
    decode(payload, "change of the archived chunks")
}

/// Encodes a trim of the records before an offset.
pub fn encode_trim(before: u64) -> Bytes {
    Bytes::copy_from_slice(&before.to_le_bytes())
}

/// Decodes the offset of a trim.
pub fn decode_trim(mut payload: Bytes) -> Result<u64, DecodeError> {
    need(&payload, 8)?;
    let before = payload.get_u64_le();
    end(&payload, "trim")?;
    Ok(before)
}

/// Encodes the expiry of producers.
pub fn encode_expiry(idle: &[IdleProducer]) -> Bytes {
    let mut buffer = BytesMut::with_capacity(4 + idle.len() * 16);
    buffer.put_u32_le(idle.len() as u32);
    for IdleProducer { producer_id, last_index } in idle {
        buffer.put_i64_le(*producer_id);
        buffer.put_u64_le(*last_index);
    }
    buffer.freeze()
}

/// Decodes the producers of an expiry.
pub fn decode_expiry(mut payload: Bytes) -> Result<Vec<IdleProducer>, DecodeError> {
    need(&payload, 4)?;
    let count = payload.get_u32_le() as usize;
    if count > PRODUCERS_PER_PARTITION_MAX {
        return Err(DecodeError::Malformed("producer expiry"));
    }
    need(&payload, count * 16)?;
    let idle = (0..count)
        .map(|_| IdleProducer { producer_id: payload.get_i64_le(), last_index: payload.get_u64_le() })
        .collect();
    end(&payload, "producer expiry")?;
    Ok(idle)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn what_is_encoded_is_decoded() {
        let idle = [(3, 4), (-1, u64::MAX)].map(|(producer_id, last_index)| IdleProducer { producer_id, last_index });
        assert_eq!(decode_expiry(encode_expiry(&idle)).unwrap(), idle);
        assert_eq!(decode_trim(encode_trim(77)).unwrap(), 77);
    }

    #[test]
    fn cuts_tails_and_counts_that_are_too_large_are_refused() {
        let idle = encode_expiry(&[IdleProducer { producer_id: 1, last_index: 2 }]);
        let longer = Bytes::from([&idle[..], &[0]].concat());
        let mut huge = idle.to_vec();
        huge[..4].copy_from_slice(&u32::MAX.to_le_bytes());
        for malformed in [Bytes::new(), idle.slice(..19), longer, huge.into()] {
            assert!(decode_expiry(malformed).is_err());
        }
        assert!(decode_trim(Bytes::from_static(b"1234567")).is_err());
        assert!(decode_trim(Bytes::from_static(b"123456789")).is_err());
    }
}
