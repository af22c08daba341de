//! The views for `quorate group …`.

use std::collections::{BTreeMap, BTreeSet};

use quorate::{
    CommittedOffset, GroupInfo, GroupSummary, Lag, MemberInfo, Name, PartitionId, PartitionIndex, TopicId, TopicInfo,
    TopicName,
};
use serde::Serialize;
use utoipa::ToSchema;

use crate::milliseconds;

/// A consumer group in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct GroupSummaryView {
    /// The group name.
    pub name: String,
    /// `empty`, `stable` or `rebalancing`.
    pub state: String,
    /// The number of members.
    pub members: u32,
    /// The number of partitions with a committed offset.
    pub committed_partitions: u32,
}

/// A consumer group with its members, assignments and lag.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct GroupView {
    /// The group name.
    pub name: String,
    /// `empty`, `stable` or `rebalancing`.
    pub state: String,
    /// The group epoch, which increases whenever the assignment changes.
    pub epoch: u64,
    /// The members of the group.
    pub members: Vec<MemberView>,
    /// The partitions that are assigned to a member, have a committed offset, or have unread records.
    pub partitions: Vec<GroupPartitionView>,
}

/// A member of a consumer group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct MemberView {
    /// The member ID.
    pub id: String,
    /// The client name that the application reports.
    pub client: String,
    /// The instance name, which lets the member keep its partitions across restarts.
    pub instance: Option<String>,
    /// The epoch of the latest assignment known to the member.
    pub epoch: u64,
    /// The number of partitions assigned to the member.
    pub partitions: usize,
    /// The session timeout: the member loses its partitions if it is inactive for this long.
    pub session_timeout_ms: u64,
}

/// The progress of a consumer group in one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct GroupPartitionView {
    /// The topic name, or `null` if the topic was deleted or the user has no permission on it.
    pub topic: Option<String>,
    /// The topic ID.
    pub topic_id: u64,
    /// The partition.
    pub partition: u32,
    /// The member to which the partition is assigned.
    pub member: Option<String>,
    /// True if the partition is being revoked and the member has not released it yet.
    pub revoking: bool,
    /// The committed offset, from which the group resumes.
    pub committed: Option<u64>,
    /// The time of the commit, in milliseconds since the Unix epoch.
    pub committed_at_ms: Option<i64>,
    /// The number of records that the group has not consumed, or `null` if unknown.
    pub lag: Option<u64>,
    /// The time since the first unconsumed record arrived at the leader.
    pub lag_ms: Option<u64>,
}

/// The result of resetting the offsets of a consumer group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ResetView {
    /// The group.
    pub group: String,
    /// The topic.
    pub topic: String,
    /// The previous and new offset of each partition.
    pub partitions: Vec<ResetPartitionView>,
}

/// The previous and new offset of a consumer group in one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ResetPartitionView {
    /// The partition.
    pub partition: u32,
    /// The committed offset before the reset.
    pub before: Option<u64>,
    /// The committed offset after the reset.
    pub now: u64,
}

/// A consumer group that was deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct GroupDeletedView {
    /// The group name.
    pub group: String,
}

/// The committed offsets of a consumer group in one topic, which were deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct OffsetsDeletedView {
    /// The group.
    pub group: String,
    /// The topic.
    pub topic: String,
    /// The number of partitions that had a committed offset.
    pub partitions: usize,
}

impl GroupSummaryView {
    /// Creates the view of a group.
    #[must_use]
    pub fn new(group: &GroupSummary) -> Self {
        Self {
            name: group.name.as_str().to_owned(),
            state: group.state.to_string(),
            members: group.member_count,
            committed_partitions: group.committed_partition_count,
        }
    }
}

impl GroupView {
    /// Creates the view of a group. `names` contains all topics; `lags` may omit partitions.
    #[must_use]
    pub fn new(group: &GroupInfo, names: &BTreeMap<TopicId, TopicName>, lags: &BTreeMap<PartitionId, Lag>) -> Self {
        let committed: BTreeMap<PartitionId, CommittedOffset> = group.committed.iter().copied().collect();
        let members = group.members.iter().flat_map(|member| member.assigned.iter().chain(&member.revoking));
        let partitions: BTreeSet<PartitionId> = committed.keys().chain(members).chain(lags.keys()).copied().collect();
        let partitions = partitions
            .into_iter()
            .map(|id| GroupPartitionView::new(id, group, names, committed.get(&id), lags.get(&id)));
        Self {
            name: group.name.as_str().to_owned(),
            state: group.state.to_string(),
            epoch: group.epoch,
            members: group.members.iter().map(MemberView::new).collect(),
            partitions: partitions.collect(),
        }
    }
}

impl ResetView {
    /// Creates the view of a reset from the `committed` offsets to the new `offsets`.
    #[must_use]
    pub fn new(
        group: &Name,
        topic: &TopicInfo,
        committed: &[(PartitionId, CommittedOffset)],
        offsets: &[(PartitionIndex, u64)],
    ) -> Self {
        let committed: BTreeMap<PartitionId, CommittedOffset> = committed.iter().copied().collect();
        let partitions = offsets.iter().map(|&(partition, now)| {
            let before = committed.get(&PartitionId { topic: topic.id, index: partition });
            ResetPartitionView { partition, before: before.map(|committed| committed.offset), now }
        });
        Self { group: group.as_str().to_owned(), topic: topic.name.to_string(), partitions: partitions.collect() }
    }
}

impl MemberView {
    fn new(member: &MemberInfo) -> Self {
        Self {
            id: member.id.to_string(),
            client: member.settings.client.clone(),
            instance: member.settings.instance.as_ref().map(ToString::to_string),
            epoch: member.epoch,
            partitions: member.assigned.len() + member.revoking.len(),
            session_timeout_ms: milliseconds(member.settings.session_timeout),
        }
    }
}

impl GroupPartitionView {
    fn new(
        id: PartitionId,
        group: &GroupInfo,
        names: &BTreeMap<TopicId, TopicName>,
        committed: Option<&CommittedOffset>,
        lag: Option<&Lag>,
    ) -> Self {
        let revoking = group.members.iter().find(|member| member.revoking.contains(&id));
        let member = group.members.iter().find(|member| member.assigned.contains(&id)).or(revoking);
        Self {
            topic: names.get(&id.topic).map(ToString::to_string),
            topic_id: id.topic.0,
            partition: id.index,
            member: member.map(|member| member.id.to_string()),
            revoking: revoking.is_some(),
            committed: committed.map(|committed| committed.offset),
            committed_at_ms: committed.map(|committed| committed.committed_at_ms),
            lag: lag.map(|lag| lag.records),
            lag_ms: lag.map(|lag| milliseconds(lag.time)),
        }
    }
}
