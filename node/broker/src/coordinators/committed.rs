//! The committed offsets of all groups coordinated by this node. The metrics use them, also for groups without members.

use std::sync::Arc;

use futures::future::join_all;
use quorate_cluster_config::{PartitionId, TopicName};
use quorate_node_cluster::JoinedNode;
use tokio::time::Instant;

use super::{Coordinators, GroupOffset};
use crate::system_topic::MAJORITY_TIMEOUT;

/// The committed offsets of many groups.
#[derive(Debug, Default)]
pub struct Committed {
    /// The group, partition and offset of each commit.
    pub offsets: Vec<GroupOffset>,
    /// The number of offsets omitted because of the limit.
    pub left_out: usize,
}

impl Coordinators {
    /// Returns at most `most` offsets from the coordinators that this node leads. An overloaded coordinator is skipped.
    pub async fn committed(&self, joined: &Arc<JoinedNode>, most: usize) -> Committed {
        let state = joined.metadata.state();
        let Some(topic) = state.topic_named(&TopicName::consumer_groups()) else { return Committed::default() };
        let query = |(index, _)| {
            let coordinator = PartitionId { topic: topic.id, index };
            self.call(joined, coordinator, Instant::now() + 2 * MAJORITY_TIMEOUT, |state, _, _| {
                state.committed_offsets().collect::<Vec<_>>()
            })
        };
        let responses: Vec<_> = (0..).zip(&topic.partitions).map(query).collect();
        let mut offsets: Vec<GroupOffset> = join_all(responses).await.into_iter().flatten().flatten().collect();
        let left_out = offsets.len().saturating_sub(most);
        offsets.truncate(most);
        Committed { offsets, left_out }
    }
}
