//! The log of a partition, with its transactions and leader epochs.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_kafka_client::Bounds;
use quorate_record::{Record, advance_sequence};

use crate::encoding::{Contents, Format, marker};

/// A record as a `read_committed` consumer sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedRecord {
    /// The offset.
    pub offset: u64,
    /// The record. With LogAppendTime, its timestamp is the broker's.
    pub record: Record,
    /// True if the timestamp type is LogAppendTime.
    pub is_log_append_time: bool,
}

#[derive(Debug)]
pub(crate) struct Batch {
    pub(crate) base: u64,
    pub(crate) last: u64,
    pub(crate) epoch: i32,
    pub(crate) bytes: Bytes,
    /// `None` for raw bytes.
    pub(crate) contents: Option<Contents>,
    /// The marker that ended its transaction.
    pub(crate) outcome: Option<Outcome>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Outcome {
    marker: u64,
    is_commit: bool,
}

#[derive(Debug)]
pub(crate) struct Aborted {
    pub(crate) producer_id: i64,
    pub(crate) first: u64,
    pub(crate) marker: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Log {
    pub(crate) leader: usize,
    pub(crate) epoch: i32,
    /// The first offset of each epoch before or equal to the current one.
    epochs: BTreeMap<i32, u64>,
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) batches: Vec<Batch>,
    /// The first offset of each open transaction, by producer.
    open: BTreeMap<i64, u64>,
    pub(crate) aborted: Vec<Aborted>,
    sequences: BTreeMap<i64, i32>,
    pub(crate) history: BTreeMap<u64, Vec<CommittedRecord>>,
}

impl Batch {
    /// Returns the producer if this batch has the records of a transaction.
    pub(crate) fn transaction(&self) -> Option<i64> {
        self.contents.as_ref().filter(|contents| contents.is_transactional && !contents.is_control)?.format.producer_id
    }

    pub(crate) fn committed(&self) -> Vec<CommittedRecord> {
        let is_committed = self.transaction().is_none() || self.outcome.is_some_and(|outcome| outcome.is_commit);
        let contents = self.contents.as_ref().filter(|contents| is_committed && !contents.is_control);
        let Some(Contents { format, records, .. }) = contents else { return Vec::new() };
        let committed = records.iter().map(|(offset, record)| {
            let timestamp_ms = format.log_append_time.unwrap_or(record.timestamp_ms);
            let record = Record { timestamp_ms, ..record.clone() };
            CommittedRecord { offset: *offset, record, is_log_append_time: format.log_append_time.is_some() }
        });
        committed.collect()
    }
}

impl Log {
    pub(crate) fn new(leader: usize) -> Self {
        Self { leader, epochs: [(0, 0)].into(), ..Self::default() }
    }

    pub(crate) fn bounds(&self) -> Bounds {
        let last_stable = self.open.values().min().map_or(self.end, |first| self.start.max(*first));
        Bounds { log_start: self.start, last_stable, high_watermark: self.end }
    }

    pub(crate) fn append(&mut self, records: &[Record], format: Format, is_transactional: bool) -> u64 {
        let last_timestamp_ms = records.last().expect("a batch needs a record").timestamp_ms;
        let base = self.end;
        let base_sequence = format.producer_id.map_or(-1, |producer_id| {
            let next = self.sequences.entry(producer_id).or_default();
            std::mem::replace(next, advance_sequence(*next, records.len() as i32))
        });
        if is_transactional {
            self.open.entry(format.producer_id.expect("a transaction needs a producer id")).or_insert(base);
        }
        let records = (base..).zip(records.iter().cloned()).collect();
        self.push(Contents {
            format,
            base_sequence,
            is_transactional,
            last_timestamp_ms,
            records,
            ..Default::default()
        })
    }

