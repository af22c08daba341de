//! The native fetch of one partition: a long poll within a single request.

use quorate_cluster_config::PartitionId;
use quorate_node_broker::{
    partitions::{
        fetch_scope::FetchScope,
        read::{Batches, Gaps, PartitionReader},
    },
    session::ClientSession,
};
use quorate_protocol::{ApiError, ErrorCode, FetchRequest, FetchResponse, Isolation, SparseFetchResponse};
use tokio::time::{Instant, timeout_at};

/// The differences between the calls that fetch one partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct FetchKind {
    /// The protocol version of the client.
    pub(super) version: u16,
    pub(super) gaps: Gaps,
    pub(super) isolation: Isolation,
}

/// Responds when enough records are visible or the wait time has elapsed.
pub(super) async fn fetch(
    session: &ClientSession,
    FetchKind { version, gaps, isolation }: FetchKind,
    request: FetchRequest,
    deadline: Instant,
) -> Result<SparseFetchResponse, ApiError> {
    let joined = session.joined()?;
    let scope = FetchScope::strict(session, request.max_bytes, request.max_wait)?.with_deadline(deadline);
    let until = scope.until();
    let bytes_min = (request.min_bytes as usize).clamp(1, scope.bytes_max());
    let id = PartitionId { topic: request.topic, index: request.partition };
    let reader = PartitionReader::open(joined, id, request.offset, request.serve_from)?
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
        let Batches { parts: records, is_cut, compacted } = scope.read(&reader).await?;
        let bytes = records.size();
        // If the visible batches do not all fit, respond immediately: the next fetch reads the rest.
        if bytes >= bytes_min || is_cut && bytes > 0 || compacted.is_some() || is_late {
            reader.finish(bytes == 0)?;
            let batches = scope.permit(id.topic)?.deliver(records).into();
            // Since the wait, compaction may have removed records that newer ones have superseded. A client that builds
            // a table is not current before it has read those.
            let high_watermark = if compacted.is_some() { reader.visible_end() } else { high_watermark };
            let log_start_offset = reader.log_start_offset();
            let response = FetchResponse { batches, high_watermark, log_start_offset };
            return Ok(SparseFetchResponse { response, compacted });
        }
        wanted = high_watermark.max(request.offset);
    }
}
