//! Recovery of partitions that have permanently lost a majority of their replicas.

use std::sync::Arc;

use quorate_cluster_config::{PartitionId, TopicId, limits};
use quorate_node_cluster::{
    JoinedNode,
    recovery::{self, Outlook},
};
use quorate_protocol::{ApiError, ErrorCode, MissingInfo, OutlookInfo, RecoverRequest, SurvivorInfo};
use tokio::time::Instant;

use super::execute;
use crate::access::Access;

/// Reports the surviving and the missing replicas of a topic's partitions.
pub async fn outlook(joined: &Arc<JoinedNode>, topic: TopicId) -> Result<Vec<OutlookInfo>, ApiError> {
    let outlooks = recovery::outlook(joined, topic).await;
    let outlooks = outlooks.map_err(|reason| ApiError::new(ErrorCode::Unavailable, reason))?;
    Ok(outlooks.into_iter().map(info).collect())
}

fn info(outlook: Outlook) -> OutlookInfo {
    let survivors = outlook.survivors.iter().map(|survey| SurvivorInfo {
        replica: survey.replica,
        node: survey.node,
        log_end_offset: survey.log_end_offset,
        high_watermark: survey.high_watermark,
        damaged: survey.damaged,
    });
    let missing = outlook.missing.iter().map(|placed| MissingInfo { replica: placed.replica, node: placed.node });
    OutlookInfo {
        partition: outlook.partition.index,
        has_majority: outlook.has_majority,
        survivors: survivors.collect(),
        missing: missing.collect(),
    }
}

/// Recovers a partition from one surviving replica. Returns the metadata index of the decision.
pub async fn recover(
    joined: &Arc<JoinedNode>,
    access: &Access,
    request: RecoverRequest,
    deadline: Instant,
) -> Result<u64, ApiError> {
    if let Some(index) = decided_at(joined, &request) {
        return Ok(index);
    }
    let decided = decide(joined, access, &request, deadline).await;
    if decided.as_ref().is_err_and(|error| !error.is_retryable()) {
        // An earlier attempt may have succeeded meanwhile, or this node may not have applied it yet.
        joined.refresh_metadata(limits::METADATA_WAIT_MAX).await;
    }
    decided.or_else(|error| decided_at(joined, &request).ok_or(error))
}

/// Returns the metadata index at which an earlier attempt of this request succeeded.
fn decided_at(joined: &JoinedNode, request: &RecoverRequest) -> Option<u64> {
    let partition = PartitionId { topic: request.topic, index: request.partition };
    let state = joined.metadata.state();
    let mut of_partition = state.recoveries().filter(|row| row.decided.partition == partition);
    of_partition
        .find(|row| row.decided.survivor == request.survivor && row.decided.log_end_offset == request.log_end_offset)
        .map(|row| row.index)
}

async fn decide(
    joined: &Arc<JoinedNode>,
    access: &Access,
    request: &RecoverRequest,
    deadline: Instant,
) -> Result<u64, ApiError> {
    let RecoverRequest { topic, partition: index, survivor, log_end_offset } = *request;
    let name = joined.metadata.state().topic(topic).map_or_else(|| topic.to_string(), |row| row.name.to_string());
    let command = recovery::recover(joined, PartitionId { topic, index }, survivor, log_end_offset).await;
    let command = command.map_err(|error| access.audit_failure("topic.recover", format!("topic:{name}"), error))?;
    Ok(execute(joined, access, command, deadline).await?.1)
}
