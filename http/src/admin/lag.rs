//! Consumer group lag, computed from the end offsets that nodes have reported: one request per group and none per
//! partition.

use std::collections::BTreeMap;

use futures::{StreamExt, stream};
use quorate::{Client, Error, GroupInfo, GroupSummary, Lag, PartitionId, PartitionInfo, ReplicaRole, TopicInfo};

/// The number of groups that are queried concurrently.
const GROUPS_ASKED_MAX: usize = 16;

/// The first and the end offset of each partition that the user may see.
type Ends = BTreeMap<PartitionId, (u64, u64)>;

/// Returns the lag of each group; `None` if the group has committed nothing or no longer exists.
pub(crate) async fn lags(client: &Client, groups: &[GroupSummary]) -> Result<Vec<Option<u64>>, Error> {
    if groups.iter().all(|group| group.committed_partition_count == 0) {
        return Ok(vec![None; groups.len()]);
    }
    let ends = ends(&client.topics().await?);
    let asked: Vec<_> = groups.iter().map(|group| client.group(&group.name)).collect();
    let asked = stream::iter(asked).buffered(GROUPS_ASKED_MAX);
    Ok(asked.map(|group| lag(&group.ok()?, &ends)).collect().await)
}

fn ends(topics: &[TopicInfo]) -> Ends {
    let partitions = topics.iter().flat_map(|topic| topic.partitions.iter().map(|partition| (topic.id, partition)));
    partitions
        .map(|(topic, info)| (PartitionId { topic, index: info.index }, (start(info), info.high_watermark)))
        .collect()
}

fn start(partition: &PartitionInfo) -> u64 {
    let leader = partition.replicas.iter().find(|replica| replica.role == ReplicaRole::Leader);
    leader.map_or(0, |leader| leader.log_start_offset)
}

/// The sum over all partitions whose end is known. Deleted records do not count.
fn lag(group: &GroupInfo, ends: &Ends) -> Option<u64> {
    let known = group.committed.iter().filter_map(|(id, committed)| {
        let (start, end) = ends.get(id)?;
        Some(Lag::records_after(committed.offset, *start..*end))
    });
    known.reduce(u64::saturating_add)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate::{CommittedOffset, GroupState, Name, TopicId};

    use super::*;

    #[test]
    fn unread_records_are_counted_where_the_end_is_known() {
        let id = |index| PartitionId { topic: TopicId(1), index };
        let ends = Ends::from([(id(0), (0, 10)), (id(1), (5, 10)), (id(2), (0, 10))]);
        let group = |offsets: &[(u32, u64)]| GroupInfo {
            name: Name::parse("billing").unwrap(),
            state: GroupState::Empty,
            epoch: 1,
            members: Vec::new(),
            committed: (offsets.iter())
                .map(|(index, offset)| (id(*index), CommittedOffset { offset: *offset, committed_at_ms: 0 }))
                .collect(),
        };
        assert_eq!(lag(&group(&[(0, 4), (1, 1)]), &ends), Some(6 + 5));
        assert_eq!(lag(&group(&[(0, 11)]), &ends), Some(0), "the end was reported before the commit");
        assert_eq!(lag(&group(&[(9, 1)]), &ends), None);
    }
}
