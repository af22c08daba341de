//! The commands of the metadata group and their replies.

use quorate_cluster_config::{
    NodeId, NodeKey, PartitionId, ProducerId, ReplicaId, TopicConfig, TopicId, TopicName, TopicOptionChanges,
};
use serde::{Deserialize, Serialize};

use crate::{
    moves::{MoveRow, MoveStep},
    placement::Change,
    state::{
        ArchiveSchedule, ArchivedTopic, AuditRecord, Authority, Catalog, ChangeUsers, HealingChange, Invitation,
        InvitedNode, Leaving, Levels, NodePlace, PeerSecurity, RecoverMetadata, RecoverPartition, RestoreSource,
        Targets, TopicAlteration,
    },
};

/// A node that asks to join.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Join {
    /// Identifies the node until it has an id: random, persisted before first use, never 0.
    pub token: u128,
    /// Its addresses and its rack.
    pub place: NodePlace,
    /// The metadata levels it supports.
    pub levels: Levels,
}

/// A change of the metadata. Applying it is a pure function of the command and the state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetadataCommand {
    /// Gives a new node its id. A repeated request with the same token gets the same id.
    AddNode(Join),
    /// Registers a node's addresses and levels. Sent every time the node starts.
    RegisterNode {
        /// The node.
        node: NodeId,
        /// Its replica of the metadata group.
        metadata_replica: ReplicaId,
        /// Its addresses and its rack.
        place: NodePlace,
        /// The metadata levels it supports.
        levels: Levels,
    },
    /// Drains a node of leaderships, or undrains it. Its replicas stay.
    SetDrained {
        /// The node.
        node: NodeId,
        /// True to drain the node.
        drained: bool,
    },
    /// Starts or cancels the removal of a node.
    SetLeaving {
        /// The node.
        node: NodeId,
        /// How it leaves; `None` if it stays.
        leaving: Option<Leaving>,
    },
    /// Removes a leaving node that has no replicas left.
    ForgetNode {
        /// The node.
        node: NodeId,
    },
    /// Starts or stops rebalancing replicas across the nodes.
    SetEvening {
        /// True to rebalance.
        evening: bool,
    },
    /// Starts the reassignments that are valid for the current placement, and ignores the others.
    StartMoves {
        /// The changes, in order.
        changes: Vec<Change>,
    },
    /// Records that a step of a reassignment is done.
    AdvanceMove {
        /// The reassignment as it was when the step was requested.
        done: MoveRow,
    },
    /// Cancels a reassignment, unless its new replica is already a voter.
    CancelMove {
        /// The partition.
        partition: PartitionId,
    },
    /// Resumes a canceled reassignment whose new replica is already a voter.
    ResumeMove {
        /// The reassignment as it was when it was canceled.
        row: MoveRow,
    },
    /// Creates a topic and places its replicas.
    CreateTopic {
        /// Its name.
        name: TopicName,
        /// Its configuration.
        config: TopicConfig,
        /// The nodes that recently responded to the proposer. They are preferred as leaders.
        live: Vec<NodeId>,
    },
    /// Changes a topic.
    AlterTopic {
        /// Its id, so that a topic that was re-created under the same name is not affected.
        topic: TopicId,
        /// Its name.
        name: TopicName,
        /// The changes.
        alteration: TopicAlteration,
        /// The nodes that recently responded to the proposer. They are preferred as leaders of new partitions.
        live: Vec<NodeId>,
    },
    /// Deletes a topic; its replicas get tombstones.
    DeleteTopic {
        /// Its id, so that a topic that was re-created under the same name is not affected.
        topic: TopicId,
        /// Its name.
        name: TopicName,
    },
    /// Reserves producer ids for a node to allocate.
    ReserveProducerIds {
        /// The number of ids, at least 1.
        count: u32,
    },
    /// Removes tombstones, once their replicas are permanently gone from the node.
    ForgetTombstones {
        /// The reporting node.
        node: NodeId,
        /// The replicas.
        replicas: Vec<ReplicaId>,
    },
    /// Recovers a partition from a single replica, after the others are permanently lost.
    RecoverPartition(RecoverPartition),
    /// Recovers the metadata from a single replica.
    RecoverMetadata(RecoverMetadata),
    /// Raises the cluster to a metadata level that all nodes understand.
    RaiseLevel {
        /// The level.
        level: u32,
    },
    /// Changes users, credentials or permissions.
    ChangeUsers(ChangeUsers),
    /// Replaces or removes the certificate authority (CA) of the cluster.
    SetAuthority {
        /// The revision of the CA that it replaces; 0 if there never was one.
        revision: u64,
        /// The new CA; `None` to remove it.
        authority: Option<Authority>,
    },
    /// Registers the key that identifies a node to its peers.
    SetNodeKey {
        /// The node.
        node: NodeId,
        /// Its key.
        key: NodeKey,
    },
    /// Sets the security mode between nodes.
    SetPeerSecurity {
        /// The revision of the keys that the decision is based on; `None` if it does not depend on them.
        revision: Option<u64>,
        /// The security mode.
        security: PeerSecurity,
    },
    /// Stores an invitation for a new node.
    Invite {
        /// The invitation.
        invitation: Invitation,
        /// The cluster time, in milliseconds since 1970.
        now_ms: i64,
    },
    /// Assigns an id to a new node if its invitation is still valid. A repeated request with the same token gets the
    /// same id.
    AddInvitedNode(InvitedNode),
    /// Applies a requested change together with its audit record.
    As {
        /// The record.
        record: AuditRecord,
        /// The change.
        command: RecordedCommand,
    },
    /// Removes the audit records that have been written to the audit log.
    ForgetRecords {
        /// The metadata index of the last one.
        until: u64,
        /// The number of lost records that the audit log has reported.
        lost: u64,
    },
    /// Assigns partitions of a topic to named nodes and pins them there, or cancels their reassignments.
    Reassign {
        /// The id of the topic.
        topic: TopicId,
        /// Its name.
        name: TopicName,
        /// The new nodes of the partitions.
        targets: Targets,
    },
    /// Lets the planner place the pinned partitions again, except those that are still being reassigned.
    ReleasePins,
    /// Creates a topic with options. See [`MetadataState::topic_creation`](crate::MetadataState::topic_creation).
    CreateTopicWithOptions {
        /// Its name.
        name: TopicName,
        /// Its configuration. The options take precedence.
        config: TopicConfig,
        /// Its options.
        options: TopicOptionChanges,
        /// The nodes that recently responded to the proposer. They are preferred as leaders.
        live: Vec<NodeId>,
    },
    /// Changes a topic and its options. See
    /// [`MetadataState::topic_alteration`](crate::MetadataState::topic_alteration).
    AlterTopicWithOptions {
        /// Its id, so that a topic that was re-created under the same name is not affected.
        topic: TopicId,
        /// Its name.
        name: TopicName,
        /// The changes of its configuration.
        alteration: TopicAlteration,
        /// The changes of its options.
        options: TopicOptionChanges,
        /// The nodes that recently responded to the proposer. They are preferred as leaders of new partitions.
        live: Vec<NodeId>,
    },
    /// Ends a rebalance, unless a node has joined since it was found complete. See
    /// [`MetadataState::rebalance_end`](crate::MetadataState::rebalance_end).
    EndRebalance {
        /// The nodes for which it is complete.
        nodes: Vec<NodeId>,
    },
    /// Enables the archive, changes its schedule, or disables it.
    SetArchive {
        /// `None` to disable it.
        schedule: Option<ArchiveSchedule>,
        /// True if the archive has no point, so that chunks which were uploaded earlier are lost.
        is_empty: bool,
    },
    /// Has all partitions uploaded again.
    RepairArchive,
    /// Gives a new cluster the topics and users of a point.
    RestoreCluster {
        /// The point.
        source: RestoreSource,
        /// Its metadata.
        catalog: Catalog,
        /// The nodes that are preferred as leaders.
        live: Vec<NodeId>,
    },
    /// Creates a topic from one in a point.
    RestoreTopic {
        /// The point.
        source: RestoreSource,
        /// The archived topic, with its new name and settings.
        topic: ArchivedTopic,
        /// The nodes that are preferred as leaders.
        live: Vec<NodeId>,
    },
    /// Records that all partitions of restored topics have had a leader, so that no replica needs the archive.
    EndRestores {
        /// The topics.
        topics: Vec<TopicId>,
    },
    /// Changes the state of self-healing. Since level 12.
    Heal(HealingChange),
    /// Records the progress of the backup or of a restore. Since level 12.
    Backup(crate::BackupChange),
    /// Makes mirrors writable: all of them, or none. Since level 13.
    PromoteMirrors {
        /// The mirrors. Those that are promoted already stay as they are.
        topics: Vec<crate::Promotion>,
    },
}

