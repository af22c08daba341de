//! The appends of a copier to a mirror, and the position from which it continues.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use quorate_cluster_config::{PartitionId, limits};
use quorate_node_cluster::{JoinedNode, budget::ClientBudget};
use quorate_protocol::{
    ApiError, ErrorCode,
    mirror::{APPENDED_OFFSETS_MAX, MirrorPosition, MirroredAppend, RecordDigest},
};
use quorate_raft::{AppendError, BatchKeys, LookupError, MirroredEntries, Outcome, PartitionReplica};
use quorate_record::{
    BatchHeader,
    mirror::{BATCH_COUNT_MAX, SourceBatch, record_digest, validate_mirrored},
    split_batches,
};
use tokio::time::{Instant, timeout_at};

use super::{
    AppendRejection, BATCH_LIMITS, CLAIM_MAX, InFlight, RESPONSE_WAIT_MAX, TURN_WAIT_MAX, WriteAudit, check_leads,
    find_leader, overloaded, reserve,
};
use crate::{
    access,
    counters::COUNTERS,
    errors,
    locate::{confirmed_end, find},
    partitions::validation::{Records, TopicRules},
    session::ClientSession,
};

fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, message.into())
}

/// Appends to a mirror, and deletes the records that its source has deleted. Returns the log start offset.
pub async fn append(session: &ClientSession, request: MirroredAppend) -> Result<u64, ApiError> {
    let joined = session.joined()?;
    let mut audit = WriteAudit::new(&session.access, request.partition.topic, || joined.metadata.state()).begin();
    let deadline = Instant::now() + request.timeout.min(RESPONSE_WAIT_MAX);
    let appended = timeout_at(deadline, copy(joined, session, request)).await;
    let appended = appended.unwrap_or_else(|_| Err(errors::timeout("the append")));
    audit.outcome = access::outcome(&appended);
    appended
}

async fn copy(joined: &Arc<JoinedNode>, session: &ClientSession, request: MirroredAppend) -> Result<u64, ApiError> {
    let MirroredAppend { partition, offsets, batches, source_epoch, log_start_offset, .. } = request;
    let arrived = Instant::now();
    let replica = find_leader(joined, partition)?;
    let state = joined.metadata.state();
    let supported = state.mirrors().map_err(|not_yet| errors::below_level(&not_yet))?;
    let is_mirror = state.topic_options(partition.topic).is_mirror();
    #[cfg(feature = "planted-bugs")]
    let is_mirror = is_mirror || quorate_planted_bugs::PlantedBug::MirrorNotFenced.is_planted();
    if !is_mirror {
        return Err(invalid("the topic is not a mirror; it may have been promoted"));
    }
    let count = offsets.end.checked_sub(offsets.start).filter(|_| log_start_offset <= offsets.end);
    if count.is_none_or(|count| count > APPENDED_OFFSETS_MAX) || offsets.end > i64::MAX as u64 / 2 {
        let message = format!("offsets {} to {} cannot be copied: the gap is too long", offsets.start, offsets.end);
        return Err(invalid(message));
    }
    let size = batches.len();
    // Before anything is deleted.
    let batches = split_in_order(batches, offsets.start.max(log_start_offset)..offsets.end)?;
    let mut entries = MirroredEntries::new(offsets.start, supported);
    let deletes_to = log_start_offset.min(offsets.start);
    let deletes = deletes_to > replica.log_start_offset();
    // A trim is not conditional on the end offset, and must never reach the records of a producer.
    let (mirrored, end_offset) = replica.mirrored();
    if deletes && deletes_to > mirrored.end_offset {
        return Err(errors::of_append(partition, &AppendError::Refused(Outcome::EndOffsetMismatch { end_offset })));
    }
    let may_delete = deletes && follows_source(joined, session, partition).await?;
    if log_start_offset > offsets.start {
        if deletes && !may_delete {
            return Err(invalid(format!(
                "the source has deleted offsets {} to {} before they were copied, and this topic has its own \
                 retention or is protected; to delete its earlier records and continue, reset those options, or else \
                 promote it with --force",
                offsets.start,
                log_start_offset - 1
            )));
        }
        entries.restart_at(log_start_offset);
    }
    // Before the check of the disk space, which this may free.
    if may_delete {
        replica.trim(deletes_to).await.map_err(|error| errors::of_append(partition, &error))?;
    }
    if offsets.is_empty() {
        return Ok(replica.log_start_offset());
    }
    let memory = reserve(joined, session, partition, size, None)?;
    let mut place = session.queue_append(partition, size);
    timeout_at(arrived + TURN_WAIT_MAX, place.admitted()).await.map_err(|_| overloaded(partition))?;
    check_leads(&replica, partition)?;
    let placement = TopicRules::of(&state, partition.topic).indexed_partitions.map(|count| (partition.index, count));
    for (batch, header) in batches {
        let records = Records { batch: batch.clone(), header, requires_keys: false, placement };
        check_records(&records, &session.validation_budget()).await?;
        entries.push(batch, &header);
    }
    entries.skip_to(offsets.end, source_epoch);
    // A conditional append after the promotion must wait for these batches.
    let key_lock = replica.lock_keys(BatchKeys::Unknown).await;
    let in_flight = InFlight { _memory: memory, _key_lock: key_lock, _place: place };
    replica.append_mirrored(entries, in_flight).await.map_err(|error| errors::of_append(partition, &error))?;
    COUNTERS.count_append(size as u64, arrived.elapsed());
    Ok(replica.log_start_offset())
}

