//! The state of a partition as a pure function of its log prefix.
//!
//! It depends on no clock, configuration or randomness, so replicas with the same entries have the same state.

use alloc::{boxed::Box, sync::Arc, vec::Vec};

use quorate_archive_format::Chain;
use quorate_cluster_config::limits::OPEN_TRANSACTIONS_MAX;
use quorate_log_engine::FrameKind;
use quorate_record::BatchHeader;

pub use self::mirrored::{Mirrored, moves_log_start};
use crate::{
    compaction::{Compaction, Position, Step},
    entries::IdleProducer,
    idempotency::{KeyTable, KeyedBatch},
    producers::{MarkerPosition, ProducerEntry, ProducerTable, Written},
    transactions::{Aborted, OpenTransaction, Transactions, is_commit},
};

#[cfg(feature = "planted-bugs")]
use quorate_planted_bugs::PlantedBug;

/// An append to decide about.
#[derive(Clone, Copy, Debug)]
pub struct Append<'a> {
    /// Its log index.
    pub index: u64,
    /// The batch.
    pub batch: &'a BatchHeader,
    /// The kind of its frame, which determines how retries are distinguished from new batches. Kafka clients also
    /// expect to continue after they have expired, and to always get a slot.
    pub kind: FrameKind,
    /// The end offset that the append is conditional on. For a transactional batch or a marker, the transaction's
    /// number.
    pub expected_end_offset: Option<u64>,
    /// The leader's clock when it proposed the entry, milliseconds since 1970. It is remembered but decides nothing.
    pub leader_time_ms: i64,
}

impl Append<'_> {
    /// Returns true if a Kafka client wrote this batch.
    pub(crate) fn is_of_kafka(&self) -> bool {
        matches!(self.kind, FrameKind::KafkaBatch | FrameKind::KafkaTransactionalBatch)
    }

    /// Returns true if it has an idempotency key in place of a producer.
    pub(crate) fn has_key(&self) -> bool {
        self.kind == FrameKind::KeyedBatch
    }
}

/// The outcome of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The records were appended.
    Appended {
        /// The offset of the first record.
        base_offset: u64,
    },
    /// The same batch had been appended before; nothing was added.
    Duplicate {
        /// The offset of its first record.
        base_offset: u64,
    },
    /// The sequence does not follow the producer's last one.
    OutOfOrderSequence {
        /// The sequence that has to come next.
        expected: i32,
    },
    /// A newer epoch of the producer has written.
    Fenced {
        /// The newer epoch.
        epoch: i16,
    },
    /// The producer is not known here, and its sequence is not 0. Kafka clients are not rejected for this.
    UnknownProducer,
    /// The partition's producer table is full, and no producer can be evicted for the new one.
    TooManyProducers,
    /// The idempotency key is known with other records.
    KeyReused {
        /// The offset of the first one of those.
        base_offset: u64,
    },
    /// The append was conditional on another end offset.
    EndOffsetMismatch {
        /// The end offset at this point of the log.
        end_offset: u64,
    },
    /// The records before this offset are deleted, or were before.
    Trimmed {
        /// The first retained offset.
        log_start_offset: u64,
    },
    /// Idle producers were forgotten.
    Expired {
        /// The number of expired producers. Producers that have written since are kept.
        count: usize,
    },
    /// An entry of compaction was accepted.
    Compacted {
        /// Its log index.
        index: u64,
        /// The end offset at this point of the log.
        end_offset: u64,
    },
    /// A step of compaction or a change of the archived chunks does not fit the state, and has no effect.
    StaleStep,
    /// The batch's transaction already has its marker.
    TransactionClosed,
    /// The producer has an open transaction to which the batch does not belong.
    OtherTransaction,
    /// The partition has its maximum of open transactions.
    TooManyTransactions,
    /// A marker that found its transaction not open, a page of aborted transactions, or a change of the archived
    /// chunks. It takes no offset.
    Noted,
}

