//! The encoding of an idempotency key in a batch.
//!
//! A batch has no field for the key. The key's hash replaces the producer id, in a range of ids that the cluster never
//! allocates, and the hash of the records replaces the epoch and the first sequence:
//!
//! ```text
//! producer id   bytes 0 to 7 of SHA-256(key), bit 62 set and bit 63 cleared
//! epoch         bytes 0 and 1 of SHA-256(records), the highest bit cleared
//! sequence      bytes 2 to 5 of it, the two highest bits cleared, so that the last record's sequence cannot wrap
//!
//! records       their number u32; each: key, value, number of headers u32, name and value of each header
//! text          its size u32 (all ones: there is none), and its bytes
//! ```
//! Integers are big-endian. Timestamps are excluded, because an application may set new ones when it retries.
//!
//! A retry must compute the same values, even with a later build, so this encoding must never change.

use bytes::Bytes;
use quorate_record::{ProducerStamp, Record, crc32c, verify_crc};
use ring::digest::{Context, SHA256, digest};

/// The first producer id that stands for a key. The cluster counts the ids that it gives out from 0 on.
const KEYS_FROM: i64 = 1 << 62;
/// The positions of two fields in the header of a batch.
const CHECKSUM: std::ops::Range<usize> = 17..21;
const PRODUCER_ID: std::ops::Range<usize> = 43..51;

/// Returns true if this id of a producer stands for an idempotency key.
#[must_use]
pub fn is_key(producer_id: i64) -> bool {
    producer_id >= KEYS_FROM
}

/// Returns true if an encoded batch has an idempotency key.
#[must_use]
pub fn has_key(batch: &[u8]) -> bool {
    batch.get(PRODUCER_ID).is_some_and(|id| is_key(i64::from_be_bytes(start(id))))
}

/// Replaces the idempotency key of a valid batch by one that depends on a user name, too.
#[must_use]
pub fn with_private_key(batch: Bytes, user: &str) -> Bytes {
    if !has_key(&batch) || verify_crc(&batch).is_err() {
        return batch;
    }
    let id = stamp_of_key(&[&batch[PRODUCER_ID], user.as_bytes()].concat(), &[]).producer_id;
    let mut batch = Vec::from(batch);
    batch[PRODUCER_ID].copy_from_slice(&id.to_be_bytes());
    let checksum = crc32c(&batch[CHECKSUM.end..]);
    batch[CHECKSUM].copy_from_slice(&checksum.to_be_bytes());
    batch.into()
}

/// The stamp of a batch with these records and this idempotency key.
#[must_use]
pub fn stamp_of_key(key: &[u8], records: &[Record]) -> ProducerStamp {
    let [a, b, c, d, e, f, g, h] = start(digest(&SHA256, key).as_ref());
    let key = i64::from_be_bytes([a, b, c, d, e, f, g, h]);
    let [a, b, c, d, e, f] = start(hash_of(records).as_ref());
    ProducerStamp {
        producer_id: key & i64::MAX | KEYS_FROM,
        producer_epoch: i16::from_be_bytes([a, b]) & i16::MAX,
        base_sequence: i32::from_be_bytes([c, d, e, f]) & (i32::MAX >> 1),
    }
}

/// The first bytes of a hash, which has more than that.
fn start<const SIZE: usize>(hash: &[u8]) -> [u8; SIZE] {
    hash.first_chunk().copied().unwrap_or([0; SIZE])
}

fn hash_of(records: &[Record]) -> ring::digest::Digest {
    let mut hash = Context::new(&SHA256);
    let number = |hash: &mut Context, number: usize| hash.update(&(number as u32).to_be_bytes());
    let text = |hash: &mut Context, text: Option<&[u8]>| {
        // Texts are shorter than a batch, and its size fits 31 bits.
        number(hash, text.map_or(u32::MAX as usize, <[u8]>::len));
        hash.update(text.unwrap_or_default());
    };
    number(&mut hash, records.len());
    for record in records {
        text(&mut hash, record.key.as_deref());
        text(&mut hash, record.value.as_deref());
        number(&mut hash, record.headers.len());
        for header in &record.headers {
            text(&mut hash, Some(header.key.as_bytes()));
            text(&mut hash, header.value.as_deref());
        }
    }
    hash.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stamp(key: &str, records: &[Record]) -> (i64, i16, i32) {
        let ProducerStamp { producer_id, producer_epoch, base_sequence } = stamp_of_key(key.as_bytes(), records);
        (producer_id, producer_epoch, base_sequence)
    }

    #[test]
    fn every_build_computes_the_same() {
        let records = [
            Record::new("paid", 7).with_key("anna").with_header("by", "card"),
            Record { value: None, ..Record::default() },
        ];
        assert_eq!(stamp("invoice-42", &records), (8_948_735_756_659_332_214, 30_761, 332_552_704));
        assert_eq!(stamp("", &[]), (7_183_457_195_969_485_844, 24_383, 563_610_793));
    }

    #[test]
    fn only_the_time_of_a_record_does_not_count() {
        let record = || Record::new("a", 1).with_key("b").with_header("c", "d");
        let same = stamp("key", &[record()]);
        assert_eq!(stamp("key", &[Record { timestamp_ms: 99, ..record() }]), same);
        let others = [
            vec![],
            vec![record(), record()],
            vec![Record { key: None, ..record() }],
            vec![Record { key: Some("ba".into()), value: Some("".into()), ..record() }],
            vec![Record { value: None, ..record() }],
            vec![Record { value: Some("".into()), ..record() }],
            vec![Record { headers: Vec::new(), ..record() }],
            vec![record().with_header("c", "d")],
        ];
        for other in others {
            let stamp = stamp("key", &other);
            assert!(stamp.0 == same.0 && stamp != same, "{other:?}");
        }
        assert_ne!(stamp("kez", &[record()]).0, same.0);
    }

    #[test]
    fn no_key_looks_like_a_producer_that_the_cluster_has_named() {
        for number in 0..1_000 {
            let stamp = stamp_of_key(format!("key {number}").as_bytes(), &[Record::new(vec![0; number], 0)]);
            assert!(is_key(stamp.producer_id) && stamp.is_valid(), "{stamp:?}");
            assert!(stamp.base_sequence.checked_add(1 << 24).is_some(), "{stamp:?}");
        }
        assert!(!is_key(-1) && !is_key(0) && !is_key(KEYS_FROM - 1));
    }
}
