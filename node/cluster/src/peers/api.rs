//! The tarpc service between nodes: everything but AppendEntries.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use quorate_cluster_config::{Address, ClusterId, Name, NodeId, NodeKey, PartitionId, ReplicaId};
use quorate_metadata::{AuditRecord, Join, Levels, MetadataCommand, MetadataReply, MoveRow, PeersRow};
use quorate_protocol::{AnonymousClient, Carrier, Condition, Payload, ReplicaRole, admission::Proof};
use quorate_raft::{LogTail, Members, StepProgress};
use serde::{Deserialize, Serialize};

use crate::identity::Formation;

/// How a node introduces itself while clusters form.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hello {
    /// Its advertised peer address.
    pub address: Address,
    /// The seeds it is configured with, ascending. None if it tells them only to nodes that know the secret of its cluster.
    pub seeds: Vec<Address>,
    /// The cluster it is part of, or whose formation it has accepted.
    pub cluster: Option<ClusterId>,
    /// Whether its metadata group has begun: then the cluster takes no further first members.
    pub initialized: bool,
}

/// The answer to a node that joined.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Joined {
    /// The cluster.
    pub cluster: ClusterId,
    /// The node's id.
    pub node: NodeId,
    /// Its replica of the metadata group.
    pub metadata_replica: ReplicaId,
    /// The peer addresses of the nodes there are.
    pub nodes: BTreeMap<NodeId, Address>,
}

/// The answer to an invited node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Admission {
    /// Its ids, and the other nodes.
    pub joined: Joined,
    /// What the nodes know each other by.
    pub peers: Arc<PeersRow>,
    /// Shows that the cluster has made the invitation.
    pub proof: Proof,
}

/// One replica as its node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaStatus {
    /// The replica.
    pub replica: ReplicaId,
    /// Its partition.
    pub partition: PartitionId,
    /// What it does.
    pub role: ReplicaRole,
    /// Its term.
    pub term: u64,
    /// The node of its leader, as far as it knows.
    pub leader: Option<NodeId>,
    /// The first offset it does not know to be committed.
    pub high_watermark: u64,
    /// The end of its log on stable storage.
    pub log_end_offset: u64,
    /// The high watermark it had a second or two ago: what every replica that keeps up has by now.
    pub settled_offset: u64,
    /// The first offset it knows to be retained.
    pub log_start_offset: u64,
    /// The bytes of its log on disk.
    pub log_bytes: u64,
    /// Why it failed. With another role than `Failed`: which part of its log is damaged.
    pub failure: Option<String>,
    /// Whether its log is in doubt, so that it is not started: only another replica can take its place.
    pub in_doubt: bool,
}

/// One running replica, as surveyed before the recovery of a partition without a majority.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Survey {
    /// The replica.
    pub replica: ReplicaId,
    /// Its partition.
    pub partition: PartitionId,
    /// Its node.
    pub node: NodeId,
    /// How far its log goes.
    pub tail: LogTail,
    /// The end of its log on stable storage.
    pub log_end_offset: u64,
    /// The first offset it does not know to be committed.
    pub high_watermark: u64,
    /// Whether its log is damaged.
    pub damaged: bool,
    /// The voters, as it knows them; two sets while a change is under way.
    pub quorums: Vec<Members>,
    /// The leader's node, if the replica's own node does not suspect it and reaches a majority of the voters.
    pub leader: Option<NodeId>,
}

/// A node's replicas of some partitions, as surveyed before a recovery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Findings {
    /// The node.
    pub node: NodeId,
    /// Its running replicas.
    pub found: Vec<Survey>,
    /// Why the answer is incomplete: replicas are still being opened, or stopped on a full disk.
    pub unclear: Option<String>,
    /// The nodes that it suspects to be down.
    pub suspects: Vec<NodeId>,
}

/// The status of a node. Every other node asks for it twice a second.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// The node.
    pub node: NodeId,
    /// Whether its disk has less free space than the reserve: then its leaders refuse batches.
    pub low_on_disk: bool,
    /// The metadata levels that its build understands.
    pub levels: Levels,
    /// Its partition replicas, by id.
    pub replicas: Arc<Vec<ReplicaStatus>>,
}

