//! Consumer group lag, computed from the end offsets that nodes have reported: at most two requests per group, and none
//! per partition.

use futures::{StreamExt, stream};
use quorate::{Client, Error, GroupInfo, GroupSummary};
use quorate_views::RetainedOffsets;

/// The number of groups that are queried concurrently.
const GROUPS_ASKED_MAX: usize = 16;

/// Returns the lag of each group; `None` if the group has committed nothing or no longer exists.
pub(crate) async fn lags(client: &Client, groups: &[GroupSummary]) -> Result<Vec<Option<u64>>, Error> {
    if groups.iter().all(|group| group.committed_partition_count == 0) {
        return Ok(vec![None; groups.len()]);
    }
    let retained = &RetainedOffsets::of(&client.topics().await?);
    let asked = groups.iter().map(|group| async move {
        let group = client.group(&group.name).await.ok()?;
        lag(&group, &retained.readable_by(client, &group).await)
    });
    let asked: Vec<_> = asked.collect();
    Ok(stream::iter(asked).buffered(GROUPS_ASKED_MAX).collect().await)
}

/// The sum over all partitions that the user may see.
fn lag(group: &GroupInfo, retained: &RetainedOffsets) -> Option<u64> {
    retained.lags(group).map(|(_, records)| records).reduce(u64::saturating_add)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate::{CommittedOffset, GroupState, Name, PartitionId, TopicId};

    use super::*;

    #[test]
    fn unread_records_are_counted_where_the_end_is_known() {
        let id = |index| PartitionId { topic: TopicId(1), index };
        let ends = RetainedOffsets::from_iter([(id(0), 0..10), (id(1), 5..10), (id(2), 0..10)]);
        let group = |offsets: &[(u32, u64)]| GroupInfo {
            name: Name::parse("billing").unwrap(),
            state: GroupState::Empty,
            epoch: 1,
            members: Vec::new(),
            committed: (offsets.iter())
                .map(|(index, offset)| (id(*index), CommittedOffset { offset: *offset, committed_at_ms: 0 }))
                .collect(),
        };
        assert_eq!(
            lag(&group(&[(0, 4), (1, 1)]), &ends),
            Some(6 + 5 + 10),
            "all records count where nothing is committed"
        );
        assert_eq!(lag(&group(&[(0, 11), (1, 10), (2, 10)]), &ends), Some(0), "the end was reported before the commit");
        assert_eq!(lag(&group(&[(0, 1)]), &RetainedOffsets::default()), None);
    }
}
