//! Validation and decoding of the batches returned by one fetch.

use std::sync::Arc;

use bytes::Bytes;
use quorate_cluster_config::{PartitionId, TopicName};
use quorate_protocol::CompactedRange;
use quorate_record::{BatchError, BatchHeader, DecodeLimits, ReadStep, RecordReader, split_batches, verify_crc};

use super::{handle::ConsumedRecord, unreadable::Unreadable};
use crate::{error::Error, place::Place};

/// The memory of decoded records at which decoding of a chunk stops. A small chunk can hold many batches that each
/// expand a thousandfold.
const DECODED_BYTES_MAX: usize = 128 << 20;

/// Whole batches of one partition, with all records that exist from `offset` to `next_offset`.
#[derive(Debug)]
pub(crate) struct Chunk {
    place: Box<Place>,
    /// The first offset wanted. The first batch may begin before it.
    offset: u64,
    batches: Bytes,
    /// The offset after the last batch, or after the gap that ends the chunk.
    next_offset: u64,
    /// The leader epochs of the first and the last batch.
    epochs: Option<(i32, i32)>,
    /// Present if compaction or transactions may have left gaps in these offsets.
    compacted: Option<CompactedRange>,
}

/// The first records of a chunk.
#[derive(Debug)]
pub(crate) struct Decoded {
    pub(crate) records: Vec<ConsumedRecord>,
    /// The offset of the next read.
    pub(crate) next_offset: u64,
    /// The reason why decoding stopped before the end of the chunk, if it did.
    pub(crate) stop: Option<Stop>,
}

/// A reason to stop decoding a chunk.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// The records have reached their memory limit.
    Full,
    /// The next batch was damaged in transit.
    Corrupt(Error),
    /// The next records cannot be decoded as they were written.
    Unreadable(Unreadable),
}

impl Chunk {
    /// Checks that the batches continue at `offset`, and have gaps only in the range that the node reports as
    /// `compacted`. Their CRCs are checked when they are handed out.
    pub(crate) fn check(
        place: Box<Place>,
        offset: u64,
        batches: Bytes,
        compacted: Option<CompactedRange>,
    ) -> Result<Self, Error> {
        let mut next_offset = offset;
        let mut epochs: Option<(i32, i32)> = None;
        for batch in split_batches(batches.clone()) {
            let header = batch
                .and_then(|batch| BatchHeader::parse(&batch))
                .map_err(|error| corrupt(&place, next_offset, &error))?;
            // The header guarantees that the offsets of a batch do not overflow, but not that they are positive.
            let first = u64::try_from(header.base_offset).unwrap_or(u64::MAX);
            let last = u64::try_from(header.last_offset()).unwrap_or(0);
            let ascends = first <= last && next_offset <= if epochs.is_none() { last } else { first };
            let is_complete = compacted.map_or(first <= next_offset && !header.has_gaps(), |range| last < range.end);
            if !ascends || !is_complete {
                return Err(Error::OffsetsNotDense { place, expected: next_offset, first, last });
            }
            next_offset = last + 1;
            epochs = Some((epochs.map_or(header.leader_epoch, |(first, _)| first), header.leader_epoch));
        }
        // A marker follows the last batch of every transaction. Passing it now lets a group commit the true end.
        if let Some(CompactedRange { end, .. }) = compacted {
            if end <= offset {
                return Err(Error::OffsetsNotDense { place, expected: offset, first: end, last: end });
            }
            next_offset = end;
        }
        Ok(Self { place, offset, batches, next_offset, epochs, compacted })
    }

    /// A chunk without batches: reading continues at another offset.
    pub(crate) fn moved(place: Box<Place>, offset: u64) -> Self {
        Self { place, offset, batches: Bytes::new(), next_offset: offset, epochs: None, compacted: None }
    }

    pub(crate) fn epochs(&self) -> Option<(i32, i32)> {
        self.epochs
    }

    pub(crate) fn compacted(&self) -> Option<CompactedRange> {
        self.compacted
    }

    /// Returns true if the chunk covers no offsets. A chunk that covers only a gap is not empty.
    pub(crate) fn is_empty(&self) -> bool {
        self.next_offset == self.offset
    }

    pub(crate) fn has_batches(&self) -> bool {
        !self.batches.is_empty()
    }

    pub(crate) fn next_offset(&self) -> u64 {
        self.next_offset
    }