/// Bytes of all failure reasons in a status together, so that the status fits into a message even in the largest cluster.
const REASONS_BYTES_MAX: usize = 16 << 20;
/// Bytes of one failure reason.
const REASON_BYTES_MAX: usize = 1 << 10;

impl NodeStatus {
    /// Shortens the failure reasons of replicas: when a disk breaks, all of its replicas have a long one.
    pub(crate) fn shorten(&mut self) {
        let reasons = self.replicas.iter().filter(|replica| replica.failure.is_some()).count();
        let bytes_max = REASON_BYTES_MAX.min(REASONS_BYTES_MAX / reasons.max(1));
        let is_long = |replica: &ReplicaStatus| replica.failure.as_ref().is_some_and(|why| why.len() > bytes_max);
        if !self.replicas.iter().any(is_long) {
            return;
        }
        for reason in Arc::make_mut(&mut self.replicas).iter_mut().filter_map(|replica| replica.failure.as_mut()) {
            *reason = shortened(reason, bytes_max);
        }
    }
}

/// The beginning of a text, at most so many bytes.
pub fn shortened(text: &str, bytes_max: usize) -> String {
    const MORE: &str = "…";
    match text.len() <= bytes_max {
        true => text.to_owned(),
        false => format!("{}{MORE}", &text[..text.floor_char_boundary(bytes_max.saturating_sub(MORE.len()))]),
    }
}

/// The status of a node with its version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionedStatus {
    /// A new random number for each new status. Never reused, not even after a restart.
    pub version: u64,
    /// `None` if the caller has this version.
    pub status: Option<NodeStatus>,
}

/// What a node reports besides its replicas. Older builds are not asked for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeReport {
    /// Its clock when it answered, milliseconds since 1970.
    pub clock_ms: i64,
    /// When the shared time of the nodes began, as far as this node knows; milliseconds since 1970.
    pub shared_since_ms: Option<i64>,
    /// What an operator should know or fix.
    pub conditions: Vec<Condition>,
}

/// The advertised addresses of a node's further listeners for clients, by their names.
pub(crate) type Listeners = BTreeMap<Name, Address>;

/// What a node runs, and how much room it has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Machine {
    /// The version of its program, with the commit if that is known.
    pub version: String,
    /// Bytes free on the disk of its logs; none before it has looked.
    pub disk_available_bytes: Option<u64>,
}

/// The leader of a partition, and its term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LeaderHint {
    /// The term. A greater one is newer.
    pub epoch: u64,
    /// The node.
    pub node: Option<NodeId>,
}

/// Asks the leader of a partition for a step of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StepRequest {
    /// The move, at the step that is asked for.
    pub row: MoveRow,
    /// The metadata index at which the move was at that step. The leader checks that it still is: a delayed request must not take a
    /// step of a move that was cancelled since.
    pub metadata_index: u64,
}

/// Why a peer did not do what it was asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum PeerFailure {
    /// It is not part of a cluster yet, or about to stop.
    #[error("the node is not ready")]
    NotReady,
    /// It has no such replica.
    #[error("the node does not run replica {0}")]
    UnknownReplica(ReplicaId),
    /// It does not lead the metadata group.
    #[error("the node does not lead the metadata group")]
    NotLeader(Option<NodeId>),
    /// It does not lead the partition.
    #[error("the node does not lead the partition")]
    NotPartitionLeader(Option<NodeId>),
    /// The move has gone on since the request, or this node does not have the metadata of the request yet.
    #[error("the metadata have changed since the request, or the node does not have them yet")]
    Outdated,
    /// The cluster does not want what was asked for.
    #[error("{0}")]
    Refused(String),
    /// It has accepted another formation.
    #[error("the node has accepted another formation, of cluster {0}")]
    OtherFormation(ClusterId),
    /// The proposed formation does not fit its configuration.
    #[error("the proposed formation does not fit: {0}")]
    UnfitFormation(String),
    /// Whether it happened is unknown.
    #[error("{0}")]
    Unknown(String),
    /// The caller forms a closed cluster, and the node does not.
    #[error("it has no cluster secret: start it with the same --cluster-secret-file as the other seeds")]
    NoClusterSecret,
    /// The node forms a closed cluster with another secret.
    #[error("it has another cluster secret: give all seeds the same file")]
    OtherClusterSecret,
}

