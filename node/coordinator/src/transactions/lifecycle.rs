//! The life of a transaction after its producer's requests: decision, markers and completion; timeouts, expiry and
//! recoveries; and its description.

use std::{ops::Bound, time::Duration};

use quorate_cluster_config::{
    PartitionId, PartitionIndex, TransactionalId,
    limits::{TRANSACTIONAL_ID_EXPIRY, TRANSACTIONAL_IDS_PER_COORDINATOR_MAX},
};
use quorate_protocol::{ProducerEpoch, TransactionInfo, TransactionState};

use super::{
    requests::TransactionRefusal,
    rows::{Counters, Entry, Outcome, TransactionCoordinator},
};
use crate::Topics;

/// The low bits of a transaction's number, which hold the index of its coordinator.
const INDEX_BITS: u32 = 8;

/// The numbers that a recovered coordinator skips: far more than its lost rows can have used.
const NUMBERS_SKIPPED: u64 = 1 << 32;

/// The numbers of each generation of restored clusters. Their partitions remember those of the earlier generations.
const NUMBERS_PER_GENERATION: u64 = 1 << 44;

/// Returns the partition that coordinates the transaction with this number.
#[must_use]
pub fn coordinator_of_number(number: u64) -> PartitionIndex {
    (number % (1 << INDEX_BITS)) as PartitionIndex
}

pub(super) fn next_number(counters: &mut Counters, coordinator: PartitionIndex) -> u64 {
    counters.transactions += 1;
    counters.transactions << INDEX_BITS | u64::from(coordinator)
}

fn has_passed(since_ms: i64, time: Duration, now_ms: i64) -> bool {
    u128::try_from(now_ms.saturating_sub(since_ms)).is_ok_and(|passed| passed >= time.as_millis())
}

/// A transaction whose markers must be sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decided {
    /// Its number.
    pub number: u64,
    /// Its producer, with the lowest epoch that may be used from now on.
    pub producer: ProducerEpoch,
    /// False if it is aborted.
    pub commit: bool,
    /// Its participants.
    pub participants: Vec<PartitionId>,
}

impl TransactionCoordinator {
    /// Decides the open transaction of an id, after which its producer continues as `next`. Returns false if none is
    /// open.
    pub(super) fn decide(
        &mut self,
        id: &TransactionalId,
        commit: bool,
        next: Option<ProducerEpoch>,
        now_ms: i64,
    ) -> bool {
        let unfinished = self.ids.get_mut(id).and_then(|entry| entry.unfinished.as_mut());
        let Some(open) = unfinished.filter(|open| open.decision.is_none()) else { return false };
        let by = open.producer;
        open.decision = Some((commit, if next == Some(by) { by.epoch } else { by.epoch.saturating_add(1) }));
        self.unsent.insert(open.number);
        self.save_outcome(id, Outcome { by, commit, next }, now_ms);
        true
    }

    pub(super) fn save_outcome(&mut self, id: &TransactionalId, outcome: Outcome, now_ms: i64) {
        let Some(entry) = self.ids.get_mut(id) else { return };
        if let Some(next) = outcome.next.filter(|next| *next != outcome.by) {
            entry.producer = next;
            entry.former = Some(outcome.by);
            entry.adds_explicitly = false;
        }
        entry.last = Some(outcome);
        entry.used_at_ms = now_ms;
        self.changed.insert(id.clone());
    }

    /// Aborts the open transaction without its producer, and raises the epoch so that no later request continues it.
    pub(super) fn abort(&mut self, id: &TransactionalId, now_ms: i64) -> bool {
        let raised = |entry: &Entry| ProducerEpoch { epoch: entry.producer.epoch.saturating_add(1), ..entry.producer };
        self.decide(id, false, self.ids.get(id).map(raised), now_ms)
    }

    /// Returns true if a participant of the open transaction was recovered, and may have lost some of its records.
    pub(super) fn is_doomed(&self, id: &TransactionalId, topics: &impl Topics) -> bool {
        let Some(open) = self.ids.get(id).and_then(Entry::open) else { return false };
        let Some((_, participants)) = self.unfinished.get(&open.number) else { return false };
        topics.recovered_since(open.metadata_index).iter().any(|recovered| participants.contains(&recovered.partition))
    }

    /// Aborts the open transactions that have timed out or may have lost records. Returns their ids.
    pub fn abort_overdue(&mut self, topics: &impl Topics) -> Vec<TransactionalId> {
        let now_ms = topics.now_ms();
        let mut overdue = Vec::new();
        for (id, _) in self.unfinished.values() {
            let Some(Entry { timeout, unfinished: Some(open), .. }) = self.ids.get_mut(id) else { continue };
            // The clock of an earlier coordinator may have been ahead.
            open.started_at_ms = open.started_at_ms.min(now_ms);
            if open.decision.is_none() && has_passed(open.started_at_ms, *timeout, now_ms) || self.is_doomed(id, topics)
            {
                overdue.push(id.clone());
            }
        }
        overdue.retain(|id| self.abort(id, now_ms));
        overdue
    }

    /// Forgets the ids that have been idle for too long.
    pub fn expire_ids(&mut self, now_ms: i64) {
        let is_expired = |_: &_, entry: &mut Entry| {
            entry.unfinished.is_none() && has_passed(entry.used_at_ms, TRANSACTIONAL_ID_EXPIRY, now_ms)
        };
        self.changed.extend(self.ids.extract_if(.., is_expired).map(|(id, _)| id));
    }