    /// The batches as they are, their CRCs checked.
    pub(crate) fn verified(self) -> Result<(Bytes, u64), Error> {
        let mut offset = self.offset;
        for batch in split_batches(self.batches.clone()) {
            let header = batch
                .and_then(|batch| verify_crc(&batch).and_then(|()| BatchHeader::parse(&batch)))
                .map_err(|error| corrupt(&self.place, offset, &error))?;
            offset = u64::try_from(header.next_offset()).unwrap_or(offset);
        }
        Ok((self.batches, self.next_offset))
    }

    /// The records from the wanted offset on.
    pub(crate) fn decode(self, id: PartitionId, topic: &Arc<TopicName>) -> Decoded {
        let mut reader = RecordReader::new(self.batches, self.offset, DecodeLimits::of_readers());
        let mut records = Vec::new();
        let mut next_offset = self.offset;
        let mut bytes = 0;
        let stop = loop {
            if bytes >= DECODED_BYTES_MAX && next_offset < self.next_offset {
                break Some(Stop::Full);
            }
            match reader.read(|_| true) {
                ReadStep::Record { offset, record, memory_size } => {
                    next_offset = offset + 1;
                    bytes = bytes + size_of::<ConsumedRecord>() + memory_size;
                    records.push(ConsumedRecord { topic: Arc::clone(topic), partition: id.index, offset, record, id });
                }
                ReadStep::Undecodable(found) if matches!(found.cause, BatchError::CrcMismatch { .. }) => {
                    break Some(Stop::Corrupt(corrupt(&self.place, next_offset, &found.cause)));
                }
                ReadStep::Undecodable(found) => {
                    next_offset = found.offsets.start;
                    break Some(Stop::Unreadable(Unreadable::new(topic, id, found)));
                }
                ReadStep::Denied | ReadStep::End => {
                    next_offset = self.next_offset;
                    break None;
                }
            }
        };
        Decoded { records, next_offset, stop }
    }
}

