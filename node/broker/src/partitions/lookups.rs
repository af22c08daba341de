//! Offset lookups on the leader of a partition: by position, by time, by record timestamp and by leader epoch.
//! Also its open transactions and its producers.

use std::sync::Arc;

use quorate_cluster_config::PartitionId;
use quorate_log_engine::{Frame, RecordTime, TimedRecord};
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{
    ARRIVAL_TIMES_MAX, ApiError, ArrivalRequest, ArrivalTimesRequest, ErrorCode, OffsetQuery, OffsetsRequest,
    OffsetsResponse, OpenTransaction, PartitionTransactions, ProducerEpoch, Tiers, TimestampRequest,
};
use quorate_raft::LookupError;
use tokio::time::{Instant, timeout_at};

use crate::{
    errors,
    locate::{confirmed_end, find},
};

pub use quorate_raft::{EpochEnd, ProducerStatus};

/// The size of each read of a lookup that crosses a gap.
const GAP_READ_BYTES: usize = 64 << 10;
/// The largest read of a lookup of arrival times, and the bytes after which it responds.
const ARRIVAL_READ_BYTES: usize = 256 << 10;
const ARRIVAL_LOOKUP_BYTES: usize = 8 << 20;

/// Finds a record by its timestamp.
pub async fn record_at(
    joined: &JoinedNode,
    id: PartitionId,
    wanted: RecordTime,
    deadline: Instant,
) -> Result<Option<TimedRecord>, ApiError> {
    let replica = find(joined, id)?;
    with_deadline(id, replica.record_at(wanted), deadline).await
}

/// Finds the end offset of a leader epoch.
pub async fn end_of_epoch(
    joined: &JoinedNode,
    id: PartitionId,
    epoch: u64,
    deadline: Instant,
) -> Result<EpochEnd, ApiError> {
    let replica = find(joined, id)?;
    with_deadline(id, replica.end_of_epoch(epoch), deadline).await
}

async fn with_deadline<T>(
    id: PartitionId,
    lookup: impl Future<Output = Result<T, LookupError>>,
    deadline: Instant,
) -> Result<T, ApiError> {
    let late =
        |_| ApiError::new(ErrorCode::Timeout, "the lookup timed out; the next attempt resumes where this one stopped");
    let found = timeout_at(deadline, lookup).await.map_err(late)?;
    found.map_err(|error| errors::of_lookup(id, &error))
}

/// Looks up the first offset, the end offset or the offset at a time.
pub async fn offsets(
    joined: &Arc<JoinedNode>,
    request: OffsetsRequest,
    deadline: Instant,
) -> Result<OffsetsResponse, ApiError> {
    let id = PartitionId { topic: request.topic, index: request.partition };
    let replica = find(joined, id)?;
    replica.check_leader().map_err(|error| errors::of_proposal(id, &error))?;
    let offset = match request.query {
        OffsetQuery::First => replica.log_start_offset(),
        OffsetQuery::AtTime { ms } => tokio::time::timeout_at(deadline, replica.offset_at_time(ms))
            .await
            .map_err(|_| ApiError::new(ErrorCode::Unavailable, "a majority of the replicas did not respond in time"))?
            .map_err(|error| errors::of_lookup(id, &error))?,
        OffsetQuery::Last => confirmed_end(&replica, id, deadline).await?,
    };
    Ok(OffsetsResponse { offset })
}

/// Looks up the first retained offset on the leader's disk, and the last one that is tiered.
pub fn tiers(joined: &JoinedNode, id: PartitionId) -> Result<(u64, Option<u64>), ApiError> {
    let replica = find(joined, id)?;
    replica.check_leader().map_err(|error| errors::of_proposal(id, &error))?;
    Ok(replica.tiers())
}

/// Looks up the offset of the first record with a timestamp at or after a time, or else the end offset.
pub async fn offset_at_timestamp(
    joined: &Arc<JoinedNode>,
    TimestampRequest { topic, partition, ms }: TimestampRequest,
    deadline: Instant,
) -> Result<OffsetsResponse, ApiError> {
    // Read first: a later end could lie beyond a matching record that is appended during the lookup.
    let end = offsets(joined, OffsetsRequest { topic, partition, query: OffsetQuery::Last }, deadline).await?;
    let found = record_at(joined, PartitionId { topic, index: partition }, RecordTime::From(ms), deadline).await?;
    Ok(found.map_or(end, |record| OffsetsResponse { offset: record.offset }))
}

/// Looks up the time at which the leader received the first record from an offset on. Returns `None` if there is none.
pub async fn arrival_time(
    joined: &JoinedNode,
    ArrivalRequest { topic, partition, offset }: ArrivalRequest,
    deadline: Instant,
) -> Result<Option<i64>, ApiError> {
    let id = PartitionId { topic, index: partition };
    let replica = find(joined, id)?;
    replica.check_leader().map_err(|error| errors::of_proposal(id, &error))?;
    let read = async {
        let first = offset.max(replica.log_start_offset());
        // A marker or an aborted batch may be much older than the next record.
        let mut fetched = replica.read_committed(first, 1).await?;
        while let Some(gap) = fetched.compacted.filter(|_| fetched.frames.is_empty()) {
            tokio::task::consume_budget().await;
            fetched = replica.read_committed(gap.end, GAP_READ_BYTES).await?;
        }
        Ok(if fetched.frames.is_empty() { replica.read(first, 1).await? } else { fetched.frames })
    };
    Ok(with_deadline(id, read, deadline).await?.first().map(|frame| frame.leader_time_ms))
}

