//! The metadata state machine: applying a command is a pure function of the command and the state.
//!
//! Every object is a row. A change returns the rows it touched, and the store writes only these.
//!
//! The maps are persistent: a clone shares all rows with the original, and a change copies only the path to its row.
//! The cost of a command is therefore nearly independent of the size of the metadata.

use std::{collections::BTreeSet, sync::Arc};

use quorate_cluster_config::{
    ClientKey, ClusterId, Name, NodeId, PartitionId, ProducerId, ReplicaId, Timeline, TopicConfig, TopicId, TopicName,
    TopicOptionChanges, TopicOptions,
};
use rpds::{RedBlackTreeMapSync as Map, RedBlackTreeSetSync as Set};
use serde::{Deserialize, Serialize};

use crate::{
    command::{MetadataCommand, MetadataRefusal, MetadataReply},
    moves::MoveRow,
    placement::Placed,
};

pub use archive::{ArchiveRow, ArchiveSchedule, ArchivedTopic, Catalog, RestoreRow, RestoreSource};
use audit::Audit;
pub use audit::{AuditOutcome, AuditRecord, AuditedRow, LostRecords};
pub use authority::{Authority, AuthorityRow, FormerAuthority};
pub use backup::{BackupChange, BackupRow};
pub use healing::{HealingChange, HealingRow, RebuildCause};
pub use invitations::{Invitation, InvitedNode};
pub use levels::{KafkaBatches, KeyedBatches, LEVELS, LevelTooLow, Levels, Mirrors, Transactions};
pub use mirrors::Promotion;
pub use nodes::{Leaving, NodePlace, NodeRow};
pub use peers::{PeerSecurity, PeersRow};
pub use pins::{PinRow, Reassignment, Targets};
pub use recoveries::{MetadataRecoveryRow, RecoverMetadata, RecoverPartition, RecoveryRow};
use replica_counts::ReplicaCounts;
pub use topic_commands::TopicCommandError;
pub use topics::TopicAlteration;
use users::Users;
pub use users::{ChangeUsers, ClientKeyRow, Credential, QuotaRow, UserChange, UserRow};

/// A replica and its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    /// The replica.
    pub replica: ReplicaId,
    /// Its node.
    pub node: NodeId,
}

/// A topic and the placement of its partitions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicRow {
    /// Its id.
    pub id: TopicId,
    /// Its name.
    pub name: TopicName,
    /// Its configuration.
    pub config: TopicConfig,
    /// The log index of the command that created it.
    pub created_at: u64,
    /// The replicas of each partition, the preferred leader first.
    pub partitions: Vec<Vec<Assignment>>,
    /// The partitions that no longer have their original replicas.
    pub moved: BTreeSet<u32>,
}

impl TopicRow {
    /// The ids of its partitions.
    pub fn partition_ids(&self) -> impl Iterator<Item = PartitionId> + '_ {
        (0..).zip(&self.partitions).map(|(index, _)| PartitionId { topic: self.id, index })
    }
}

