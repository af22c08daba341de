//! Offset commits from Kafka clients. The committed offsets of a group are shared with native clients. Kafka-specific
//! offset metadata is stored next to them, as notes.

use std::{collections::BTreeSet, time::Duration};

use quorate_cluster_config::{Name, PartitionId, TopicName, limits};
use quorate_protocol::CommittedOffset;
use serde::{Deserialize, Serialize};

use super::{
    ModernGroup, consumers,
    group::Phase,
    requests::{Caller, KafkaAnswer, KafkaOffset, KafkaRefusal},
};
use crate::{CoordinatorState, Topics, state::Entry};

/// The metadata that a Kafka client stored with a committed offset. It is removed when another offset is committed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffsetNote {
    /// The leader epoch of the last record that was read, or -1.
    pub leader_epoch: i32,
    /// Any text, at most `OFFSET_METADATA_BYTES_MAX` bytes.
    pub metadata: String,
}

impl CoordinatorState {
    /// Commits offsets, forward or backward. Members of the current generation may commit any partition, because the
    /// clients decide the assignment. Other clients may commit only while the group is empty.
    pub(super) fn commit_kafka(
        &mut self,
        name: &Name,
        caller: &Caller,
        offsets: Vec<(PartitionId, KafkaOffset)>,
        now_ms: i64,
        now: Duration,
    ) -> Result<KafkaAnswer, KafkaRefusal> {
        self.check_caller(name, caller, &offsets, now)?;
        if offsets.is_empty() {
            return Ok(KafkaAnswer::Done);
        }
        // A reset would separate a transaction from its offsets. Clients retry after this error.
        let pending = self.pending.partitions(name);
        if caller.generation < 0 && offsets.iter().any(|(partition, _)| pending.contains(partition)) {
            return Err(KafkaRefusal::Rebalancing);
        }
        self.make_entry(name)?;
        check_room(name, self.groups.get(name).ok_or(KafkaRefusal::UnknownGroup)?, &offsets)?;
        self.pending.supersede(name, offsets.iter().map(|(partition, _)| *partition));
        self.store_offsets(name, offsets, now_ms);
        Ok(KafkaAnswer::Done)
    }

    /// Sets committed offsets of an existing group, without any check.
    pub(crate) fn store_offsets(
        &mut self,
        name: &Name,
        offsets: impl IntoIterator<Item = (PartitionId, KafkaOffset)>,
        now_ms: i64,
    ) {
        let Some(entry) = self.groups.get_mut(name) else { return };
        for (partition, KafkaOffset { offset, leader_epoch, metadata }) in offsets {
            let before = entry.committed.get(&partition);
            let note = (leader_epoch >= 0 || !metadata.is_empty()).then_some(OffsetNote { leader_epoch, metadata });
            let is_same =
                before.is_some_and(|before| before.offset == offset) && entry.notes.get(&partition) == note.as_ref();
            // Even a commit of the same offset makes a copied one local.
            let was_copied = entry.copied.remove(&partition).is_some();
            if is_same && !was_copied {
                continue;
            }
            // The commit time never decreases, as for commits of native members.
            let committed_at_ms = before.map_or(now_ms, |before| before.committed_at_ms.max(now_ms));
            let committed = CommittedOffset { offset, committed_at_ms };
            entry.committed.insert(partition, committed);
            self.offsets.entry(name.clone()).or_default().insert(partition, Some(committed));
            let changes = self.notes.entry(name.clone()).or_default();
            match note {
                Some(note) => {
                    entry.notes.insert(partition, note.clone());
                    changes.insert(partition, note);
                }
                None => {
                    entry.notes.remove(&partition);
                    changes.remove(&partition);
                }
            }
        }
    }

    pub(crate) fn check_caller(
        &mut self,
        name: &Name,
        caller: &Caller,
        offsets: &[(PartitionId, KafkaOffset)],
        now: Duration,
    ) -> Result<(), KafkaRefusal> {
        if let Some(group) = self.modern.get(name).filter(|group| !group.members.is_empty()) {
            return group.check_commit(caller, offsets.iter().map(|(partition, _)| partition));
        }
        let is_from_outside = caller.generation < 0 && caller.member.is_empty() && caller.instance.is_none();
        if self.member_count(name) == 0 && caller.generation < 0 {
            return Ok(());
        }
        let Some(group) = self.kafka.get_mut(name).filter(|_| !is_from_outside) else {
            return Err(KafkaRefusal::UnknownMember);
        };
        group.resume(now);
        group.hear(caller, now)?;
        // Other members may already be reading this member's partitions, from the previously committed offsets.
        if group.phase == Phase::Syncing { Err(KafkaRefusal::Rebalancing) } else { Ok(()) }
    }