/// Restores the state before an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Undo {
    end_offset: u64,
    log_start_offset: u64,
    tables: UndoTables,
    /// The transactions before the entry, if it has changed them.
    pub(crate) transactions: Option<Arc<Transactions>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum UndoTables {
    Untouched,
    /// A key was added. If the table was full, the oldest key was evicted.
    Keyed(Option<KeyedBatch>),
    Written(i64, Option<ProducerEntry>),
    /// The new producer evicted the other one.
    Replaced(i64, Box<(i64, ProducerEntry)>),
    Expired(Vec<(i64, ProducerEntry)>),
    Compacted(Arc<Compaction>),
    Archived(Arc<Chain>),
    Mirrored(Mirrored),
}

/// End offset, log start offset, producers, idempotency keys, compacted runs, transactions, archived chunks and
/// mirrored offsets after some prefix of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionState {
    end_offset: u64,
    log_start_offset: u64,
    producers: ProducerTable,
    keys: KeyTable,
    compaction: Arc<Compaction>,
    transactions: Arc<Transactions>,
    chain: Arc<Chain>,
    mirrored: Mirrored,
}

impl PartitionState {
    /// Creates a state without compaction, transactions or archived chunks.
    pub fn new(end_offset: u64, log_start_offset: u64, producers: ProducerTable, keys: KeyTable) -> Self {
        Self { end_offset, log_start_offset, producers, keys, ..Self::default() }
    }

    pub(crate) fn with_compaction(self, compaction: Compaction) -> Self {
        Self { compaction: Arc::new(compaction), ..self }
    }

    pub(crate) fn with_transactions(self, transactions: Transactions) -> Self {
        Self { transactions: Arc::new(transactions), ..self }
    }

    /// The open and the aborted transactions.
    pub fn transactions(&self) -> &Arc<Transactions> {
        &self.transactions
    }

    /// The state of compaction.
    pub fn compaction(&self) -> &Arc<Compaction> {
        &self.compaction
    }

    /// The first retained offset.
    #[must_use]
    pub fn log_start_offset(&self) -> u64 {
        self.log_start_offset
    }

    /// The offset the next record will get.
    #[must_use]
    pub fn end_offset(&self) -> u64 {
        self.end_offset
    }

    /// The known producers.
    pub fn producers(&self) -> &ProducerTable {
        &self.producers
    }

    /// The idempotency keys.
    #[must_use]
    pub fn keys(&self) -> &KeyTable {
        &self.keys
    }

    /// Returns the state of a producer.
    #[must_use]
    pub fn producer(&self, producer_id: i64) -> Option<&ProducerEntry> {
        self.producers.get(producer_id)
    }

    #[cfg(feature = "planted-bugs")]
    pub(crate) fn forget_producers(&mut self) {
        self.producers = ProducerTable::default();
    }

    fn undo_nothing(&self) -> Undo {
        Undo {
            end_offset: self.end_offset,
            log_start_offset: self.log_start_offset,
            tables: UndoTables::Untouched,
            transactions: None,
        }
    }

    /// Decides the next batch, and appends it unless it is rejected.
    pub fn advance(&mut self, append: &Append<'_>) -> (Outcome, Undo) {
        if append.kind == FrameKind::Marker {
            return self.mark(append);
        }
        if append.kind.is_mirrored() {
            return self.mirror(append);
        }
        let mut undo = self.undo_nothing();
        let producer = match self.decide(append) {
            Ok(producer) => producer,
            Err(refused) => return (refused, undo),
        };
        let base_offset = self.end_offset;
        self.end_offset += u64::from(append.batch.record_count.unsigned_abs());
        if append.has_key() {
            undo.tables = UndoTables::Keyed(self.keys.remember(KeyedBatch::new(append.batch, base_offset)));
        } else if let Some(producer) = producer {
            let written = Written {
                first_sequence: append.batch.base_sequence,
                last_sequence: append.batch.last_sequence(),
                base_offset,
                index: append.index,
            };
            let id = append.batch.producer_id;
            let evicted = self.make_room_for(id);
            let mut producer = producer.with(written, append.leader_time_ms);
            producer.is_of_kafka |= append.kind.is_transactional();
            let before = self.producers.set(id, Some(producer));
            undo.tables = match evicted {
                Some(evicted) => UndoTables::Replaced(id, Box::new(evicted)),
                None => UndoTables::Written(id, before),
            };
            if append.kind.is_transactional() && self.transactions.open_of(id).is_none() {
                let opened = self.transactions.with_opened(OpenTransaction {
                    producer_id: id,
                    epoch: producer.epoch,
                    number: append.expected_end_offset.unwrap_or(0),
                    first_offset: base_offset,
                    started_at_ms: append.leader_time_ms,
                });
                self.set_transactions(Some(opened), &mut undo);
            }
        }
        (Outcome::Appended { base_offset }, undo)
    }

