//! Offsets that a transaction commits for a consumer group (KIP-447). They are pending until its marker arrives.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate_cluster_config::{Name, PartitionId, limits};
use quorate_protocol::{Committer, GroupRequest, MemberId};
use serde::{Deserialize, Serialize};

use crate::{
    Arrival, Caller, CoordinatorState, Enlistment, KafkaOffset, KafkaRefusal, Recovered, Refusal, Requester, Row,
    TransactionRefusal, kafka::check_room, state::is_position,
};

/// The offsets of one group in one transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingOffsets {
    producer_id: i64,
    /// The time of the first request, or of the last recovery that was applied to the offsets; milliseconds since 1970.
    since_ms: i64,
    offsets: BTreeMap<PartitionId, KafkaOffset>,
}

/// The group member whose offsets a transaction commits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OffsetsOf {
    /// A native member, with the epoch of its assignment.
    Native(MemberId, u64),
    /// A Kafka client. Older ones name no member.
    Kafka(Caller),
}

/// Offsets for a transaction in which the group's coordinator is enlisted.
#[derive(Clone, Debug)]
pub struct PendingCommit {
    /// The group.
    pub group: Name,
    /// The sender.
    pub by: Requester,
    /// The member.
    pub member: OffsetsOf,
    /// The producer of the transaction.
    pub producer_id: i64,
    /// The transaction.
    pub enlistment: Enlistment,
    /// The position of the request on its connection.
    pub arrival: Arrival,
    /// The offsets.
    pub offsets: Vec<(PartitionId, KafkaOffset)>,
}

/// The reason why offsets were not added to a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PendingRefusal {
    /// The reason concerns the transaction.
    Transaction(TransactionRefusal),
    /// The group has rejected a native member.
    Group(Refusal),
    /// The group has rejected a Kafka client.
    KafkaGroup(KafkaRefusal),
}

/// A group and the number of a transaction. Ordered by group first, so that the keys of a group are adjacent.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct PendingKey {
    group: Name,
    number: u64,
}

/// The pending offsets of all groups of a coordinator, by group and transaction number.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pending {
    offsets: BTreeMap<PendingKey, PendingOffsets>,
    changed: BTreeSet<PendingKey>,
}

impl Pending {
    fn of(&self, group: &Name) -> impl Iterator<Item = (&PendingKey, &PendingOffsets)> {
        // Most coordinators have none, and this is asked for each commit.
        let key = |number| PendingKey { group: group.clone(), number };
        let range = (!self.offsets.is_empty()).then(|| self.offsets.range(key(0)..=key(u64::MAX)));
        range.into_iter().flatten()
    }

    /// The partitions of a group that have a pending offset.
    pub(crate) fn partitions(&self, group: &Name) -> BTreeSet<PartitionId> {
        #[cfg(feature = "planted-bugs")]
        if quorate_planted_bugs::PlantedBug::PendingOffsetsIgnored.is_planted() {
            return BTreeSet::new();
        }
        self.of(group).flat_map(|(_, pending)| pending.offsets.keys().copied()).collect()
    }