/// A row as the store keeps it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Row {
    /// The next ids.
    Counters(Counters),
    /// A node.
    Node(NodeRow),
    /// A node that was removed. Its id is never used again.
    NodeRetired(NodeId),
    /// A stream: a namespace of topics. It is created with its first topic.
    Stream(Name),
    /// A topic.
    Topic(TopicRow),
    /// A deleted topic.
    TopicGone(TopicId),
    /// A removed replica.
    Tombstone(Tombstone),
    /// A tombstone that is no longer needed.
    TombstoneGone(ReplicaId),
    /// A reassignment.
    Move(MoveRow),
    /// A finished reassignment.
    MoveGone(PartitionId),
    /// True while replicas are being rebalanced.
    Evening(bool),
    /// A partition that was recovered from one replica.
    Recovery(RecoveryRow),
    /// A recovery that is no longer kept, by the id of its new replica.
    RecoveryGone(ReplicaId),
    /// A recovery of the metadata from one replica.
    MetadataRecovery(MetadataRecoveryRow),
    /// The metadata level of the cluster.
    Level(u32),
    /// A user, with their passwords, tokens and permissions.
    User(UserRow),
    /// A deleted user.
    UserGone(Name),
    /// The metadata index at which users or permissions last changed.
    UsersChangedAt(u64),
    /// The certificate authority of the cluster.
    Authority(Arc<AuthorityRow>),
    /// A user quota.
    Quota(QuotaRow),
    /// The keys of the nodes, and the security mode between them.
    Peers(Arc<PeersRow>),
    /// All invitations of nodes.
    Invitations(Arc<Vec<Invitation>>),
    /// The audit record of a change.
    Audited(AuditedRow),
    /// An audit record that was written to the audit log or lost, by the metadata index of its change.
    AuditedGone(u64),
    /// The number of lost audit records.
    RecordsLost(LostRecords),
    /// The key of a certificate with which a client logs in.
    ClientKey(ClientKeyRow),
    /// The key of a certificate that was revoked.
    RevokedKey {
        /// The key.
        key: ClientKey,
        /// The metadata index of the revocation. `None` deletes the row.
        revoked_at: Option<u64>,
    },
    /// The options that are set on a topic.
    TopicOptions {
        /// The topic.
        topic: TopicId,
        /// Its options. If there are none, the row is deleted.
        options: TopicOptions,
    },
    /// The nodes to which an administrator has assigned a partition.
    Pin(PinRow),
    /// A removed pin.
    PinGone(PartitionId),
    /// The first topic whose Kafka UUID depends on the cluster, if earlier ones do not. Since level 7.
    ClusterUuidsFrom(TopicId),
    /// The cluster's use of archives.
    Archive(ArchiveRow),
    /// A topic that is being restored.
    Restore(Arc<RestoreRow>),
    /// A finished restore.
    RestoreGone(TopicId),
    /// The state of self-healing.
    Healing(Arc<HealingRow>),
    /// The progress of the backup and of restores.
    Backup(Arc<BackupRow>),
    /// The clusters from which this one was restored.
    Ancestors(Arc<Vec<ClusterId>>),
    /// The histories of a topic.
    Timeline {
        /// The topic.
        topic: TopicId,
        /// `None` once it is deleted.
        timeline: Option<Arc<Timeline>>,
    },
}

/// A replica that was removed from its partition. Its files may be deleted, and their contents are never treated as
/// current.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tombstone {
    /// The replica.
    pub replica: ReplicaId,
    /// Its node, which removes the tombstone once the replica is gone.
    pub node: NodeId,
    /// True if its files are set aside instead of deleted, because they may contain lost records.
    pub keep_files: bool,
}

/// The next ids to allocate. No id is ever allocated twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    replica: u64,
    topic: u64,
    producer: u64,
    node: u64,
}

impl Default for Counters {
    fn default() -> Self {
        Self { replica: 1, topic: 1, producer: 1, node: 1 }
    }
}

/// An error from decoding the metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeMetadataError {
    /// The metadata is at a level that this build does not support.
    #[error("malformed metadata: it is at a level that only newer builds support")]
    Newer,
    /// The metadata is corrupt.
    #[error("malformed metadata")]
    Malformed,
}

/// All metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetadataState {
    counters: Counters,
    nodes: Map<NodeId, NodeRow>,
    retired: Set<NodeId>,
    streams: Set<Name>,
    topics: Map<TopicId, TopicRow>,
    names: Map<TopicName, TopicId>,
    /// Omits topics without options.
    options: Map<TopicId, Arc<TopicOptions>>,
    /// Derived from the topics and reassignments, like the name index.
    carried: ReplicaCounts,
    tombstones: Map<ReplicaId, Tombstone>,
    moves: Map<PartitionId, MoveRow>,
    pins: Map<PartitionId, PinRow>,
    evening: bool,
    /// By new replica.
    recoveries: Map<ReplicaId, RecoveryRow>,
    /// By metadata index.
    metadata_recoveries: Map<u64, MetadataRecoveryRow>,
    level: Option<u32>,
    cluster_uuids_from: Option<TopicId>,
    users: Users,
    authority: Option<Arc<AuthorityRow>>,
    peers: Arc<PeersRow>,
    invitations: Arc<Vec<Invitation>>,
    audit: Audit,
    archive: ArchiveRow,
    restores: Map<TopicId, Arc<RestoreRow>>,
    healing: Arc<HealingRow>,
    backup: Arc<BackupRow>,
    ancestors: Arc<Vec<ClusterId>>,
    timelines: Map<TopicId, Arc<Timeline>>,
}

impl MetadataState {
    /// The topics, by name.
    pub fn topics(&self) -> impl Iterator<Item = &TopicRow> {
        self.names.values().filter_map(|id| self.topics.get(id))
    }

    /// A topic.
    #[must_use]
    pub fn topic(&self, id: TopicId) -> Option<&TopicRow> {
        self.topics.get(&id)
    }

