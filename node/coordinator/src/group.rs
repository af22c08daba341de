//! One consumer group: its members and their partitions.

use std::collections::{BTreeMap, BTreeSet};

use quorate_cluster_config::{PartitionId, TopicId, TopicName, limits};
use quorate_protocol::{AssignedTopic, Assignment, GroupState, MemberId, MemberInfo, MemberSettings};
use serde::{Deserialize, Serialize};

use crate::{
    assign::{Subscriber, assign},
    topic_changes::Recovered,
};

/// The coordinator's view of the existing topics.
pub trait Topics {
    /// The metadata index this reflects.
    fn metadata_index(&self) -> u64;
    /// Like the index, but it also increases at a recovery of the metadata, which may shorten its log.
    fn metadata_version(&self) -> u64 {
        self.metadata_index()
    }
    /// The id of the topic of that name and the number of its partitions.
    fn find(&self, name: &TopicName) -> Option<(TopicId, u32)>;
    /// The names of all topics that clients may read.
    fn names(&self) -> Vec<TopicName> {
        Vec::new()
    }
    /// Returns true if a topic with this id existed and was deleted.
    fn was_deleted(&self, topic: TopicId) -> bool;
    /// Returns true if the topic is a mirror that has not been promoted.
    fn is_mirror(&self, topic: TopicId) -> bool {
        let _ = topic;
        false
    }
    /// The partitions that were recovered from this metadata index on, oldest first.
    fn recovered_since(&self, metadata_index: u64) -> Vec<Recovered> {
        let _ = metadata_index;
        Vec::new()
    }
    /// The number of restores through which the cluster descends from the first one.
    fn generation(&self) -> u32 {
        0
    }
    /// The current time, milliseconds since 1970.
    fn now_ms(&self) -> i64 {
        0
    }
}

/// A partition that a member owns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Held {
    /// The epoch at which it was assigned.
    pub since: u64,
    /// True if the member was asked to release it.
    pub revoking: bool,
}

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The settings with which it joined.
    pub settings: MemberSettings,
    /// The group's epoch when its assignment changed last.
    pub epoch: u64,
    /// The partitions it owns, until it reports that it has released them.
    pub held: BTreeMap<PartitionId, Held>,
    /// Its target assignment.
    pub target: BTreeSet<PartitionId>,
}

impl Member {
    /// The partitions it should read now.
    pub(crate) fn assigned(&self) -> impl Iterator<Item = PartitionId> {
        self.held.iter().filter(|(_, held)| !held.revoking).map(|(partition, _)| *partition)
    }

    /// The partitions that are being revoked from it.
    pub(crate) fn revoking(&self) -> impl Iterator<Item = PartitionId> {
        self.held.iter().filter(|(_, held)| held.revoking).map(|(partition, _)| *partition)
    }
}

/// A group, without its committed offsets.
///
/// Invariant: no partition is held by two members. The epoch grows whenever an assignment changes, so that no partition
/// is ever assigned to two members at the same epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// The epoch of the last change of an assignment.
    pub epoch: u64,
    /// Its members.
    pub members: BTreeMap<MemberId, Member>,
    /// The metadata index as of which `topics` are known.
    pub metadata_index: u64,
    /// The existing topics that its members subscribe to.
    pub topics: BTreeMap<TopicName, (TopicId, u32)>,
}

impl Group {
    /// The state of the group: empty, stable or rebalancing.
    #[must_use]
    pub fn state(&self) -> GroupState {
        let settled = |member: &Member| member.held.len() == member.target.len() && member.revoking().next().is_none();
        match self.members.is_empty() {
            true => GroupState::Empty,
            false if self.members.values().all(settled) => GroupState::Stable,
            false => GroupState::Rebalancing,
        }
    }

    /// The partitions that a member should read, by topic.
    pub(crate) fn assignment(&self, member: &Member) -> Assignment {
        let mut by_topic: BTreeMap<TopicId, Vec<u32>> = BTreeMap::new();
        member.assigned().for_each(|partition| by_topic.entry(partition.topic).or_default().push(partition.index));
        let name = |topic: TopicId| self.topics.iter().find(|(_, (id, _))| *id == topic).map(|(name, _)| name.clone());
        let named = |(topic, partitions)| Some(AssignedTopic { topic, name: name(topic)?, partitions });
        Assignment { epoch: member.epoch, topics: by_topic.into_iter().filter_map(named).collect() }
    }

