//! Admin operations on consumer groups.

use std::{collections::BTreeMap, time::Duration};

use futures::{StreamExt, TryStreamExt, stream};
use quorate_cluster_config::{
    Name, PartitionId, TopicName,
    limits::{COORDINATOR_GROUPS, OFFSETS_PER_COMMIT_MAX},
};
use quorate_protocol::{Committer, ErrorCode, GroupInfo, GroupRequest, GroupResponse, GroupSummary, Isolation};

use super::{Lag, coordinator::unexpected};
use crate::{active_clock, client::Client, error::Error, time::bounded};

/// The maximum number of concurrent lag lookups.
const PARTITIONS_ASKED_MAX: usize = 64;

impl Client {
    /// Lists all consumer groups, sorted by name.
    ///
    /// # Errors
    /// [`Error::Unreachable`] or [`Error::TimedOut`] if one of the coordinators does not respond in time.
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

    /// Describes a consumer group: its members, their partitions and the committed offsets. Linearizable.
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

    /// Returns a group's lag in each partition that has a committed offset. A partition is omitted if its lag cannot be
    /// determined within the `within` timeout, for example because it has no leader or its topic was deleted. It is also
    /// omitted if its committed offset is beyond its end, where the group would skip new records.
    pub async fn group_lag(&self, group: &GroupInfo, within: Duration) -> BTreeMap<PartitionId, Lag> {
        let deadline = active_clock::now() + bounded(within);
        let committed: Vec<_> = group.committed.iter().map(|(id, committed)| (*id, committed.offset)).collect();
        stream::iter(committed)
            .map(|(id, offset)| async move {
                let lag = active_clock::until(deadline, self.lag(id, offset)).await?.ok()?;
                let end = active_clock::until(deadline, self.end_offset(id, Isolation::Uncommitted));
                (lag.records > 0 || offset <= end.await?.ok()?).then_some((id, lag))
            })
            .buffer_unordered(PARTITIONS_ASKED_MAX)
            .filter_map(|lag| async move { lag })
            .collect()
            .await
    }

    /// Deletes a consumer group and its committed offsets. The group must have no members.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::UnknownGroup`](crate::ErrorCode::UnknownGroup) or
    /// [`ErrorCode::GroupNotEmpty`](crate::ErrorCode::GroupNotEmpty).
    pub async fn delete_group(&self, name: &Name) -> Result<(), Error> {
        let request = GroupRequest::Delete { group: name.clone() };
        match self.coordinate(name, "delete", request, Duration::ZERO).await {
            // An earlier attempt may have deleted the group: that is a success.
            Err(Error::Refused { code: ErrorCode::UnknownGroup, outcome_unknown: true, .. }) => Ok(()),
            deleted => deleted.map(drop),
        }
    }

    /// Deletes the committed offsets of a consumer group in one topic, and returns their number. The group may have members, but none
    /// that reads the topic.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::UnknownGroup`], [`ErrorCode::UnknownTopic`] or [`ErrorCode::GroupNotEmpty`].
    pub async fn delete_offsets(&self, name: &Name, topic: &TopicName) -> Result<usize, Error> {
        let (topic, group) = (self.topic(topic).await?.id, self.group(name).await?);
        let offsets: Vec<_> =
            group.committed.iter().filter(|(id, _)| id.topic == topic).map(|(id, _)| (*id, None)).collect();
        self.reset_group(name, &offsets).await.map(|()| offsets.len())
    }

    /// Resets the committed offsets of a consumer group, forward or backward. The group must have no members. `None`
    /// removes a committed offset, so that members start at their configured position. Creates the group if it does not
    /// exist.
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
