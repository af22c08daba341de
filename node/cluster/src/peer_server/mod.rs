//! The server of the peer port: connections and tarpc requests.

mod accept;
mod client_services;
mod incarnations;
mod lane;

pub use client_services::ClientServices;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    ops::Range,
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures::StreamExt;
use quorate_cluster_config::{Address, NodeId, PartitionId, ReplicaId, TopicId, limits};
use quorate_metadata::{AuditRecord, Join, MetadataCommand, MetadataReply, PeersRow};
use quorate_protocol::{AnonymousClient, MessageTransport, admission::Proof};
use quorate_raft::{GroupProgress, LogTail, StepProgress};
use tarpc::{
    context::Context,
    server::{BaseChannel, Channel},
};
use tokio::{runtime::Handle, task::JoinSet, time::Instant};

use crate::{
    Cluster, JoinedNode,
    budget::{Budget, Claim},
    erasure,
    identity::Formation,
    leadership::on_request,
    log_limit,
    metadata::{execute, progress, sync},
    net::{Listener, Stream},
    peer_keys::{discovery, tls_migration},
    peers::{
        Admission, Findings, Hello, Joined, KeyPlacement, Listeners, Machine, NodeReport, PeerFailure, Purpose, Rejoin,
        Secured, StatusChanges, StatusRequest, StepRequest, VersionedStatus, Vitals,
        api::{PeerApi, PeerApiRequest, SeedKeys},
        handshake::Caller,
    },
    planner::mover,
    registry::AnyReplica,
};

/// The limit on peer connections, including those in the handshake: up to nine per node, with headroom for reconnects.
const CONNECTIONS_MAX: u64 = limits::NODES_MAX as u64 * 15;
/// The maximum number of concurrent requests on one tarpc connection.
const RPCS_MAX: usize = 1024;
/// The time that a request waits for its replica to be created, and the first and the longest polling interval.
const REPLICA_TIMEOUT: Duration = Duration::from_secs(1);
const REPLICA_POLL_MIN: Duration = Duration::from_millis(5);
const REPLICA_POLL_MAX: Duration = Duration::from_millis(80);
/// The pause after an `accept` error, such as running out of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Serves the peer port.
#[derive(Clone, Debug)]
pub struct PeerServer {
    cluster: Arc<Cluster>,
    clients: Arc<dyn ClientServices>,
    /// The TLS identity of the peer on this connection, or `None` without TLS.
    secured: Option<Secured>,
}

