//! The peer port: handshakes, tarpc and lanes that others open.

mod accept;

use std::{
    collections::{HashMap, hash_map::Entry},
    fmt::Debug,
    io,
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures::{StreamExt, future::BoxFuture};
use quorate_cluster_config::{Address, NodeId, PartitionId, ReplicaId, limits};
use quorate_metadata::{AuditRecord, Join, MetadataCommand, MetadataReply, PeersRow};
use quorate_protocol::{AnonymousClient, MessageTransport, admission::Proof};
use quorate_raft::{Answers, LogTail, NotSent, Sender, StepProgress};
use tarpc::{
    context::Context,
    server::{BaseChannel, Channel},
};
use tokio::{sync::OwnedSemaphorePermit, task::JoinSet, time::Instant};

use crate::{
    Cluster, Member,
    budget::{Budget, Claim},
    identity::Formation,
    log_limit,
    metadata::{execute, sync},
    net::{Listener, Stream},
    peer_keys::{discovery, tls_migration},
    peers::{
        Admission, Findings, Hello, Joined, Listeners, Machine, NodeReport, PeerFailure, Purpose, Secured, StepRequest,
        VersionedStatus,
        api::{PeerApi, PeerApiRequest, SeedKeys},
        frame::{FrameReader, LaneFrameKind, SessionKey},
        handshake::Caller,
        outbox::Outbox,
    },
    planner::mover,
    registry::AnyReplica,
};

/// Connections from peers, handshakes included: four a node, with room for reconnects.
const CONNECTIONS_MAX: u64 = limits::NODES_MAX as u64 * 8;
/// Requests of one tarpc connection that may be in work.
const RPCS_MAX: usize = 1024;
/// Bytes of a lane's answers that wait to be written: some thousands of them. Beyond it their sessions wait.
const UNSENT_ANSWER_BYTES_MAX: usize = 512 << 10;
/// A lane without an open session is closed after so long without a frame.
const IDLE_MAX: Duration = Duration::from_secs(60);
/// More bytes than any heartbeat has.
const HEARTBEAT_BYTES_MAX: usize = 4 << 10;
/// The most bytes that one request claims of the node's budget.
const REPLICATION_CLAIM_MAX: u32 = limits::BATCH_BYTES_MAX as u32;
/// How often it is checked whether this node is a member.
const MEMBER_POLL: Duration = Duration::from_millis(200);
/// How long a call to a replica waits until there is one, and how often it looks.
const REPLICA_PATIENCE: Duration = Duration::from_millis(500);
const REPLICA_POLL: Duration = Duration::from_millis(5);
/// After an error of `accept` (out of file descriptors, say).
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Takes requests to a session, each with its claim on the node's byte budget.
type Requests = Sender<(Bytes, Option<OwnedSemaphorePermit>)>;

/// The requests on the peer port that concern clients. The layers above implement them.
pub trait ClientServices: Debug + Send + Sync {
    /// Serves a client that another node has authenticated and forwards.
    fn serve_forwarded(&self, stream: Stream) -> BoxFuture<'static, ()>;

    /// Returns the unauthenticated clients that this node has seen.
    fn anonymous_clients(&self, member: &Member) -> Vec<AnonymousClient>;

    /// Appends the audit records of another node to the audit topic, which this node must lead.
    fn append_audit<'a>(
        &self,
        member: &'a Member,
        records: &'a [AuditRecord],
    ) -> BoxFuture<'a, Result<(), PeerFailure>>;
}

/// Serves the peer port.
#[derive(Clone, Debug)]
pub struct PeerServer {
    cluster: Arc<Cluster>,
    clients: Arc<dyn ClientServices>,
    /// What TLS proves about the connection that is served; `None` without TLS.
    secured: Option<Secured>,
}

