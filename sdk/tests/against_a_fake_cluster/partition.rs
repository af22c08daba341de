//! A partition of the fake cluster: batches, the last five sequences of each producer, and idempotency keys.

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;
use quorate::limits::RECOVERY_TERMS_SKIPPED;
use quorate_protocol::{CompactedRange, ErrorCode, is_key};
use quorate_record::{
    BatchHeader, BatchLimits, DecodeLimits, UNPROTECTED_SIZE, decode_batch, retain_records, stamp, validate,
};

const LIMITS: BatchLimits = BatchLimits { batch_bytes_max: 8 << 20, record_count_max: i32::MAX };

#[derive(Debug, Default)]
pub(crate) struct Partition {
    pub(crate) batches: Vec<Bytes>,
    /// The first offset retained. Whole batches before it are gone.
    pub(crate) log_start: u64,
    /// The compacted part, if there is one.
    pub(crate) compacted: Option<CompactedRange>,
    /// The number of recoveries. Each recovery skips many leader epochs.
    recovered: i32,
    /// The end offset.
    end: u64,
    /// The leader's time of each batch, in ms.
    times: Vec<i64>,
    producers: HashMap<u64, Producer>,
    /// The records and the offset of each idempotency key.
    keys: HashMap<i64, ((i16, i32), u64)>,
    /// The producers that were released, each with its next sequence.
    pub(crate) released: Vec<(u64, i32)>,
}

#[derive(Debug, Default)]
struct Producer {
    next_sequence: i32,
    recent: VecDeque<(i32, u64)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Appended {
    pub(crate) base_offset: u64,
    pub(crate) duplicate: bool,
}

impl Partition {
    pub(crate) fn end_offset(&self) -> u64 {
        self.end
    }

    pub(crate) fn append(
        &mut self,
        batch: &Bytes,
        expected_end_offset: Option<u64>,
        now_ms: i64,
    ) -> Result<Appended, ErrorCode> {
        let header = validate(batch, &LIMITS).map_err(|_| ErrorCode::CorruptBatch)?;
        let base_offset = self.end_offset();
        let id = header.producer_id;
        let sequence = header.base_sequence;
        let records = (header.producer_epoch, sequence);
        if is_key(id) {
            match self.keys.get(&id) {
                Some((known, base_offset)) if *known == records => {
                    return Ok(Appended { base_offset: *base_offset, duplicate: true });
                }
                Some(_) => return Err(ErrorCode::KeyReused),
                None => {}
            }
        } else if let Ok(known) = u64::try_from(id) {
            // Batches without a producer id have no sequences.
            if sequence > 0 && !self.producers.contains_key(&known) {
                return Err(ErrorCode::UnknownProducer);
            }
            let producer = self.producers.entry(known).or_default();
            if let Some((_, base_offset)) = producer.recent.iter().find(|(recent, _)| *recent == sequence) {
                return Ok(Appended { base_offset: *base_offset, duplicate: true });
            }
            if sequence != producer.next_sequence {
                return Err(ErrorCode::OutOfOrderSequence);
            }
        }
        if expected_end_offset.is_some_and(|expected| expected != base_offset) {
            return Err(ErrorCode::EndOffsetMismatch);
        }
        if is_key(id) {
            self.keys.insert(id, (records, base_offset));
        }
        if let Some(producer) = u64::try_from(id).ok().and_then(|id| self.producers.get_mut(&id)) {
            producer.next_sequence += header.record_count;
            producer.recent.push_back((sequence, base_offset));
            if producer.recent.len() > 5 {
                producer.recent.pop_front();
            }
        }
        let mut stamped = stamp(batch, base_offset as i64, 1 + self.recovered * RECOVERY_TERMS_SKIPPED as i32).to_vec();
        stamped.extend_from_slice(&batch[UNPROTECTED_SIZE..]);
        self.batches.push(stamped.into());
        self.times.push(now_ms);
        self.end += header.record_count as u64;
        Ok(Appended { base_offset, duplicate: false })
    }

    /// Forgets all producers, as if they had been idle for long.
    pub(crate) fn expire_producers(&mut self) {
        self.producers.clear();
    }

    /// Loses the records from `end` on, as in a recovery from a replica that lacked them.
    pub(crate) fn recover(&mut self, end: u64) {
        let kept = self.batches.iter().filter(|batch| next_offset(batch) <= end).count();
        self.batches.truncate(kept);
        self.times.truncate(kept);
        self.end = end;
        self.recovered += 1;
        self.producers.clear();
    }

    pub(crate) fn trim(&mut self, offset: u64) {
        self.log_start = self.log_start.max(offset);
        let gone = self.batches.iter().filter(|batch| next_offset(batch) <= self.log_start).count();
        self.batches.drain(..gone);
        self.times.drain(..gone);
    }

    /// Compacts the whole partition, with the result that these offsets are gone. `dropped_to` is one past the last
    /// tombstone among them.
    pub(crate) fn compact(&mut self, removed: &[u64], dropped_to: u64) {
        let keep = |_, offset: i64| !removed.contains(&offset.cast_unsigned());
        let kept = self
            .batches
            .iter()
            .zip(&self.times)
            .flat_map(|(batch, time)| retain_records(batch, keep).unwrap().into_iter().map(|batch| (batch, *time)));
        (self.batches, self.times) = kept.unzip();
        self.compacted = Some(CompactedRange { end: self.end, clean_to: self.end, dropped_to });
    }

    /// The first offset of the first batch of this time or later.
    pub(crate) fn offset_at(&self, ms: i64) -> u64 {
        let batch = self.times.iter().position(|time| *time >= ms).map(|index| &self.batches[index]);
        batch.map_or(self.end, |batch| BatchHeader::parse(batch).unwrap().base_offset as u64).max(self.log_start)
    }

    /// Whole batches from the one that holds `offset` on, before `end`.
    pub(crate) fn read(&self, offset: u64, end: u64, max_bytes: usize) -> Bytes {
        let mut read = Vec::new();
        for batch in &self.batches {
            let is_wanted = next_offset(batch) > offset && next_offset(batch) <= end;
            if is_wanted && (read.is_empty() || read.len() + batch.len() <= max_bytes) {
                read.extend_from_slice(batch);
            }
        }
        read.into()
    }

    pub(crate) fn values(&self) -> Vec<String> {
        let records =
            self.batches.iter().flat_map(|batch| decode_batch(batch.clone(), &DecodeLimits::default()).unwrap());
        records.map(|record| String::from_utf8(record.unwrap().record.value.unwrap().to_vec()).unwrap()).collect()
    }
}

pub(crate) fn next_offset(batch: &Bytes) -> u64 {
    BatchHeader::parse(batch).unwrap().next_offset() as u64
}
