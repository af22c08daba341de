//! What coordinators store for mirrors: the offsets that groups have committed in the source, and the progress of the
//! copy.

use std::collections::{BTreeMap, BTreeSet};

use quorate_cluster_config::{Name, PartitionId, PartitionIndex, TopicId, limits};
use quorate_protocol::{
    CommittedOffset,
    mirror::{CopyOutcome, MirrorProgress, OffsetCopy, PROBLEM_BYTES_MAX, TargetOffset},
};

use crate::{
    CoordinatorState, KafkaOffset, OffsetNote, Refusal, Row, Topics,
    kafka::check_room,
    state::{Entry, is_position},
};

/// The progress of the mirrors of one coordinator, and the changes that are not written yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct Mirrors {
    progress: BTreeMap<TopicId, BTreeMap<PartitionIndex, MirrorProgress>>,
    changed: BTreeMap<TopicId, BTreeMap<PartitionIndex, MirrorProgress>>,
    pub(crate) copied: BTreeMap<Name, BTreeMap<PartitionId, CommittedOffset>>,
}

impl Mirrors {
    pub(crate) fn load(&mut self, topic: TopicId, partitions: BTreeMap<PartitionIndex, MirrorProgress>) {
        if partitions.is_empty() {
            self.progress.remove(&topic);
        } else {
            self.progress.entry(topic).or_default().extend(partitions);
        }
    }

    /// Returns all progress as rows, and removes that of deleted topics.
    pub(crate) fn snapshot(&mut self, topics: &impl Topics) -> Vec<Row> {
        let mut rows = Vec::new();
        self.progress.retain(|topic, partitions| {
            if topics.was_deleted(*topic) {
                partitions.clear();
            }
            rows.push(Row::MirrorProgress { topic: *topic, partitions: partitions.clone() });
            !partitions.is_empty()
        });
        rows
    }

    pub(crate) fn take_changes(&mut self) -> Vec<Row> {
        let copied = std::mem::take(&mut self.copied);
        let progress = std::mem::take(&mut self.changed).into_iter();
        let progress = progress.map(|(topic, partitions)| Row::MirrorProgress { topic, partitions });
        copied.iter().flat_map(|(group, offsets)| copied_rows(group, offsets)).chain(progress).collect()
    }
}

pub(crate) fn copied_rows(group: &Name, offsets: &BTreeMap<PartitionId, CommittedOffset>) -> Vec<Row> {
    let offsets: Vec<_> = offsets.iter().map(|(partition, committed)| (*partition, *committed)).collect();
    let chunks = offsets.chunks(limits::OFFSETS_PER_COMMIT_MAX);
    chunks.map(|chunk| Row::CopiedOffsets { group: group.clone(), offsets: chunk.iter().copied().collect() }).collect()
}

impl Entry {
    pub(crate) fn store_copy(&mut self, partition: PartitionId, committed: CommittedOffset) {
        self.committed.insert(partition, committed);
        self.copied.insert(partition, committed);
        self.notes.remove(&partition);
    }

    /// Returns the copied offsets that no local commit has replaced.
    pub(crate) fn current_copies(&self) -> BTreeMap<PartitionId, CommittedOffset> {
        let mut copied = self.copied.clone();
        copied.retain(|partition, copy| self.committed.get(partition) == Some(copy));
        copied
    }

    fn has_local_commit(&self, partition: PartitionId) -> bool {
        #[cfg(feature = "planted-bugs")]
        if quorate_planted_bugs::PlantedBug::MirrorReplacesCommit.is_planted() {
            return false;
        }
        self.committed.get(&partition).is_some_and(|committed| self.copied.get(&partition) != Some(committed))
    }
}

impl CoordinatorState {
    /// Returns the progress of the first `count` partitions of a mirror.
    #[must_use]
    pub fn mirror_progress(&self, topic: TopicId, count: u32) -> Vec<MirrorProgress> {
        let known = self.mirrors.progress.get(&topic);
        (0..count).map(|index| known.and_then(|known| known.get(&index)).cloned().unwrap_or_default()).collect()
    }

    /// Stores a copier's report about a partition.
    pub fn report_mirror(&mut self, partition: PartitionId, mut report: MirrorProgress, now_ms: i64) {
        for text in report.problem.iter_mut().map(|problem| &mut problem.message).chain(&mut report.source) {
            text.truncate(text.floor_char_boundary(PROBLEM_BYTES_MAX));
        }
        let progress = self.mirrors.progress.entry(partition.topic).or_default().entry(partition.index).or_default();
        let before = progress.clone();
        progress.merge(report, now_ms);
        if *progress != before {
            self.mirrors.changed.entry(partition.topic).or_default().insert(partition.index, progress.clone());
        }
    }

