//! Consumer groups, and the handle's methods for them.

use std::{collections::BTreeMap, mem};

use quorate_kafka_client::GroupOffset;

use crate::FakeKafka;

/// The protocol of a group, which decides the request that describes it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GroupKind {
    /// Consumers with `group.protocol=classic`.
    #[default]
    Classic,
    /// Consumers with `group.protocol=consumer`.
    Consumer,
    /// Kafka Streams with `group.protocol=streams`, which only ListGroups shows.
    Streams,
    /// Share consumers, which only ListGroups shows.
    Share,
    /// Kafka Connect workers, whose subscriptions are opaque.
    Connect,
}

#[derive(Debug, Default)]
pub(crate) struct Group {
    pub(crate) kind: GroupKind,
    /// The subscription of each member.
    pub(crate) members: Vec<Vec<String>>,
    pub(crate) offsets: BTreeMap<(String, u32), GroupOffset>,
    pub(crate) pending: Vec<GroupOffset>,
    history: Vec<GroupOffset>,
}

impl Group {
    pub(crate) fn state(&self) -> String {
        if self.members.is_empty() { "Empty" } else { "Stable" }.to_owned()
    }

    pub(crate) fn forget_topic(&mut self, topic: &str) {
        self.offsets.retain(|_, offset| offset.topic != topic);
        self.pending.retain(|offset| offset.topic != topic);
    }

    fn commit(&mut self, offset: GroupOffset) {
        self.history.push(offset.clone());
        self.offsets.insert((offset.topic.clone(), offset.partition), offset);
    }
}

impl FakeKafka {
    /// Commits an offset. Like the other changes of a group, it creates the group if necessary.
    pub fn commit_offset(&self, group: &str, topic: &str, partition: u32, offset: u64, metadata: &str) {
        let offset = GroupOffset { topic: topic.into(), partition, offset, metadata: metadata.into() };
        self.change_group(group, |group| group.commit(offset));
    }

    /// Adds an offset to an open transaction, which makes the partition's committed offset unstable.
    pub fn commit_pending_offset(&self, group: &str, topic: &str, partition: u32, offset: u64, metadata: &str) {
        let offset = GroupOffset { topic: topic.into(), partition, offset, metadata: metadata.into() };
        self.change_group(group, |group| group.pending.push(offset));
    }

    /// Commits or discards all pending offsets of a group.
    pub fn end_pending_offsets(&self, group: &str, is_commit: bool) {
        self.change_group(group, |group| {
            mem::take(&mut group.pending).into_iter().filter(|_| is_commit).for_each(|offset| group.commit(offset));
        });
    }

    /// Replaces the members of a group, each given by the topics that it subscribes to.
    pub fn set_members(&self, group: &str, kind: GroupKind, subscriptions: &[&[&str]]) {
        self.change_group(group, |group| {
            group.kind = kind;
            group.members =
                subscriptions.iter().map(|topics| topics.iter().map(|&name| name.into()).collect()).collect();
        });
    }

    /// Moves every group to the next running broker.
    pub fn move_coordinators(&self) {
        self.change(|cluster| cluster.coordinator_shift += 1);
    }

    /// Returns the names of all groups.
    #[must_use]
    pub fn groups(&self) -> Vec<String> {
        self.read(|cluster| cluster.groups.keys().cloned().collect())
    }

    /// Returns a group's committed offsets, ordered by partition.
    #[must_use]
    pub fn group_offsets(&self, group: &str) -> Vec<GroupOffset> {
        self.read(|cluster| {
            cluster.groups.get(group).iter().flat_map(|group| group.offsets.values()).cloned().collect()
        })
    }

    /// Returns every offset that a group has ever committed, oldest first.
    #[must_use]
    pub fn group_history(&self, group: &str) -> Vec<GroupOffset> {
        self.read(|cluster| cluster.groups.get(group).map(|group| group.history.clone()).unwrap_or_default())
    }

    fn change_group(&self, group: &str, change: impl FnOnce(&mut Group)) {
        self.change(|cluster| change(cluster.groups.entry(group.to_owned()).or_default()));
    }
}