    /// Drops the pending offsets of these partitions, because a later plain commit wins.
    pub(crate) fn supersede(&mut self, group: &Name, partitions: impl Iterator<Item = PartitionId> + Clone) {
        for key in self.of(group).map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            let Some(pending) = self.offsets.get_mut(&key) else { continue };
            if partitions.clone().filter(|partition| pending.offsets.remove(partition).is_some()).count() > 0 {
                if pending.offsets.is_empty() {
                    self.offsets.remove(&key);
                }
                self.changed.insert(key);
            }
        }
    }

    /// Lowers the offsets that were sent before their partition was recovered, like committed ones.
    pub(crate) fn take_back(&mut self, recovered: &[Recovered]) {
        for (key, pending) in &mut self.offsets {
            let since_ms = pending.since_ms;
            for recovery in recovered.iter().filter(|recovery| since_ms < recovery.decided_at_ms) {
                if let Some(at) = pending.offsets.get_mut(&recovery.partition).filter(|at| is_position(at.offset)) {
                    at.offset = at.offset.min(recovery.kept_until);
                    pending.since_ms = recovery.decided_at_ms;
                    self.changed.insert(key.clone());
                }
            }
        }
    }

    /// The size of the metadata of all pending offsets, in bytes.
    pub(crate) fn metadata_bytes(&self) -> usize {
        self.offsets.values().flat_map(|pending| pending.offsets.values()).map(|offset| offset.metadata.len()).sum()
    }

    pub(crate) fn load(&mut self, group: Name, number: u64, pending: PendingOffsets) {
        match pending.offsets.is_empty() {
            true => self.offsets.remove(&PendingKey { group, number }),
            false => self.offsets.insert(PendingKey { group, number }, pending),
        };
    }

    fn row(&self, key: &PendingKey) -> Row {
        Row::PendingOffsets {
            group: key.group.clone(),
            number: key.number,
            pending: self.offsets.get(key).cloned().unwrap_or_default(),
        }
    }

    pub(crate) fn rows(&self) -> impl Iterator<Item = Row> {
        self.offsets.keys().map(|key| self.row(key))
    }

    pub(crate) fn take_changes(&mut self) -> Vec<Row> {
        std::mem::take(&mut self.changed).iter().map(|key| self.row(key)).collect()
    }
}

impl CoordinatorState {
    /// Adds offsets to a transaction. All checks happen here, since its marker cannot be rejected.
    ///
    /// # Errors
    /// See [`PendingRefusal`].
    pub fn commit_in_transaction(
        &mut self,
        commit: PendingCommit,
        now_ms: i64,
        now: Duration,
    ) -> Result<(), PendingRefusal> {
        let PendingCommit { group, by, member, producer_id, enlistment, arrival, offsets } = commit;
        let is_native = matches!(member, OffsetsOf::Native(..));
        if !enlistment.is_ordered {
            self.connections.accept(producer_id, arrival);
        } else if !self.connections.admit(producer_id, arrival) {
            return Err(PendingRefusal::Transaction(TransactionRefusal::StaleConnection));
        }
        match member {
            #[cfg(feature = "planted-bugs")]
            _ if quorate_planted_bugs::PlantedBug::ZombieCommitsOffsets.is_planted() => {}
            OffsetsOf::Native(member, epoch) => {
                self.check_native_member(&group, &by, member, epoch, &offsets).map_err(PendingRefusal::Group)?
            }
            OffsetsOf::Kafka(caller) => {
                self.check_kafka_member(&group, &by, &caller, &offsets, now).map_err(PendingRefusal::KafkaGroup)?
            }
        }
        if offsets.is_empty() {
            return Ok(());
        }
        let metadata_bytes = offsets.iter().map(|(_, offset)| offset.metadata.len()).sum();
        if !self.reserve(metadata_bytes, now) {
            return Err(PendingRefusal::KafkaGroup(KafkaRefusal::NotesTooLarge));
        }
        self.make_entry(&group).map_err(PendingRefusal::KafkaGroup)?;
        self.groups
            .get(&group)
            .map_or(Ok(()), |entry| check_room(&group, entry, &offsets))
            .map_err(PendingRefusal::KafkaGroup)?;

        let key = PendingKey { group, number: enlistment.number };
        let first = || PendingOffsets { producer_id, since_ms: now_ms, offsets: BTreeMap::new() };
        let mut pending = self.pending.offsets.get(&key).cloned().unwrap_or_else(first);
        for (partition, offset) in offsets {
            // A native member's offsets never decrease, so a delayed request cannot undo a later one.
            if !is_native || pending.offsets.get(&partition).is_none_or(|known| known.offset < offset.offset) {
                pending.offsets.insert(partition, offset);
            }
        }
        self.check_pending_limits(&key, &pending).map_err(PendingRefusal::Transaction)?;
        self.pending.changed.insert(key.clone());
        self.pending.offsets.insert(key, pending);
        Ok(())
    }