    /// Copies offsets that a group has committed in the source of mirrors. They have no leader epoch: those of the
    /// source mean something else here, and would make consumers rewind or wait.
    ///
    /// # Errors
    /// [`Refusal::Invalid`] or [`Refusal::LimitReached`]. Some offsets may have been copied.
    pub fn copy_offsets(
        &mut self,
        name: &Name,
        offsets: Vec<OffsetCopy>,
        topics: &impl Topics,
        now_ms: i64,
    ) -> Result<Vec<TargetOffset>, Refusal> {
        let is_valid =
            |copy: &OffsetCopy| is_position(copy.offset) && copy.metadata.len() <= limits::OFFSET_METADATA_BYTES_MAX;
        if offsets.len() > limits::OFFSETS_PER_COMMIT_MAX || !offsets.iter().all(is_valid) {
            return Err(Refusal::Invalid(format!(
                "a request may have at most {} offsets, each with at most {} bytes of metadata",
                limits::OFFSETS_PER_COMMIT_MAX,
                limits::OFFSET_METADATA_BYTES_MAX
            )));
        }
        self.check_room_for_copies(name, &offsets)?;
        let partitions: Vec<_> = offsets.iter().map(|copy| copy.partition).collect();
        // Members whose subscriptions are unknown may read any topic.
        let are_unused = self.are_unused(name, &partitions, topics).unwrap_or_default();
        let unused: BTreeSet<_> = partitions.iter().zip(are_unused).filter_map(|(id, is)| is.then_some(*id)).collect();
        let mut results = Vec::with_capacity(offsets.len());
        for copy in offsets {
            let partition = copy.partition;
            let outcome = match self.groups.get(name) {
                _ if !topics.is_mirror(partition.topic) => CopyOutcome::NotMirrored,
                _ if !unused.contains(&partition) => CopyOutcome::Local,
                Some(entry) if entry.has_local_commit(partition) => CopyOutcome::Local,
                _ => self.copy_offset(name, copy, now_ms)?,
            };
            let committed = self.groups.get(name).and_then(|entry| entry.committed.get(&partition)).copied();
            results.push(TargetOffset { committed, outcome });
        }
        Ok(results)
    }

    fn check_room_for_copies(&self, name: &Name, offsets: &[OffsetCopy]) -> Result<(), Refusal> {
        let as_committed = |copy: &OffsetCopy| {
            (copy.partition, KafkaOffset { offset: copy.offset, leader_epoch: -1, metadata: copy.metadata.clone() })
        };
        let offsets: Vec<_> = offsets.iter().map(as_committed).collect();
        let room = check_room(name, self.groups.get(name).unwrap_or(&Entry::default()), &offsets);
        room.map_err(|_| Refusal::LimitReached(format!("group {name} has too many offsets, or too much metadata")))
    }

    fn copy_offset(&mut self, name: &Name, copy: OffsetCopy, now_ms: i64) -> Result<CopyOutcome, Refusal> {
        let OffsetCopy { partition, expected, offset, metadata } = copy;
        let note = (!metadata.is_empty()).then_some(OffsetNote { leader_epoch: -1, metadata });
        let entry = self.groups.get(name);
        let before = entry.and_then(|entry| entry.committed.get(&partition)).copied();
        let has_note = entry.and_then(|entry| entry.notes.get(&partition)) == note.as_ref();
        if has_note && before.is_some_and(|before| before.offset == offset) {
            return Ok(CopyOutcome::Copied);
        }
        if before != expected {
            return Ok(CopyOutcome::Outdated);
        }
        if entry.is_none() {
            self.check_room_for_group()?;
            self.changed.insert(name.clone());
        }
        let entry = self.groups.entry(name.clone()).or_default();
        // Each copy has a later time than the last one, so that none equals an outdated expectation.
        let committed_at_ms = before.map_or(now_ms, |before| now_ms.max(before.committed_at_ms + 1));
        let committed = CommittedOffset { offset, committed_at_ms };
        entry.store_copy(partition, committed);
        self.mirrors.copied.entry(name.clone()).or_default().insert(partition, committed);
        // The removal of an offset in the same round would be written after the copy.
        self.offsets.get_mut(name).and_then(|changes| changes.remove(&partition));
        self.notes.get_mut(name).and_then(|changes| changes.remove(&partition));
        if let Some(note) = note {
            entry.notes.insert(partition, note.clone());
            self.notes.entry(name.clone()).or_default().insert(partition, note);
        }
        Ok(CopyOutcome::Copied)
    }
}