/// Looks up the arrival times of the first records of the request: as many as a bounded amount of reading finds.
pub async fn arrival_times(
    joined: &JoinedNode,
    ArrivalTimesRequest { partition: id, offsets, .. }: ArrivalTimesRequest,
    deadline: Instant,
) -> Result<Vec<Option<i64>>, ApiError> {
    if offsets.len() > ARRIVAL_TIMES_MAX || !offsets.is_sorted() {
        let message = format!("a request must have at most {ARRIVAL_TIMES_MAX} offsets, in ascending order");
        return Err(ApiError::new(ErrorCode::InvalidRequest, message));
    }
    let replica = find(joined, id)?;
    replica.check_leader().map_err(|error| errors::of_proposal(id, &error))?;
    // A new leader may not know yet that a record is committed.
    if offsets.last() >= Some(&replica.high_watermark()) {
        confirmed_end(&replica, id, deadline).await?;
    }
    let read = async {
        let mut times = Vec::new();
        let mut read_bytes = 1;
        let mut total_bytes = 0;
        while let Some(&offset) = offsets.get(times.len()).filter(|_| total_bytes < ARRIVAL_LOOKUP_BYTES) {
            if !(replica.log_start_offset()..replica.high_watermark()).contains(&offset) {
                times.push(None);
                continue;
            }
            let frames = replica.read(offset, read_bytes).await?;
            let found = arrivals_in(&frames, &offsets[times.len()..]);
            total_bytes += frames.iter().map(|frame| frame.payload.len()).sum::<usize>().max(GAP_READ_BYTES);
            times.extend(if found.is_empty() { vec![None] } else { found });
            // Reading ahead pays only if the next record is near, which those of one key rarely are.
            let end = frames.last().map_or(offset, |last| last.next_offset);
            let is_near = offsets.get(times.len()).is_some_and(|next| *next <= end.saturating_add(end - offset));
            read_bytes = if is_near { ARRIVAL_READ_BYTES } else { 1 };
        }
        Ok(times)
    };
    with_deadline(id, read, deadline).await
}

/// Returns the arrival times of the offsets that lie before the end of the batches.
fn arrivals_in(batches: &[Frame], offsets: &[u64]) -> Vec<Option<i64>> {
    let arrival = |offset: &u64| {
        let batch = batches.get(batches.partition_point(|batch| batch.next_offset <= *offset))?;
        let is_inside = batch.kind != quorate_log_engine::FrameKind::Skip
            && batch.stamp.is_some_and(|stamp| stamp.base_offset <= *offset);
        Some((is_inside && batch.leader_time_ms != 0).then_some(batch.leader_time_ms))
    };
    offsets.iter().map_while(arrival).collect()
}

/// Looks up the last stable offset and the open transactions. They cover all appends and commits acknowledged before.
pub async fn transactions(
    joined: &JoinedNode,
    id: PartitionId,
    deadline: Instant,
) -> Result<PartitionTransactions, ApiError> {
    let replica = find(joined, id)?;
    confirmed_end(&replica, id, deadline).await?;
    // Read in this order, so that the last stable offset is not beyond the end.
    let last_stable_offset = replica.stable_end();
    let open = replica.open_transactions();
    Ok(PartitionTransactions {
        last_stable_offset,
        end_offset: replica.high_watermark(),
        open: open.iter().map(describe).collect(),
    })
}

/// Lists the transactions whose outcome a recovery from this node's replica would lack. It needs no leader.
pub fn replica_transactions(joined: &JoinedNode, id: PartitionId) -> Result<Vec<OpenTransaction>, ApiError> {
    Ok(find(joined, id)?.unmarked_transactions().iter().map(describe).collect())
}

fn describe(open: &quorate_raft::OpenTransaction) -> OpenTransaction {
    let producer = ProducerEpoch { id: open.producer_id, epoch: open.epoch };
    OpenTransaction { producer, first_offset: open.first_offset, started_at_ms: open.started_at_ms }
}

/// Returns the part of a partition that has left the leader's disk.
pub async fn archived_part(joined: &JoinedNode, id: PartitionId, deadline: Instant) -> Result<Tiers, ApiError> {
    let replica = find(joined, id)?;
    confirmed_end(&replica, id, deadline).await?;
    let bytes = timeout_at(deadline, replica.released_bytes()).await.ok().and_then(Result::ok);
    let (first_local, _) = replica.tiers();
    Ok(Tiers::new(first_local, bytes))
}

/// Lists the producers that a partition knows.
pub async fn producers(
    joined: &JoinedNode,
    id: PartitionId,
    deadline: Instant,
) -> Result<Vec<ProducerStatus>, ApiError> {
    let replica = find(joined, id)?;
    confirmed_end(&replica, id, deadline).await?;
    Ok(replica.producers())
}
