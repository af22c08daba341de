//! The errors of requests that need the key index of a partition.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::PartitionId;
use quorate_node_cluster::{JoinedNode, peers::KeyPlacement};
use quorate_protocol::{ApiError, ErrorCode};
use quorate_raft::PartitionReplica;

/// The time for which a node looks for newer metadata before it reports that a topic has no index.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);

/// The bytes of a key that a response or a message shows.
pub(crate) const SHOWN_KEY_BYTES_MAX: usize = 256;

/// Fails if a key of an indexed topic may have records outside its partition.
pub(crate) async fn reject_misplaced(joined: &JoinedNode, id: PartitionId, partitions: u32) -> Result<(), ApiError> {
    match if partitions > 1 { joined.key_placement(id.topic).await } else { KeyPlacement::Correct } {
        KeyPlacement::Correct => Ok(()),
        KeyPlacement::Indexing => Err(ApiError::new(ErrorCode::NotReady, "the key index is being built; try again")),
        KeyPlacement::Misplaced { partition: PartitionId { index, .. }, offset } => {
            let message = format!(
                "the key index is unusable, because the key at offset {offset} of partition {index} belongs to another \
                 partition; copy the records to a new topic with the default partitioner, in the order of their \
                 timestamps"
            );
            Err(ApiError::new(ErrorCode::InvalidRequest, message))
        }
    }
}

/// Returns the error for a request that has timed out without an effect. It says `otherwise` unless the index is the
/// cause.
pub(crate) async fn too_slow(
    replica: &PartitionReplica,
    id: PartitionId,
    partitions: Option<u32>,
    otherwise: &str,
) -> ApiError {
    let status = async { replica.key_index_status(partitions?).await.ok() };
    let status = tokio::time::timeout(Duration::ZERO, status).await.ok().flatten();
    let start = replica.log_start_offset();
    let end = replica.high_watermark();
    let done = status.map(|status| status.indexed_to.saturating_sub(start) * 100 / end.saturating_sub(start).max(1));
    let cause = match done.filter(|percent| *percent < 99 && end > start) {
        Some(percent) => format!("its key index is being built, and is {percent}% complete; try again"),
        None => otherwise.to_owned(),
    };
    ApiError::new(ErrorCode::NotReady, format!("partition {}: {cause}", id.index))
}

/// Returns the partition count of a topic that must have a key index.
pub(crate) async fn require_index(joined: &Arc<JoinedNode>, id: PartitionId) -> Result<u32, ApiError> {
    // The option may have been set through another node just now.
    if joined.indexed_partitions(id).is_none() {
        joined.refresh_metadata(REFRESH_TIMEOUT).await;
    }
    joined.indexed_partitions(id).ok_or_else(|| {
        let state = joined.metadata.state();
        let name = state.topic(id.topic).map_or_else(|| id.topic.to_string(), |topic| topic.name.to_string());
        let message = format!("topic {name} has no key index; add one with `quorate topic alter {name} --index-keys`");
        ApiError::new(ErrorCode::InvalidRequest, message)
    })
}