    /// Decides a marker. It takes an offset only if it closes a transaction, and is never rejected.
    fn mark(&mut self, marker: &Append<'_>) -> (Outcome, Undo) {
        let id = marker.batch.producer_id;
        let number = marker.expected_end_offset.unwrap_or(0);
        let mut undo = self.undo_nothing();
        let known = self.producers.get(id);
        let open = self.transactions.open_of(id).copied();
        let closed = open.filter(|open| open.number == number);
        #[cfg(feature = "planted-bugs")]
        let closed = if PlantedBug::MarkerIgnoresNumber.is_planted() { open } else { closed };
        // A late or repeated marker must not touch the batches of a later transaction.
        let is_late =
            open.is_some_and(|open| open.number > number) || known.is_some_and(|known| known.closed >= number);
        if (closed.is_some() || !is_late) && (known.is_some() || !self.producers.is_full()) {
            let at = MarkerPosition { index: marker.index, leader_time_ms: marker.leader_time_ms };
            let marked = ProducerEntry::marked(known, marker.batch.producer_epoch, number, at);
            #[cfg(feature = "planted-bugs")]
            let marked = known
                .filter(|known| known.epoch == marked.epoch && PlantedBug::DuplicateOfAborted.is_planted())
                .map_or(marked, |known| known.after(&marked));
            undo.tables = UndoTables::Written(id, self.producers.set(id, Some(marked)));
        }
        let Some(closed) = closed else { return (Outcome::Noted, undo) };
        let base_offset = self.end_offset;
        self.end_offset += u64::from(marker.batch.record_count.unsigned_abs());
        let next = self.transactions.with_closed(&closed, is_commit(marker.batch), base_offset);
        self.set_transactions(Some(next), &mut undo);
        (Outcome::Appended { base_offset }, undo)
    }

    /// Decides an `Aborts` entry.
    pub(crate) fn add_page(&mut self, index: u64, listed: &[Aborted]) -> (Outcome, Undo) {
        let mut undo = self.undo_nothing();
        self.set_transactions(self.transactions.with_page(index, listed), &mut undo);
        (Outcome::Noted, undo)
    }

    fn set_transactions(&mut self, next: Option<Transactions>, undo: &mut Undo) {
        undo.transactions = next.map(|next| core::mem::replace(&mut self.transactions, Arc::new(next)));
    }

    /// Forgets the aborted transactions whose batches are trimmed, or were left out by compaction.
    fn forget_aborted(&mut self, undo: &mut Undo) {
        let first_original = self.log_start_offset.max(self.compaction.copied_to());
        self.set_transactions(self.transactions.without_aborted_below(first_original), undo);
    }

    /// Evicts the longest idle Kafka producer if the table has no slot for this producer.
    fn make_room_for(&mut self, producer_id: i64) -> Option<(i64, ProducerEntry)> {
        if !self.producers.is_full() || self.producers.get(producer_id).is_some() {
            return None;
        }
        let evicted = self.producers.longest_idle_of_kafka(self.transactions.open())?;
        self.producers.set(evicted, None).map(|producer| (evicted, producer))
    }

