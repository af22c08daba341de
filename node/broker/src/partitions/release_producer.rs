//! Removal of the state of producers that have finished writing to a partition.

use std::sync::Arc;

use quorate_cluster_config::PartitionId;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{ApiError, ReleaseRequest};
use tokio::time::Instant;

use crate::{errors, locate::find_to_change};

/// Removes a producer's state from a partition that this node leads.
pub async fn release(joined: &Arc<JoinedNode>, request: ReleaseRequest, deadline: Instant) -> Result<(), ApiError> {
    let ReleaseRequest { topic, partition, producer, producer_epoch, next_sequence } = request;
    let id = PartitionId { topic, index: partition };
    let replica = find_to_change(joined, id)?;
    replica.check_leader().map_err(|error| errors::of_proposal(id, &error))?;
    // Ids are allocated sequentially from 0, so the cast cannot overflow.
    let released = replica.release_producer(producer.0 as i64, producer_epoch, next_sequence);
    match tokio::time::timeout_at(deadline, released).await {
        Ok(released) => released.map_err(|error| errors::of_append(id, &error)),
        Err(_) => Err(errors::timeout("the release of the producer")),
    }
}
