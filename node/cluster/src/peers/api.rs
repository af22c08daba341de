//! The tarpc service between nodes, which covers every request except AppendEntries.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use quorate_cluster_config::{Address, ClusterId, Name, NodeId, NodeKey, PartitionId, ReplicaId, TopicId};
use quorate_metadata::{AuditRecord, Join, MetadataCommand, MetadataReply, MoveRow, PeersRow};
use quorate_protocol::{AnonymousClient, Carrier, Condition, Payload, admission::Proof};
use quorate_raft::{GroupProgress, LogTail, Members, StepProgress};
use serde::{Deserialize, Serialize};

use super::{Rejoin, StatusChanges, StatusRequest, VersionedStatus, Vitals};
use crate::identity::Formation;

/// The description of a node that is exchanged during cluster formation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hello {
    /// Its advertised peer address.
    pub address: Address,
    /// Its configured seeds, in ascending order. Empty if it reveals them only to nodes that know the cluster secret.
    pub seeds: Vec<Address>,
    /// The cluster that it belongs to, or whose formation it has accepted.
    pub cluster: Option<ClusterId>,
    /// True if its metadata group is initialized. The cluster then accepts no more founding nodes.
    pub initialized: bool,
}

/// The response to a successful join request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Joined {
    /// The cluster.
    pub cluster: ClusterId,
    /// The ID assigned to the node.
    pub node: NodeId,
    /// Its replica of the metadata group.
    pub metadata_replica: ReplicaId,
    /// The peer addresses of the cluster's nodes.
    pub nodes: BTreeMap<NodeId, Address>,
}

/// The response to a successful join request with an invitation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Admission {
    /// The assigned IDs and the addresses of the other nodes.
    pub joined: Joined,
    /// The keys of the cluster's nodes.
    pub peers: Arc<PeersRow>,
    /// The proof that the cluster issued the invitation.
    pub proof: Proof,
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
    /// The position of the end of its log.
    pub tail: LogTail,
    /// The end of its log on stable storage.
    pub log_end_offset: u64,
    /// The first offset that is not known to be committed, or that of its oldest open transaction.
    pub high_watermark: u64,
    /// True if its log is damaged.
    pub damaged: bool,
    /// The voters known to the replica; two sets during a membership change.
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
    /// The reason why the response is incomplete: replicas are still being opened, or have stopped on a full disk.
    pub unclear: Option<String>,
    /// The nodes that it suspects to be down.
    pub suspects: Vec<NodeId>,
}

/// The state that a node reports in addition to its replicas. It is not requested from older builds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeReport {
    /// Its clock at the time of the response, in milliseconds since the Unix epoch.
    pub clock_ms: i64,
    /// The start of the nodes' cluster time, if known to this node, in milliseconds since the Unix epoch.
    pub shared_since_ms: Option<i64>,
    /// The conditions that an operator should know about or fix.
    pub conditions: Vec<Condition>,
}

/// The advertised addresses of a node's additional client listeners, by name.
pub(crate) type Listeners = BTreeMap<Name, Address>;

/// The software version and free disk space of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Machine {
    /// The version of its binary, with the commit if known.
    pub version: String,
    /// The free space on its log disk, in bytes. `None` until first measured.
    pub disk_available_bytes: Option<u64>,
}

/// The leader of a partition, and its term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LeaderHint {
    /// The term. A higher term is newer.
    pub epoch: u64,
    /// The node.
    pub node: Option<NodeId>,
}

/// A request to the leader of a partition to execute one step of a reassignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StepRequest {
    /// The reassignment, at the requested step.
    pub row: MoveRow,
    /// The metadata index at which the reassignment was at that step. The leader checks that it still is, so that a
    /// delayed request cannot advance a reassignment that has since been canceled.
    pub metadata_index: u64,
}

/// The result of checking that each key is in its partition. That of a topic is the maximum over its partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum KeyPlacement {
    /// No misplaced key was found.
    Correct,
    /// The records are not indexed yet.
    Indexing,
    /// A retained record has a key of another partition.
    Misplaced {
        /// The partition that has the record.
        partition: PartitionId,
        /// Its offset.
        offset: u64,
    },
}