    /// Deletes the records before an offset, up to the end offset at most.
    pub fn trim(&mut self, before: u64) -> (Outcome, Undo) {
        let mut undo = self.undo_nothing();
        self.log_start_offset = self.log_start_offset.max(before.min(self.end_offset));
        self.forget_aborted(&mut undo);
        (Outcome::Trimmed { log_start_offset: self.log_start_offset }, undo)
    }

    /// Forgets these producers, except those that have written since they were found idle or have an open transaction.
    pub fn expire(&mut self, idle: &[IdleProducer]) -> (Outcome, Undo) {
        let mut undo = self.undo_nothing();
        let mut expired = Vec::new();
        for IdleProducer { producer_id, last_index } in idle {
            let last = self.producers.get(*producer_id).and_then(ProducerEntry::last);
            if last.is_some_and(|last| last.index == *last_index)
                && self.transactions.open_of(*producer_id).is_none()
                && let Some(before) = self.producers.set(*producer_id, None)
            {
                expired.push((*producer_id, before));
            }
        }
        let count = expired.len();
        undo.tables = UndoTables::Expired(expired);
        (Outcome::Expired { count }, undo)
    }

    /// Counts the bytes of a `Survivors` entry. Its records are not visible before a step refers to them.
    pub(crate) fn add_survivors(&mut self, index: u64, bytes: u64) -> (Outcome, Undo) {
        self.set_compaction(index, self.compaction.with_survivors(bytes))
    }

    /// Decides a step of compaction.
    pub(crate) fn compact(&mut self, index: u64, step: &Step) -> (Outcome, Undo) {
        let at = Position { index, log_start_offset: self.log_start_offset, end_offset: self.end_offset };
        // A pass may have begun before its topic became tiered.
        match self.compaction.after(step, at).filter(|_| self.chain.released.is_none()) {
            Some(next) => self.set_compaction(index, next),
            None => (Outcome::StaleStep, self.undo_nothing()),
        }
    }

    fn set_compaction(&mut self, index: u64, next: Compaction) -> (Outcome, Undo) {
        let tables = UndoTables::Compacted(core::mem::replace(&mut self.compaction, Arc::new(next)));
        let mut undo = Undo { tables, ..self.undo_nothing() };
        self.forget_aborted(&mut undo);
        (Outcome::Compacted { index, end_offset: self.end_offset }, undo)
    }

    /// Undoes the last entry.
    pub fn undo(&mut self, undo: Undo) {
        self.end_offset = undo.end_offset;
        self.log_start_offset = undo.log_start_offset;
        if let Some(before) = undo.transactions {
            self.transactions = before;
        }
        match undo.tables {
            UndoTables::Untouched => {}
            UndoTables::Compacted(before) => self.compaction = before,
            UndoTables::Archived(before) => self.chain = before,
            UndoTables::Mirrored(before) => self.mirrored = before,
            UndoTables::Keyed(forgotten) => self.keys.undo(forgotten),
            UndoTables::Written(producer_id, before) => _ = self.producers.set(producer_id, before),
            UndoTables::Replaced(producer_id, evicted) => {
                self.producers.set(producer_id, None);
                let (evicted_id, entry) = *evicted;
                self.producers.set(evicted_id, Some(entry));
            }
            UndoTables::Expired(expired) => {
                expired.into_iter().for_each(|(id, before)| _ = self.producers.set(id, Some(before)));
            }
        }
    }

    /// Returns the rejection that the batch would get if it came next.
    #[must_use]
    pub fn refusal(&self, append: &Append<'_>) -> Option<Outcome> {
        self.decide(append).err()
    }