fn corrupt(place: &Place, offset: u64, error: &BatchError) -> Error {
    Error::Corrupt { place: Box::new(place.clone()), offset, reason: error.to_string() }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_record::{BatchBuilder, Compression, ProducerStamp, Record, UNPROTECTED_SIZE, stamp};

    use super::*;

    fn batch(base_offset: i64, record_count: usize) -> Vec<u8> {
        let mut builder = BatchBuilder::new(Compression::None);
        for index in 0..record_count {
            builder.push(&Record::new(format!("{}", base_offset + index as i64), 0));
        }
        let batch = builder.build(ProducerStamp::NONE).unwrap();
        let mut stamped = stamp(&batch, base_offset, 1).to_vec();
        stamped.extend_from_slice(&batch[UNPROTECTED_SIZE..]);
        stamped
    }

    fn dense(offset: u64, batches: Bytes) -> Result<Chunk, Error> {
        Chunk::check(Box::default(), offset, batches, None)
    }

    fn decode(chunk: Chunk) -> Decoded {
        let id = PartitionId { topic: quorate_cluster_config::TopicId(1), index: 0 };
        chunk.decode(id, &Arc::new(TopicName::parse("orders").unwrap()))
    }

    fn offsets(decoded: &Decoded) -> Vec<u64> {
        decoded.records.iter().map(|record| record.offset).collect()
    }

    #[test]
    fn a_batch_that_begins_before_the_wanted_offset_is_trimmed() {
        let batches = [batch(10, 3), batch(13, 2)].concat();
        let decoded = decode(dense(11, batches.into()).unwrap());
        assert_eq!(offsets(&decoded), [11, 12, 13, 14]);
        assert_eq!(decoded.records[0].record.value.as_deref(), Some(b"11".as_slice()));
        assert_eq!((decoded.next_offset, decoded.stop), (15, None));
    }

    #[test]
    fn batches_of_kafkas_clients_are_decoded() {
        let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/../log-engine/record/tests/clients");
        let files = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
        let mut batches = Vec::new();
        let mut end = 0;
        for file in files.filter(|file| file.extension().is_some_and(|extension| extension == "batch")) {
            let batch = std::fs::read(file).unwrap();
            batches.extend_from_slice(&stamp(&batch, end, 1));
            batches.extend_from_slice(&batch[UNPROTECTED_SIZE..]);
            end += 3;
        }
        let decoded = decode(dense(0, batches.into()).unwrap());
        assert_eq!((end, &decoded.stop), (3 * 39, &None));
        assert!(offsets(&decoded).into_iter().eq(0..end.cast_unsigned()));
        let is_whole = |record: &ConsumedRecord| {
            let number = record.offset % 3;
            let value = record.record.value.as_deref().unwrap();
            record.record.key.as_deref() == Some(format!("key {number}").as_bytes())
                && value.starts_with(b"all work and no play, ")
                && value.ends_with(format!(" {number}").as_bytes())
        };
        assert!(decoded.records.iter().all(is_whole));
    }

    #[test]
    fn gaps_repetitions_and_steps_back_are_internal_errors() {
        for (wanted, first, second) in [(10, 11, 12), (10, 8, 10), (10, 10, 12), (10, 10, 10)] {
            let batches = [batch(first, 1), batch(second, 1)].concat();
            let error = dense(wanted, batches.into()).unwrap_err();
            assert!(matches!(error, Error::OffsetsNotDense { .. }), "{error}");
        }
    }

    #[test]
    fn gaps_are_accepted_only_in_ascending_batches_within_the_compacted_range() {
        let check = |bases: &[i64], end| {
            let batches = bases.iter().flat_map(|base| batch(*base, 2)).collect();
            let range = CompactedRange { end, clean_to: 0, dropped_to: 0 };
            Chunk::check(Box::default(), 10, batches, Some(range)).map(decode)
        };
        let read = |bases, end| check(bases, end).map(|decoded| (offsets(&decoded), decoded.next_offset));
        assert_eq!(read(&[12, 20], 22), Ok((vec![12, 13, 20, 21], 22)));
        assert_eq!(read(&[9], 11), Ok((vec![10], 11)));
        assert_eq!(read(&[], 30), Ok((vec![], 30)));
        for (bases, end) in [(&[12, 20][..], 21), (&[20, 12], 22), (&[12, 13], 22), (&[8], 22), (&[], 10)] {
            assert!(matches!(check(bases, end), Err(Error::OffsetsNotDense { .. })), "{bases:?} to {end}");
        }
    }

    #[test]
    fn decoding_stops_at_unreadable_records_and_not_at_the_gap_before_them() {
        let mut builder = BatchBuilder::new(Compression::None);
        builder.push(&Record::new("x", 0).with_header("AAAAA", ""));
        let built = builder.build(ProducerStamp::NONE).unwrap();
        let mut bad = [&stamp(&built, 15, 1)[..], &built[UNPROTECTED_SIZE..]].concat();
        let key = bad.windows(5).position(|bytes| bytes == b"AAAAA").unwrap();
        // Adding the polynomial of CRC-32C keeps the checksum, and makes the key invalid UTF-8.
        bad[key..].iter_mut().zip([0xf1, 0x76, 0xec, 0x05, 0x01]).for_each(|(byte, term)| *byte ^= term);
        let range = CompactedRange { end: 16, clean_to: 0, dropped_to: 0 };
        let decoded = decode(Chunk::check(Box::default(), 10, bad.into(), Some(range)).unwrap());
        assert_eq!(decoded.next_offset, 15);
        assert!(matches!(decoded.stop, Some(Stop::Unreadable(found)) if found.offsets == (15..16)));
    }

    #[test]
    fn damage_is_found_and_the_records_before_it_are_kept() {
        let mut batches = [batch(0, 2), batch(2, 2)].concat();
        *batches.last_mut().unwrap() ^= 1;
        let check = || dense(0, batches.clone().into()).unwrap();
        let decoded = decode(check());
        assert_eq!((offsets(&decoded), decoded.next_offset), (vec![0, 1], 2));
        assert!(matches!(decoded.stop, Some(Stop::Corrupt(Error::Corrupt { offset: 2, .. }))));
        assert!(matches!(check().verified(), Err(Error::Corrupt { offset: 2, .. })));
    }

    #[test]
    fn decoding_stops_once_the_records_take_too_much_memory() {
        let mut builder = BatchBuilder::new(Compression::Zstd);
        builder.push(&Record::new(vec![0; DECODED_BYTES_MAX / 16], 0));
        let batch = builder.build(ProducerStamp::NONE).unwrap();
        let batches = (0..100).flat_map(|offset| [&stamp(&batch, offset, 1)[..], &batch[UNPROTECTED_SIZE..]].concat());
        let decoded = decode(dense(0, batches.collect()).unwrap());
        assert_eq!((decoded.records.len(), decoded.next_offset, decoded.stop), (16, 16, Some(Stop::Full)));
    }

    #[test]
    fn a_batch_cut_short_is_found() {
        let batches = batch(0, 2);
        let cut = Bytes::copy_from_slice(&batches[..batches.len() - 1]);
        assert!(matches!(dense(0, cut), Err(Error::Corrupt { offset: 0, .. })));
    }

    #[test]
    fn nothing_is_an_empty_chunk_that_moves_nowhere() {
        let chunk = dense(7, Bytes::new()).unwrap();
        assert!(chunk.is_empty());
        assert_eq!(chunk.next_offset(), 7);
    }
}
