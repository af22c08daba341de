//! Deletes the records before an offset.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::PartitionId;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{ApiError, ErrorCode, TrimRequest, TrimResponse};
use tokio::time::Instant;

use crate::{
    access::{self, Access, PendingAudit},
    errors,
    locate::find_to_change,
};

/// The time for which a trim waits for the newest metadata.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);

/// The unprotected topics that a request may trim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trimmable {
    /// All of them.
    All,
    /// Those whose cleanup policy includes `delete`. Kafka's tools rely on this to spare the current values of
    /// compacted topics.
    WithRetention,
}

/// Deletes the records before an offset, and records that in the audit log.
pub async fn trim(
    joined: &Arc<JoinedNode>,
    access: &Access,
    request: TrimRequest,
    trimmable: Trimmable,
    deadline: Instant,
) -> Result<TrimResponse, ApiError> {
    let id = PartitionId { topic: request.topic, index: request.partition };
    let audit = PendingAudit::new(|outcome| access.audit_trim(&joined.metadata.state(), id, request.before, outcome));
    let trimmed = trim_partition(joined, id, request.before, trimmable, deadline).await;
    audit.finish(access::outcome(&trimmed));
    trimmed
}

async fn trim_partition(
    joined: &Arc<JoinedNode>,
    id: PartitionId,
    before: u64,
    trimmable: Trimmable,
    deadline: Instant,
) -> Result<TrimResponse, ApiError> {
    let replica = find_to_change(joined, id)?;
    replica.check_leader().map_err(|error| errors::of_proposal(id, &error))?;
    // The topic may have been protected through another node. But the metadata group may need a trim to get disk space.
    let half = deadline.saturating_duration_since(Instant::now()) / 2;
    let is_current = tokio::time::timeout(half, joined.refresh_metadata(REFRESH_TIMEOUT)).await.unwrap_or(false);
    if !is_current && !joined.knows_full_disk() {
        let message = "cannot check whether the topic is protected, because the metadata leader does not respond; see \
             `quorate cluster health`";
        return Err(ApiError::new(ErrorCode::NotReady, message));
    }
    let state = joined.metadata.state();
    if let Some(topic) = state.topic(id.topic) {
        let options = state.topic_options(id.topic);
        let checked = options.check_unprotected(&topic.name, "trim it");
        let checked = checked.and_then(|()| options.check_not_mirror(&topic.name, "trim it"));
        checked.map_err(|message| ApiError::new(ErrorCode::InvalidRequest, message))?;
    }
    if trimmable == Trimmable::WithRetention && !state.topic_options(id.topic).has_retention() {
        return Err(ApiError::new(
            ErrorCode::InvalidRequest,
            "the cleanup policy of the topic does not include delete",
        ));
    }
    let mut end = replica.high_watermark();
    if before > end {
        // A new leader learns the high watermark with a short delay.
        end = match tokio::time::timeout_at(deadline, replica.linearizable_end_offset()).await {
            Ok(Ok(end)) => end,
            Ok(Err(error)) => return Err(errors::of_proposal(id, &error)),
            Err(_) => return Err(errors::timeout("the trim")),
        };
    }
    if before > end {
        let message = format!(
            "partition {} ends at offset {end}, so records up to {before} cannot be deleted; specify {end} to delete \
             all records",
            id.index
        );
        return Err(ApiError::new(ErrorCode::OffsetOutOfRange, message));
    }
    match tokio::time::timeout_at(deadline, replica.trim(before)).await {
        Ok(Ok(log_start_offset)) => Ok(TrimResponse { log_start_offset }),
        Ok(Err(error)) => Err(errors::of_append(id, &error)),
        Err(_) => Err(errors::timeout("the trim")),
    }
}