    /// The topic of a name.
    #[must_use]
    pub fn topic_named(&self, name: &TopicName) -> Option<&TopicRow> {
        self.names.get(name).and_then(|id| self.topics.get(id))
    }

    /// Returns true if a topic with this id existed and was deleted.
    #[must_use]
    pub fn was_deleted(&self, id: TopicId) -> bool {
        id.0 > 0 && id.0 < self.counters.topic && !self.topics.contains_key(&id)
    }

    /// The tombstone of a replica.
    #[must_use]
    pub fn tombstone(&self, replica: ReplicaId) -> Option<&Tombstone> {
        self.tombstones.get(&replica)
    }

    /// The tombstones of a node's replicas.
    pub fn tombstones_of(&self, node: NodeId) -> impl Iterator<Item = &Tombstone> {
        self.tombstones.values().filter(move |tombstone| tombstone.node == node)
    }

    /// Applies the command at log index `index`; returns the reply and the rows that changed.
    pub fn apply(&mut self, command: &MetadataCommand, index: u64) -> (MetadataReply, Vec<Row>) {
        let result = match command {
            MetadataCommand::AddNode(join) => self.add_uninvited_node(join),
            MetadataCommand::RegisterNode { node, metadata_replica, place, levels } => {
                self.register_node(*node, *metadata_replica, place, *levels)
            }
            MetadataCommand::SetDrained { node, drained } => self.set_drained(*node, *drained),
            MetadataCommand::SetLeaving { node, leaving } => self.set_leaving(*node, *leaving),
            MetadataCommand::ForgetNode { node } => self.forget_node(*node),
            MetadataCommand::SetEvening { evening } => self.set_evening(*evening),
            MetadataCommand::EndRebalance { nodes } => self.end_rebalance(nodes),
            MetadataCommand::StartMoves { changes } => self.start_moves(changes),
            MetadataCommand::AdvanceMove { done } => self.advance_move(done),
            MetadataCommand::CancelMove { partition } => self.cancel_move(*partition),
            MetadataCommand::ResumeMove { row } => self.resume_move(row),
            MetadataCommand::Reassign { topic, name, targets } => self.reassign(*topic, name, targets),
            MetadataCommand::ReleasePins => Ok(self.release_pins()),
            MetadataCommand::CreateTopic { name, config, live } => {
                self.create_topic(name, config, &TopicOptionChanges::new(), live, index)
            }
            MetadataCommand::CreateTopicWithOptions { name, config, options, live } => {
                self.create_topic(name, config, options, live, index)
            }
            MetadataCommand::AlterTopic { topic, name, alteration, live } => {
                self.alter_topic(*topic, name, alteration, &TopicOptionChanges::new(), live)
            }
            MetadataCommand::AlterTopicWithOptions { topic, name, alteration, options, live } => {
                self.alter_topic(*topic, name, alteration, options, live)
            }
            MetadataCommand::DeleteTopic { topic, name } => self.delete_topic(*topic, name),
            MetadataCommand::ReserveProducerIds { count } => self.reserve_producers(*count),
            MetadataCommand::ForgetTombstones { node, replicas } => self.forget_tombstones(*node, replicas),
            MetadataCommand::RecoverPartition(recovery) => self.recover_partition(recovery, index),
            MetadataCommand::RecoverMetadata(recovery) => self.recover_metadata(recovery, index),
            MetadataCommand::RaiseLevel { level } => self.raise_level(*level),
            MetadataCommand::ChangeUsers(change) => self.change_users(change, index),
            MetadataCommand::SetAuthority { revision, authority } => self.set_authority(*revision, authority),
            MetadataCommand::SetNodeKey { node, key } => self.set_node_key(*node, *key),
            MetadataCommand::SetPeerSecurity { revision, security } => self.set_peer_security(*revision, *security),
            MetadataCommand::Invite { invitation, now_ms } => self.invite(invitation, *now_ms),
            MetadataCommand::AddInvitedNode(node) => self.add_invited_node(node),
            MetadataCommand::SetArchive { schedule, is_empty } => self.set_archive(*schedule, *is_empty),
            MetadataCommand::RepairArchive => self.set_archive(self.archive.schedule, true),
            MetadataCommand::RestoreCluster { source, catalog, live } => {
                self.restore_cluster(*source, catalog, live, index)
            }
            MetadataCommand::RestoreTopic { source, topic, live } => self.restore_topic(*source, topic, live, index),
            MetadataCommand::EndRestores { topics } => self.end_restores(topics),
            MetadataCommand::Backup(change) => self.change_backup(change, index),
            MetadataCommand::PromoteMirrors { topics } => self.promote_mirrors(topics),
            MetadataCommand::Heal(change) => self.heal(change),
            MetadataCommand::As { record, command } => self.apply_as(record, command, index),
            MetadataCommand::ForgetRecords { until, lost } => Ok(self.forget_records(*until, *lost)),
        };
        result.unwrap_or_else(|refusal| (MetadataReply::Refused(refusal), Vec::new()))
    }