    /// Appends a marker, as Kafka does even if the transaction has no records here.
    pub(crate) fn end_transaction(&mut self, producer_id: i64, is_commit: bool) -> u64 {
        let offset = self.end;
        if let Some(first) = self.open.remove(&producer_id) {
            let from = self.batches.partition_point(|batch| batch.last < first);
            for batch in self.batches[from..].iter_mut().filter(|batch| batch.transaction() == Some(producer_id)) {
                batch.outcome = Some(Outcome { marker: offset, is_commit });
                remember(&mut self.history, batch);
            }
            self.aborted.extend((!is_commit).then_some(Aborted { producer_id, first, marker: offset }));
        }
        let previous = self.batches.last().and_then(|batch| batch.contents.as_ref());
        let last_timestamp_ms = previous.map_or(0, |contents| contents.last_timestamp_ms);
        self.push(Contents {
            format: Format { producer_id: Some(producer_id), ..Format::default() },
            base_sequence: -1,
            is_transactional: true,
            is_control: true,
            delete_horizon_ms: None,
            last_timestamp_ms,
            records: vec![(offset, marker(is_commit, last_timestamp_ms))],
        })
    }

    fn push(&mut self, contents: Contents) -> u64 {
        let base = self.end;
        self.end += contents.records.len() as u64;
        let last = self.end - 1;
        let bytes = contents.encode(base, last, self.epoch);
        let batch = Batch { base, last, epoch: self.epoch, bytes, contents: Some(contents), outcome: None };
        remember(&mut self.history, &batch);
        self.batches.push(batch);
        base
    }

    pub(crate) fn append_raw(&mut self, mut bytes: Vec<u8>, offset_count: u64) -> u64 {
        let base = self.end;
        self.end += offset_count;
        let last = self.end - 1;
        if bytes[16] < 2 {
            bytes[..8].copy_from_slice(&last.to_be_bytes());
        } else {
            bytes[..8].copy_from_slice(&base.to_be_bytes());
            bytes[12..16].copy_from_slice(&self.epoch.to_be_bytes());
        }
        self.batches.push(Batch { base, last, epoch: self.epoch, bytes: bytes.into(), contents: None, outcome: None });
        base
    }

    pub(crate) fn set_start(&mut self, offset: u64) {
        self.start = self.start.max(offset);
        self.end = self.end.max(offset);
        self.batches.retain(|batch| batch.last >= self.start);
        let first = self.epochs.iter().rfind(|(_, start)| **start <= self.start).map(|(epoch, _)| *epoch);
        if let Some(first) = first {
            self.epochs = self.epochs.split_off(&first);
            self.epochs.insert(first, self.start);
        }
    }

    pub(crate) fn set_epoch(&mut self, epoch: i32) {
        self.epoch = epoch;
        self.epochs.retain(|other, start| *other <= epoch && *start < self.end);
        self.epochs.entry(epoch).or_insert(self.end);
    }

    /// Removes the batches that reach `offset`. Transactions whose marker is removed are open again.
    pub(crate) fn truncate(&mut self, offset: u64) {
        let removed = self.batches.split_off(self.batches.partition_point(|batch| batch.last < offset));
        self.end = removed.first().map_or(self.end, |batch| batch.base).min(offset);
        self.start = self.start.min(self.end);
        self.aborted.retain(|aborted| aborted.marker < self.end);
        self.open.clear();
        for batch in &mut self.batches {
            batch.outcome.take_if(|outcome| outcome.marker >= self.end);
            if let Some(producer_id) = batch.transaction().filter(|_| batch.outcome.is_none()) {
                self.open.entry(producer_id).or_insert(batch.base);
            }
        }
        self.set_epoch(self.epoch);
    }

    /// Returns the greatest epoch up to `epoch` and its end, as OffsetForLeaderEpoch does.
    pub(crate) fn epoch_end(&self, epoch: i32) -> Option<(i32, u64)> {
        if epoch == self.epoch {
            return Some((epoch, self.end));
        }
        let (_, end) = self.epochs.iter().find(|(other, _)| **other > epoch).filter(|_| epoch >= 0)?;
        Some((self.epochs.range(..=epoch).next_back().map_or(epoch, |(floor, _)| *floor), *end))
    }
}

fn remember(history: &mut BTreeMap<u64, Vec<CommittedRecord>>, batch: &Batch) {
    batch.committed().into_iter().for_each(|committed| history.entry(committed.offset).or_default().push(committed));
}
