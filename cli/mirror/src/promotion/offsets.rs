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
    groups::{Destination, KnownOffsets, SourceGroups},
    identity::SourceId,
};

/// The number of times that offsets are written before the promotion gives way to whatever else changes them.
const OFFSET_ROUNDS_MAX: usize = 5;

/// An expectation that no group meets, so that a copy only tells whether it would be accepted.
const NEVER_COMMITTED: CommittedOffset = CommittedOffset { offset: u64::MAX, committed_at_ms: i64::MIN };

impl Mirror {
    /// Returns the selected groups that have committed locally in a mirror.
    ///
    /// Fails for a copied offset whose original is gone. The source may have deleted it, but may also just hide the
    /// group.
    pub(super) async fn groups_with_own_offsets(
        &self,
        candidates: &Candidates,
        source: &SourceGroups,
    ) -> Result<Vec<Name>, MirrorError> {
        let topics = candidates.mirrors.iter().map(|(name, (mirror, _))| (mirror.id, name.to_string())).collect();
        let groups = self.target.groups().await?.into_iter().map(|group| group.name);
        let checks: Vec<_> = groups
            .filter(|group| self.selection.has_group(group))
            .map(|group| self.if_own(group, &topics, source))
            .collect();
        let own: Vec<Option<Name>> = stream::iter(checks).buffered(REQUESTS_IN_FLIGHT_MAX).try_collect().await?;
        Ok(own.into_iter().flatten().collect())
    }

    async fn if_own(
        &self,
        group: Name,
        topics: &BTreeMap<TopicId, String>,
        source: &SourceGroups,
    ) -> Result<Option<Name>, MirrorError> {
        let mut committed = match self.target.group(&group).await {
            Err(error) if error.code() == Some(ErrorCode::UnknownGroup) => return Ok(None),
            found => found?.committed,
        };
        committed.retain(|(partition, _)| topics.contains_key(&partition.topic));
        let originals = source.offsets.get(&group).into_iter().flatten();
        let originals: BTreeSet<_> = originals.map(|original| (Some(&original.topic), original.partition)).collect();
        let mut is_local = false;
        for chunk in committed.chunks(limits::OFFSETS_PER_COMMIT_MAX) {
            let expected = Some(NEVER_COMMITTED);
            let trials = chunk.iter().map(|(partition, _)| OffsetCopy {
                partition: *partition,
                expected,
                offset: 0,
                metadata: String::new(),
            });
            let results = self.mirrors().copy_offsets(&group, trials.collect()).await?;
            for ((partition, _), result) in chunk.iter().zip(results) {
                if result.outcome == CopyOutcome::Local {
                    is_local = true;
                } else if !originals.contains(&(topics.get(&partition.topic), partition.index)) {
                    return Err(MirrorError::NotReady(format!(
                        "group {group} has copied offsets that the source no longer shows; check that the user may \
                         describe the group there, and otherwise delete the group in this cluster or leave it out \
                         with --groups"
                    )));
                }
            }
        }
        Ok(is_local.then_some(group))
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
