//! Copies the committed offsets of consumer groups.
//!
//! Invariant: a copied offset exceeds neither its original nor the end of the partition in the target. Each write is
//! conditional on what the target had before the source was read, so a delayed one never replaces a newer one.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, stream};
use quorate::{
    CommittedOffset, Name, NamePattern, PartitionId, TopicId, limits,
    mirror::{CopyOutcome, OffsetCopy},
};
use quorate_kafka_client::{GroupOffset, GroupType, StableOffsets};

use crate::{Mirror, MirrorError, REQUESTS_IN_FLIGHT_MAX, error::listed, identity::SourceId};

/// The selected groups of the source.
#[derive(Debug, Default)]
pub(crate) struct SourceGroups {
    /// All of them.
    pub(crate) names: Vec<Name>,
    /// Their offsets in the selected topics, if they have any.
    pub(crate) offsets: BTreeMap<Name, Vec<GroupOffset>>,
    /// The groups that have further offsets in open transactions.
    pub(crate) unstable: Vec<Name>,
    /// The share groups among them. The topics that they read are unknown.
    pub(crate) share_groups: Vec<Name>,
    /// The patterns that match no group of the source.
    unmatched: Vec<NamePattern>,
    pub(crate) failures: Vec<GroupFailure>,
}

impl SourceGroups {
    /// Checks that each pattern selects a group. A mistyped one would turn off the checks of a promotion.
    pub(crate) fn check_patterns(&self) -> Result<(), String> {
        if self.unmatched.is_empty() {
            return Ok(());
        }
        Err(format!(
            "no group of the source matches {}; repeat --groups for each name, and check that the source lets you \
             describe the groups",
            listed(self.unmatched.iter().map(|pattern| format!("`{pattern}`")))
        ))
    }

    /// Returns what a user should know about groups that cannot be copied, apart from failures.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        let share_groups = (!self.share_groups.is_empty()).then(|| {
            format!("these share groups are not copied, because Quorate has none: {}", listed(&self.share_groups))
        });
        self.check_patterns().err().into_iter().chain(share_groups)
    }

    /// Checks that all offsets were read.
    pub(crate) fn check_complete(&self) -> Result<(), String> {
        if let Some(group) = self.unstable.first() {
            return Err(format!("group {group} has offsets in an open transaction; wait until it has ended"));
        }
        self.failures.first().map_or(Ok(()), |failure| Err(failure.to_string()))
    }
}

/// A group whose offsets were not copied.
#[derive(Debug, thiserror::Error)]
#[error("group {group}: {reason}")]
pub(crate) struct GroupFailure {
    group: String,
    reason: String,
    /// True if the next attempt may succeed.
    pub(crate) is_transient: bool,
}

/// A mirror into which offsets are copied.
#[derive(Debug)]
pub(crate) struct Destination {
    pub(crate) id: TopicId,
    pub(crate) source: SourceId,
    /// The end offsets of its partitions. `None` if one is not known to match the source.
    pub(crate) ends: Vec<Option<u64>>,
}

/// The result of copying offsets once.
#[derive(Debug, Default)]
pub(crate) struct Round {
    /// True if an offset has to be copied again, from a later read of the source.
    pub(crate) is_outdated: bool,
    /// The groups that keep offsets of their own.
    pub(crate) local: BTreeSet<Name>,
    /// The groups that were copied before, and that the source no longer shows.
    pub(crate) vanished: Vec<Name>,
    pub(crate) failures: Vec<GroupFailure>,
}

/// The offsets that groups had in the target after the last round.
#[derive(Debug, Default)]
pub(crate) struct KnownOffsets(BTreeMap<Name, BTreeMap<PartitionId, CommittedOffset>>);

impl Mirror {
    /// Reads the offsets that the selected groups have in these topics.
    pub(crate) async fn read_groups(&self, topics: &BTreeSet<String>) -> Result<SourceGroups, MirrorError> {
        let mut groups = SourceGroups::default();
        let mut names = Vec::new();
        let mut valid_names = Vec::new();
        for (text, group_type) in self.source.groups().await? {
            let name = Name::parse_group(&text).ok();
            valid_names.extend(name.clone());
            match name {
                Some(name) if !self.selection.has_group(&name) => {}
                Some(name) if group_type == GroupType::Share => groups.share_groups.push(name),
                None if !self.selection.has_invalid_groups() => {}
                _ => names.push(text),
            }
        }
        groups.names.clone_from(&groups.share_groups);
        groups.unmatched = self.selection.unmatched(&valid_names);
        for (group, offsets) in self.source.group_offsets(names, topics).await {
            let name = Name::parse_group(&group);
            groups.names.extend(name.iter().cloned());
            if let Ok(StableOffsets { unstable: Some(_), .. }) = offsets {
                groups.unstable.extend(name.iter().cloned());
            }
            let (reason, is_transient) = match (name, offsets.map(|stable| stable.offsets)) {
                (_, Ok(offsets)) if offsets.is_empty() => continue,
                (Ok(name), Ok(offsets)) => {
                    groups.offsets.insert(name, offsets);
                    continue;
                }
                (_, Err(error)) => (error.to_string(), error.is_retryable()),
                (Err(error), _) => (format!("{error}; select the others with --groups"), false),
            };
            groups.failures.push(GroupFailure { group, reason, is_transient });
        }
        Ok(groups)
    }

