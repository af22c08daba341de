//! Requests for a compaction pass, and its progress up to the erasure of the old files on all nodes.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::{PartitionId, TopicId};
use quorate_node_cluster::{JoinedNode, Unerased};
use quorate_protocol::{
    ApiError, CompactionInfo, CompactionRequest, CompactionTicket, ErasureInfo, ErasureRequest, ErrorCode, PassProgress,
};
use quorate_raft::{CompactionStatus, PartitionReplica};
use tokio::time::{Instant, timeout_at};

use crate::{
    access::{self, Access, PendingAudit},
    errors,
    locate::{find, find_to_change},
};

/// The longest wait for current metadata before a topic is reported as not compacted.
const METADATA_TIMEOUT: Duration = Duration::from_secs(1);

/// Requests a pass over all records of a partition, and records that in the audit log.
pub async fn compact(
    joined: &Arc<JoinedNode>,
    access: &Access,
    request: CompactionRequest,
    deadline: Instant,
) -> Result<CompactionTicket, ApiError> {
    let id = PartitionId { topic: request.topic, index: request.partition };
    let replica = leading(find_to_change(joined, id)?, id)?;
    let failed =
        |error| access.audit_failure("topic.compact", format!("topic:{}", topic_name(joined, id.topic)), error);
    check_compacted(joined, id.topic).await.map_err(failed)?;
    let audit = PendingAudit::new(|outcome| access.audit_compaction(&joined.metadata.state(), id, outcome));
    let requested = match timeout_at(deadline, replica.request_compaction()).await {
        Ok(Ok((index, end_offset))) => Ok(CompactionTicket { index, end_offset }),
        Ok(Err(error)) => Err(errors::of_append(id, &error)),
        Err(_) => Err(errors::timeout("the request for compaction")),
    };
    audit.finish(access::outcome(&requested));
    joined.cleaner.check_now();
    requested
}

/// Returns the state of compaction in a partition that this node leads.
pub fn compaction_info(joined: &JoinedNode, request: CompactionRequest) -> Result<CompactionInfo, ApiError> {
    let id = PartitionId { topic: request.topic, index: request.partition };
    Ok(info(joined, leading(find(joined, id)?, id)?.compaction_status()))
}

/// Returns the progress of a requested pass. Once it is complete, also makes all nodes erase the old entries.
pub async fn erasure(
    joined: &Arc<JoinedNode>,
    request: ErasureRequest,
    deadline: Instant,
) -> Result<ErasureInfo, ApiError> {
    let id = PartitionId { topic: request.topic, index: request.partition };
    let index = request.ticket.index;
    let replica = leading(find(joined, id)?, id)?;
    let is_known = |status: &CompactionStatus| status.is_requested || status.served_index >= index;
    let mut status = replica.compaction_status();
    if !is_known(&status) {
        // A new leader may not have applied the request yet.
        let confirmed = timeout_at(deadline, replica.linearizable_end_offset()).await;
        confirmed.map_err(|_| errors::catching_up(id))?.map_err(|error| errors::of_proposal(id, &error))?;
        status = replica.compaction_status();
    }
    if !is_known(&status) {
        let message = format!("partition {} does not know this request for compaction; request it again", id.index);
        return Err(ApiError::new(ErrorCode::InvalidRequest, message));
    }
    let is_compacted = status.served_index >= index;
    if let Some(offset) = status.undecodable_at.filter(|_| is_compacted) {
        let name = topic_name(joined, id.topic);
        let partition = id.index;
        let next = offset + 1;
        let message = format!(
            "compaction cannot rewrite the batch that ends at offset {offset}, so deleted values may remain in it; \
             copy the records up to there that you need, run `quorate topic trim {name} --partition {partition} \
             --before {next}`, and compact again"
        );
        return Err(ApiError::new(ErrorCode::InvalidRequest, message));
    }
    let young_from = Some(status.clean_to).filter(|clean_to| is_compacted && *clean_to < request.ticket.end_offset);
    let Unerased { pending, unreachable, failure } = if is_compacted {
        joined.erase(id, status.purge_index).await
    } else {
        // After a change of the policy, the request would never be served.
        check_compacted(joined, id.topic).await?;
        joined.all_unerased()
    };
    if is_compacted && pending.len() > unreachable.len() {
        // In an idle partition, a follower may not know yet that the pass is committed.
        replica.raft().heartbeat().await;
    }
    let mut compaction = info(joined, status);
    if is_compacted {
        compaction.failure = failure;
    }
    Ok(ErasureInfo { compaction, is_compacted, young_from, pending, unreachable })
}

fn leading(replica: Arc<PartitionReplica>, id: PartitionId) -> Result<Arc<PartitionReplica>, ApiError> {
    replica.check_leader().map_err(|error| errors::of_proposal(id, &error))?;
    Ok(replica)
}

async fn check_compacted(joined: &Arc<JoinedNode>, topic: TopicId) -> Result<(), ApiError> {
    if !joined.metadata.state().topic_options(topic).is_compacted() {
        // The client may have changed the policy a moment ago, through another node.
        joined.refresh_metadata(METADATA_TIMEOUT).await;
    }
    if joined.metadata.state().topic_options(topic).is_compacted() {
        return Ok(());
    }
    let name = topic_name(joined, topic);
    let message = format!(
        "topic {name} is not compacted; to keep only the last record of each key, run `quorate topic alter {name} \
         --config cleanup.policy=compact`"
    );
    Err(ApiError::new(ErrorCode::InvalidRequest, message))
}

fn topic_name(joined: &JoinedNode, topic: TopicId) -> String {
    joined.metadata.state().topic(topic).map_or_else(|| topic.to_string(), |row| row.name.to_string())
}

fn info(joined: &JoinedNode, status: CompactionStatus) -> CompactionInfo {
    CompactionInfo {
        clean_to: status.clean_to,
        clean_bytes: status.clean_bytes,
        dirty_bytes: status.dirty_bytes,
        last_pass_ms: status.last_pass_ms,
        pass: status.progress.map(|(read_bytes, total_bytes)| PassProgress { read_bytes, total_bytes }),
        is_due: status.is_requested || status.due_for.is_some(),
        is_overdue: joined.is_compaction_overdue(&status),
        failure: status.failure,
    }
}
