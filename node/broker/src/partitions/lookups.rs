//! What Kafka's clients ask of the leader of a partition: records by their own timestamps, and the ends of leader epochs.

use quorate_cluster_config::PartitionId;
use quorate_log_engine::{RecordTime, TimedRecord};
use quorate_protocol::{ApiError, ErrorCode};
use quorate_raft::{EpochEnd, LookupError};
use tokio::time::{Instant, timeout_at};

use super::errors;
use crate::cluster::{Member, replicas::serving::find};

/// Looks for a record by its own timestamp.
pub(crate) async fn record_at(
    member: &Member,
    id: PartitionId,
    wanted: RecordTime,
    deadline: Instant,
) -> Result<Option<TimedRecord>, ApiError> {
    let replica = find(member, id)?;
    in_time(id, replica.record_at(wanted), deadline).await
}

/// Finds out where the records of a leader epoch end.
pub(crate) async fn end_of_epoch(
    member: &Member,
    id: PartitionId,
    epoch: u64,
    deadline: Instant,
) -> Result<EpochEnd, ApiError> {
    let replica = find(member, id)?;
    in_time(id, replica.end_of_epoch(epoch), deadline).await
}

async fn in_time<T>(
    id: PartitionId,
    lookup: impl Future<Output = Result<T, LookupError>>,
    deadline: Instant,
) -> Result<T, ApiError> {
    let late = |_| ApiError::new(ErrorCode::Timeout, "the lookup took too long; the next one goes on where it was");
    let found = timeout_at(deadline, lookup).await.map_err(late)?;
    found.map_err(|error| errors::of_lookup(id, &error))
}
