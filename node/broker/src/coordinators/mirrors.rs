//! The requests of mirrors that coordinators serve: their progress, and the offsets of groups.

use std::sync::Arc;

use futures::future::join_all;
use quorate_cluster_config::{PartitionId, PartitionIndex, TopicName};
use quorate_metadata::TopicRow;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{
    ApiError, ErrorCode, coordinator_of,
    mirror::{CopyOffsetsRequest, ProgressRequest, ProgressResponse, TargetOffset, coordinator_of_mirror},
};
use tokio::time::Instant;

use super::{Coordinators, topics::KnownTopics};
use crate::{errors, system_topic::MAJORITY_TIMEOUT};

impl Coordinators {
    /// Stores a copier's reports, and returns the progress of all partitions of the mirror.
    pub async fn mirror_progress(
        &self,
        joined: &Arc<JoinedNode>,
        request: ProgressRequest,
        deadline: Instant,
    ) -> Result<ProgressResponse, ApiError> {
        let ProgressRequest { coordinator, topic, mut reports } = request;
        check_coordinator(joined, coordinator, coordinator_of_mirror(topic))?;
        let state = joined.metadata.state();
        let Some(count) = state.topic(topic).map(|topic| topic.config.partitions) else {
            let code = if state.was_deleted(topic) { ErrorCode::TopicDeleted } else { ErrorCode::NotReady };
            return Err(ApiError::new(code, format!("no topic has the id {topic}")));
        };
        reports.retain(|(index, _)| *index < count && state.topic_options(topic).is_mirror());
        reports.truncate(count as usize);
        let merge = move |state: &mut quorate_coordinator::CoordinatorState, now_ms, _| {
            for (index, report) in reports {
                state.report_mirror(PartitionId { topic, index }, report, now_ms);
            }
            ProgressResponse { now_ms, partitions: state.mirror_progress(topic, count) }
        };
        self.call(joined, coordinator, deadline, merge).await
    }

    /// Copies the offsets of a group.
    pub async fn copy_offsets(
        &self,
        joined: &Arc<JoinedNode>,
        request: CopyOffsetsRequest,
        deadline: Instant,
    ) -> Result<Vec<TargetOffset>, ApiError> {
        let CopyOffsetsRequest { coordinator, group, offsets } = request;
        check_coordinator(joined, coordinator, coordinator_of(&group))?;
        let node = joined.clone();
        let copied = self.call(joined, coordinator, deadline, move |state, now_ms, _| {
            state.copy_offsets(&group, offsets, &KnownTopics::of(&node), now_ms)
        });
        Ok(copied.await??)
    }

    /// Returns the progress of the mirrors whose coordinators this node leads. An overloaded coordinator is skipped.
    pub async fn led_mirrors(&self, joined: &Arc<JoinedNode>) -> Vec<(TopicName, ProgressResponse)> {
        let metadata = joined.metadata.state();
        let Some(coordinators) = metadata.topic_named(&TopicName::consumer_groups()) else { return Vec::new() };
        let query = |coordinator: PartitionId| {
            let is_here = |topic: &&TopicRow| coordinator_of_mirror(topic.id) == coordinator.index;
            let mirrors = metadata.topics_with(|options| options.is_mirror()).filter(is_here);
            let mirrors: Vec<_> =
                mirrors.map(|topic| (topic.name.clone(), topic.id, topic.config.partitions)).collect();
            (!mirrors.is_empty()).then(|| {
                self.call(joined, coordinator, Instant::now() + 2 * MAJORITY_TIMEOUT, move |state, now_ms, _| {
                    let progress =
                        |topic, count| ProgressResponse { now_ms, partitions: state.mirror_progress(topic, count) };
                    mirrors.into_iter().map(|(name, topic, count)| (name, progress(topic, count))).collect::<Vec<_>>()
                })
            })
        };
        let responses: Vec<_> = coordinators.partition_ids().filter_map(query).collect();
        join_all(responses).await.into_iter().flatten().flatten().collect()
    }
}

fn check_coordinator(joined: &JoinedNode, coordinator: PartitionId, index: PartitionIndex) -> Result<(), ApiError> {
    let state = joined.metadata.state();
    state.mirrors().map_err(|not_yet| errors::below_level(&not_yet))?;
    match state.topic_named(&TopicName::consumer_groups()) {
        Some(topic) if coordinator == (PartitionId { topic: topic.id, index }) => Ok(()),
        Some(_) => Err(ApiError::new(ErrorCode::InvalidRequest, format!("{coordinator} is not the coordinator"))),
        None => Err(ApiError::new(ErrorCode::NotReady, "the consumer groups topic is not in this node's metadata yet")),
    }
}
