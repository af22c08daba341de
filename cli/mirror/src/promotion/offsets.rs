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
    /// Returns the selected groups that have an offset in a mirror which will not be that of the source: a local
    /// commit, or the copy of an offset that the source has deleted since. The source may also just hide the group, so
    /// such a copy is not deleted.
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
    ) -> Result<Option<Name>, quorate::Error> {
        let mut committed = match self.target.group(&group).await {
            Err(error) if error.code() == Some(ErrorCode::UnknownGroup) => return Ok(None),
            found => found?.committed,
        };
        committed.retain(|(partition, _)| topics.contains_key(&partition.topic));
        let originals = source.offsets.get(&group).into_iter().flatten();
        let originals: BTreeSet<_> = originals.map(|original| (Some(&original.topic), original.partition)).collect();
        if committed.iter().any(|(partition, _)| !originals.contains(&(topics.get(&partition.topic), partition.index)))
        {
            return Ok(Some(group));
        }
        for chunk in committed.chunks(limits::OFFSETS_PER_COMMIT_MAX) {
            let expected = Some(NEVER_COMMITTED);
            let trials = chunk.iter().map(|(partition, _)| OffsetCopy {
                partition: *partition,
                expected,
                offset: 0,
                metadata: String::new(),
            });
            let results = self.mirrors().copy_offsets(&group, trials.collect()).await?;
            if results.iter().any(|result| result.outcome == CopyOutcome::Local) {
                return Ok(Some(group));
            }
        }
        Ok(None)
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