/// The error response to a peer request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum PeerFailure {
    /// The node is not part of a cluster yet, or is shutting down.
    #[error("the node is not ready")]
    NotReady,
    /// The node has no such replica.
    #[error("the node does not run replica {0}")]
    UnknownReplica(ReplicaId),
    /// The node is not the metadata leader.
    #[error("the node does not lead the metadata group")]
    NotLeader(Option<NodeId>),
    /// The node is not the leader of the partition.
    #[error("the node does not lead the partition")]
    NotPartitionLeader(Option<NodeId>),
    /// The reassignment has advanced since the request was sent, or the node's metadata is older than the request.
    #[error("the metadata has changed since the request, or the node has not received it yet")]
    Outdated,
    /// The cluster rejected the request.
    #[error("{0}")]
    Refused(String),
    /// The node has accepted a different formation.
    #[error("the node has accepted another formation, of cluster {0}")]
    OtherFormation(ClusterId),
    /// The proposed formation does not match the node's configuration.
    #[error("the proposed formation was rejected: {0}")]
    UnfitFormation(String),
    /// The outcome of the request is unknown.
    #[error("{0}")]
    Unknown(String),
    /// The caller is forming a cluster with a secret, but the node has none.
    #[error("it has no cluster secret: start it with the same --cluster-secret-file as the other seeds")]
    NoClusterSecret,
    /// The node is forming a cluster with a different secret.
    #[error("it has a different cluster secret: give all seeds the same file")]
    OtherClusterSecret,
}

