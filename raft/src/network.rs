//! openraft's network traits over a [`PeerTransport`], with pipelined replication.

use std::{io, pin::Pin, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{Stream, stream};
use openraft::{
    OptionalSend, RaftNetworkFactory, RaftNetworkV2,
    alias::SnapshotOf,
    errors::{ReplicationClosed, StreamingError, Unreachable},
    network::{RPCOption, stream_append_sequential},
    raft::{
        AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
        VoteRequest, VoteResponse,
    },
};
use quorate_cluster_config::{GroupKind, NodeId, ReplicaId};
use quorate_log_engine::BackgroundBudget;

use crate::{
    bandwidth_limit::BandwidthLimit,
    codec::{self, Call},
    transport::{BoxFuture, Lane, PeerTransport, Route},
    types::{TypeConfig, Vote},
};

mod notice_delay;
mod pipeline;

pub(crate) use pipeline::IN_FLIGHT_REQUESTS_MAX;
use pipeline::{LaneSelector, Pipeline, Rpc, unreachable};

/// A vote waits for its voter's `fsync`, which a loaded disk may hold up far longer than a heartbeat takes.
const VOTE_TIMEOUT: Duration = pipeline::ANSWER_TIMEOUT;
/// A snapshot waits until its receiver has it on stable storage.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(10);
/// A leadership transfer is accepted immediately or not at all.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);

type Replies<'a> = Pin<Box<dyn Stream<Item = Result<AppendResult<TypeConfig>, Rpc>> + Send + 'a>>;

/// True if the entry at a log index is no longer in memory. Such entries are sent on the bulk lane.
pub(crate) type IsOld = Arc<dyn Fn(u64) -> bool + Send + Sync>;

/// True if a replica is a voter in the last membership of the log.
pub(crate) type IsVoter = Arc<dyn Fn(ReplicaId) -> bool + Send + Sync>;

/// Connects one replica to its peers.
#[derive(Clone)]
pub(crate) struct NetworkFactory {
    pub(crate) transport: Arc<dyn PeerTransport>,
    pub(crate) kind: GroupKind,
    pub(crate) replica: ReplicaId,
    pub(crate) is_old: IsOld,
    pub(crate) catch_up: BandwidthLimit,
    pub(crate) background: Arc<BackgroundBudget>,
    pub(crate) is_voter: IsVoter,
    pub(crate) heartbeat_timeout: Duration,
}

impl RaftNetworkFactory<TypeConfig> for NetworkFactory {
    type Network = Network;

    async fn new_client(&mut self, target: ReplicaId, node: &NodeId) -> Network {
        let route = Route { kind: self.kind, from: self.replica, to: target, node: *node };
        let Self { transport, is_old, catch_up, background, is_voter, heartbeat_timeout, .. } = self.clone();
        let lanes =
            LaneSelector { transport, route, is_old, catch_up, background, is_voter, acknowledged: Arc::default() };
        Network { lanes, heartbeat_timeout }
    }
}

/// The connection from one replica to another.
pub(crate) struct Network {
    lanes: LaneSelector,
    heartbeat_timeout: Duration,
}

impl Network {
    async fn ask(&self, call: Call) -> Result<VoteResponse<TypeConfig>, Rpc> {
        let answer = self
            .lanes
            .transport
            .call(self.lanes.route, codec::encode_call(&call), VOTE_TIMEOUT)
            .await
            .map_err(unreachable)?;
        codec::decode_vote_response(answer).map_err(unreachable)
    }
}

impl RaftNetworkV2<TypeConfig> for Network {
    type SnapshotData = Bytes;

    /// Sends a heartbeat. It needs a deadline, because openraft sends no further one until this one has ended.
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, Rpc> {
        let exchange = async {
            let reply =
                Pipeline::open(self.lanes.clone(), Lane::Heartbeat, stream::iter([request])).await?.next().await;
            reply.unwrap_or_else(|| Err(unreachable(io::Error::other("the session closed without a response"))))
        };
        tokio::time::timeout(self.lanes.transport.extended(self.heartbeat_timeout), exchange)
            .await
            .map_err(unreachable)?
    }

    fn stream_append<'s, S>(&'s mut self, input: S, option: RPCOption) -> BoxFuture<'s, Result<Replies<'s>, Rpc>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        // openraft sends a heartbeat as a separate stream that holds exactly one request.
        if input.size_hint().1 == Some(1) {
            return stream_append_sequential(self, input, option);
        }
        Box::pin(async move {
            // Boxed, because it is moved twice for each response.
            let pipeline = Box::new(Pipeline::open(self.lanes.clone(), Lane::Append, input).await?);
            let replies = stream::unfold(Some(pipeline), |pipeline| async move {
                let mut pipeline = pipeline?;
                let reply = pipeline.next().await?;
                // After an error the session is over: dropping it here ends it on the other side too.
                let go_on = reply.is_ok();
                Some((reply, go_on.then_some(pipeline)))
            });
            Ok(Box::pin(replies) as Replies<'s>)
        })
    }

    async fn vote(&mut self, request: VoteRequest<TypeConfig>, _: RPCOption) -> Result<VoteResponse<TypeConfig>, Rpc> {
        self.ask(Call::Vote(request)).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Rpc> {
        self.ask(Call::PreVote(request)).await
    }

    /// A snapshot is small (a producer table, or all metadata): one call carries it.
    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, Bytes>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let call = codec::encode_call(&Call::Snapshot(vote, snapshot));
        let failed = |error: &(dyn std::error::Error + 'static)| {
            StreamingError::Unreachable(Unreachable::new(&io::Error::other(error.to_string())))
        };
        tokio::select! {
            answer = self.lanes.transport.call(self.lanes.route, call, SNAPSHOT_TIMEOUT) => {
                let answer = answer.map_err(|error| failed(&error))?;
                codec::decode_snapshot_response(answer).map_err(|error| failed(&error))
            }
            closed = cancel => Err(StreamingError::Closed(closed)),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, Rpc> {
        let call = codec::encode_call(&Call::Transfer(request));
        let timeout = self.lanes.transport.extended(TRANSFER_TIMEOUT);
        let answer = self.lanes.transport.call(self.lanes.route, call, timeout).await.map_err(unreachable)?;
        match codec::decode_transfer_response(answer).map_err(unreachable)? {
            Ok(()) => Ok(Ok(())),
            Err(reason) => {
                Err(unreachable(io::Error::other(format!("the leadership transfer was rejected: {reason}"))))
            }
        }
    }
}

#[cfg(test)]
mod tests;