    /// Forgets the longest idle id if there is no room for another one.
    pub(super) fn make_room(&mut self) -> Result<(), TransactionRefusal> {
        if self.ids.len() < TRANSACTIONAL_IDS_PER_COORDINATOR_MAX {
            return Ok(());
        }
        let idle = self.ids.iter().filter(|(_, entry)| entry.unfinished.is_none());
        let id = idle.min_by_key(|(_, entry)| entry.used_at_ms).map(|(id, _)| id.clone()).ok_or_else(|| {
            TransactionRefusal::LimitReached(format!(
                "the coordinator has its maximum of {TRANSACTIONAL_IDS_PER_COORDINATOR_MAX} open transactions; end some"
            ))
        })?;
        self.ids.remove(&id);
        self.changed.insert(id);
        Ok(())
    }

    /// Fences all producers if the coordinator's own partition was recovered: its lost rows may have given out any
    /// number and any epoch. Call this before any request. Returns true if there was such a recovery.
    pub fn follow_recoveries(&mut self, coordinator: PartitionId, topics: &impl Topics) -> bool {
        self.counters.transactions =
            self.counters.transactions.max(u64::from(topics.generation()) * NUMBERS_PER_GENERATION);
        let recovered = topics.recovered_since(self.counters.recoveries_as_of);
        let count = recovered.iter().filter(|recovered| recovered.partition == coordinator).count() as u64;
        if count == 0 {
            return false;
        }
        self.counters.transactions += count * NUMBERS_SKIPPED;
        self.counters.recoveries_as_of = topics.metadata_index();
        for id in self.ids.keys().cloned().collect::<Vec<_>>() {
            self.decide(&id, false, None, topics.now_ms());
            if let Some(entry) = self.ids.get_mut(&id) {
                entry.producer.epoch = i16::MAX;
                entry.former = None;
                entry.last = None;
            }
            self.changed.insert(id);
        }
        true
    }

    /// Returns the transactions that were decided, or loaded as decided, since the last call. Their markers may be sent
    /// once the changes are written.
    pub fn take_decided(&mut self) -> Vec<Decided> {
        let decided = |number| {
            let (id, participants) = self.unfinished.get(&number)?;
            let unfinished = self.ids.get(id)?.unfinished?;
            let (commit, epoch) = unfinished.decision?;
            let producer = ProducerEpoch { epoch, ..unfinished.producer };
            Some(Decided { number, producer, commit, participants: participants.iter().copied().collect() })
        };
        std::mem::take(&mut self.unsent).into_iter().filter_map(decided).collect()
    }

    /// Records that all markers of a transaction are committed.
    pub fn finish(&mut self, number: u64) {
        let Some((id, _)) = self.unfinished.remove(&number) else { return };
        if let Some(entry) = self.ids.get_mut(&id) {
            entry.unfinished = None;
        }
        self.finished.insert(id);
    }

    /// The number of the id's transaction, if it is decided and not finished.
    #[must_use]
    pub fn decided_number(&self, id: &TransactionalId) -> Option<u64> {
        let unfinished = self.ids.get(id)?.unfinished?;
        unfinished.decision.map(|_| unfinished.number)
    }

    /// The numbers of the transactions that are decided and not finished.
    #[must_use]
    pub fn decided_numbers(&self) -> Vec<u64> {
        self.unfinished.values().filter_map(|(id, _)| self.decided_number(id)).collect()
    }

    /// Returns true if the participants of this transaction will still get a marker. Otherwise, one that has it open
    /// must abort it.
    #[must_use]
    pub fn is_unfinished(&self, number: u64) -> bool {
        self.unfinished.contains_key(&number)
    }

    /// Describes an id, with the participants of its transaction.
    #[must_use]
    pub fn describe(&self, id: &TransactionalId) -> Option<TransactionInfo> {
        let entry = self.ids.get(id)?;
        let participants = entry.unfinished.and_then(|unfinished| self.unfinished.get(&unfinished.number));
        let mut info = self.summary(id, entry);
        info.participants.extend(participants.into_iter().flat_map(|(_, participants)| participants));
        Some(info)
    }

    /// Describes the ids after `after` in order, without participants.
    pub fn list(
        &self,
        after: Option<&TransactionalId>,
        unfinished_only: bool,
    ) -> impl Iterator<Item = TransactionInfo> {
        let ids = self.ids.range((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
        ids.filter(move |(_, entry)| !unfinished_only || entry.unfinished.is_some())
            .map(|(id, entry)| self.summary(id, entry))
    }

    fn summary(&self, id: &TransactionalId, entry: &Entry) -> TransactionInfo {
        // After an `Init`, the last outcome is that of an earlier producer.
        let last = entry.last.filter(|last| last.next == Some(entry.producer));
        let state = match (entry.unfinished.map(|unfinished| unfinished.decision), last) {
            (Some(None), _) => TransactionState::Open,
            (Some(Some((true, _))), _) => TransactionState::Committing,
            (Some(Some((false, _))), _) => TransactionState::Aborting,
            (None, Some(Outcome { commit: true, .. })) => TransactionState::Committed,
            (None, Some(Outcome { commit: false, .. })) => TransactionState::Aborted,
            (None, None) => TransactionState::Empty,
        };
        let mut info = TransactionInfo::new(id.clone(), entry.producer, entry.timeout, state);
        info.started_at_ms = entry.unfinished.map(|unfinished| unfinished.started_at_ms);
        let participants = entry.unfinished.and_then(|unfinished| self.unfinished.get(&unfinished.number));
        info.participant_count = participants.map_or(0, |(_, participants)| participants.len() as u32);
        info
    }
}