/// The requests that one node can send to another.
#[tarpc::service]
pub(crate) trait PeerApi {
    /// Returns the address, the seeds and the cluster of the node.
    async fn hello() -> Hello;
    /// Persists this formation. The node accepts no other formation afterward.
    async fn accept_formation(formation: Formation) -> Result<(), PeerFailure>;
    /// Assigns the calling node an ID in the cluster. A repeated request returns the same ID.
    async fn join(join: Join) -> Result<Joined, PeerFailure>;
    /// Joins the cluster of these nodes, if the node is on standby. Returns its new node ID.
    async fn invite(nodes: Vec<Address>) -> Result<NodeId, PeerFailure>;
    /// Delivers a Raft request to a replica.
    async fn raft_call(to: ReplicaId, request: Bytes) -> Result<Bytes, PeerFailure>;
    /// Executes a metadata command. The node must be the metadata leader.
    async fn execute(command: MetadataCommand, timeout: Duration) -> Result<(MetadataReply, u64), PeerFailure>;
    /// Returns the end of the committed metadata log. The node must be the metadata leader.
    async fn metadata_end() -> Result<u64, PeerFailure>;
    /// Executes one step of a reassignment. The node must be the leader of the partition.
    async fn take_step(request: StepRequest) -> Result<StepProgress, PeerFailure>;
    /// Signals that `from` is up. `suspects` are the nodes that it suspects, and `heard` is true if it hears from the
    /// called node. Returns the suspects of the called node.
    async fn ping(from: NodeId, suspects: Vec<NodeId>, heard: bool) -> Vec<NodeId>;
    /// Returns the tails of the node's logs for these partitions.
    async fn log_tails(partitions: Vec<PartitionId>) -> Vec<Option<LogTail>>;
    /// Returns the node's running replicas of these partitions, with their log tails.
    async fn survey(partitions: Vec<PartitionId>) -> Result<Findings, PeerFailure>;
    /// Returns the status of the node, or only its version if that equals `known`.
    async fn status(known: Option<u64>) -> Result<VersionedStatus, PeerFailure>;
    /// Since version 8: returns the time on the node's clock, and its conditions.
    async fn report() -> Result<NodeReport, PeerFailure>;
    /// Since version 9: like `report`, plus the listeners of the node.
    async fn report_with_listeners() -> Result<(NodeReport, Listeners), PeerFailure>;
    /// Since version 10: returns the unauthenticated clients that the node has seen.
    async fn anonymous_clients() -> Result<Vec<AnonymousClient>, PeerFailure>;
    /// Since version 10: returns the node keys known to the node, if they are newer than this revision.
    async fn newer_keys(revision: u64) -> Option<PeersRow>;
    /// Since version 10: returns the peers that the node does not yet reach exclusively over TLS.
    async fn reached_without_tls() -> Result<Vec<NodeId>, PeerFailure>;
    /// Since version 10: like `hello`, between seeds that each prove that they know the cluster secret.
    async fn introduce(proof: Proof) -> Result<(Hello, Proof), PeerFailure>;
    /// Since version 10: like `accept_formation`, for a cluster with mutual TLS whose nodes have these keys.
    async fn accept_closed_formation(formation: Formation, keys: SeedKeys, proof: Proof) -> Result<(), PeerFailure>;
    /// Since version 10: like `join`, with the proof of an invitation.
    async fn join_invited(join: Join, proof: Proof) -> Result<Admission, PeerFailure>;
    /// Since version 10: appends records to the audit topic. The node must be the leader of its partition.
    async fn record(records: Vec<AuditRecord>) -> Result<(), PeerFailure>;
    /// Since version 12: like `report_with_listeners`, plus the node's version and free disk space.
    async fn report_with_machine() -> Result<(NodeReport, Listeners, Machine), PeerFailure>;
    /// Since version 13: returns the progress of the metadata replicas. The node must be the metadata leader.
    async fn metadata_progress() -> Result<GroupProgress, PeerFailure>;
    /// Since version 13: transfers the leadership of these partitions to these nodes, where their replicas keep up.
    /// Returns the partitions that the node has handed over.
    async fn hand_over(successors: BTreeMap<PartitionId, NodeId>) -> Result<Vec<PartitionId>, PeerFailure>;
    /// Since version 13: returns the peer addresses that the node knows for these nodes.
    async fn peer_addresses(nodes: Vec<NodeId>) -> Vec<Address>;
    /// Since version 14: erases the obsolete entries of a partition before a log index. Returns true once no file of
    /// the node has one.
    async fn erase(partition: PartitionId, index: u64) -> bool;
    /// Since version 14: returns those of the node's replicas that lack retained records after a snapshot.
    async fn incomplete_replicas(replicas: Vec<ReplicaId>) -> Result<Vec<ReplicaId>, PeerFailure>;
    /// Since version 15: delivers a request between the coordinator and a participant of a transaction. The broker
    /// layer defines its encoding.
    async fn transaction_call(request: Bytes) -> Result<Bytes, PeerFailure>;
    /// Since version 15: returns the last stable offsets of the partitions with open transactions that the node leads.
    async fn stable_ends() -> Vec<(PartitionId, u64)>;
    /// Since version 16: delivers a request about the archive. The broker layer defines its encoding.
    async fn archive_call(request: Bytes) -> Result<Bytes, PeerFailure>;
    /// Since version 17: like `report_with_machine`, plus the node's fitness.
    async fn report_with_vitals() -> Result<(NodeReport, Listeners, Machine, Vitals), PeerFailure>;
    /// Since version 17: replaces a damaged node by a new one with the same key. Also returns the keys of all nodes. A
    /// repeated request returns the same IDs, and one that was rejected may succeed later.
    async fn rejoin(request: Rejoin) -> Result<(Joined, PeersRow), PeerFailure>;
    /// Since version 17: returns the offsets after the last committed record on the node's replicas of these
    /// partitions.
    async fn record_ends(partitions: BTreeSet<PartitionId>) -> BTreeMap<PartitionId, Range<u64>>;
    /// Since version 17: checks the keys in the node's replicas of these topics. The flag is true for a leader.
    async fn key_placements(topics: BTreeSet<TopicId>) -> Vec<(PartitionId, KeyPlacement, bool)>;
    /// Since version 17: like `erase`, but fails with the reason if waiting is not enough.
    async fn try_erase(partition: PartitionId, index: u64) -> Result<bool, String>;
    /// Since version 18: returns true if the node has caught up since it started, and so is ready for clients.
    async fn has_caught_up() -> bool;
    /// Since version 18: like `status`, but returns only the replicas that have changed.
    async fn status_changes(request: StatusRequest) -> Result<StatusChanges, PeerFailure>;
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
            Self::RaftCall(Ok(response)) => std::mem::take(response).into(),
            _ => Payload::default(),
        }
    }

    fn put(&mut self, payload: Bytes) -> bool {
        let Self::RaftCall(Ok(response)) = self else { return false };
        *response = payload;
        true
    }
}

/// The keys of the seeds of a cluster that is formed with a secret.
pub(crate) type SeedKeys = BTreeMap<NodeId, NodeKey>;

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::limits;

    use super::*;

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
        // A survey covers the partitions of one topic.
        let found = vec![survey; limits::PARTITIONS_PER_TOPIC_MAX as usize];
        let suspects = vec![NodeId(1); limits::NODES_MAX as usize];
        let findings = PeerApiResponse::Survey(Ok(Findings { node: NodeId(1), found, unclear: None, suspects }));
        for response in [tails, findings] {
            let size = quorate_protocol::encoded_size(&response).unwrap();
            assert!(size < limits::PEER_FRAME_BYTES_MAX as u64 / 8, "{size}");
        }
    }
}
