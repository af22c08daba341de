//! A long poll that notifies consumers when partitions are added to a topic.

use std::sync::Arc;

use quorate_cluster_config::limits::FETCH_WAIT_MAX;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{ApiError, ErrorCode, PartitionCountRequest};
use tokio::time::Instant;

/// Returns the topic's partition count once it differs from the client's, or when the wait times out. Each waiting
/// request costs one lookup per metadata change.
pub async fn partition_count(
    joined: &Arc<JoinedNode>,
    request: PartitionCountRequest,
    deadline: Instant,
) -> Result<u32, ApiError> {
    let until = deadline.min(Instant::now() + request.max_wait.min(FETCH_WAIT_MAX));
    let mut applied = joined.metadata.applied_end();
    loop {
        applied.borrow_and_update();
        let state = joined.metadata.state();
        let topic = state.topic(request.topic).ok_or_else(|| {
            let id = request.topic;
            match state.was_deleted(id) {
                true => ApiError::new(ErrorCode::TopicDeleted, format!("the topic with id {id} was deleted")),
                false => ApiError::new(ErrorCode::UnknownTopic, format!("no topic has the id {id}")),
            }
        })?;
        let count = u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX);
        if count != request.known {
            return Ok(count);
        }
        match tokio::time::timeout_at(until, applied.changed()).await {
            Ok(Ok(())) => {}
            // The wait timed out, or the node is stopping.
            Ok(Err(_)) | Err(_) => return Ok(count),
        }
    }
}