impl PeerServer {
    /// Accepts connections until the task is canceled.
    pub async fn run(cluster: Arc<Cluster>, clients: Arc<dyn ClientServices>, mut listener: Box<dyn Listener>) {
        let server = Self { cluster, clients, secured: None };
        // A shared budget, so that one address cannot keep the nodes from reaching each other.
        let slots = Budget::new(CONNECTIONS_MAX);
        loop {
            match listener.accept().await {
                Ok((stream, from)) => {
                    // If no slot is free, drop the connection. A node retries soon.
                    let Some(slot) = slots.of(from.into()).try_claim(1) else { continue };
                    tokio::spawn(server.clone().connection(stream, slot));
                }
                Err(error) => {
                    log_limit::CANNOT_ACCEPT.count(format_args!("peer port: {error}"));
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    async fn connection(mut self, stream: Stream, slot: Claim) {
        let (link, Caller { who: from, to, purpose, is_join_only }, process) =
            match accept::receive(&self.cluster, stream).await {
                Ok(accepted) => accepted,
                Err(error) => return log_limit::REJECTED_PEER.count(error),
            };
        self.secured = link.secured;
        let cluster = self.cluster.clone();
        let secured = link.secured;
        // Forwarded clients have their own slots: there may be many, and nodes must still be able to connect.
        let _slot = (purpose != Purpose::Client).then_some(slot);
        if purpose == Purpose::Rpc
            && !is_join_only
            && let Some(node) = from.node
        {
            cluster.directory().note_connection_from(node);
            if let Some(joined) = cluster.joined() {
                joined.rpc.end_backoff(node);
                joined.transport.pings.end_backoff(node);
                joined.detector.hear_connection(node, Instant::now());
            }
        }
        let serve = async {
            match purpose {
                Purpose::Rpc => self.rpc(link.stream, is_join_only).await,
                Purpose::Client => self.clients.serve_forwarded(link.stream).await,
                lane => self.lane(link.stream, from.node, lane).await,
            }
        };
        tokio::select! {
            () = serve => {
                if purpose != Purpose::Client && let (Some(joined), Some(node)) = (cluster.joined(), from.node) {
                    joined.detector.doubt(node);
                }
            }
            () = cluster.healing().abandoned() => {}
            () = accept::until_shunned(&cluster, from.node) => {
                log_limit::CLOSED_PEER.count(format_args!("node {:?} was removed", from.node));
            }
            () = accept::until_untrusted(&cluster, secured, &from) => {
                log_limit::CLOSED_PEER.count(format_args!("the cluster does not know the key of node {:?}", from.node));
            }
            () = accept::until_replaced(&cluster, from.node.zip(process)) => {
                tracing::debug!(node = ?from.node, "closed a connection from the previous process of a node");
            }
            () = accept::until_another(&cluster, to) => {
                log_limit::CLOSED_PEER.count(format_args!("it was intended for node {to:?} and came from {:?}", from.node));
            }
        }
    }

    /// Serves requests. A connection moves to the liveness thread if it has carried nothing but pings.
    async fn rpc(self, stream: Stream, is_join_only: bool) {
        let transport = MessageTransport::new(stream, limits::PEER_FRAME_BYTES_MAX);
        let channel = BaseChannel::with_defaults(transport).max_concurrent_requests(RPCS_MAX);
        let mut requests = Box::pin(channel.requests());
        let mut has_only_pings = true;
        let (liveness, first) = loop {
            let Some(Ok(request)) = requests.next().await else { return };
            if is_join_only && !is_join_request(&request.get().message) {
                log_limit::CLOSED_PEER.count("it sent a request that is restricted to nodes of the cluster");
                return;
            }
            has_only_pings &= is_ping(&request.get().message);
            let joined = self.cluster.joined().filter(|_| has_only_pings);
            if let Some(liveness) = joined.and_then(|joined| joined.liveness.runtime()) {
                break (liveness, request);
            }
            tokio::spawn(request.execute(self.clone().serve()));
        };
        let main = Handle::current();
        let serve = async move {
            let mut requests = futures::stream::iter([Ok(first)]).chain(requests);
            while let Some(Ok(request)) = requests.next().await {
                // An older build sends all its requests on one connection.
                let runtime = if is_ping(&request.get().message) { &Handle::current() } else { &main };
                runtime.spawn(request.execute(self.clone().serve()));
            }
        };
        // Dropping the set ends the task.
        let mut serving = JoinSet::new();
        serving.spawn_on(serve, &liveness);
        serving.join_next().await;
    }

    /// Returns a replica on this node, waiting briefly for it to be created. All nodes create the replicas of a new
    /// partition concurrently, so the first vote request may arrive early. Without the wait, it would fail, and the
    /// partition would have no leader for a second.
    async fn replica(&self, id: ReplicaId) -> Option<AnyReplica> {
        let deadline = Instant::now() + REPLICA_TIMEOUT;
        let mut pause = REPLICA_POLL_MIN;
        loop {
            let replica = self.cluster.replica(id);
            if replica.is_some() || Instant::now() >= deadline {
                return replica;
            }
            tokio::time::sleep(pause).await;
            pause = (2 * pause).min(REPLICA_POLL_MAX);
        }
    }

    fn joined(&self) -> Result<&Arc<JoinedNode>, PeerFailure> {
        self.cluster.joined().ok_or(PeerFailure::NotReady)
    }
}

fn is_ping(request: &PeerApiRequest) -> bool {
    matches!(request, PeerApiRequest::Ping { .. })
}

/// Returns true if a peer with join-only access may send this request.
fn is_join_request(request: &PeerApiRequest) -> bool {
    matches!(
        request,
        PeerApiRequest::Hello {}
            | PeerApiRequest::Join { .. }
            | PeerApiRequest::AcceptFormation { .. }
            | PeerApiRequest::Introduce { .. }
            | PeerApiRequest::AcceptClosedFormation { .. }
            | PeerApiRequest::JoinInvited { .. }
            | PeerApiRequest::Rejoin { .. }
    )
}

impl PeerApi for PeerServer {
    async fn hello(self, _: Context) -> Hello {
        self.cluster.hello_unauthenticated().await
    }

    async fn accept_formation(self, _: Context, formation: Formation) -> Result<(), PeerFailure> {
        self.cluster.accept_formation(formation, None).await
    }

    async fn join(self, _: Context, join: Join) -> Result<Joined, PeerFailure> {
        let admitted = self.cluster.admit(join).await?;
        if let Some(secured) = self.secured {
            discovery::register(&self.cluster, admitted.node, secured.peer_key).await?;
        }
        Ok(admitted)
    }

    async fn invite(self, _: Context, nodes: Vec<Address>) -> Result<NodeId, PeerFailure> {
        self.cluster.take_invitation(&nodes).await
    }

    async fn raft_call(self, _: Context, to: ReplicaId, request: Bytes) -> Result<Bytes, PeerFailure> {
        let replica = self.replica(to).await.ok_or(PeerFailure::UnknownReplica(to))?;
        replica.raft().call(request).await.map_err(|error| PeerFailure::Unknown(error.to_string()))
    }

    async fn execute(
        self,
        _: Context,
        command: MetadataCommand,
        timeout: Duration,
    ) -> Result<(MetadataReply, u64), PeerFailure> {
        execute::here(self.joined()?, &command, timeout).await
    }

    async fn take_step(self, _: Context, request: StepRequest) -> Result<StepProgress, PeerFailure> {
        mover::take_step(self.joined()?, &request).await
    }

    async fn ping(self, _: Context, from: NodeId, suspects: Vec<NodeId>, heard: bool) -> Vec<NodeId> {
        let now = Instant::now();
        let accepts = |us: &Arc<JoinedNode>| {
            !us.liveness.hangs(now) && us.detector.accepts_ping(from, us.peer_statuses.is_up(from), now)
        };
        // Without an identity, the caller expects the node that previously had this address. That node is gone.
        if self.cluster.identity().is_none() || !self.cluster.joined().is_none_or(accepts) {
            return std::future::pending().await;
        }
        let hear = |joined: &Arc<JoinedNode>| joined.detector.hear_ping(from, suspects, heard, now);
        self.cluster.joined().map(hear).unwrap_or_default()
    }

    async fn log_tails(self, _: Context, partitions: Vec<PartitionId>) -> Vec<Option<LogTail>> {
        self.cluster.joined().map(|joined| joined.log_tails(&partitions)).unwrap_or_default()
    }

    async fn metadata_end(self, _: Context) -> Result<u64, PeerFailure> {
        sync::here(self.joined()?).await
    }

    async fn survey(self, _: Context, partitions: Vec<PartitionId>) -> Result<Findings, PeerFailure> {
        let joined = self.joined()?;
        Ok(joined.survey(&partitions))
    }

    async fn status(self, _: Context, known: Option<u64>) -> Result<VersionedStatus, PeerFailure> {
        let joined = self.joined()?;
        Ok(joined.versioned_status(known))
    }

    async fn status_changes(self, _: Context, request: StatusRequest) -> Result<StatusChanges, PeerFailure> {
        Ok(self.joined()?.status_changes(request))
    }

    async fn report(self, _: Context) -> Result<NodeReport, PeerFailure> {
        Ok(self.joined()?.report())
    }

    async fn report_with_listeners(self, _: Context) -> Result<(NodeReport, Listeners), PeerFailure> {
        let joined = self.joined()?;
        Ok((joined.report(), joined.own_listeners()))
    }

    async fn report_with_machine(self, _: Context) -> Result<(NodeReport, Listeners, Machine), PeerFailure> {
        let joined = self.joined()?;
        Ok((joined.report(), joined.own_listeners(), self.cluster.machine(joined)))
    }

    async fn report_with_vitals(self, _: Context) -> Result<(NodeReport, Listeners, Machine, Vitals), PeerFailure> {
        let joined = self.joined()?;
        Ok((joined.report(), joined.own_listeners(), self.cluster.machine(joined), joined.healing.own()))
    }

    async fn has_caught_up(self, _: Context) -> bool {
        self.joined().is_ok_and(|joined| joined.startup.has_caught_up())
    }

    async fn rejoin(self, _: Context, request: Rejoin) -> Result<(Joined, PeersRow), PeerFailure> {
        self.cluster.admit_successor(request, self.secured.map(|secured| secured.peer_key)).await
    }

    async fn peer_addresses(self, _: Context, nodes: Vec<NodeId>) -> Vec<Address> {
        nodes
            .into_iter()
            .take(limits::NODES_MAX as usize)
            .filter_map(|node| self.cluster.directory().get(node))
            .collect()
    }

    async fn anonymous_clients(self, _: Context) -> Result<Vec<AnonymousClient>, PeerFailure> {
        let joined = self.joined()?;
        Ok(self.clients.anonymous_clients(joined))
    }

    async fn newer_keys(self, _: Context, revision: u64) -> Option<PeersRow> {
        let trusted = self.cluster.keyring().trusted();
        (trusted.revision > revision).then(|| PeersRow::clone(&trusted))
    }

    async fn reached_without_tls(self, _: Context) -> Result<Vec<NodeId>, PeerFailure> {
        Ok(tls_migration::reached_without_tls(self.joined()?).await)
    }

    async fn introduce(self, _: Context, proof: Proof) -> Result<(Hello, Proof), PeerFailure> {
        self.cluster.handle_introduce(&proof, self.secured).await
    }

    async fn accept_closed_formation(
        self,
        _: Context,
        formation: Formation,
        keys: SeedKeys,
        proof: Proof,
    ) -> Result<(), PeerFailure> {
        self.cluster.accept_closed_formation(formation, keys, &proof, self.secured).await
    }

    async fn join_invited(self, _: Context, join: Join, proof: Proof) -> Result<Admission, PeerFailure> {
        self.cluster.admit_invited(join, &proof, self.secured).await
    }

    async fn record(self, _: Context, records: Vec<AuditRecord>) -> Result<(), PeerFailure> {
        let joined = self.joined()?;
        self.clients.append_audit(joined, &records).await
    }

    async fn metadata_progress(self, _: Context) -> Result<GroupProgress, PeerFailure> {
        progress::here(self.joined()?).await
    }

    async fn hand_over(self, _: Context, to: BTreeMap<PartitionId, NodeId>) -> Result<Vec<PartitionId>, PeerFailure> {
        Ok(on_request::here(self.joined()?, &to).await)
    }

    async fn erase(self, context: Context, partition: PartitionId, index: u64) -> bool {
        self.try_erase(context, partition, index).await == Ok(true)
    }

    async fn try_erase(self, _: Context, partition: PartitionId, index: u64) -> Result<bool, String> {
        let Ok(joined) = self.joined() else { return Ok(false) };
        erasure::here(joined, partition, index).await
    }

    async fn key_placements(self, _: Context, topics: BTreeSet<TopicId>) -> Vec<(PartitionId, KeyPlacement, bool)> {
        let Ok(joined) = self.joined() else { return Vec::new() };
        Box::pin(joined.own_key_placements(&topics)).await
    }

    async fn incomplete_replicas(self, _: Context, replicas: Vec<ReplicaId>) -> Result<Vec<ReplicaId>, PeerFailure> {
        Ok(self.joined()?.incomplete_replicas(replicas))
    }

    async fn transaction_call(self, _: Context, request: Bytes) -> Result<Bytes, PeerFailure> {
        self.clients.transaction_call(self.joined()?, request).await
    }

    async fn archive_call(self, _: Context, request: Bytes) -> Result<Bytes, PeerFailure> {
        self.clients.archive_call(self.joined()?, request).await
    }

    async fn record_ends(self, _: Context, partitions: BTreeSet<PartitionId>) -> BTreeMap<PartitionId, Range<u64>> {
        let Ok(joined) = self.joined() else { return BTreeMap::new() };
        Box::pin(joined.own_record_ends(&partitions)).await
    }

    async fn stable_ends(self, _: Context) -> Vec<(PartitionId, u64)> {
        self.joined().map(|joined| joined.own_stable_ends()).unwrap_or_default()
    }
}