    /// The committed offsets of a group, for these partitions or for all.
    pub(super) fn committed_kafka(
        &self,
        name: &Name,
        reader: Option<(String, i32)>,
        partitions: Option<&[PartitionId]>,
    ) -> Result<KafkaAnswer, KafkaRefusal> {
        // Members of the classic protocol may ask at any time.
        if let (Some(group), Some((id, epoch))) = (self.modern.get(name), reader) {
            group.check_reader(&id, epoch)?;
        }
        let Some(entry) = self.groups.get(name) else { return Ok(KafkaAnswer::Committed(Vec::new(), BTreeSet::new())) };
        let of = |(partition, committed): (PartitionId, CommittedOffset)| {
            let note = entry.notes.get(&partition);
            let offset = KafkaOffset {
                offset: committed.offset,
                leader_epoch: note.map_or(-1, |note| note.leader_epoch),
                metadata: note.map(|note| note.metadata.clone()).unwrap_or_default(),
            };
            (partition, offset)
        };
        Ok(KafkaAnswer::Committed(
            entry.offsets(partitions).into_iter().map(of).collect(),
            self.pending.partitions(name),
        ))
    }

    /// Returns true for each partition that has no pending offset, and whose topic no member reads.
    pub(crate) fn are_unused(
        &self,
        name: &Name,
        partitions: &[PartitionId],
        topics: &impl Topics,
    ) -> Result<Vec<bool>, KafkaRefusal> {
        let read = self.topics_read(name)?;
        let pending = self.pending.partitions(name);
        let read: BTreeSet<_> = read.iter().filter_map(|name| topics.find(name)).map(|(id, _)| id).collect();
        Ok(partitions
            .iter()
            .map(|partition| !read.contains(&partition.topic) && !pending.contains(partition))
            .collect())
    }

    /// Removes the committed offsets of the partitions that [are unused](Self::are_unused).
    pub(crate) fn delete_offsets(
        &mut self,
        name: &Name,
        partitions: &[PartitionId],
        topics: &impl Topics,
    ) -> Result<KafkaAnswer, KafkaRefusal> {
        let unused = self.are_unused(name, partitions, topics)?;
        let Some(entry) = self.groups.get_mut(name) else { return Err(KafkaRefusal::UnknownGroup) };
        for (partition, is_unused) in partitions.iter().zip(&unused) {
            if *is_unused && entry.committed.remove(partition).is_some() {
                entry.notes.remove(partition);
                entry.copied.remove(partition);
                self.offsets.entry(name.clone()).or_default().insert(*partition, None);
                if let Some(changes) = self.notes.get_mut(name) {
                    changes.remove(partition);
                }
            }
        }
        Ok(KafkaAnswer::OffsetsDeleted(unused))
    }

    /// The topics that the members of a group read.
    fn topics_read(&self, name: &Name) -> Result<BTreeSet<TopicName>, KafkaRefusal> {
        let own = self.groups.get(name).into_iter().flat_map(|entry| entry.group.members.values());
        let mut read: BTreeSet<TopicName> = own.flat_map(|member| member.settings.topics.iter().cloned()).collect();
        read.extend(self.modern.get(name).into_iter().flat_map(ModernGroup::read));
        let Some(group) = self.kafka.get(name).filter(|group| !group.members.is_empty()) else { return Ok(read) };
        if group.kind != consumers::KIND {
            return Err(KafkaRefusal::NotEmpty);
        }
        for (_, metadata) in group.members.values().flat_map(|member| &member.protocols) {
            let topics = consumers::topics(metadata).ok_or(KafkaRefusal::NotEmpty)?;
            read.extend(topics.iter().filter_map(|topic| TopicName::parse(topic).ok()));
        }
        Ok(read)
    }
}

pub(crate) fn check_room(
    name: &Name,
    entry: &Entry,
    offsets: &[(PartitionId, KafkaOffset)],
) -> Result<(), KafkaRefusal> {
    let added = offsets.iter().filter(|(partition, _)| !entry.committed.contains_key(partition)).count();
    if entry.committed.len() + added > limits::OFFSETS_PER_GROUP_MAX {
        let most = limits::OFFSETS_PER_GROUP_MAX;
        let message = format!("group {name} would have committed offsets for more than {most} partitions");
        return Err(KafkaRefusal::LimitReached(message));
    }
    let replaced: BTreeSet<&PartitionId> = offsets.iter().map(|(partition, _)| partition).collect();
    let stay = entry.notes.iter().filter(|(partition, _)| !replaced.contains(partition));
    let notes = stay.map(|(_, note)| &note.metadata).chain(offsets.iter().map(|(_, offset)| &offset.metadata));
    match notes.map(String::len).sum::<usize>() <= limits::OFFSET_METADATA_BYTES_PER_GROUP_MAX {
        true => Ok(()),
        false => Err(KafkaRefusal::NotesTooLarge),
    }
}
