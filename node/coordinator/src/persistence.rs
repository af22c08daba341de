//! Persistence: converts the coordinator state to rows, and loads it from them.

use quorate_cluster_config::{Name, PartitionId, limits};
use quorate_protocol::CommittedOffset;

use crate::{CoordinatorState, Row, Topics, kafka::MemoryUsage, mirrors::copied_rows};

impl CoordinatorState {
    /// Loads a saved row. Offsets without a group are ignored: no such row is ever written.
    pub fn load(&mut self, row: Row) {
        self.kept = MemoryUsage::default();
        match row {
            Row::Group { name, group } => self.groups.entry(name).or_default().group = group,
            Row::GroupGone { name } => {
                self.groups.remove(&name);
                self.kafka.remove(&name);
                self.modern.remove(&name);
                self.owners.forget(&name);
            }
            Row::KafkaGroup { name, group } => {
                self.modern.remove(&name);
                self.kafka.insert(name, group);
            }
            Row::ModernGroup { name, group } => {
                self.kafka.remove(&name);
                self.modern.insert(name, group);
            }
            Row::MemberOwner { group, member, user } => self.owners.load(group, member, user),
            Row::PendingOffsets { group, number, pending } => self.pending.load(group, number, pending),
            Row::MirrorProgress { topic, partitions } => self.mirrors.load(topic, partitions),
            Row::CopiedOffsets { group, offsets } => {
                let Some(entry) = self.groups.get_mut(&group) else { return };
                offsets.into_iter().for_each(|(partition, committed)| entry.store_copy(partition, committed));
            }
            Row::OffsetNotes { group, notes } => {
                if let Some(entry) = self.groups.get_mut(&group) {
                    entry.notes.extend(notes);
                }
            }
            Row::Offsets { group, offsets } => {
                let Some(entry) = self.groups.get_mut(&group) else { return };
                for (partition, committed) in offsets {
                    entry.notes.remove(&partition);
                    entry.copied.remove(&partition);
                    match committed {
                        Some(committed) => drop(entry.committed.insert(partition, committed)),
                        None => drop(entry.committed.remove(&partition)),
                    }
                }
            }
        }
    }

    /// The whole state as rows. Loaded into an empty state, or into one with no other groups than these, they give this
    /// state. Offsets of deleted topics are removed.
    pub fn snapshot(&mut self, topics: &impl Topics) -> Vec<Row> {
        let mut rows = Vec::new();
        let owned = self.owners.groups();
        self.forget_former_owners(owned);
        for (name, entry) in &mut self.groups {
            let mut offsets: Vec<(PartitionId, Option<CommittedOffset>)> = Vec::with_capacity(entry.committed.len());
            entry.committed.retain(|partition, committed| {
                let stays = !topics.was_deleted(partition.topic);
                if !stays {
                    entry.notes.remove(partition);
                }
                offsets.push((*partition, stays.then_some(*committed)));
                stays
            });
            // An interrupted rewrite must not leave a copied offset behind as a local one.
            entry.copied = entry.current_copies();
            offsets.retain(|(partition, _)| !entry.copied.contains_key(partition));
            rows.push(Row::Group { name: name.clone(), group: entry.group.clone() });
            if let Some(group) = self.kafka.get(name) {
                rows.push(Row::KafkaGroup { name: name.clone(), group: group.saved() });
            }
            if let Some(group) = self.modern.get(name) {
                rows.push(Row::ModernGroup { name: name.clone(), group: group.saved() });
            }
            let chunks = offsets.chunks(limits::OFFSETS_PER_COMMIT_MAX);
            rows.extend(
                chunks.map(|chunk| Row::Offsets { group: name.clone(), offsets: chunk.iter().copied().collect() }),
            );
            rows.extend(copied_rows(name, &entry.copied));
            rows.extend(Row::notes(name, &entry.notes));
        }
        rows.extend(self.mirrors.snapshot(topics));
        rows.extend(self.owners.rows());
        rows.extend(self.pending.rows());
        rows
    }

    /// The rows that give each group its committed offsets, and no members.
    #[must_use]
    pub fn offset_rows(&self) -> Vec<(Name, Vec<Row>)> {
        let mut groups = Vec::new();
        for (name, entry) in self.groups.iter().filter(|(_, entry)| !entry.committed.is_empty()) {
            let offsets: Vec<_> =
                entry.committed.iter().map(|(partition, committed)| (*partition, Some(*committed))).collect();
            let chunks = offsets.chunks(limits::OFFSETS_PER_COMMIT_MAX);
            let mut rows = vec![Row::Group { name: name.clone(), group: crate::group::Group::default() }];
            rows.extend(
                chunks.map(|chunk| Row::Offsets { group: name.clone(), offsets: chunk.iter().copied().collect() }),
            );
            rows.extend(copied_rows(name, &entry.current_copies()));
            rows.extend(Row::notes(name, &entry.notes));
            groups.push((name.clone(), rows));
        }
        groups
    }

    /// The decisions since the last call, in the order in which they must be written.
    pub fn take_changes(&mut self) -> Vec<Row> {
        let changed = self.changed.iter().chain(&self.kafka_changed).chain(&self.modern_changed).cloned().collect();
        self.forget_former_owners(changed);
        let gone = std::mem::take(&mut self.gone).into_iter().map(|name| Row::GroupGone { name });
        let row = |name: Name| Some(Row::Group { group: self.groups.get(&name)?.group.clone(), name });
        let changed = std::mem::take(&mut self.changed).into_iter().filter_map(row);
        let kafka = |name: Name| Some(Row::KafkaGroup { group: self.kafka.get(&name)?.saved(), name });
        let kafka_changed = std::mem::take(&mut self.kafka_changed).into_iter().filter_map(kafka);
        let modern = |name: Name| Some(Row::ModernGroup { group: self.modern.get(&name)?.saved(), name });
        let modern_changed = std::mem::take(&mut self.modern_changed).into_iter().filter_map(modern);
        let mut rows: Vec<Row> = gone.chain(changed).chain(kafka_changed).chain(modern_changed).collect();
        // Before the other offsets, which replace a copy and are never replaced by one.
        rows.extend(self.mirrors.take_changes());
        for (group, offsets) in std::mem::take(&mut self.offsets) {
            let offsets: Vec<_> = offsets.into_iter().collect();
            let chunks = offsets.chunks(limits::OFFSETS_PER_COMMIT_MAX);
            rows.extend(
                chunks.map(|chunk| Row::Offsets { group: group.clone(), offsets: chunk.iter().copied().collect() }),
            );
        }
        // After the offsets, because a new offset removes the note of the previous one.
        rows.extend(std::mem::take(&mut self.notes).iter().flat_map(|(group, notes)| Row::notes(group, notes)));
        rows.extend(self.owners.take_changes());
        rows.extend(self.pending.take_changes());
        rows
    }
}