    fn reserve_producers(&mut self, count: u32) -> Result<(MetadataReply, Vec<Row>), MetadataRefusal> {
        let first = self.counters.producer;
        let next = first.checked_add(count.into()).filter(|next| count > 0 && *next <= i64::MAX as u64);
        let producer = next.ok_or_else(|| MetadataRefusal::Invalid(format!("cannot reserve {count} producer ids")))?;
        let rows = vec![Row::Counters(Counters { producer, ..self.counters })];
        self.load(rows.clone());
        Ok((MetadataReply::ProducerIds { first: ProducerId(first) }, rows))
    }

    /// Removes the tombstones of replicas that the node reports as gone.
    fn forget_tombstones(
        &mut self,
        node: NodeId,
        replicas: &[ReplicaId],
    ) -> Result<(MetadataReply, Vec<Row>), MetadataRefusal> {
        let known = replicas.iter().filter_map(|replica| self.tombstones.get(replica));
        let rows: Vec<Row> = known.filter(|t| t.node == node).map(|t| Row::TombstoneGone(t.replica)).collect();
        self.load(rows.clone());
        Ok((MetadataReply::TombstonesForgotten, rows))
    }

    /// All partitions as placement sees them, by topic and index.
    #[must_use]
    pub fn placed(&self) -> Vec<Placed> {
        let of_topic = |topic: &TopicRow| {
            let id = topic.id;
            let replication_factor = topic.config.replication_factor;
            let placed = |(index, replicas): (u32, &Vec<Assignment>)| Placed {
                partition: PartitionId { topic: id, index },
                nodes: replicas.iter().map(|assignment| assignment.node).collect(),
                replication_factor,
                bytes: 0,
                pinned: self.pins.get(&PartitionId { topic: id, index }).map(|pin| pin.nodes.clone()),
            };
            (0..).zip(&topic.partitions).map(placed).collect::<Vec<_>>()
        };
        self.topics.values().flat_map(of_topic).collect()
    }

    /// All metadata as rows, from which [`MetadataState::load`] rebuilds the same state.
    #[must_use]
    pub fn rows(&self) -> Vec<Row> {
        let Self { counters, nodes, retired, streams, topics, names: _, tombstones, moves, evening, .. } = self;
        let Self { recoveries, metadata_recoveries, level, users, authority, peers, invitations, audit, .. } = self;
        let rows = [Row::Counters(*counters), Row::Evening(*evening)].into_iter().chain(level.map(Row::Level));
        let rows = rows.chain(nodes.values().cloned().map(Row::Node));
        let rows = rows.chain(retired.iter().copied().map(Row::NodeRetired));
        let rows = rows.chain(streams.iter().cloned().map(Row::Stream));
        let rows = rows.chain(topics.values().cloned().map(Row::Topic));
        let rows = rows.chain(self.pins.values().cloned().map(Row::Pin));
        let rows = rows.chain(tombstones.values().copied().map(Row::Tombstone));
        let rows = rows.chain(recoveries.values().cloned().map(Row::Recovery));
        let rows = rows.chain(metadata_recoveries.values().cloned().map(Row::MetadataRecovery));
        let rows = rows.chain(users.rows());
        let rows = rows.chain(authority.iter().cloned().map(Row::Authority));
        // These rows are omitted below their level, so that builds that do not support them can read the others.
        let rows = rows.chain((peers.revision > 0).then(|| Row::Peers(peers.clone())));
        let rows = rows.chain((!invitations.is_empty()).then(|| Row::Invitations(invitations.clone())));
        let rows = rows.chain(audit.rows()).chain(self.archive_rows());
        let rows = rows.chain((*self.healing != HealingRow::default()).then(|| Row::Healing(self.healing.clone())));
        let options = self.options.iter();
        let rows = rows.chain(
            options.map(|(topic, options)| Row::TopicOptions { topic: *topic, options: TopicOptions::clone(options) }),
        );
        let rows = rows.chain(self.cluster_uuids_from.map(Row::ClusterUuidsFrom));
        rows.chain(moves.values().copied().map(Row::Move)).collect()
    }