impl PeerServer {
    /// Accepts connections until the task is cancelled.
    pub async fn run(cluster: Arc<Cluster>, clients: Arc<dyn ClientServices>, mut listener: Box<dyn Listener>) {
        let server = Self { cluster, clients, secured: None };
        // One address alone cannot keep the nodes from reaching each other.
        let places = Budget::new(CONNECTIONS_MAX);
        loop {
            match listener.accept().await {
                Ok((stream, from)) => {
                    // Without a place, a node tries again soon.
                    let Some(place) = places.of(from.into()).try_claim(1) else { continue };
                    tokio::spawn(server.clone().connection(stream, place));
                }
                Err(error) => {
                    log_limit::CANNOT_ACCEPT.count(format_args!("peer port: {error}"));
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    async fn connection(mut self, stream: Stream, place: Claim) {
        let (link, Caller { who: from, to, purpose, is_guest }) = match accept::receive(&self.cluster, stream).await {
            Ok(accepted) => accepted,
            Err(error) => return log_limit::REFUSED_PEER.count(error),
        };
        self.secured = link.secured;
        let (cluster, secured) = (self.cluster.clone(), link.secured);
        // Clients have places of their own: there may be many, and nodes must get through.
        let _place = (purpose != Purpose::Client).then_some(place);
        let serve = async {
            match purpose {
                Purpose::Rpc => self.rpc(link.stream, is_guest).await,
                Purpose::Client => self.clients.serve_forwarded(link.stream).await,
                lane => self.lane(link.stream, from.node, lane).await,
            }
        };
        tokio::select! {
            () = serve => {
                if purpose != Purpose::Client && let (Some(member), Some(node)) = (cluster.member(), from.node) {
                    member.detector.doubt(node);
                }
            }
            () = until_shunned(&cluster, from.node) => {
                log_limit::CLOSED_PEER.count(format_args!("node {:?} was removed", from.node));
            }
            () = accept::until_unwelcome(&cluster, secured, &from) => {
                log_limit::CLOSED_PEER.count(format_args!("the cluster does not know the key of node {:?}", from.node));
            }
            () = until_another(&cluster, to) => {
                log_limit::CLOSED_PEER.count(format_args!("it was meant for node {to:?}, and came from {:?}", from.node));
            }
        }
    }

    async fn rpc(self, stream: Stream, is_guest: bool) {
        let transport = MessageTransport::new(stream, limits::PEER_FRAME_BYTES_MAX);
        let channel = BaseChannel::with_defaults(transport).max_concurrent_requests(RPCS_MAX);
        let mut requests = std::pin::pin!(channel.requests());
        while let Some(Ok(request)) = requests.next().await {
            if is_guest && !is_open_to_guests(&request.get().message) {
                log_limit::CLOSED_PEER.count("it has asked for what only nodes of the cluster may");
                return;
            }
            tokio::spawn(request.execute(self.clone().serve()));
        }
    }

    /// Hands requests to their sessions in order of arrival. A slow replica does not hold up the others: its session has room for
    /// all unanswered requests that its leader may have. The lane pauses only when all sessions together have used up the node's
    /// byte budget.
    async fn lane(self, stream: Stream, from: Option<NodeId>, lane: Purpose) {
        let (reader, writer) = tokio::io::split(stream);
        let answers = Arc::new(Outbox::new(UNSENT_ANSWER_BYTES_MAX));
        // Dropping the set ends the writer, however this lane ends.
        let mut writers = JoinSet::new();
        let unsent = answers.clone();
        writers.spawn(async move { unsent.write(writer).await });
        let mut reader = FrameReader::new(reader);
        // A session that has ended stays in the map until the other side ends it, too: requests still on their way must not open it
        // again.
        let mut sessions: HashMap<SessionKey, Option<Requests>> = HashMap::new();
        let error = loop {
            let frame = {
                let mut next = std::pin::pin!(reader.next());
                loop {
                    match tokio::time::timeout(IDLE_MAX, &mut next).await {
                        Ok(frame) => break frame,
                        // An idle leader keeps its session open for the next append.
                        Err(_) if sessions.values().flatten().any(|session| !session.is_closed()) => {}
                        Err(_) => break Err(io::Error::new(io::ErrorKind::TimedOut, "it was idle")),
                    }
                }
            };
            let frame = match frame {
                Ok(frame) => frame,
                Err(error) => break error,
            };
            match frame.kind {
                LaneFrameKind::Request => {
                    if let Entry::Vacant(new) = sessions.entry(frame.session)
                        && new.insert(self.open_session(frame.session, &answers)).is_none()
                    {
                        drop(answers.send(LaneFrameKind::End, frame.session, &[]).await);
                    }
                    let Some(Some(session)) = sessions.get(&frame.session) else { continue };
                    // One request of the greatest size must fit, however small the budget.
                    let size = u32::try_from(frame.body.len()).unwrap_or(u32::MAX).min(REPLICATION_CLAIM_MAX);
                    let claim = match self.cluster.replication_bytes(lane) {
                        Some(budget) => match budget.acquire_many_owned(size).await {
                            Ok(claim) => Some(claim),
                            Err(_) => return,
                        },
                        // Heartbeats are small, and need no budget.
                        None if frame.body.len() <= HEARTBEAT_BYTES_MAX => None,
                        None => break io::Error::new(io::ErrorKind::InvalidData, "entries on the lane of heartbeats"),
                    };
                    match session.try_send((frame.body, claim)) {
                        Ok(()) => {}
                        Err(error) => {
                            if error == NotSent::Full {
                                log_limit::GREEDY_PEER.count(format_args!("{:?} from {from:?}", frame.session));
                            }
                            sessions.insert(frame.session, None);
                        }
                    }
                }
                LaneFrameKind::End => drop(sessions.remove(&frame.session)),
                LaneFrameKind::Answer => break io::Error::new(io::ErrorKind::InvalidData, "an unexpected answer"),
            }
        };
        tracing::debug!(?from, %error, "a peer's lane ended");
    }

    /// A replica on this node. All nodes make their replicas of a new partition at the same time, so the first vote may come before
    /// there is one. Without the wait, that vote would fail, and the partition would have no leader for a second.
    async fn replica(&self, id: ReplicaId) -> Option<AnyReplica> {
        let deadline = Instant::now() + REPLICA_PATIENCE;
        loop {
            let replica = self.cluster.replica(id);
            if replica.is_some() || Instant::now() >= deadline {
                return replica;
            }
            tokio::time::sleep(REPLICA_POLL).await;
        }
    }

    fn member(&self) -> Result<&Arc<Member>, PeerFailure> {
        self.cluster.member().ok_or(PeerFailure::NotReady)
    }

    fn open_session(&self, key: SessionKey, answers: &Arc<Outbox>) -> Option<Requests> {
        self.cluster.with_replica(key.to, |replica| {
            let serves = replica.group_id().kind() == key.kind && replica.status().failure.is_none();
            serves.then(|| replica.append_session(SessionAnswers { key, lane: answers.clone() }))
        })?
    }
}

/// Whether somebody may ask for this whose key the cluster does not know: what it takes to become one of its nodes.
fn is_open_to_guests(request: &PeerApiRequest) -> bool {
    matches!(
        request,
        PeerApiRequest::Hello {}
            | PeerApiRequest::Join { .. }
            | PeerApiRequest::AcceptFormation { .. }
            | PeerApiRequest::Introduce { .. }
            | PeerApiRequest::AcceptClosedFormation { .. }
            | PeerApiRequest::JoinInvited { .. }
    )
}

/// Hands the answers of a session to its lane, and tells when it has ended.
struct SessionAnswers {
    key: SessionKey,
    lane: Arc<Outbox>,
}

impl Answers for SessionAnswers {
    async fn take(&self, answer: Bytes) -> bool {
        self.lane.send(LaneFrameKind::Answer, self.key, &[answer]).await.is_ok()
    }
}

impl Drop for SessionAnswers {
    fn drop(&mut self) {
        self.lane.put(LaneFrameKind::End, self.key, &[], None);
    }
}

/// Waits until this node is a member. Other nodes may connect before.
async fn until_member(cluster: &Cluster) -> &Arc<Member> {
    loop {
        match cluster.member() {
            Some(member) => break member,
            None => tokio::time::sleep(MEMBER_POLL).await,
        }
    }
}

/// Returns once this node is a member, but not the expected one: it has lost its data and joined under a new id.
async fn until_another(cluster: &Cluster, meant: Option<NodeId>) {
    let us = until_member(cluster).await.identity.node;
    if meant.is_none_or(|meant| meant == us) {
        std::future::pending().await
    }
}

/// Returns once the node at the other end was removed from the cluster.
async fn until_shunned(cluster: &Cluster, node: Option<NodeId>) {
    let Some(node) = node else { return std::future::pending().await };
    let member = until_member(cluster).await;
    let mut applied = member.metadata.applied_end();
    while !member.metadata.state().is_shunned(node) {
        if applied.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

impl PeerApi for PeerServer {
    async fn hello(self, _: Context) -> Hello {
        self.cluster.hello_to_strangers().await
    }

    async fn accept_formation(self, _: Context, formation: Formation) -> Result<(), PeerFailure> {
        self.cluster.accept_formation(formation, None).await
    }

    async fn join(self, _: Context, join: Join) -> Result<Joined, PeerFailure> {
        let joined = self.cluster.admit(join).await?;
        if let Some(secured) = self.secured {
            discovery::register(&self.cluster, joined.node, secured.peer_key).await?;
        }
        Ok(joined)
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
        patience: Duration,
    ) -> Result<(MetadataReply, u64), PeerFailure> {
        execute::here(self.member()?, &command, patience).await
    }

    async fn take_step(self, _: Context, request: StepRequest) -> Result<StepProgress, PeerFailure> {
        mover::take_step(self.member()?, &request).await
    }

    async fn ping(self, _: Context, from: NodeId, suspects: Vec<NodeId>, heard: bool) -> Vec<NodeId> {
        if self.cluster.identity().is_none() {
            // The caller expects the node that had this address before. That node is gone, so nobody answers.
            return std::future::pending().await;
        }
        let hear = |member: &Arc<Member>| member.detector.hear_ping(from, suspects, heard, Instant::now());
        self.cluster.member().map(hear).unwrap_or_default()
    }

    async fn log_tails(self, _: Context, partitions: Vec<PartitionId>) -> Vec<Option<LogTail>> {
        self.cluster.member().map(|member| member.log_tails(&partitions)).unwrap_or_default()
    }

    async fn metadata_end(self, _: Context) -> Result<u64, PeerFailure> {
        sync::here(self.member()?).await
    }

    async fn survey(self, _: Context, partitions: Vec<PartitionId>) -> Result<Findings, PeerFailure> {
        let member = self.member()?;
        Ok(member.survey(&partitions))
    }

    async fn status(self, _: Context, known: Option<u64>) -> Result<VersionedStatus, PeerFailure> {
        let member = self.member()?;
        Ok(member.versioned_status(known))
    }

    async fn report(self, _: Context) -> Result<NodeReport, PeerFailure> {
        Ok(self.member()?.report())
    }

    async fn report_with_listeners(self, _: Context) -> Result<(NodeReport, Listeners), PeerFailure> {
        let member = self.member()?;
        Ok((member.report(), member.own_listeners()))
    }

    async fn report_with_machine(self, _: Context) -> Result<(NodeReport, Listeners, Machine), PeerFailure> {
        let member = self.member()?;
        Ok((member.report(), member.own_listeners(), self.cluster.machine(member)))
    }

    async fn anonymous_clients(self, _: Context) -> Result<Vec<AnonymousClient>, PeerFailure> {
        let member = self.member()?;
        Ok(self.clients.anonymous_clients(member))
    }

    async fn newer_keys(self, _: Context, revision: u64) -> Option<PeersRow> {
        let trusted = self.cluster.keyring().trusted();
        (trusted.revision > revision).then(|| PeersRow::clone(&trusted))
    }

    async fn reached_without_tls(self, _: Context) -> Result<Vec<NodeId>, PeerFailure> {
        Ok(tls_migration::reached_without_tls(self.member()?).await)
    }

    async fn introduce(self, _: Context, proof: Proof) -> Result<(Hello, Proof), PeerFailure> {
        self.cluster.answer_seed(&proof, self.secured).await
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
        let member = self.member()?;
        self.clients.append_audit(member, &records).await
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::sync::atomic::Ordering::SeqCst;

    use quorate_cluster_config::GroupKind;

    use super::*;
    use crate::peers::counting_stream::counted;

    const GROUPS: u64 = 100;

    // One worker, and all within it: what is ready at the same time does not depend on other threads.
    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn small_answers_of_many_groups_share_writes() {
        let test = async {
            let (near, far, writes) = counted();
            let answers = Arc::new(Outbox::new(UNSENT_ANSWER_BYTES_MAX));
            let unsent = answers.clone();
            tokio::spawn(async move { unsent.write(near).await });
            for group in 0..GROUPS {
                let (from, to) = (ReplicaId(group), ReplicaId(GROUPS + group));
                let key = SessionKey { kind: GroupKind::Partition, from, to, number: group };
                let session = SessionAnswers { key, lane: answers.clone() };
                tokio::spawn(async move { session.take(Bytes::from(vec![7; 30])).await });
            }
            let mut reader = FrameReader::new(far);
            let (mut answered, mut ended) = (0, 0);
            while ended < GROUPS {
                match reader.next().await.unwrap().kind {
                    LaneFrameKind::Answer => answered += 1,
                    _ => ended += 1,
                }
            }
            let writes = writes.load(SeqCst);
            println!("{answered} answers and the ends of their sessions took {writes} writes");
            assert!(answered == GROUPS && writes <= 10, "{answered} answers, {writes} writes");
        };
        tokio::spawn(test).await.unwrap();
    }
}
