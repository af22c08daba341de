//! The requests between coordinators and participants: *enlist*, *mark* and *resolve*. Each goes to the leader of a
//! partition, on this node or another one, and can be repeated.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use bytes::Bytes;
use futures::future::join_all;
use quorate_cluster_config::{NodeId, PartitionId, PartitionIndex, TopicName, limits::PARTITIONS_MAX};
use quorate_coordinator::{Decided, Enlistment, Operation, Reply, TransactionRefusal};
use quorate_node_cluster::{JoinedNode, peers::PeerFailure};
use quorate_protocol::{ApiError, ErrorCode, ProducerEpoch, decode, encode, transaction_coordinator_of};
use quorate_raft::Marker;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{TransactionService, Writer, coordinator};
use crate::{coordinators::next_event, counters::COUNTERS, errors, locate::find_led};

/// The time that the leader has to respond. It is short, since a paused leader is replaced sooner.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// The further time for the response to arrive.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(200);

/// The time for which a participant tries to reach the coordinator. The producer then retries.
const ENLIST_TIMEOUT: Duration = Duration::from_secs(3);

/// The first and the longest pause between attempts.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// A partition keeps one aborted transaction in its checkpoints for this many bytes of its segment size, within these
/// bounds. It moves further ones to entries of their own.
const SEGMENT_BYTES_PER_ABORTED: u64 = 64 << 10;
const PAGE_LENGTH_MIN: u64 = 16;
const PAGE_LENGTH_MAX: u64 = 1_024;

/// New variants may only be appended, and need a new metadata level.
#[derive(Debug, Serialize, Deserialize)]
enum Request {
    Enlist(Writer, ProducerEpoch, PartitionId),
    Mark(Marker, Vec<PartitionId>),
    /// Asks which of these transactions will get no marker from their coordinator.
    Resolve(PartitionIndex, Vec<u64>),
}

#[derive(Debug, Serialize, Deserialize)]
enum Response {
    Enlisted(Result<Enlistment, TransactionRefusal>),
    /// The partitions that have not committed the marker, each with its leader if that is known.
    Unmarked(Vec<(PartitionId, Option<NodeId>)>),
    Finished(Vec<u64>),
}

fn unavailable(why: impl std::fmt::Display) -> ApiError {
    ApiError::new(ErrorCode::Unavailable, why.to_string())
}

impl TransactionService {
    /// Asks the coordinator for the open transaction of a producer, of which `participant` is then a saved part.
    pub(crate) async fn enlist(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        writer: &Writer,
        producer: ProducerEpoch,
        participant: PartitionId,
    ) -> Result<Result<Enlistment, TransactionRefusal>, ApiError> {
        let coordinator = coordinator(joined, transaction_coordinator_of(&writer.id))?;
        let attempts = async {
            for pause in pauses() {
                match self.ask_leader(joined, coordinator, Request::Enlist(writer.clone(), producer, participant)).await
                {
                    Ok(Response::Enlisted(enlisted)) => return Some(enlisted),
                    _ => sleep(pause).await,
                }
            }
            None
        };
        // Nothing was written for the producer, whatever the coordinator has saved.
        let unreachable =
            || ApiError::new(ErrorCode::Overloaded, "the coordinator of the transaction is unavailable; try again");
        timeout(joined.delays.extended(ENLIST_TIMEOUT), attempts).await.ok().flatten().ok_or_else(unreachable)
    }

    /// Sends the markers of a transaction, with one request to each node, until all are committed. Returns its number.
    pub(super) async fn deliver(self: Arc<Self>, joined: Arc<JoinedNode>, decided: Decided) -> u64 {
        let mut delivery = self.gate.delivery(decided.number);
        let Decided { number, producer, commit, mut participants } = decided;
        let marker = Marker { number, producer_id: producer.id, epoch: producer.epoch, commit };
        for pause in pauses() {
            let is_archived =
                |participant: &PartitionId| joined.metadata.state().topic_options(participant.topic).is_archived();
            delivery.proceed(participants.iter().any(is_archived)).await;
            let mut by_leader: BTreeMap<Option<NodeId>, Vec<PartitionId>> = BTreeMap::new();
            let state = joined.metadata.state();
            for participant in participants.drain(..).filter(|participant| !state.was_deleted(participant.topic)) {
                by_leader.entry(self.leader(&joined, participant)).or_default().push(participant);
            }
            drop(state);
            let mark = async |(leader, partitions): (Option<NodeId>, Vec<PartitionId>)| match self
                .ask(&joined, leader, Request::Mark(marker, partitions.clone()))
                .await
            {
                Ok(Response::Unmarked(unmarked)) => unmarked,
                _ => partitions.into_iter().map(|partition| (partition, None)).collect(),
            };
            let mut marking = Vec::new();
            for call in by_leader {
                marking.push(mark(call));
            }
            for (partition, leader) in join_all(marking).await.into_iter().flatten() {
                self.correct_leader(partition, leader);
                participants.push(partition);
            }
            if participants.is_empty() {
                break;
            }
            sleep(pause).await;
        }
        if commit { &COUNTERS.transactions_committed } else { &COUNTERS.transactions_aborted }.fetch_add(1, Relaxed);
        number
    }