/// What a node may ask of another.
#[tarpc::service]
pub(crate) trait PeerApi {
    /// Returns the address, the seeds and the cluster of the node.
    async fn hello() -> Hello;
    /// Saves this formation, and accepts no other.
    async fn accept_formation(formation: Formation) -> Result<(), PeerFailure>;
    /// Gives the calling node an id in the cluster; the same one if it asks again.
    async fn join(join: Join) -> Result<Joined, PeerFailure>;
    /// Joins the cluster of these nodes, if the node is on standby; returns its id there.
    async fn invite(nodes: Vec<Address>) -> Result<NodeId, PeerFailure>;
    /// Hands a Raft call to a replica.
    async fn raft_call(to: ReplicaId, request: Bytes) -> Result<Bytes, PeerFailure>;
    /// Executes a metadata command, as the leader of the metadata group.
    async fn execute(command: MetadataCommand, patience: Duration) -> Result<(MetadataReply, u64), PeerFailure>;
    /// Returns how far the metadata are committed, as the leader of the metadata group.
    async fn metadata_end() -> Result<u64, PeerFailure>;
    /// Takes a step of a move, as the leader of its partition.
    async fn take_step(request: StepRequest) -> Result<StepProgress, PeerFailure>;
    /// Shows that `from` is up. `suspects` are the nodes it suspects, `heard` is whether it hears the node. Returns the node's
    /// suspects.
    async fn ping(from: NodeId, suspects: Vec<NodeId>, heard: bool) -> Vec<NodeId>;
    /// Returns how far the node's logs of these partitions go.
    async fn log_tails(partitions: Vec<PartitionId>) -> Vec<Option<LogTail>>;
    /// Returns the running replicas of these partitions on the node, and how far their logs go.
    async fn survey(partitions: Vec<PartitionId>) -> Result<Findings, PeerFailure>;
    /// Returns the status of the node, or only its version if that is the `known` one.
    async fn status(known: Option<u64>) -> Result<VersionedStatus, PeerFailure>;
    /// Since version 8: returns the time on the node's clock, and its conditions.
    async fn report() -> Result<NodeReport, PeerFailure>;
    /// Since version 9: the same, and the listeners of the node.
    async fn report_with_listeners() -> Result<(NodeReport, Listeners), PeerFailure>;
    /// Since version 10: returns the clients without a login that have come to the node.
    async fn anonymous_clients() -> Result<Vec<AnonymousClient>, PeerFailure>;
    /// Since version 10: the keys that the node knows, if they are newer than this revision.
    async fn newer_keys(revision: u64) -> Option<PeersRow>;
    /// Since version 10: the nodes with which the node does not yet speak with TLS alone.
    async fn reached_without_tls() -> Result<Vec<NodeId>, PeerFailure>;
    /// Since version 10: as `hello`, between seeds of a closed cluster. Each proves that it knows the secret.
    async fn introduce(proof: Proof) -> Result<(Hello, Proof), PeerFailure>;
    /// Since version 10: as `accept_formation`, for a closed cluster whose nodes have these keys.
    async fn accept_closed_formation(formation: Formation, keys: SeedKeys, proof: Proof) -> Result<(), PeerFailure>;
    /// Since version 10: as `join`, with the proof of an invitation.
    async fn join_invited(join: Join, proof: Proof) -> Result<Admission, PeerFailure>;
    /// Since version 10: appends records to the audit, as the leader of its partition.
    async fn record(records: Vec<AuditRecord>) -> Result<(), PeerFailure>;
    /// Since version 12: as `report_with_listeners`, and what the node runs on.
    async fn report_with_machine() -> Result<(NodeReport, Listeners, Machine), PeerFailure>;
}