/// A command nested in another one. It stays encoded until it is applied: with a recursive type, a deeply nested
/// message could overflow the stack of the decoder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedCommand(Vec<u8>);

impl From<&MetadataCommand> for RecordedCommand {
    fn from(command: &MetadataCommand) -> Self {
        // A command that cannot be encoded is rejected when it is applied.
        Self(bincode::serialize(command).unwrap_or_default())
    }
}

impl RecordedCommand {
    /// Decodes the command. Returns `None` if it is malformed or contains another command.
    pub(crate) fn decode(&self) -> Option<MetadataCommand> {
        bincode::deserialize(&self.0).ok().filter(|command| !matches!(command, MetadataCommand::As { .. }))
    }
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetadataReply {
    /// The node is registered.
    NodeRegistered,
    /// The node has an id now.
    NodeAdded {
        /// Its id.
        node: NodeId,
        /// Its replica of the metadata group.
        metadata_replica: ReplicaId,
    },
    /// The node is changed.
    NodeChanged,
    /// The node was removed from the cluster.
    NodeForgotten,
    /// Rebalancing has started or stopped.
    EveningSet,
    /// The topic exists now.
    TopicCreated {
        /// Its id.
        topic: TopicId,
    },
    /// The topic is changed. Replicas may still have to move.
    TopicAltered {
        /// Its id.
        topic: TopicId,
    },
    /// The topic is gone.
    TopicDeleted {
        /// Its id.
        topic: TopicId,
    },
    /// Reassignments have started.
    MovesStarted {
        /// The number of reassignments.
        count: u32,
    },
    /// A reassignment has advanced.
    MoveAdvanced {
        /// Its next step; `None` if it is complete.
        step: Option<MoveStep>,
    },
    /// Producer ids starting at `first` are reserved.
    ProducerIds {
        /// The first of them.
        first: ProducerId,
    },
    /// The tombstones are removed.
    TombstonesForgotten,
    /// The partition was recovered from one replica.
    PartitionRecovered {
        /// The new id of that replica.
        replica: ReplicaId,
    },
    /// The metadata was recovered from one replica.
    MetadataRecovered,
    /// The cluster is at the new level.
    LevelRaised,
    /// Nothing was changed.
    Refused(MetadataRefusal),
    /// The change to users or permissions is applied.
    UsersChanged,
    /// The certificate authority is changed.
    AuthoritySet,
    /// The key of the node is registered.
    NodeKeySet,
    /// The security mode between nodes is set.
    PeerSecuritySet,
    /// The invitation is stored.
    Invited,
    /// The audit records are removed.
    RecordsForgotten,
    /// The schedule of the archive or the restores are changed.
    ArchiveChanged,
    /// The mirrors are writable.
    MirrorsPromoted,
}

/// The reason a command was rejected. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum MetadataRefusal {
    /// The name is taken.
    #[error("topic {0} already exists; choose another name or delete it first")]
    TopicExists(TopicName),
    /// No such topic.
    #[error("topic {0} does not exist")]
    UnknownTopic(TopicName),
    /// No such node.
    #[error("node {0} is not registered; see `quorate node list`")]
    UnknownNode(NodeId),
    /// No such reassignment is in progress: it is complete, or at another step.
    #[error("partition {0} has no such reassignment in progress; see `quorate cluster tasks`")]
    NoSuchMove(PartitionId),
    /// The reassignment only removes a replica, so there is nothing to roll back.
    #[error("the reassignment of partition {0} only removes a replica and cannot be canceled")]
    MoveTooFar(PartitionId),
    /// The partition has no such replica.
    #[error("partition {partition} no longer has replica {replica}; check its current state")]
    NoSuchReplica {
        /// The partition.
        partition: PartitionId,
        /// The replica.
        replica: ReplicaId,
    },
    /// The node's build is incompatible with the cluster.
    #[error("{}", crate::state::levels::not_understood(*levels, *level))]
    NotUnderstood {
        /// The levels that the node understands.
        levels: Levels,
        /// The level of the cluster.
        level: u32,
    },
    /// The node was removed.
    #[error("node {0} was removed from the cluster, and its id is never reused")]
    NodeRemoved(NodeId),
    /// Without the node, some topic would have more replicas than there are nodes.
    #[error("{}", too_few_nodes_left(*node, *left, topics))]
    TooFewNodesLeft {
        /// The node that was to leave.
        node: NodeId,
        /// The nodes that would be left.
        left: u32,
        /// The topics with a higher replication factor than that.
        topics: Vec<TopicName>,
    },
    /// Partitions are never removed: their records would be lost.
    #[error("topic {topic} has {now} partitions and cannot have {wanted}: the partition count can only be increased")]
    FewerPartitions {
        /// The topic.
        topic: TopicName,
        /// The current partition count.
        now: u32,
        /// The requested partition count.
        wanted: u32,
    },
    /// More replicas than nodes.
    #[error("replication factor {wanted} is above the number of nodes ({nodes}); add nodes or lower it")]
    NotEnoughNodes {
        /// The replication factor asked for.
        wanted: u32,
        /// Registered nodes.
        nodes: u32,
    },
    /// The cluster is at its limit.
    #[error("the cluster has reached its maximum of {0} topics; delete some first")]
    TooManyTopics(usize),
    /// The cluster is at its limit.
    #[error("the cluster can have at most {0} partitions; use fewer, or delete topics first")]
    TooManyPartitions(usize),
    /// The configuration is out of bounds.
    #[error("{0}")]
    InvalidConfig(String),
    /// The command is invalid.
    #[error("{0}")]
    Invalid(String),
}

/// The maximum number of topics listed in an error message.
const TOPICS_NAMED_MAX: usize = 5;

fn too_few_nodes_left(node: NodeId, left: u32, topics: &[TopicName]) -> String {
    if topics.is_empty() || left == 0 {
        return format!("node {node} is the last remaining node and cannot be removed");
    }
    let mut named: Vec<String> = topics.iter().take(TOPICS_NAMED_MAX).map(ToString::to_string).collect();
    if topics.len() > TOPICS_NAMED_MAX {
        named.push(format!("{} more", topics.len() - TOPICS_NAMED_MAX));
    }
    let nodes = if left == 1 { "is 1 node".to_owned() } else { format!("are {left} nodes") };
    let each = if topics.len() > 1 { " for each" } else { "" };
    format!(
        "without node {node} there {nodes}, fewer than the replication factor of {}; add a node first, or lower \
         it{each}: `quorate topic alter {} --replication-factor {left}`",
        named.join(", "),
        topics[0]
    )
}