    fn check_native_member(
        &self,
        group: &Name,
        by: &Requester,
        member: MemberId,
        epoch: u64,
        offsets: &[(PartitionId, KafkaOffset)],
    ) -> Result<(), Refusal> {
        if offsets.iter().any(|(_, offset)| !is_position(offset.offset)) {
            return Err(Refusal::Invalid(format!("an offset cannot be committed: the maximum is {}", i64::MAX)));
        }
        let committer = Committer::Member { member, epoch };
        self.check_own(by, &GroupRequest::Commit { group: group.clone(), committer, offsets: Vec::new() })?;
        let offsets: Vec<_> = offsets.iter().map(|(partition, offset)| (*partition, Some(offset.offset))).collect();
        self.check_committer(group, committer, &offsets)
    }

    fn check_kafka_member(
        &mut self,
        group: &Name,
        by: &Requester,
        caller: &Caller,
        offsets: &[(PartitionId, KafkaOffset)],
        now: Duration,
    ) -> Result<(), KafkaRefusal> {
        if caller.generation < 0 && caller.member.is_empty() {
            // Clients before KIP-447 cannot name their member.
            if self.has_only_others(by, group) && !by.manages {
                return Err(KafkaRefusal::UnknownMember);
            }
            return self.check_no_own_members(group).map_err(|_| KafkaRefusal::UnknownMember);
        }
        if self.is_anothers(by, group, &caller.member) {
            return Err(KafkaRefusal::UnknownMember);
        }
        match self.check_caller(group, caller, offsets, now) {
            // The next owners of the partitions wait for pending offsets.
            Err(KafkaRefusal::Rebalancing) => Ok(()),
            checked => checked,
        }
    }

    fn check_pending_limits(&self, key: &PendingKey, pending: &PendingOffsets) -> Result<(), TransactionRefusal> {
        let size = |pending: &PendingOffsets| {
            (pending.offsets.len(), pending.offsets.values().map(|offset| offset.metadata.len()).sum::<usize>())
        };
        let (mut count, mut bytes) = size(pending);
        if count > limits::OFFSETS_PER_TRANSACTION_MAX || bytes > limits::OFFSET_METADATA_BYTES_PER_GROUP_MAX {
            return Err(TransactionRefusal::LimitReached(format!(
                "a transaction can commit at most {} offsets and {} bytes of metadata for a group; use smaller \
                 transactions",
                limits::OFFSETS_PER_TRANSACTION_MAX,
                limits::OFFSET_METADATA_BYTES_PER_GROUP_MAX
            )));
        }
        let others: Vec<_> =
            self.pending.of(&key.group).filter(|(other, _)| *other != key).map(|(_, other)| size(other)).collect();
        for (other_count, other_bytes) in &others {
            count += other_count;
            bytes += other_bytes;
        }
        let fits = count <= limits::OFFSETS_PER_GROUP_MAX && bytes <= limits::OFFSET_METADATA_BYTES_PER_GROUP_MAX;
        if fits && others.len() < limits::OPEN_TRANSACTIONS_MAX { Ok(()) } else { Err(TransactionRefusal::Busy) }
    }

    /// Commits or drops the offsets of a transaction, in all groups. `now_event` is the position of its marker among
    /// the node's [events](Arrival). Returns false if it has none.
    pub fn mark(&mut self, number: u64, producer_id: i64, commit: bool, now_ms: i64, now_event: u64) -> bool {
        let marked: Vec<_> = self.pending.offsets.extract_if(.., |key, _| key.number == number).collect();
        let was_pending = !marked.is_empty();
        if !was_pending && !commit {
            // The offsets may still be on their way, and must not become part of the next transaction.
            self.connections.bar(producer_id, now_event);
        }
        for (key, pending) in marked {
            if commit {
                self.store_offsets(&key.group, pending.offsets, now_ms);
            }
            self.pending.changed.insert(key);
        }
        was_pending
    }

    /// The partitions of a group that have a pending offset.
    #[must_use]
    pub fn pending_partitions(&self, group: &Name) -> Vec<PartitionId> {
        self.pending.partitions(group).into_iter().collect()
    }

    /// The numbers and producers of the transactions that have pending offsets.
    #[must_use]
    pub fn pending_transactions(&self) -> BTreeSet<(u64, i64)> {
        self.pending.offsets.iter().map(|(key, pending)| (key.number, pending.producer_id)).collect()
    }
}
