//! The leader's check of a condition on the last record of a key.
//!
//! The log does not store the condition. The check holds for the entry because only this replica appends in its term,
//! the proposal is bound to that term, and the batch's key lock keeps other batches with the key from coming in
//! between.

use std::ops::Range;

use bytes::Bytes;
use quorate_log_engine::FrameKind;
use quorate_partition_state::{Append, Outcome};
use quorate_record::{BatchHeader, hash_of_key};

use super::KeyLock;
use crate::{
    cold_reads::FetchError,
    partition::{
        Appended, LookupError, PartitionReplica,
        machine::Committed,
        read::{Found, KeyView},
    },
};

#[cfg(feature = "planted-bugs")]
use quorate_planted_bugs::PlantedBug;

/// The result of [`PartitionReplica::check_key`].
#[derive(Debug)]
pub enum KeyCheck {
    /// The condition holds.
    Holds {
        /// The term in which the batch must be appended.
        term: u64,
        /// The lock with which it must be appended.
        lock: KeyLock,
    },
    /// An earlier attempt has appended the batch.
    Duplicate(Appended),
    /// The condition does not hold: the key has its last record at this offset, or has none.
    Fails(Option<u64>),
    /// The idempotency key was used for other records.
    Refused(Outcome),
}

impl PartitionReplica {
    /// Checks that the last record of a key is at `expected`, or that there is none. `batch` has an idempotency key,
    /// and `partitions` is the partition count of the topic.
    ///
    /// Waits for the index, and for batches and open transactions that have the key, so the caller needs a deadline.
    ///
    /// # Errors
    /// When this replica does not lead, no majority responds, or the log or the index cannot be read.
    pub async fn check_key(
        &self,
        partitions: u32,
        key: &Bytes,
        expected: Option<u64>,
        batch: &BatchHeader,
        may_be_retry: bool,
    ) -> Result<KeyCheck, LookupError> {
        loop {
            let term = self.term();
            let is_settled = self.key_locks.cover_term(term);
            #[cfg(feature = "planted-bugs")]
            let is_settled = is_settled || PlantedBug::ConditionNotBoundToTerm.is_planted();
            if !is_settled {
                self.raft.linearize().await?;
                self.key_locks.note_settled(term);
            }
            // Plain batches with the key would wait behind the lock while the index is being built.
            self.view_key(&self.machine.now(), partitions, key).await?;
            let lock = self.key_locks.conditional(hash_of_key(key)).await;
            // Retries first: the condition of an append that has succeeded is no longer true.
            let known = self.known_by_key(batch);
            #[cfg(feature = "planted-bugs")]
            let known = known.filter(|_| !PlantedBug::RetryCheckedAfterCondition.is_planted());
            if let Some(appended) = known {
                return Ok(KeyCheck::Duplicate(appended));
            }
            let mut attempts = self.attempts();
            let rejection = loop {
                let checked =
                    self.rejection(&attempts.committed, partitions, key, expected, may_be_retry.then_some(batch)).await;
                if !attempts.should_retry(&checked) {
                    break checked?;
                }
            };
            let Some(rejection) = rejection else { return Ok(KeyCheck::Holds { term, lock }) };
            // An open transaction may have more batches with the key.
            drop(lock);
            match rejection {
                Rejection::Duplicate(appended) => return Ok(KeyCheck::Duplicate(appended)),
                Rejection::Fails(last_offset) => {
                    // A deposed leader may lack the expected record.
                    self.raft.linearize().await?;
                    if self.term() == term {
                        let kind = FrameKind::KeyedBatch;
                        let append = Append { index: 0, batch, kind, expected_end_offset: None, leader_time_ms: 0 };
                        return Ok(self.refusal(&append).map_or(KeyCheck::Fails(last_offset), KeyCheck::Refused));
                    }
                }
                Rejection::Open => tokio::select! {
                    () = self.transactions_changed(&attempts.committed) => {}
                    () = self.deposed() => self.check_leader()?,
                },
            }
        }
    }

    /// Returns true if the record at a committed offset can be read from the disk, and has no value.
    pub async fn is_tombstone(&self, offset: u64) -> bool {
        !self.is_only_archived(offset) && self.key_at(offset).await.ok().flatten().is_some_and(|key| key.is_tombstone)
    }

    async fn transactions_changed(&self, since: &Committed) {
        let is_changed = |now: &Committed| {
            now.transactions.open() != since.transactions.open() || now.log_start_offset != since.log_start_offset
        };
        drop(self.machine.committed().wait_for(is_changed).await);
    }

    /// Returns the reason not to append the batch after an applied state, if there is one.
    async fn rejection(
        &self,
        committed: &Committed,
        partitions: u32,
        key: &Bytes,
        expected: Option<u64>,
        retried: Option<&BatchHeader>,
    ) -> Result<Option<Rejection>, FetchError> {
        let view = self.view_key(committed, partitions, key).await?;
        if view.first_open().await?.is_some() {
            return Ok(Some(Rejection::Open));
        }
        let last_offset = view.last(0..committed.high_watermark, false).await?.map(|(offset, _)| offset);
        if last_offset == expected {
            return Ok(None);
        }
        let Some(batch) = retried else { return Ok(Some(Rejection::Fails(last_offset))) };
        let later = expected.map_or(0, |offset| offset.saturating_add(1))..committed.high_watermark;
        let earlier = view.earlier_attempt(later, batch).await?;
        #[cfg(feature = "planted-bugs")]
        let earlier = earlier.filter(|_| !PlantedBug::RetryCheckedAfterCondition.is_planted());
        Ok(Some(earlier.map_or(Rejection::Fails(last_offset), Rejection::Duplicate)))
    }
}

/// A reason not to append a batch.
enum Rejection {
    Duplicate(Appended),
    Fails(Option<u64>),
    /// The key has a record in an open transaction.
    Open,
}

impl KeyView<'_> {
    /// Finds a successful attempt of a batch in the log, where it is the first batch after the expected record. A busy
    /// partition forgets idempotency keys within seconds, which may be sooner than the client retries.
    async fn earlier_attempt(
        &self,
        mut later: Range<u64>,
        batch: &BatchHeader,
    ) -> Result<Option<Appended>, FetchError> {
        let clean_to = self.committed.compaction.clean_to().clamp(later.start.min(later.end), later.end);
        // The index may still have all rows of the compacted part, which has at most one record of the key.
        later.start =
            self.last(later.start..clean_to, false).await?.map_or(later.start.max(clean_to), |(offset, _)| offset);
        loop {
            let rows = self.rows(later.clone(), false).await?;
            let Some(last) = rows.last() else { return Ok(None) };
            later.start = last.offset + 1;
            for row in rows.iter().filter(|row| !row.is_transactional) {
                let Found::Visible(frame) = self.find(row.offset).await? else { continue };
                let stamp = |header: &BatchHeader| (header.producer_id, header.producer_epoch, header.base_sequence);
                let is_same = BatchHeader::parse(&frame.payload).is_ok_and(|found| stamp(&found) == stamp(batch));
                let appended = |base_offset| Appended { base_offset, leader_epoch: frame.term, duplicate: true };
                return Ok(frame.stamp.filter(|_| is_same).map(|stamp| appended(stamp.base_offset)));
            }
        }
    }
}
