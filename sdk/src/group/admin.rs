//! Consumer groups for operators.

use std::{collections::BTreeMap, time::Duration};

use futures::{StreamExt, TryStreamExt, stream};
use quorate_cluster_config::{
    Name, PartitionId,
    limits::{COORDINATOR_GROUPS, OFFSETS_PER_COMMIT_MAX},
};
use quorate_protocol::{Committer, ErrorCode, GroupInfo, GroupRequest, GroupResponse, GroupSummary};

use super::{Lag, coordinator::unexpected};
use crate::{active_clock, client::Client, error::Error, time::bounded};

/// How many partitions are asked for their lag at once.
const PARTITIONS_ASKED_MAX: usize = 64;

impl Client {
    /// All consumer groups, by name.
    ///
    /// # Errors
    /// [`Error::Unreachable`] or [`Error::TimedOut`] if one of the coordinators does not answer in time.
    pub async fn groups(&self) -> Result<Vec<GroupSummary>, Error> {
        let topic = self.coordinators().await?;
        let lists: Vec<Vec<GroupSummary>> = stream::iter(0..COORDINATOR_GROUPS)
            .map(|index| async move {
                let call = self.call("list the consumer groups");
                match self.ask_coordinator(PartitionId { topic, index }, call, GroupRequest::List).await? {
                    GroupResponse::Groups(groups) => Ok(groups),
                    other => Err(unexpected("list the consumer groups", &other)),
                }
            })
            .buffer_unordered(COORDINATOR_GROUPS as usize)
            .try_collect()
            .await
            .map_err(Error::without_effects)?;
        let mut groups: Vec<GroupSummary> = lists.into_iter().flatten().collect();
        groups.sort_by(|left, right| left.name.cmp(&right.name));
        Ok(groups)
    }

    /// A consumer group: its members, their partitions and the committed offsets. Linearizable.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::UnknownGroup`](crate::ErrorCode::UnknownGroup).
    pub async fn group(&self, name: &Name) -> Result<GroupInfo, Error> {
        let request = GroupRequest::Describe { group: name.clone() };
        match self.coordinate(name, "describe", request, Duration::ZERO).await.map_err(Error::without_effects)? {
            GroupResponse::Group(group) => Ok(group),
            other => Err(unexpected("describe a consumer group", &other)),
        }
    }

    /// The lag of a group in each partition with a committed offset. A partition is missing if its lag is unknown after
    /// `within`, as without a leader or after its topic was deleted.
    pub async fn group_lag(&self, group: &GroupInfo, within: Duration) -> BTreeMap<PartitionId, Lag> {
        let deadline = active_clock::now() + bounded(within);
        let committed: Vec<_> = group.committed.iter().map(|(id, committed)| (*id, committed.offset)).collect();
        stream::iter(committed)
            .map(|(id, offset)| async move { Some((id, active_clock::until(deadline, self.lag(id, offset)).await?.ok()?)) })
            .buffer_unordered(PARTITIONS_ASKED_MAX)
            .filter_map(|lag| async move { lag })
            .collect()
            .await
    }

    /// Deletes a consumer group without members, and its committed offsets.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::UnknownGroup`](crate::ErrorCode::UnknownGroup) or
    /// [`ErrorCode::GroupNotEmpty`](crate::ErrorCode::GroupNotEmpty).
    pub async fn delete_group(&self, name: &Name) -> Result<(), Error> {
        let request = GroupRequest::Delete { group: name.clone() };
        match self.coordinate(name, "delete", request, Duration::ZERO).await {
            // An earlier try may have deleted the group: that is a success.
            Err(Error::Refused { code: ErrorCode::UnknownGroup, outcome_unknown: true, .. }) => Ok(()),
            deleted => deleted.map(drop),
        }
    }

    /// Sets the committed offsets of a consumer group without members, forward or back. `None` removes a committed
    /// offset, so that members start where their settings say. Creates the group if it does not exist.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::GroupNotEmpty`](crate::ErrorCode::GroupNotEmpty).
    pub async fn reset_group(&self, name: &Name, offsets: &[(PartitionId, Option<u64>)]) -> Result<(), Error> {
        for chunk in offsets.chunks(OFFSETS_PER_COMMIT_MAX) {
            let (group, offsets) = (name.clone(), chunk.to_vec());
            let request = GroupRequest::Commit { group, committer: Committer::Outside, offsets };
            self.coordinate(name, "reset", request, Duration::ZERO).await?;
        }
        Ok(())
    }
}
