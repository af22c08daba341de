//! Updates groups when topics change. New partitions are assigned and read from the beginning. If a recovery lost
//! records, the records that reuse their offsets are treated as unread.

use std::collections::BTreeMap;

use quorate_cluster_config::{Name, PartitionId, TopicId, TopicName, limits};
use quorate_protocol::CommittedOffset;

use crate::{CoordinatorState, Topics, state::is_position};

/// The number of groups that a coordinator keeps room for.
const SPARE_GROUPS: usize = limits::GROUPS_PER_COORDINATOR_MAX / 10;

/// A partition that was recovered from a single replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recovered {
    /// The partition.
    pub partition: PartitionId,
    /// Records before this offset are unchanged; records from this offset on may differ.
    pub kept_until: u64,
    /// The time of the decision, in milliseconds since 1970.
    pub decided_at_ms: i64,
}

impl CoordinatorState {
    /// Adapts all groups to topics that were created, deleted or got more partitions, and to recovered partitions.
    /// Returns the groups whose partitions have changed.
    pub fn refresh(&mut self, topics: &impl Topics) -> Vec<Name> {
        self.take_back(topics);
        let mut concerned = Vec::new();
        for (name, entry) in &mut self.groups {
            if !entry.group.members.is_empty()
                && let Some(before) = entry.group.resolve(topics)
            {
                entry.group.retarget();
                self.changed.insert(name.clone());
                concerned.push((name.clone(), before));
            }
        }
        let begin = |(name, before): (Name, BTreeMap<_, _>)| {
            self.begin_new(&name, &before, true, topics.now_ms());
            name
        };
        concerned.into_iter().map(begin).collect()
    }

    /// Deletes groups without any use if the coordinator is close to its limit: they have no members, no pending
    /// offsets, and no committed offset in a topic that exists. Returns their number.
    pub fn make_room(&mut self, topics: &impl Topics) -> usize {
        if self.groups.len() + SPARE_GROUPS <= limits::GROUPS_PER_COORDINATOR_MAX {
            return 0;
        }
        let unused =
            self.groups.iter().filter(|(_, entry)| entry.committed.keys().all(|of| topics.was_deleted(of.topic)));
        let unused: Vec<Name> = unused.map(|(name, _)| name.clone()).collect();
        unused.iter().filter(|name| self.delete(name).is_ok()).take(SPARE_GROUPS).count()
    }

    /// Commits offset 0 in partitions that are new in the group's topics. Otherwise members that start at the end would
    /// skip records written before they learned of the partition. `subscribed`: no member has subscribed to other
    /// topics, so a topic that is new to the group was just created.
    pub(crate) fn begin_new(
        &mut self,
        name: &Name,
        before: &BTreeMap<TopicName, (TopicId, u32)>,
        subscribed: bool,
        now_ms: i64,
    ) {
        let Some(entry) = self.groups.get_mut(name) else { return };
        for (topic_name, (topic, count)) in &entry.group.topics {
            let known = match before.get(topic_name) {
                Some((known, count)) if known == topic => *count,
                None if !subscribed => continue,
                _ => 0,
            };
            for index in known..*count {
                let partition = PartitionId { topic: *topic, index };
                if entry.committed.contains_key(&partition) || entry.committed.len() >= limits::OFFSETS_PER_GROUP_MAX {
                    continue;
                }
                let committed = CommittedOffset { offset: 0, committed_at_ms: now_ms };
                entry.committed.insert(partition, committed);
                self.offsets.entry(name.clone()).or_default().insert(partition, Some(committed));
            }
        }
    }

    /// Lowers offsets that were committed before a partition was recovered, if they cover records that it may have
    /// lost: there are other records now, which the group has not read.
    fn take_back(&mut self, topics: &impl Topics) {
        let mut recovered: BTreeMap<PartitionId, Vec<Recovered>> = BTreeMap::new();
        let new = topics.recovered_since(self.recoveries_as_of);
        self.pending.take_back(&new);
        for recovery in new {
            recovered.entry(recovery.partition).or_default().push(recovery);
        }
        self.recoveries_as_of = self.recoveries_as_of.max(topics.metadata_index());
        if recovered.is_empty() {
            return;
        }
        for (name, entry) in &mut self.groups {
            for (partition, committed) in &mut entry.committed {
                for Recovered { kept_until, decided_at_ms, .. } in recovered.get(partition).into_iter().flatten() {
                    if committed.committed_at_ms < *decided_at_ms && is_position(committed.offset) {
                        // The commit time marks the recovery as handled, also for later commits.
                        let offset = committed.offset.min(*kept_until);
                        *committed = CommittedOffset { offset, committed_at_ms: *decided_at_ms };
                        entry.notes.remove(partition);
                        // A copier must still be able to update its own offsets.
                        if let Some(copy) = entry.copied.get_mut(partition) {
                            *copy = *committed;
                            self.mirrors.copied.entry(name.clone()).or_default().insert(*partition, *committed);
                        } else {
                            self.offsets.entry(name.clone()).or_default().insert(*partition, Some(*committed));
                        }
                    }
                }
            }
        }
    }
}
