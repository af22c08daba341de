//! Finds what differs between two versions of the metadata, so that their readers need not visit every partition.
//!
//! Versions share the rows that have not changed. Rows are compared by address, so an equal row may count as changed.

use std::{collections::BTreeSet, ptr, sync::Arc};

use quorate_cluster_config::{PartitionId, TopicId};

use super::{Map, MetadataState};

impl MetadataState {
    /// The topics that were created or deleted since `before`, or whose row, options or reassignments have changed.
    #[must_use]
    pub fn changed_topics(&self, before: &Self) -> BTreeSet<TopicId> {
        let mut changed = changed_keys(&before.topics, &self.topics);
        changed.extend(changed_keys(&before.options, &self.options));
        changed.extend(changed_keys(&before.moves, &self.moves).iter().map(|partition| partition.topic));
        changed
    }

    /// The existing partitions whose replicas, reassignment or topic settings have changed since `before`.
    #[must_use]
    pub fn changed_partitions(&self, before: &Self) -> BTreeSet<PartitionId> {
        let mut changed = changed_keys(&before.moves, &self.moves);
        let with_new_options = changed_keys(&before.options, &self.options);
        let topics = changed_keys(&before.topics, &self.topics);
        for topic in topics.union(&with_new_options).filter_map(|id| self.topic(*id)) {
            let old = before
                .topic(topic.id)
                .filter(|old| old.config == topic.config && !with_new_options.contains(&topic.id));
            let differs = |partition: &PartitionId| {
                let index = partition.index as usize;
                old.is_none_or(|old| old.partitions.get(index) != topic.partitions.get(index))
            };
            changed.extend(topic.partition_ids().filter(differs));
        }
        changed
    }

    /// Returns true if nothing has changed since `before` that replica placement or the preferred leaders depend on.
    #[must_use]
    pub fn has_same_placement(&self, before: &Self) -> bool {
        self.topics.ptr_eq(&before.topics)
            && self.moves.ptr_eq(&before.moves)
            && self.pins.ptr_eq(&before.pins)
            && self.nodes.ptr_eq(&before.nodes)
            && Arc::ptr_eq(&self.healing, &before.healing)
            && self.evening == before.evening
            && self.level == before.level
    }
}

fn changed_keys<K: Ord + Copy, V>(before: &Map<K, V>, after: &Map<K, V>) -> BTreeSet<K> {
    let mut changed = BTreeSet::new();
    if before.ptr_eq(after) {
        return changed;
    }
    let mut old_rows = before.iter().peekable();
    for (key, row) in after {
        while let Some((removed, _)) = old_rows.next_if(|(old_key, _)| *old_key < key) {
            changed.insert(*removed);
        }
        if old_rows.next_if(|(old_key, _)| *old_key == key).is_none_or(|(_, old_row)| !ptr::eq(old_row, row)) {
            changed.insert(*key);
        }
    }
    changed.extend(old_rows.map(|(removed, _)| *removed));
    changed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn added_replaced_and_removed_rows_are_found_and_no_others() {
        let before: Map<u32, u32> = (1..100).map(|key| (key, 0)).collect();
        assert_eq!(changed_keys(&before, &before.clone()), BTreeSet::new());
        let after = before.insert(0, 0).remove(&1).insert(50, 1).remove(&98).remove(&99);
        assert_eq!(changed_keys(&before, &after), BTreeSet::from([0, 1, 50, 98, 99]));
        assert_eq!(changed_keys(&after, &before), BTreeSet::from([0, 1, 50, 98, 99]));
    }
}
