//! How far all groups have read whose coordinators lead on this node. For the metrics, which also count groups without members.

use std::sync::Arc;

use futures::future::join_all;
use quorate_cluster_config::{PartitionId, TopicName};
use quorate_node_cluster::Member;
use tokio::sync::oneshot;

use super::{Coordinators, GroupOffset, Job};
use crate::locate::find;

/// The committed offsets of many groups.
#[derive(Debug, Default)]
pub struct Committed {
    pub offsets: Vec<GroupOffset>,
    /// How many more there are.
    pub left_out: usize,
}

impl Coordinators {
    /// Asks all coordinators that lead here; returns at most so many offsets. A coordinator that has too much to do is left out.
    pub async fn committed(&self, member: &Arc<Member>, most: usize) -> Committed {
        let state = member.metadata.state();
        let Some(topic) = state.topic_named(&TopicName::consumer_groups()) else { return Committed::default() };
        let ask = |(index, _)| {
            let coordinator = PartitionId { topic: topic.id, index };
            find(member, coordinator).ok()?.check_leader().ok()?;
            let (answer, answered) = oneshot::channel();
            self.enqueue(member, coordinator, Job::Offsets(answer)).ok()?;
            Some(answered)
        };
        let asked: Vec<_> = (0..).zip(&topic.partitions).filter_map(ask).collect();
        let mut offsets: Vec<GroupOffset> = join_all(asked).await.into_iter().flatten().flatten().collect();
        let left_out = offsets.len().saturating_sub(most);
        offsets.truncate(most);
        Committed { offsets, left_out }
    }
}
