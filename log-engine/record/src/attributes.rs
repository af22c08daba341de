//! The attributes of a batch. A producer sets only the codec and, in a transaction, the transactional flag. The leader
//! may add the timestamp type. Kafka's other attributes change the meaning of a batch, so they are rejected.

use crate::layout::ATTRIBUTES;
use crate::{BatchError, Codec};

/// Bits 0 to 2: the codec.
const CODEC_MASK: i16 = 0b111;
/// Bit 3: the greatest timestamp in the header is the timestamp of all records.
pub(crate) const LOG_APPEND_TIME: i16 = 1 << 3;

/// Bit 4: a Kafka client wrote the batch in a transaction.
pub(crate) const TRANSACTIONAL: i16 = 1 << 4;

/// Bit 5: the batch is a transaction marker.
pub(crate) const CONTROL: i16 = 1 << 5;

/// Bit 6: the base timestamp is the time at which Kafka's log cleaner may remove the tombstones of the batch.
pub(crate) const DELETE_HORIZON: i16 = 1 << 6;

/// The attributes that Kafka defines and a producer must not set.
const REFUSED: [(i16, &str); 4] = [
    (LOG_APPEND_TIME, "log-append timestamps from a producer"),
    (TRANSACTIONAL, "transactional batches without a transactional id"),
    (CONTROL, "control batches"),
    (DELETE_HORIZON, "delete horizons"),
];

/// The attributes in the header at the start of `batch`; 0 if it ends before them.
pub(crate) fn of(batch: &[u8]) -> i16 {
    batch.get(ATTRIBUTES..).and_then(<[u8]>::first_chunk).map_or(0, |bytes| i16::from_be_bytes(*bytes))
}

/// Returns true if a Kafka client wrote this batch in a transaction. Releases without transactions cannot decode it.
#[must_use]
pub fn is_transactional(batch: &[u8]) -> bool {
    of(batch) & TRANSACTIONAL != 0
}

/// Attributes of a batch with this codec.
pub(crate) fn encode(codec: Codec) -> i16 {
    match codec {
        Codec::None => 0,
        Codec::Gzip => 1,
        Codec::Snappy => 2,
        Codec::Lz4 => 3,
        Codec::Zstd => 4,
    }
}

/// Codec of a batch with these attributes.
///
/// # Errors
///
/// For a codec that is not known, and for any other bit that is set.
pub(crate) fn decode(attributes: i16) -> Result<Codec, BatchError> {
    if let Some((_, feature)) = REFUSED.iter().find(|(bit, _)| attributes & bit != 0) {
        return Err(BatchError::UnsupportedAttributes { feature, attributes });
    }
    if attributes & !CODEC_MASK != 0 {
        return Err(BatchError::UnsupportedAttributes { feature: "unknown attributes", attributes });
    }
    match attributes & CODEC_MASK {
        0 => Ok(Codec::None),
        1 => Ok(Codec::Gzip),
        2 => Ok(Codec::Snappy),
        3 => Ok(Codec::Lz4),
        4 => Ok(Codec::Zstd),
        code => Err(BatchError::UnknownCompression { code }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_codec_round_trips() {
        for codec in [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
            assert_eq!(decode(encode(codec)), Ok(codec));
        }
    }

    #[test]
    fn codecs_that_kafka_does_not_have_are_refused() {
        for code in 5..=7 {
            assert_eq!(decode(code), Err(BatchError::UnknownCompression { code }));
        }
    }

    #[test]
    fn every_bit_but_the_codec_is_refused() {
        for bit in 3..16 {
            let attributes = (1u16 << bit).cast_signed();
            let refused = matches!(decode(attributes), Err(BatchError::UnsupportedAttributes { .. }));
            assert!(refused, "bit {bit}");
        }
    }
}
