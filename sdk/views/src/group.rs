//! `quorate group …`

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
    /// Its name.
    pub name: String,
    /// `empty`, `stable` or `rebalancing`.
    pub state: String,
    /// The number of its members.
    pub members: u32,
    /// The number of partitions with a committed offset.
    pub committed_partitions: u32,
}

/// A consumer group: who reads what, and how far behind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct GroupView {
    /// Its name.
    pub name: String,
    /// `empty`, `stable` or `rebalancing`.
    pub state: String,
    /// How often the assignment has changed.
    pub epoch: u64,
    /// Its members.
    pub members: Vec<MemberView>,
    /// The partitions that it reads or has read.
    pub partitions: Vec<GroupPartitionView>,
}

/// A member of a consumer group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct MemberView {
    /// Its id.
    pub id: String,
    /// What the program calls itself.
    pub client: String,
    /// The name under which it keeps its partitions when it starts again.
    pub instance: Option<String>,
    /// The assignment that it knows.
    pub epoch: u64,
    /// The number of its partitions.
    pub partitions: usize,
    /// How long it may be silent before it loses them.
    pub session_timeout_ms: u64,
}

/// How far a consumer group is in a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct GroupPartitionView {
    /// The topic; `null` if it was deleted.
    pub topic: Option<String>,
    /// Its id.
    pub topic_id: u64,
    /// The partition.
    pub partition: u32,
    /// The member that reads it.
    pub member: Option<String>,
    /// Whether the member has been told to give it up and has not done so yet.
    pub revoking: bool,
    /// The offset from which the group goes on.
    pub committed: Option<u64>,
    /// When it was committed, ms since 1970.
    pub committed_at_ms: Option<i64>,
    /// Records that the group has not read; `null` if that is not known.
    pub lag: Option<u64>,
    /// The age of the first of them.
    pub lag_ms: Option<u64>,
}

/// A consumer group that goes on elsewhere.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ResetView {
    /// The group.
    pub group: String,
    /// The topic.
    pub topic: String,
    /// Where it goes on.
    pub partitions: Vec<ResetPartitionView>,
}

/// Where a consumer group goes on in a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ResetPartitionView {
    /// The partition.
    pub partition: u32,
    /// The committed offset until now.
    pub before: Option<u64>,
    /// The committed offset from now on.
    pub now: u64,
}

/// A consumer group that was deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct GroupDeletedView {
    /// Its name.
    pub group: String,
}

impl GroupSummaryView {
    /// The view of a group.
    #[must_use]
    pub fn new(group: &GroupSummary) -> Self {
        Self {
            name: group.name.to_string(),
            state: group.state.to_string(),
            members: group.member_count,
            committed_partitions: group.committed_partition_count,
        }
    }
}

impl GroupView {
    /// The view of a group. `names` are those of all topics; `lags` may lack some.
    #[must_use]
    pub fn new(group: &GroupInfo, names: &BTreeMap<TopicId, TopicName>, lags: &BTreeMap<PartitionId, Lag>) -> Self {
        let committed: BTreeMap<PartitionId, CommittedOffset> = group.committed.iter().copied().collect();
        let members = group.members.iter().flat_map(|member| member.assigned.iter().chain(&member.revoking));
        let partitions: BTreeSet<PartitionId> = committed.keys().chain(members).copied().collect();
        let partitions = partitions
            .into_iter()
            .map(|id| GroupPartitionView::new(id, group, names, committed.get(&id), lags.get(&id)));
        Self {
            name: group.name.to_string(),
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
        Self { group: group.to_string(), topic: topic.name.to_string(), partitions: partitions.collect() }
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