    /// The level as u32, little-endian, then the rows. The level lets an older build say why it cannot read the rows.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let level = self.level().to_le_bytes();
        // Serializing rows cannot fail. If it did, readers would reject the empty bytes.
        [&level, bincode::serialize(&self.rows()).unwrap_or_default().as_slice()].concat()
    }

    /// Decodes the output of [`MetadataState::encode`].
    ///
    /// # Errors
    /// If a newer build wrote it, or it is corrupt.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeMetadataError> {
        let (level, rows) = bytes.split_first_chunk().ok_or(DecodeMetadataError::Malformed)?;
        let unknown = || match u32::from_le_bytes(*level) > LEVELS.max {
            true => DecodeMetadataError::Newer,
            false => DecodeMetadataError::Malformed,
        };
        let rows = bincode::deserialize(rows).map_err(|_| unknown())?;
        let mut state = Self::default();
        state.load(rows);
        Ok(state)
    }

    /// Loads rows that a command returned or that the store kept.
    pub fn load(&mut self, rows: Vec<Row>) {
        for row in rows {
            match row {
                Row::Counters(counters) => self.counters = counters,
                Row::Node(node) => self.nodes.insert_mut(node.id, node),
                Row::NodeRetired(node) => {
                    self.nodes.remove_mut(&node);
                    self.retired.insert_mut(node);
                }
                Row::Stream(name) => self.streams.insert_mut(name),
                Row::Topic(topic) => self.load_topic(topic),
                Row::TopicGone(id) => self.unload_topic(id),
                Row::Tombstone(tombstone) => self.tombstones.insert_mut(tombstone.replica, tombstone),
                Row::TombstoneGone(replica) => _ = self.tombstones.remove_mut(&replica),
                Row::Move(row) => self.load_move(row.partition, Some(row)),
                Row::MoveGone(partition) => self.load_move(partition, None),
                Row::Pin(row) => self.pins.insert_mut(row.partition, row),
                Row::PinGone(partition) => _ = self.pins.remove_mut(&partition),
                Row::Evening(evening) => self.evening = evening,
                Row::Recovery(row) => self.recoveries.insert_mut(row.to.replica, row),
                Row::RecoveryGone(replica) => _ = self.recoveries.remove_mut(&replica),
                Row::MetadataRecovery(row) => self.metadata_recoveries.insert_mut(row.index, row),
                Row::Level(level) => self.level = Some(level),
                Row::ClusterUuidsFrom(topic) => self.cluster_uuids_from = Some(topic),
                Row::User(row) => self.users.load_user(row),
                Row::UserGone(name) => self.users.unload_user(&name),
                Row::UsersChangedAt(index) => self.users.load_revision(index),
                Row::Authority(row) => self.authority = Some(row),
                Row::Quota(row) => self.users.load_quota(row),
                Row::Peers(row) => self.peers = row,
                Row::Invitations(invitations) => self.invitations = invitations,
                Row::Healing(row) => self.healing = row,
                Row::Backup(row) => self.backup = row,
                Row::Ancestors(clusters) => self.ancestors = clusters,
                Row::Timeline { topic, timeline: Some(timeline) } => self.timelines.insert_mut(topic, timeline),
                Row::Timeline { topic, timeline: None } => _ = self.timelines.remove_mut(&topic),
                Row::Archive(row) => self.archive = row,
                Row::Restore(row) => self.restores.insert_mut(row.topic, row),
                Row::RestoreGone(topic) => _ = self.restores.remove_mut(&topic),
                Row::Audited(row) => self.audit.load(row),
                Row::AuditedGone(index) => self.audit.unload(index),
                Row::RecordsLost(lost) => self.audit.load_lost(lost),
                Row::ClientKey(row) => self.users.load_key(row),
                Row::RevokedKey { key, revoked_at } => self.users.load_revoked_key(key, revoked_at),
                Row::TopicOptions { topic, options } if options.is_empty() => _ = self.options.remove_mut(&topic),
                Row::TopicOptions { topic, options } => self.options.insert_mut(topic, Arc::new(options)),
            }
        }
    }
}

mod archive;
mod audit;
mod authority;
mod backup;
mod differences;
mod healing;
mod invitations;
pub(crate) mod levels;
mod mirrors;
mod moves;
mod nodes;
mod peers;
mod pins;
mod recoveries;
mod replica_counts;
#[cfg(test)]
mod tests;
mod topic_commands;
mod topics;
mod users;