    /// The entry of the table that the batch continues (`None` for a batch without a producer), or its rejection.
    fn decide(&self, append: &Append<'_>) -> Result<Option<ProducerEntry>, Outcome> {
        // Retries first: the condition of an append that has succeeded is no longer true.
        let producer = match append.has_key() {
            true => self.check_key(append.batch).map(|()| None)?,
            false => self.check_transaction(append).and_then(|()| self.check_producer(append))?,
        };
        match append.expected_end_offset.filter(|_| !append.kind.is_transactional()) {
            Some(expected) if expected != self.end_offset => {
                Err(Outcome::EndOffsetMismatch { end_offset: self.end_offset })
            }
            _ => Ok(producer),
        }
    }

    /// Checks that the batch belongs to its producer's open transaction, or may begin one.
    fn check_transaction(&self, append: &Append<'_>) -> Result<(), Outcome> {
        let id = append.batch.producer_id;
        let open = self.transactions.open_of(append.batch.producer_id);
        if !append.kind.is_transactional() {
            return if open.is_some() { Err(Outcome::OtherTransaction) } else { Ok(()) };
        }
        // The search for an earlier attempt of a batch has no number.
        let Some(number) = append.expected_end_offset else { return Ok(()) };
        match open {
            #[cfg(feature = "planted-bugs")]
            None if PlantedBug::LateBatchReopens.is_planted() => Ok(()),
            _ if self.producers.get(id).is_some_and(|known| number <= known.closed) => Err(Outcome::TransactionClosed),
            Some(open) if open.number != number => Err(Outcome::OtherTransaction),
            None if self.transactions.open().len() >= OPEN_TRANSACTIONS_MAX => Err(Outcome::TooManyTransactions),
            _ => Ok(()),
        }
    }

    fn check_key(&self, batch: &BatchHeader) -> Result<(), Outcome> {
        match self.keys.get(batch.producer_id) {
            None => Ok(()),
            Some(known) if known.is_same(batch) => Err(Outcome::Duplicate { base_offset: known.base_offset }),
            Some(known) => Err(Outcome::KeyReused { base_offset: known.base_offset }),
        }
    }

    /// The entry of the table that the batch continues (`None` for a batch without a producer), or why it may not.
    fn check_producer(&self, append: &Append<'_>) -> Result<Option<ProducerEntry>, Outcome> {
        let batch = append.batch;
        let is_of_kafka = append.is_of_kafka();
        let is_transactional = append.kind.is_transactional();
        if batch.producer_id < 0 {
            return Ok(None);
        }
        let first = batch.base_sequence;
        let new = || ProducerEntry::new(batch.producer_epoch, is_of_kafka || is_transactional);
        match self.producers.get(batch.producer_id) {
            // The planted bug: accept every sequence of a producer that is not remembered.
            #[cfg(feature = "planted-bugs")]
            None if PlantedBug::DedupLostOnFailover.is_planted() || PlantedBug::DedupLostInSnapshot.is_planted() => {
                Ok(Some(new()))
            }
            None if first != 0 && !is_of_kafka && is_transactional => Err(Outcome::OutOfOrderSequence { expected: 0 }),
            // Native producers rely on this rejection to determine which batches they may then send under a new id.
            None if first != 0 && !is_of_kafka => Err(Outcome::UnknownProducer),
            None if self.producers.is_full() && !self.producers.can_evict(self.transactions.open()) => {
                Err(Outcome::TooManyProducers)
            }
            None => Ok(Some(new())),
            Some(known) if batch.producer_epoch < known.epoch => Err(Outcome::Fenced { epoch: known.epoch }),
            Some(known) if batch.producer_epoch > known.epoch => match first {
                0 => Ok(Some(new().after(known))),
                _ => Err(Outcome::OutOfOrderSequence { expected: 0 }),
            },
            Some(known) => match known.find(first, batch.last_sequence()) {
                Some(written) => Err(Outcome::Duplicate { base_offset: written.base_offset }),
                None if first == known.next_sequence().max(0) || is_of_kafka && known.next_sequence() < 0 => {
                    Ok(Some(*known))
                }
                None => Err(Outcome::OutOfOrderSequence { expected: known.next_sequence().max(0) }),
            },
        }
    }
}

mod archived;
mod mirrored;
#[cfg(test)]
mod tests;
