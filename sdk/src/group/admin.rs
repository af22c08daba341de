//! Admin operations on consumer groups.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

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

    /// Returns a group's lag in each partition that has a committed offset. In the other partitions of the same topics,
    /// all retained records count as lag, and those without any are omitted.
    ///
    /// A partition is omitted if its lag cannot be determined within the `within` timeout, for example because it has
    /// no leader or its topic was deleted. It is also omitted if its committed offset is beyond its end, where the
    /// group would skip new records. If a partition without a committed offset cannot be examined, its whole topic is
    /// omitted.
    pub async fn group_lag(&self, group: &GroupInfo, within: Duration) -> BTreeMap<PartitionId, Lag> {
        let deadline = active_clock::now() + bounded(within);
        let mut offsets: BTreeMap<_, _> =
            group.committed.iter().map(|(id, committed)| (*id, Some(committed.offset))).collect();
        let mut unknown_topics = BTreeSet::new();
        for topic in BTreeSet::from_iter(offsets.keys().map(|id| id.topic)) {
            let count = active_clock::until(deadline, self.current_partition_count(topic, 0)).await.unwrap_or(0);
            (0..count).for_each(|index| _ = offsets.entry(PartitionId { topic, index }).or_default());
            unknown_topics.extend((count == 0).then_some(topic));
        }
        let lag = |id, offset: Option<u64>| async move {
            let lag = active_clock::until(deadline, self.lag(id, offset.unwrap_or(0))).await?.ok()?;
            let end = active_clock::until(deadline, self.end_offset(id, Isolation::Uncommitted));
            (lag.records > 0 || offset.is_none() || offset? <= end.await?.ok()?).then_some(lag)
        };
        let mut found = stream::iter(offsets)
            .map(|(id, offset)| async move { (id, offset.is_some(), lag(id, offset).await) })
            .buffer_unordered(PARTITIONS_ASKED_MAX);
        let mut lags = BTreeMap::new();
        while let Some((id, is_committed, lag)) = found.next().await {
            match lag {
                Some(lag) if is_committed || lag.records > 0 => _ = lags.insert(id, lag),
                // Callers do not know of this partition, and would take the lag of the others for that of the topic.
                None if !is_committed => _ = unknown_topics.insert(id.topic),
                _ => {}
            }
        }
        lags.retain(|id, _| !unknown_topics.contains(&id.topic));
        lags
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

    /// Deletes the committed offsets of a consumer group in one topic, and returns their number. The group may have
    /// members, but none that reads the topic.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::UnknownGroup`], [`ErrorCode::UnknownTopic`] or
    /// [`ErrorCode::GroupNotEmpty`].
    pub async fn delete_offsets(&self, name: &Name, topic: &TopicName) -> Result<usize, Error> {
        let topic = self.topic(topic).await?.id;
        let group = self.group(name).await?;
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
            let group = name.clone();
            let offsets = chunk.to_vec();
            let request = GroupRequest::Commit { group, committer: Committer::Outside, offsets };
            self.coordinate(name, "reset", request, Duration::ZERO).await?;
        }
        Ok(())
    }
}
