//! Tells consumers when a topic has more partitions.

use std::sync::Arc;

use quorate_cluster_config::limits::FETCH_WAIT_MAX;
use quorate_node_cluster::Member;
use quorate_protocol::{ApiError, ErrorCode, PartitionCountRequest};
use tokio::time::Instant;

/// Answers once the topic has another number of partitions than the client knows, or when the time is up. Each waiting request
/// costs a look at the metadata whenever they change.
pub async fn partition_count(
    member: &Arc<Member>,
    request: PartitionCountRequest,
    deadline: Instant,
) -> Result<u32, ApiError> {
    let until = deadline.min(Instant::now() + request.max_wait.min(FETCH_WAIT_MAX));
    let mut applied = member.metadata.applied_end();
    loop {
        applied.borrow_and_update();
        let state = member.metadata.state();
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
            // The time is up, or the node stops.
            Ok(Err(_)) | Err(_) => return Ok(count),
        }
    }
}