    /// Copies offsets that were read from the source after `known` was last changed.
    pub(crate) async fn write_groups(
        &self,
        groups: &SourceGroups,
        mut destinations: BTreeMap<String, Destination>,
        known: &mut KnownOffsets,
    ) -> Round {
        // The offsets may be those of a new topic with the same name.
        let mut round = Round::default();
        let checks = destinations.iter().map(|(name, destination)| async move {
            let found =
                self.source.leader(name, 0).await.map(|leader| SourceId::new(&leader.cluster_id, leader.topic_id));
            found.is_ok_and(|found| destination.source.check(&found).is_ok())
        });
        let mut are_same = futures::future::join_all(checks.collect::<Vec<_>>()).await.into_iter();
        round.is_outdated = are_same.as_slice().contains(&false);
        destinations.retain(|_, _| are_same.next() == Some(true));

        let has_failed = |name: &Name| groups.failures.iter().any(|failure| failure.group == name.as_str());
        let is_gone =
            |name: &Name| !groups.offsets.contains_key(name) && !groups.unstable.contains(name) && !has_failed(name);
        let gone = known.0.extract_if(.., |name, _| is_gone(name));
        let is_copied = |partition: &PartitionId| destinations.values().any(|topic| topic.id == partition.topic);
        round.vanished = gone.filter(|(_, offsets)| offsets.keys().any(is_copied)).map(|(name, _)| name).collect();
        let mut writes = Vec::new();
        for (name, offsets) in &groups.offsets {
            let copy = |original| copy_of(original, &destinations, known.0.get(name));
            let copies: Vec<OffsetCopy> = offsets.iter().filter_map(copy).collect();
            writes.extend(
                copies.chunks(limits::OFFSETS_PER_COMMIT_MAX).map(|chunk| self.write_group(name, chunk.to_vec())),
            );
        }
        let mut results = stream::iter(writes).buffered(REQUESTS_IN_FLIGHT_MAX);
        while let Some((name, result)) = results.next().await {
            match result {
                Ok(written) => round.add(name, written, known.0.entry(name.clone()).or_default()),
                Err(error) => {
                    let is_transient = error.is_retryable();
                    round.failures.push(GroupFailure {
                        group: name.to_string(),
                        reason: error.to_string(),
                        is_transient,
                    });
                }
            }
        }
        round
    }

    async fn write_group<'a>(
        &self,
        name: &'a Name,
        copies: Vec<OffsetCopy>,
    ) -> (&'a Name, Result<Written, quorate::Error>) {
        let partitions: Vec<PartitionId> = copies.iter().map(|copy| copy.partition).collect();
        let results = self.mirrors().copy_offsets(name, copies).await;
        (name, results.map(|results| partitions.into_iter().zip(results).collect()))
    }
}

type Written = Vec<(PartitionId, quorate::mirror::TargetOffset)>;

impl Round {
    fn add(&mut self, group: &Name, written: Written, known: &mut BTreeMap<PartitionId, CommittedOffset>) {
        for (partition, result) in written {
            match result.committed {
                Some(committed) => known.insert(partition, committed),
                None => known.remove(&partition),
            };
            match result.outcome {
                CopyOutcome::Copied => {}
                CopyOutcome::Local => drop(self.local.insert(group.clone())),
                _ => self.is_outdated = true,
            }
        }
    }
}

/// Returns what to write for an offset of the source, if anything.
fn copy_of(
    original: &GroupOffset,
    destinations: &BTreeMap<String, Destination>,
    known: Option<&BTreeMap<PartitionId, CommittedOffset>>,
) -> Option<OffsetCopy> {
    let destination = destinations.get(&original.topic)?;
    let end = (*destination.ends.get(original.partition as usize)?)?;
    #[cfg(feature = "planted-bugs")]
    let end = if quorate_planted_bugs::PlantedBug::MirrorOffsetAhead.is_planted() { u64::MAX } else { end };
    let partition = PartitionId { topic: destination.id, index: original.partition };
    let expected = known.and_then(|known| known.get(&partition)).copied();
    if original.offset <= end {
        return Some(OffsetCopy { partition, expected, offset: original.offset, metadata: original.metadata.clone() });
    }
    // Another copier may know a later end.
    let is_closer = expected.is_none_or(|current| !(end + 1..=original.offset).contains(&current.offset));
    // The metadata belongs to the original offset.
    is_closer.then(|| OffsetCopy { partition, expected, offset: end, metadata: String::new() })
}