/// Returns the batches with their headers, if they are intact, in order, and within `offsets`.
fn split_in_order(batches: Bytes, mut offsets: Range<u64>) -> Result<Vec<(Bytes, BatchHeader)>, ApiError> {
    let mut split = Vec::new();
    for batch in split_batches(batches) {
        let batch = batch.map_err(|error| errors::of_batch(&error))?;
        let header = validate_mirrored(&batch, &BATCH_LIMITS).map_err(|error| errors::of_batch(&error))?;
        let is_in_order = u64::try_from(header.base_offset).is_ok_and(|base_offset| base_offset >= offsets.start);
        offsets.start = header.next_offset().cast_unsigned();
        if !is_in_order || offsets.start > offsets.end || split.len() >= BATCH_COUNT_MAX {
            return Err(invalid(format!(
                "a request needs at most {BATCH_COUNT_MAX} batches, in the order of its offsets"
            )));
        }
        split.push((batch, header));
    }
    Ok(split)
}

/// Returns true if the topic deletes what its source deletes. It may have been protected or promoted through another
/// node.
async fn follows_source(joined: &Arc<JoinedNode>, session: &ClientSession, id: PartitionId) -> Result<bool, ApiError> {
    let follows = || joined.metadata.state().topic_options(id.topic).follows_source_retention();
    if follows() && !session.broker.mirror_refresh.refresh(joined, Instant::now()).await {
        let message = "cannot check whether the topic is protected, because the metadata leader does not respond; see \
             `quorate cluster health`";
        return Err(ApiError::new(ErrorCode::NotReady, message));
    }
    Ok(follows())
}

/// Checks that readers can decode the records. The topic's other rules do not apply, because the source has accepted
/// the records.
async fn check_records(records: &Records, memory: &ClientBudget) -> Result<(), ApiError> {
    tokio::task::consume_budget().await;
    let checked = match records.check_at_once() {
        Some(checked) => checked,
        None => records.check_on_thread(memory, Instant::now() + CLAIM_MAX).await,
    };
    let offset = records.header.base_offset;
    checked.map(drop).map_err(|rejection| match rejection {
        AppendRejection::MisplacedKey(_) => invalid(format!(
            "the batch at offset {offset} has a key that the default partitioner assigns to another partition, and \
             the topic has a key index; set index.keys=false on the topic"
        )),
        AppendRejection::Refused(error) => error,
        AppendRejection::Batch(error) => ApiError::new(
            errors::of_batch(&error).code,
            format!(
                "readers could not decode the batch at offset {offset}: {error}; the copy continues once the source \
                 has deleted that batch"
            ),
        ),
        other => {
            let error = ApiError::from(other);
            ApiError::new(error.code, format!("offset {offset}: {}", error.message))
        }
    })
}

/// Returns the position of a partition. It covers all appends that were acknowledged before.
pub async fn position(session: &ClientSession, id: PartitionId, deadline: Instant) -> Result<MirrorPosition, ApiError> {
    let replica = find(session.joined()?, id)?;
    confirmed_end(&replica, id, deadline).await?;
    let read = async {
        let _memory = session.validation_budget().claim(limits::BATCH_BYTES_MAX).await;
        read_position(&replica).await
    };
    let position = timeout_at(deadline, read).await.map_err(|_| errors::timeout("the lookup"))?;
    position.map_err(|error| errors::of_lookup(id, &error))
}

async fn read_position(replica: &PartitionReplica) -> Result<MirrorPosition, LookupError> {
    // Read in this order, so that nothing is beyond the end while another copier appends.
    let log_start_offset = replica.log_start_offset();
    let record_end = replica.record_end().await?;
    let (mirrored, end_offset) = replica.mirrored();
    let mut position = MirrorPosition {
        log_start_offset,
        end_offset,
        mirrored_end_offset: mirrored.end_offset,
        source_epoch: if mirrored.end_offset > 0 { mirrored.source_epoch } else { -1 },
        ..MirrorPosition::default()
    };
    if record_end <= replica.log_start_offset() || mirrored.end_offset < end_offset {
        return Ok(position);
    }
    position.first_arrival_ms = replica.leader_time_from(log_start_offset).await?;
    let offset = record_end - 1;
    let frames = replica.read(offset, 1).await?;
    let Some((head, rest)) = frames.first().and_then(|frame| frame.stamped_batch()) else { return Ok(position) };
    let digest = move || {
        let batch = SourceBatch::take(&mut Bytes::from([&head[..], &rest].concat())).ok()?;
        record_digest(&batch, offset).ok()?
    };
    let digest = tokio::task::spawn_blocking(digest).await.ok().flatten();
    Ok(MirrorPosition { last_record: digest.map(|digest| RecordDigest { offset, digest }), ..position })
}
