//! The native fetch of one partition: a long poll within a single request.

use quorate_cluster_config::{PartitionId, limits};
use quorate_metadata::TopicAccess;
use quorate_node_broker::{
    access::Requirement,
    partitions::read::{Batches, Gaps, PartitionReader, attach_claim, claim_for_fetch, size},
    session::ClientSession,
};
use quorate_node_cluster::{
    Member,
    budget::{Claim, ClientBudget},
};
use quorate_protocol::{ApiError, ErrorCode, FetchRequest, FetchResponse, Isolation, SparseFetchResponse};
use tokio::time::{Instant, timeout_at};

/// Responds when enough records are visible or the wait time has elapsed.
pub(super) async fn fetch(
    session: &ClientSession,
    (version, gaps, isolation): (u16, Gaps, Isolation),
    request: FetchRequest,
    deadline: Instant,
) -> Result<SparseFetchResponse, ApiError> {
    let member = session.member()?;
    let budget = session.fetch_budget();
    let bytes_max = session.account.fetch_bytes_max(request.max_bytes as usize);
    if bytes_max == 0 || bytes_max > limits::FETCH_BYTES_MAX {
        let message = format!("max_bytes is {bytes_max}; it must be between 1 and {}", limits::FETCH_BYTES_MAX);
        return Err(ApiError::new(ErrorCode::InvalidRequest, message));
    }
    let bytes_min = (request.min_bytes as usize).clamp(1, bytes_max);
    let until = deadline.min(Instant::now() + request.max_wait.min(limits::FETCH_WAIT_MAX));
    let id = PartitionId { topic: request.topic, index: request.partition };
    let reader = PartitionReader::open(member, id, request.offset, request.serve_from)?
        .for_version(version)
        .with_gaps(gaps)
        .with_isolation(isolation);
    let mut wanted = request.offset;
    loop {
        reader.check()?;
        if let Some(delay) = reader.delay(until) {
            let late = || {
                ApiError::new(
                    ErrorCode::Storage,
                    format!("offset {} is in the archive, which has not responded yet", request.offset),
                )
            };
            let ended = timeout_at(deadline, delay).await.unwrap_or_else(|_| Err(late()));
            reader.check().and(ended)?;
        }
        let is_late = timeout_at(until, reader.wait_for(wanted)).await.is_err();
        let high_watermark = reader.visible_end();
        let (batches, claim) = read(member, &reader, &budget, bytes_max, until).await?;
        let bytes = size(&batches.parts);
        // If the visible batches do not all fit, respond immediately: the next fetch reads the rest.
        let compacted = batches.compacted;
        if bytes >= bytes_min || batches.is_cut && bytes > 0 || compacted.is_some() || is_late {
            reader.finish(bytes == 0)?;
            // The permission may have been revoked during the wait.
            let requirement = Requirement::Topic { id: id.topic, named: None, access: TopicAccess::Read };
            session.access.check(&member.metadata.state(), requirement)?;
            session.count_fetched(bytes);
            // A pass may have removed records for later ones since the wait. A table must read on to those.
            let high_watermark = if compacted.is_some() { reader.visible_end() } else { high_watermark };
            let log_start_offset = reader.log_start_offset();
            let batches = attach_claim(batches.parts, claim).into();
            let response = FetchResponse { batches, high_watermark, log_start_offset };
            return Ok(SparseFetchResponse { response, compacted });
        }
        wanted = high_watermark.max(request.offset);
    }
}

/// Reads within the memory budget, so that slow readers delay other readers instead of exhausting the node's memory.
async fn read(
    member: &Member,
    reader: &PartitionReader,
    budget: &ClientBudget,
    bytes_max: usize,
    until: Instant,
) -> Result<(Batches, Claim), ApiError> {
    let mut claim = claim_for_fetch(budget, bytes_max, until).await.ok_or_else(|| overloaded(member))?;
    let batches = reader.read(bytes_max).await?;
    // The first batch is returned regardless of its size.
    let needed = size(&batches.parts);
    if let Some(more) = budget.try_claim(needed.saturating_sub(claim.units())) {
        claim.merge(more);
        return Ok((batches, claim));
    }
    // Release the memory before waiting for more, to avoid a deadlock.
    drop((batches, claim));
    let claim = claim_for_fetch(budget, needed, until).await.ok_or_else(|| overloaded(member))?;
    let batches = reader.read(bytes_max).await?;
    if size(&batches.parts) > claim.units() { Err(overloaded(member)) } else { Ok((batches, claim)) }
}

fn overloaded(member: &Member) -> ApiError {
    let message = format!(
        "node {} has reached its limit of {} bytes of fetched records that clients have not read yet; try again",
        member.identity.node, member.config.limits.fetch_bytes_in_flight
    );
    ApiError::new(ErrorCode::Overloaded, message)
}
