//! The offsets of consumer groups during a promotion.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, TryStreamExt, stream};
use quorate::{
    CommittedOffset, ErrorCode, Name, TopicId, TopicName, limits,
    mirror::{CopyOutcome, MirrorInfo, OffsetCopy},
};

use super::{
    checked::Candidates,
    source_state::{SourcePartition, SourceState},
};
use crate::{
    Mirror, MirrorError, REQUESTS_IN_FLIGHT_MAX,
    error::listed,
    groups::{Destination, KnownOffsets, SourceGroups},
    identity::SourceId,
};

/// The number of times that offsets are written before the promotion gives way to whatever else changes them.
const OFFSET_ROUNDS_MAX: usize = 5;

/// An expectation that no group meets, so that a copy only tells whether it would be accepted.
const NEVER_COMMITTED: CommittedOffset = CommittedOffset { offset: u64::MAX, committed_at_ms: i64::MIN };

/// The groups of the target that do not get the offsets of the source.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct UncopiedGroups {
    /// The selected groups that have committed in this cluster.
    pub local: Vec<Name>,
    /// The groups that are not selected, but have offsets in the topics. They may be outdated copies.
    pub unselected: Vec<Name>,
    /// The selected groups with a copied offset whose original is gone.
    orphaned: Vec<Name>,
}

impl UncopiedGroups {
    /// Checks that each copy has an original. The source may have deleted it, but may also just hide the group.
    pub(crate) fn check_originals(&self) -> Result<(), String> {
        if self.orphaned.is_empty() {
            return Ok(());
        }
        Err(format!(
            "these groups have copied offsets that the source no longer shows: {}; check that the user may describe \
             them there, and otherwise delete them in this cluster or leave them out with --exclude-groups",
            listed(&self.orphaned)
        ))
    }
}

/// The reason why a group does not get the offsets of the source, from the least to the most severe.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Uncopied {
    Unselected,
    Local,
    Orphaned,
}

impl Mirror {
    /// Finds the groups whose offsets in these mirrors do not follow the source.
    pub(crate) async fn uncopied_groups(
        &self,
        topics: &BTreeMap<TopicId, String>,
        source: &SourceGroups,
    ) -> Result<UncopiedGroups, MirrorError> {
        let names: Vec<Name> = self.target.groups().await?.into_iter().map(|group| group.name).collect();
        let checks: Vec<_> = names.iter().map(|group| self.why_uncopied(group, topics, source)).collect();
        let reasons: Vec<_> = stream::iter(checks).buffered(REQUESTS_IN_FLIGHT_MAX).try_collect().await?;
        let mut groups = UncopiedGroups::default();
        for (name, reason) in names.into_iter().zip(reasons) {
            match reason {
                Some(Uncopied::Unselected) => groups.unselected.push(name),
                Some(Uncopied::Local) => groups.local.push(name),
                Some(Uncopied::Orphaned) => groups.orphaned.push(name),
                None => {}
            }
        }
        Ok(groups)
    }

    async fn why_uncopied(
        &self,
        group: &Name,
        topics: &BTreeMap<TopicId, String>,
        source: &SourceGroups,
    ) -> Result<Option<Uncopied>, MirrorError> {
        let mut committed = match self.target.group(group).await {
            Err(_) if !self.selection.has_group(group) => return Ok(None),
            Err(error) if error.code() == Some(ErrorCode::UnknownGroup) => return Ok(None),
            found => found?.committed,
        };
        committed.retain(|(partition, _)| topics.contains_key(&partition.topic));
        if !self.selection.has_group(group) {
            return Ok((!committed.is_empty()).then_some(Uncopied::Unselected));
        }
        let originals = source.offsets.get(group).into_iter().flatten();
        let originals: BTreeSet<_> = originals.map(|original| (Some(&original.topic), original.partition)).collect();
        let mut reason = None;
        for chunk in committed.chunks(limits::OFFSETS_PER_COMMIT_MAX) {
            let expected = Some(NEVER_COMMITTED);
            let trials = chunk.iter().map(|(partition, _)| OffsetCopy {
                partition: *partition,
                expected,
                offset: 0,
                metadata: String::new(),
            });
            let results = self.mirrors().copy_offsets(group, trials.collect()).await?;
            for ((partition, _), result) in chunk.iter().zip(results) {
                if result.outcome == CopyOutcome::Local {
                    reason = reason.max(Some(Uncopied::Local));
                } else if !originals.contains(&(topics.get(&partition.topic), partition.index)) {
                    reason = Some(Uncopied::Orphaned);
                }
            }
        }
        Ok(reason)
    }

    /// Copies the offsets until the target confirms all of them. Returns the groups that keep their own.
    pub(super) async fn copy_final_offsets(
        &self,
        candidates: &Candidates,
        before: &SourceState,
    ) -> Result<BTreeSet<Name>, MirrorError> {
        let destination = |(name, (mirror, _)): (&TopicName, &(MirrorInfo, _))| {
            let end = |index| {
                before.ends.get(&SourcePartition { topic: name.clone(), index }).map(|bounds| bounds.high_watermark)
            };
            let ends = (0..mirror.config.partitions).map(end).collect();
            (name.to_string(), Destination { id: mirror.id, source: SourceId::of(&mirror.options), ends })
        };
        let mut known = KnownOffsets::default();
        for _ in 0..OFFSET_ROUNDS_MAX {
            let state = SourceState::read(self, &candidates.partition_counts()).await?;
            state.check_unchanged_since(before).map_err(MirrorError::NotReady)?;
            let round = self
                .write_groups(&state.groups, candidates.mirrors.iter().map(destination).collect(), &mut known)
                .await;
            if let Some(failure) = round.failures.first() {
                return Err(MirrorError::NotReady(failure.to_string()));
            }
            if !round.is_outdated {
                return Ok(round.local);
            }
        }
        Err(MirrorError::NotReady("the offsets of the groups could not be confirmed; try again".to_owned()))
    }
}
