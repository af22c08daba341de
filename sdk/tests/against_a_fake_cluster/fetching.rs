//! Fetch handling in the fake cluster, including parked fetches.

use std::sync::{Arc, Mutex};

use quorate::{ErrorCode, NodeId, ServeFrom, split_batches};
use quorate_protocol::{
    ApiError, CompactedRange, FetchAnyRequest, FetchAnyResponse, FetchRequest, FetchResponse, ParkedFetch,
    SparseFetchResponse,
};
use tokio::time::{Instant, timeout_at};

use crate::{
    cluster::{FakeCluster, State},
    partition::next_offset,
};

/// The parked fetches of one connection, and the number of its latest request.
pub(crate) type Parked = Mutex<(u64, Vec<ParkedFetch>)>;

impl FakeCluster {
    /// The parked fetches of a new connection.
    pub(crate) fn new_parked(&self, node: NodeId) -> Arc<Parked> {
        let parked = Arc::default();
        self.state().parked.push((node, Arc::downgrade(&parked)));
        parked
    }

    /// The number of fetches parked at a node.
    pub(crate) fn parked_at(&self, node: u64) -> usize {
        let state = self.state();
        let parked = state.parked.iter().filter(|(at, _)| at.0 == node).filter_map(|(_, parked)| parked.upgrade());
        parked.map(|parked| parked.lock().unwrap().1.len()).sum()
    }
}

impl State {
    /// The compacted part of the partition, if the fetch begins in it.
    fn compacted(&self, request: &FetchRequest) -> Option<CompactedRange> {
        self.partitions.get(request.partition as usize)?.compacted.filter(|range| request.offset < range.end)
    }

    fn answer(&mut self, node: NodeId, request: &FetchRequest) -> Result<FetchResponse, ApiError> {
        if self.fetches_refused.contains(&node) {
            return Err(ApiError::new(ErrorCode::NotReady, "this replica catches up"));
        }
        let back = self.fetch_back;
        let known = self.follower_ends.get(&node).copied();
        let any = request.serve_from == ServeFrom::AnyReplica;
        let leader = if any { self.leader.unwrap_or_default() } else { node };
        let partition = self.led_by(leader, request.topic, request.partition)?;
        let end = known.unwrap_or(u64::MAX).min(partition.end_offset());
        if request.offset < partition.log_start || (!any && request.offset > end) {
            return Err(ApiError::new(ErrorCode::OffsetOutOfRange, "not in this log"));
        }
        let batches = partition.read(request.offset.saturating_sub(back), end, request.max_bytes as usize);
        Ok(FetchResponse { batches: batches.into(), high_watermark: end, log_start_offset: partition.log_start })
    }
}

pub(crate) async fn fetch(
    cluster: &FakeCluster,
    node: NodeId,
    request: FetchRequest,
) -> Result<FetchResponse, ApiError> {
    let deadline = Instant::now() + request.max_wait;
    {
        let mut state = cluster.state();
        state.fetches.push((node.0, request.serve_from));
        state.lone_fetches += 1;
    }
    loop {
        let changed = cluster.changed.notified();
        let response = cluster.state().answer(node, &request)?;
        let is_compacted = cluster.state().compacted(&request).is_some();
        if !response.batches.is_empty() || is_compacted || timeout_at(deadline, changed).await.is_err() {
            return Ok(response);
        }
    }
}

pub(crate) async fn fetch_sparse(
    cluster: &FakeCluster,
    node: NodeId,
    request: FetchRequest,
) -> Result<SparseFetchResponse, ApiError> {
    let response = fetch(cluster, node, request.clone()).await?;
    let end = split_batches(response.batches.clone().into_bytes()).last().map(|batch| next_offset(&batch.unwrap()));
    let compacted = cluster.state().compacted(&request);
    let compacted = compacted.map(|range| CompactedRange { end: end.unwrap_or(range.end), ..range });
    Ok(SparseFetchResponse { response, compacted })
}

pub(crate) async fn fetch_any(
    cluster: &FakeCluster,
    node: NodeId,
    parked: &Parked,
    request: FetchAnyRequest,
) -> Result<FetchAnyResponse, ApiError> {
    let deadline = Instant::now() + request.max_wait;
    cluster.state().fetches.extend(request.fetches.iter().map(|fetch| (node.0, fetch.serve_from)));
    let number = {
        let (latest, fetches) = &mut *parked.lock().unwrap();
        *latest += 1;
        if request.restart {
            fetches.clear();
        }
        fetches.extend(request.fetches);
        *latest
    };
    cluster.changed.notify_waiters();
    loop {
        let changed = cluster.changed.notified();
        let response = end_some(&mut cluster.state(), node, &mut parked.lock().unwrap().1);
        let is_latest = parked.lock().unwrap().0 == number;
        if !response.answers.is_empty() || !is_latest || timeout_at(deadline, changed).await.is_err() {
            return Ok(response);
        }
    }
}

/// Ends the fetches that have records, or that a fetch of their own must explain.
fn end_some(state: &mut State, node: NodeId, parked: &mut Vec<ParkedFetch>) -> FetchAnyResponse {
    let mut response = FetchAnyResponse::default();
    let mut batches = Vec::new();
    parked.retain(|fetch| {
        let &ParkedFetch { topic, partition, offset, max_bytes, serve_from, .. } = fetch;
        let min_bytes = 1;
        let max_wait = std::time::Duration::ZERO;
        let request = FetchRequest { topic, partition, offset, max_bytes, min_bytes, max_wait, serve_from };
        let found = state.answer(node, &request);
        if found.as_ref().is_ok_and(|found| found.high_watermark == offset) {
            return true;
        }
        let mut ended = FetchAnyResponse::without_batches([*fetch]).answers;
        if let (Ok(found), None) = (found, state.compacted(&request)) {
            ended[0].size = found.batches.len() as u32;
            ended[0].high_watermark = found.high_watermark;
            batches.push(found.batches.into_bytes());
        }
        response.answers.append(&mut ended);
        false
    });
    response.batches = batches.into();
    response
}
