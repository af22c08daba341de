//! Appends to system topics: consumer groups and the audit log.
//!
//! These batches have no producer, and do not count against the quotas and memory budgets of clients.

use std::time::Duration;

use bytes::Bytes;
use quorate_cluster_config::{PartitionId, limits::BATCH_BYTES_MAX};
use quorate_protocol::{ApiError, ErrorCode};
use quorate_raft::{AppendKind, PartitionReplica};
use quorate_record::{BatchBuilder, BatchHeader, ProducerStamp};
use tokio::time::timeout;

use crate::errors;

/// The timeout for an operation on a system topic that needs a majority of its replicas.
pub(crate) const MAJORITY_TIMEOUT: Duration = Duration::from_secs(5);

/// Appends a batch as the leader, and waits until a majority has it on stable storage. Returns its size in bytes.
///
/// With `expected_end_offset`, the append fails with [`ErrorCode::EndOffsetMismatch`] unless the partition ends there.
pub(crate) async fn append(
    replica: &PartitionReplica,
    id: PartitionId,
    records: BatchBuilder,
    expected_end_offset: Option<u64>,
) -> Result<usize, ApiError> {
    let (batch, header) = encode(records).map_err(|reason| {
        ApiError::new(
            ErrorCode::InvalidRequest,
            format!("cannot encode the records for system partition {id}: {reason}"),
        )
    })?;
    let size = batch.len();
    let append =
        async { replica.append(AppendKind::Native { expected_end_offset }, batch, &header, ()).await.finish().await };
    let appended =
        timeout(MAJORITY_TIMEOUT, append).await.map_err(|_| errors::timeout("the write to a system topic"))?;
    appended.map(|_| size).map_err(|error| errors::of_append(id, &error))
}

fn encode(records: BatchBuilder) -> Result<(Bytes, BatchHeader), String> {
    let batch = records.build(ProducerStamp::NONE).map_err(|error| error.to_string())?;
    if batch.len() > BATCH_BYTES_MAX {
        return Err(format!("they exceed {BATCH_BYTES_MAX} bytes"));
    }
    let header = BatchHeader::parse(&batch).map_err(|error| error.to_string())?;
    Ok((batch, header))
}