impl Carrier for PeerApiRequest {
    fn take(&mut self) -> Payload {
        match self {
            Self::RaftCall { request, .. } => std::mem::take(request).into(),
            _ => Payload::default(),
        }
    }

    fn put(&mut self, payload: Bytes) -> bool {
        let Self::RaftCall { request, .. } = self else { return false };
        *request = payload;
        true
    }
}

impl Carrier for PeerApiResponse {
    fn take(&mut self) -> Payload {
        match self {
            Self::RaftCall(Ok(answer)) => std::mem::take(answer).into(),
            _ => Payload::default(),
        }
    }

    fn put(&mut self, payload: Bytes) -> bool {
        let Self::RaftCall(Ok(answer)) = self else { return false };
        *answer = payload;
        true
    }
}

/// What the nodes of a closed cluster know each other by.
pub(crate) type SeedKeys = BTreeMap<NodeId, NodeKey>;

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::{TopicId, limits};

    use super::*;

    fn status(replicas: usize, failure: &str) -> NodeStatus {
        let replica = |id: u64| ReplicaStatus {
            replica: ReplicaId(id),
            partition: PartitionId { topic: TopicId(1), index: 0 },
            role: ReplicaRole::Failed,
            term: 1,
            leader: Some(NodeId(1)),
            high_watermark: 0,
            log_end_offset: 0,
            settled_offset: 0,
            log_start_offset: 0,
            log_bytes: 0,
            failure: Some(failure.to_owned()),
            in_doubt: false,
        };
        let replicas = Arc::new((0..replicas as u64).map(replica).collect());
        NodeStatus { node: NodeId(1), low_on_disk: false, levels: quorate_metadata::LEVELS, replicas }
    }

    #[test]
    fn the_status_of_a_node_with_a_replica_of_each_partition_fits_into_a_message_even_if_all_have_failed() {
        let mut status = status(limits::PARTITIONS_MAX, &"the disk is gone ".repeat(100));
        status.shorten();
        let answer = PeerApiResponse::Status(Ok(VersionedStatus { version: 1, status: Some(status) }));
        let size = quorate_protocol::encoded_size(&answer).unwrap();
        assert!(size < limits::PEER_FRAME_BYTES_MAX as u64 - (1 << 20), "{size}");
    }

    #[test]
    fn what_a_node_finds_of_its_replicas_fits_into_a_message() {
        let tails = PeerApiResponse::LogTails(vec![Some(LogTail::default()); limits::PARTITIONS_MAX]);
        let voters: Members = (1..=8).map(|id| (ReplicaId(id), NodeId(id))).collect();
        let survey = Survey {
            replica: ReplicaId(1),
            partition: PartitionId { topic: TopicId(1), index: 0 },
            node: NodeId(1),
            tail: LogTail::default(),
            log_end_offset: 0,
            high_watermark: 0,
            damaged: false,
            quorums: vec![voters; 2],
            leader: Some(NodeId(1)),
        };
        // It is asked for the partitions of one topic.
        let found = vec![survey; limits::PARTITIONS_PER_TOPIC_MAX as usize];
        let suspects = vec![NodeId(1); limits::NODES_MAX as usize];
        let findings = PeerApiResponse::Survey(Ok(Findings { node: NodeId(1), found, unclear: None, suspects }));
        for answer in [tails, findings] {
            let size = quorate_protocol::encoded_size(&answer).unwrap();
            assert!(size < limits::PEER_FRAME_BYTES_MAX as u64 / 8, "{size}");
        }
    }

    #[test]
    fn a_reason_stays_as_it_is_unless_it_is_very_long_and_is_cut_between_characters() {
        let mut short = status(3, "the disk is gone");
        short.shorten();
        assert_eq!(short, status(3, "the disk is gone"));
        let mut long = status(1, &"ä".repeat(REASON_BYTES_MAX));
        long.shorten();
        let reason = long.replicas[0].failure.clone().unwrap();
        assert!(reason.len() <= REASON_BYTES_MAX && reason.ends_with("ä…"), "{reason}");
        assert_eq!((shortened("abc", 3), shortened("abcd", 3)), ("abc".to_owned(), "…".to_owned()));
    }
}
