//! The state of the source that must not change during a promotion.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, TryStreamExt, stream};
use quorate::{Name, PartitionIndex, TopicName};
use quorate_kafka_client::Bounds;

use crate::{Mirror, MirrorError, error::listed, groups::SourceGroups, survey::user_topics};

/// A partition of the source.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SourcePartition {
    pub(super) topic: TopicName,
    pub(super) index: PartitionIndex,
}

impl std::fmt::Display for SourcePartition {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "partition {} of {}", self.index, self.topic)
    }
}

/// The ends of partitions, and the offsets of groups in them.
pub(super) struct SourceState {
    /// The numbers of partitions of all selected topics, including those that are not mirrors.
    selected: BTreeMap<TopicName, u32>,
    pub(super) ends: BTreeMap<SourcePartition, Bounds>,
    pub(super) groups: SourceGroups,
}

impl SourceState {
    /// Reads the state of topics with these numbers of partitions.
    pub(super) async fn read(mirror: &Mirror, topics: &BTreeMap<TopicName, u32>) -> Result<Self, MirrorError> {
        let cluster = mirror.source.cluster().await?;
        let is_selected = |name: &TopicName| mirror.selection.has_topic(name) || topics.contains_key(name);
        let selected = user_topics(&cluster).filter(|(name, _)| is_selected(name));
        let selected = selected.map(|(name, topic)| (name, topic.partitions)).collect();
        let ends = read_ends(mirror, topics).await?;
        let groups = mirror.read_groups(&topics.keys().map(ToString::to_string).collect()).await?;
        Ok(Self { selected, ends, groups })
    }

    /// Returns true if a group has an offset beyond the end of a partition.
    pub(super) fn is_beyond_end(&self, group: &Name) -> bool {
        self.groups.offsets.get(group).into_iter().flatten().any(|committed| {
            let partition = committed.topic.parse().map(|topic| SourcePartition { topic, index: committed.partition });
            let bounds = partition.ok().and_then(|partition| self.ends.get(&partition));
            bounds.is_some_and(|bounds| committed.offset > bounds.high_watermark)
        })
    }

    /// Checks that no application is known to use the topics.
    pub(super) async fn check_unused(&self, mirror: &Mirror) -> Result<(), MirrorError> {
        let open = self.ends.iter().filter(|(_, bounds)| bounds.last_stable < bounds.high_watermark);
        let open: Vec<_> =
            open.map(|(partition, bounds)| format!("{partition} at offset {}", bounds.last_stable)).collect();
        if !open.is_empty() {
            return Err(MirrorError::NotReady(format!(
                "the source has open transactions in {}; stop the producers, and wait until the transactions have ended",
                listed(open)
            )));
        }
        let topics: BTreeSet<String> = self.ends.keys().map(|partition| partition.topic.to_string()).collect();
        let names = self.groups.names.iter().map(ToString::to_string).collect();
        let mut active = Vec::new();
        for (group, members) in mirror.source.group_members(names).await {
            let members = members?;
            let may_read = || {
                let name = Name::parse_group(&group);
                name.is_ok_and(|name| {
                    self.groups.offsets.contains_key(&name) || self.groups.share_groups.contains(&name)
                })
            };
            if members.count > 0 && members.topics.map_or_else(may_read, |read| !read.is_disjoint(&topics)) {
                active.push(group);
            }
        }
        if !active.is_empty() {
            return Err(MirrorError::NotReady(format!(
                "these groups have members in the source: {}; stop them, or leave them out with --exclude-groups",
                listed(active)
            )));
        }
        self.groups.check_complete().map_err(MirrorError::NotReady)
    }

    /// Checks that this state equals an earlier one.
    pub(super) fn check_unchanged_since(&self, before: &Self) -> Result<(), String> {
        let grown = self.selected.iter().filter(|(name, count)| before.selected.get(*name) < Some(count));
        let grown: Vec<_> = grown.map(|(name, _)| name).collect();
        if !grown.is_empty() {
            return Err(format!(
                "the source has new topics or partitions: {}; stop the applications, and run the command again",
                listed(grown)
            ));
        }
        let end_before = |partition| before.ends.get(partition).map(|bounds| bounds.high_watermark);
        let moved =
            self.ends.iter().filter(|(partition, bounds)| end_before(*partition) != Some(bounds.high_watermark));
        let moved: Vec<_> = moved.map(|(partition, _)| partition).collect();
        if !moved.is_empty() {
            return Err(format!("the source has received records in {}; stop the producers", listed(moved)));
        }
        self.groups.check_complete()?;
        let offsets = self.groups.offsets.iter();
        let changed: Vec<_> = offsets.filter(|(group, now)| before.groups.offsets.get(*group) != Some(now)).collect();
        if !changed.is_empty() {
            let groups = listed(changed.into_iter().map(|(group, _)| group));
            return Err(format!(
                "these groups have committed new offsets in the source: {groups}; stop their consumers"
            ));
        }
        Ok(())
    }
}

/// Reads the ends of all partitions of topics with these numbers of partitions.
async fn read_ends(
    mirror: &Mirror,
    topics: &BTreeMap<TopicName, u32>,
) -> Result<BTreeMap<SourcePartition, Bounds>, MirrorError> {
    let read = |partition: SourcePartition| async move {
        let leader = mirror.source.leader(&partition.topic.to_string(), partition.index).await?;
        Ok::<_, MirrorError>((partition, mirror.source.bounds(&leader).await?))
    };
    let partitions = topics
        .iter()
        .flat_map(|(topic, count)| (0..*count).map(|index| SourcePartition { topic: topic.clone(), index }));
    let reads: Vec<_> = partitions.map(read).collect();
    stream::iter(reads).buffered(PARTITIONS_IN_FLIGHT_MAX).try_collect().await
}

/// The number of partitions that are read at once. They share their metadata requests.
pub(super) const PARTITIONS_IN_FLIGHT_MAX: usize = 256;