    pub(crate) fn member_info(&self, id: MemberId, member: &Member) -> MemberInfo {
        MemberInfo {
            id,
            settings: member.settings.clone(),
            epoch: member.epoch,
            assigned: member.assigned().collect(),
            revoking: member.revoking().collect(),
        }
    }

    /// Looks up the subscribed topics, and returns the previous ones if they have changed. Ignores metadata older than
    /// the last lookup. Topics that would exceed the group's partition limit are left out, the last by name first. An
    /// empty group keeps its topics, so that partitions added in the meantime are new to the next member.
    pub(crate) fn resolve(&mut self, topics: &impl Topics) -> Option<BTreeMap<TopicName, (TopicId, u32)>> {
        if topics.metadata_version() < self.metadata_index || self.members.is_empty() {
            return None;
        }
        self.metadata_index = topics.metadata_version();
        let wanted: BTreeSet<&TopicName> = self.members.values().flat_map(|member| &member.settings.topics).collect();
        let mut partitions = 0;
        let found = |name: &TopicName| {
            let (topic, count) = topics.find(name)?;
            let with_it = partitions + count as usize;
            (with_it <= limits::PARTITIONS_PER_GROUP_MAX).then(|| {
                partitions = with_it;
                (name.clone(), (topic, count))
            })
        };
        let resolved = wanted.into_iter().filter_map(found).collect();
        let before = std::mem::replace(&mut self.topics, resolved);
        (before != self.topics).then_some(before)
    }

    /// Recomputes the target assignment, and moves toward it as far as is currently possible.
    pub(crate) fn retarget(&mut self) {
        let ids = |member: &Member| {
            member.settings.topics.iter().filter_map(|name| self.topics.get(name)).map(|(topic, _)| *topic).collect()
        };
        let subscriber = |member: &Member| Subscriber { topics: ids(member), has: member.assigned().collect() };
        let subscribers = self.members.iter().map(|(id, member)| (*id, subscriber(member))).collect();
        let topics = self.topics.values().copied().collect();
        let mut targets = assign(&subscribers, &topics);
        for (id, member) in &mut self.members {
            member.target = targets.remove(id).unwrap_or_default();
        }
        self.reconcile();
    }

    /// Revokes partitions that members should not keep, and assigns each member its target partitions that are free.
    /// Returns true if anything changed.
    pub(crate) fn reconcile(&mut self) -> bool {
        let taken: BTreeSet<PartitionId> =
            self.members.values().flat_map(|member| member.held.keys().copied()).collect();
        let epoch = self.epoch + 1;
        let mut changed = false;
        for member in self.members.values_mut() {
            let mut differs = false;
            for (partition, held) in &mut member.held {
                if !held.revoking && !member.target.contains(partition) {
                    held.revoking = true;
                    differs = true;
                }
            }
            let free = member.target.difference(&taken).copied();
            let given: Vec<_> = free.map(|partition| (partition, Held { since: epoch, revoking: false })).collect();
            differs |= !given.is_empty();
            member.held.extend(given);
            if differs {
                member.epoch = epoch;
                changed = true;
            }
        }
        if changed {
            self.epoch = epoch;
        }
        debug_assert!(self.is_disjoint(), "a partition is held by two members");
        changed
    }

    /// Records which partitions a member still owns, if it has seen its latest assignment. Returns true if it released
    /// any.
    pub(crate) fn release(&mut self, id: MemberId, epoch: u64, owned: &[PartitionId]) -> bool {
        let Some(member) = self.members.get_mut(&id).filter(|member| member.epoch == epoch) else { return false };
        let owned: BTreeSet<PartitionId> = owned.iter().copied().collect();
        let before = member.held.len();
        member.held.retain(|partition, held| !held.revoking || owned.contains(partition));
        let released = member.held.len() < before;
        if released {
            self.reconcile();
        }
        released
    }

    fn is_disjoint(&self) -> bool {
        let mut seen = BTreeSet::new();
        self.members.values().flat_map(|member| member.held.keys()).all(|partition| seen.insert(*partition))
    }
}
