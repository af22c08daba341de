//! Detects a client that keeps sending to this node although it was told the leader of the partition.
//!
//! If a leader changes from A to B and back before librdkafka has moved the partition between its threads, the
//! partition ends up at B while the client knows A as its leader. It then mistakes B for a preferred replica, and stays
//! there until the leader changes again. B causes that change by naming itself as the leader in one Metadata response.

use std::{collections::HashMap, time::Duration};

use quorate_cluster_config::PartitionId;
use tokio::time::Instant;

/// The time that a client gets to move to a leader.
const GRACE: Duration = Duration::from_secs(2);
/// A partition is forgotten after this time without a rejection.
const IDLE_MAX: Duration = Duration::from_secs(10);
/// Further partitions are tracked once others are released or forgotten.
const PARTITIONS_MAX: usize = 256;

/// The partitions for which a connection has recently received `NOT_LEADER_OR_FOLLOWER`.
#[derive(Default)]
pub(crate) struct Misdirected(HashMap<PartitionId, Rejected>);

struct Rejected {
    last: Instant,
    /// The leader epoch that the client was told, and when it was first told.
    told: Option<(u64, Instant)>,
}

impl Misdirected {
    pub(crate) fn record(&mut self, partitions: impl IntoIterator<Item = PartitionId>, now: Instant) {
        self.0.retain(|_, rejected| now < rejected.last + IDLE_MAX);
        for id in partitions {
            if self.0.len() < PARTITIONS_MAX || self.0.contains_key(&id) {
                self.0.entry(id).or_insert(Rejected { last: now, told: None }).last = now;
            }
        }
    }

    /// Call this before telling the client the leader of `epoch`. Returns true, once, if it has ignored that leader.
    pub(crate) fn take_if_stuck(&mut self, id: PartitionId, epoch: u64, now: Instant) -> bool {
        let Some(rejected) = self.0.get_mut(&id).filter(|rejected| now < rejected.last + IDLE_MAX) else {
            return false;
        };
        let since = rejected.told.filter(|(told, _)| *told == epoch).map_or(now, |(_, since)| since);
        rejected.told = Some((epoch, since));
        let is_stuck = rejected.last >= since + GRACE;
        if is_stuck {
            self.0.remove(&id);
        }
        is_stuck
    }
}

#[cfg(test)]
mod tests {
    use quorate_cluster_config::TopicId;

    use super::*;

    fn id(index: u32) -> PartitionId {
        PartitionId { topic: TopicId(1), index }
    }

    #[test]
    fn only_a_client_that_ignores_the_same_leader_is_stuck() {
        let mut misdirected = Misdirected::default();
        let start = Instant::now();
        misdirected.record((0..4).map(id), start);
        assert!(!(0..4).any(|index| misdirected.take_if_stuck(id(index), 1, start)));
        let now = start + GRACE;
        misdirected.record((1..4).map(id), now);
        assert!(!misdirected.take_if_stuck(id(0), 1, now), "it has moved");
        assert!(!misdirected.take_if_stuck(id(1), 2, now), "the leader has changed");
        assert!(misdirected.take_if_stuck(id(2), 1, now));
        assert!(!misdirected.take_if_stuck(id(2), 1, now), "it was released");
        assert!(!misdirected.take_if_stuck(id(3), 1, now + IDLE_MAX), "it has moved late");
    }

    #[test]
    fn idle_partitions_make_room_for_others() {
        let mut misdirected = Misdirected::default();
        let start = Instant::now();
        misdirected.record((0..1_000).map(id), start);
        assert_eq!(misdirected.0.len(), PARTITIONS_MAX);
        misdirected.record([id(999)], start + IDLE_MAX);
        assert_eq!(misdirected.0.into_keys().collect::<Vec<_>>(), [id(999)]);
    }
}