    /// Returns those of a coordinator's transactions that will get no marker; none if it does not respond.
    pub(super) async fn finished(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        index: PartitionIndex,
        numbers: Vec<u64>,
    ) -> Vec<u64> {
        let Ok(coordinator) = coordinator(joined, index) else { return Vec::new() };
        match self.ask_leader(joined, coordinator, Request::Resolve(index, numbers)).await {
            Ok(Response::Finished(finished)) => finished,
            _ => Vec::new(),
        }
    }

    /// Commits a marker in a participant that this node must lead. Returns false if the transaction was not open there.
    pub(super) async fn mark_here(
        &self,
        joined: &Arc<JoinedNode>,
        id: PartitionId,
        marker: Marker,
    ) -> Result<bool, ApiError> {
        let replica = find_led(joined, id)?;
        let deadline = Instant::now() + CALL_TIMEOUT;
        let topic = joined.metadata.state().topic(id.topic).map(|topic| {
            (topic.name.is_system() && topic.name == TopicName::consumer_groups(), topic.config.segment_bytes)
        });
        let (is_group, segment_bytes) = topic.ok_or_else(|| unavailable("the topic was deleted"))?;
        if is_group {
            return self
                .groups
                .call(joined, id, deadline, move |state, now_ms, _| {
                    state.mark(marker.number, marker.producer_id, marker.commit, now_ms, next_event())
                })
                .await;
        }
        let page_length = (segment_bytes / SEGMENT_BYTES_PER_ABORTED).clamp(PAGE_LENGTH_MIN, PAGE_LENGTH_MAX) as usize;
        let marked = timeout_at(deadline, replica.mark(marker, page_length)).await;
        marked.map_err(|_| errors::timeout("the marker"))?.map_err(|error| errors::of_append(id, &error))
    }

    /// Serves a request of another node.
    ///
    /// # Errors
    /// If the request cannot be decoded.
    pub async fn serve_peer(self: &Arc<Self>, joined: &Arc<JoinedNode>, request: Bytes) -> Result<Bytes, PeerFailure> {
        let request = decode(&request).map_err(|error| PeerFailure::Refused(error.to_string()))?;
        Ok(encode(&self.serve(joined, request).await).map_err(|error| PeerFailure::Unknown(error.to_string()))?.into())
    }

    async fn serve(self: &Arc<Self>, joined: &Arc<JoinedNode>, request: Request) -> Result<Response, ApiError> {
        let deadline = Instant::now() + CALL_TIMEOUT;
        match request {
            Request::Enlist(Writer { id, adds }, producer, participant) => {
                match self
                    .operate(joined, &id, Operation::Enlist { producer, participant, adds }, None, deadline)
                    .await?
                {
                    Ok(Reply::Enlisted(enlistment)) => Ok(Response::Enlisted(Ok(enlistment))),
                    Ok(other) => Err(unavailable(format_args!("unexpected reply {other:?}"))),
                    Err(refusal) => Ok(Response::Enlisted(Err(refusal))),
                }
            }
            Request::Mark(marker, partitions) => {
                let marked = join_all(partitions.iter().map(|id| self.mark_here(joined, *id, marker))).await;
                let unmarked =
                    partitions.into_iter().zip(marked).filter_map(|(id, marked)| Some((id, marked.err()?.leader)));
                Ok(Response::Unmarked(unmarked.collect()))
            }
            Request::Resolve(index, numbers) => {
                let finished = self.query(joined, index, deadline, |state| {
                    numbers.into_iter().filter(|number| !state.is_unfinished(*number)).collect()
                });
                finished.await.map(Response::Finished)
            }
        }
    }

    async fn ask_leader(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        id: PartitionId,
        request: Request,
    ) -> Result<Response, ApiError> {
        self.ask(joined, self.leader(joined, id), request)
            .await
            .inspect_err(|error| self.correct_leader(id, error.leader))
    }

    async fn ask(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        node: Option<NodeId>,
        request: Request,
    ) -> Result<Response, ApiError> {
        let node = node.ok_or_else(|| unavailable("the partition has no leader"))?;
        if node == joined.identity.node {
            return self.serve(joined, request).await;
        }
        let request = encode(&request).map_err(unavailable)?;
        let wait = joined.delays.extended(CALL_TIMEOUT + RESPONSE_TIMEOUT);
        let response =
            timeout(wait, joined.rpc.transaction_call(node, request.into(), wait)).await.map_err(unavailable)?;
        decode(&response.map_err(unavailable)?).map_err(unavailable)?
    }

    /// Returns the node that probably leads a partition. It is remembered, because the search scans all replicas.
    fn leader(&self, joined: &JoinedNode, id: PartitionId) -> Option<NodeId> {
        let known = self.leaders.lock().get(&id).copied();
        known.or_else(|| {
            let found = find_led(joined, id).map_or_else(|error| error.leader, |_| Some(joined.identity.node));
            let found = found.or_else(|| joined.reported_leader(id));
            self.correct_leader(id, found);
            found
        })
    }

    fn correct_leader(&self, id: PartitionId, leader: Option<NodeId>) {
        let mut leaders = self.leaders.lock();
        // Only the partitions of deleted topics can make it grow that far.
        if leaders.len() > 2 * PARTITIONS_MAX {
            leaders.clear();
        }
        match leader {
            Some(leader) => leaders.insert(id, leader),
            None => leaders.remove(&id),
        };
    }
}

fn pauses() -> impl Iterator<Item = Duration> {
    std::iter::successors(Some(PAUSE_MIN), |pause| Some(PAUSE_MAX.min(*pause * 2)))
}
