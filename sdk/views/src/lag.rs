//! The lag of consumer groups, from the offsets that nodes have reported. It needs no request per partition, so lists
//! of groups use it.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use quorate::{Client, GroupInfo, Lag, PartitionId, PartitionInfo, ReplicaRole, TopicInfo};

/// The offsets that each partition holds.
#[derive(Clone, Debug, Default)]
pub struct RetainedOffsets(BTreeMap<PartitionId, Range<u64>>);

impl RetainedOffsets {
    /// Collects the offsets of all partitions of these topics.
    pub fn of<'a>(topics: impl IntoIterator<Item = &'a TopicInfo>) -> Self {
        let partitions = topics.into_iter().flat_map(|topic| topic.partitions.iter().map(|info| (topic.id, info)));
        partitions.map(|(topic, info)| (PartitionId { topic, index: info.index }, retained(info))).collect()
    }

    /// Returns the offsets of a group's partitions, without those after their last committed record. That takes one
    /// request if the group does not seem to be at the end. Returns none if it has committed an offset beyond the end,
    /// because its lag is then unknown.
    pub async fn readable_by(&self, client: &Client, group: &GroupInfo) -> Self {
        let mut committed = self.positions(group);
        let mut readable: Self = committed.keys().filter_map(|id| Some((*id, self.0.get(id)?.clone()))).collect();
        committed.retain(|id, offset| self.0.get(id).is_some_and(|offsets| offsets.end != *offset));
        if !committed.is_empty() {
            for (id, gap) in client.record_ends(&Vec::from_iter(committed.keys().copied())).await.unwrap_or_default() {
                if committed
                    .get(&id)
                    .zip(self.0.get(&id))
                    .is_some_and(|(offset, offsets)| *offset > gap.end.max(offsets.end))
                {
                    return Self::default();
                }
                if let Some(offsets) = readable.0.get_mut(&id).filter(|offsets| offsets.end <= gap.end) {
                    offsets.end = gap.start;
                }
            }
        }
        readable
    }

    /// Returns the number of unread records in each known partition of the topics in which the group has committed an
    /// offset.
    pub fn lags<'a>(&'a self, group: &'a GroupInfo) -> impl Iterator<Item = (PartitionId, u64)> + 'a {
        let positions = self.positions(group).into_iter();
        positions.filter_map(|(id, offset)| Some((id, Lag::records_after(offset, self.0.get(&id)?.clone()))))
    }

    /// Returns the committed offsets of a group, and 0 for the other partitions of their topics.
    fn positions(&self, group: &GroupInfo) -> BTreeMap<PartitionId, u64> {
        let topics = BTreeSet::from_iter(group.committed.iter().map(|(id, _)| id.topic));
        let partitions = |topic| self.0.range(PartitionId { topic, index: 0 }..=PartitionId { topic, index: u32::MAX });
        let mut positions: BTreeMap<_, _> = topics.into_iter().flat_map(partitions).map(|(id, _)| (*id, 0)).collect();
        positions.extend(group.committed.iter().map(|(id, committed)| (*id, committed.offset)));
        positions
    }
}

impl FromIterator<(PartitionId, Range<u64>)> for RetainedOffsets {
    fn from_iter<I: IntoIterator<Item = (PartitionId, Range<u64>)>>(partitions: I) -> Self {
        Self(partitions.into_iter().collect())
    }
}

/// Without a leader, the longest log is the best estimate of the end.
fn retained(partition: &PartitionInfo) -> Range<u64> {
    let replicas = || partition.replicas.iter();
    let has_leader = replicas().any(|replica| replica.role == ReplicaRole::Leader);
    let longest = replicas().map(|replica| replica.log_end_offset).max().filter(|_| !has_leader);
    replicas().map(|replica| replica.log_start_offset).max().unwrap_or(0)..longest.unwrap_or(partition.high_watermark)
}

#[cfg(test)]
mod tests {
    use quorate::{NodeId, ReplicaId, ReplicaInfo};

    use super::*;

    #[test]
    fn deleted_records_do_not_count_while_a_partition_has_no_leader() {
        let partition = |role, high_watermark| PartitionInfo {
            index: 0,
            leader: None,
            leader_epoch: 1,
            high_watermark,
            replicas: vec![ReplicaInfo {
                id: ReplicaId(1),
                node: NodeId(1),
                role,
                log_start_offset: 40,
                log_end_offset: 100,
                log_bytes: 0,
                detail: None,
            }],
        };
        assert_eq!(retained(&partition(ReplicaRole::Leader, 90)), 40..90);
        assert_eq!(retained(&partition(ReplicaRole::Follower, 0)), 40..100);
    }
}
