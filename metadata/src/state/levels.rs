//! Metadata levels: feature gates for commands and rows in a cluster whose nodes run different builds.
//!
//! A new command or row belongs to a new level, and no node proposes it before the cluster is at that level. The
//! cluster raises its level automatically once every node has reported that it supports the new one. There is no
//! downgrade: a node that does not support the cluster's level is rejected.

use quorate_cluster_config::{NodeId, TopicId, topic_options::MIRROR_LEVEL};
use serde::{Deserialize, Serialize};

use super::{MetadataState, Row};
use crate::command::{MetadataRefusal, MetadataReply};

type Applied = Result<(MetadataReply, Vec<Row>), MetadataRefusal>;

/// The levels that a build supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Levels {
    /// The lowest one.
    pub min: u32,
    /// The highest one.
    pub max: u32,
}

/// The levels that this build supports.
///
/// | level | introduces |
/// |---|---|
/// | 1 | the baseline |
/// | 2 | batches from Kafka clients (see [`KafkaBatches`]); coordinator rows for Kafka groups |
/// | 3 | coordinator rows for groups whose members use `group.protocol=consumer` |
/// | 4 | users and permissions; a certificate authority |
/// | 5 | node keys and invitations; quotas; audit records; ownership of group members |
/// | 5 | self-service password changes; passwords for a single SCRAM mechanism |
/// | 6 | client certificates and their revocation; batches with idempotency keys (see [`KeyedBatches`]) |
/// | 6 | disabling authentication keeps the other permissions of `anonymous` |
/// | 7 | partitions that are pinned to named nodes |
/// | 7 | free-form group names, also in permissions; negative committed offsets; topic UUIDs that differ between clusters |
/// | 7 | topic options, each of which names its own level (see [`MetadataState::topic_creation`]) |
/// | 7 | batches with a log-append time, which only a topic option enables |
/// | 7 | ending a rebalance only if no node has joined meanwhile |
/// | 8 | `cleanup.policy=compact`, and with it the log entries and checkpoints of compaction |
/// | 9 | transactions (see [`Transactions`]), and permissions on transactional ids |
/// | 10 | the topic options `index.keys` and `protected` |
/// | 11 | the archive, and restores from it |
/// | 12 | automatic rebuilds, and the rejoining of damaged nodes |
/// | 12 | the newest point of the archive; timelines; a protected topic keeps its backup and its replicas |
/// | 13 | new partitions with more replicas than racks are spread evenly; those with one or two avoid a node that may lack its volume |
/// | 13 | a planned reassignment is ignored if it leads away from a pin |
/// | 13 | mirrors (see [`Mirrors`]) |
pub const LEVELS: Levels = Levels { min: 1, max: 13 };

/// The level that introduces batches from Kafka clients.
const KAFKA_BATCHES: u32 = 2;
/// The level that introduces Kafka groups with `group.protocol=consumer`.
const MODERN_GROUPS: u32 = 3;
/// The level that introduces the ownership of group members by users.
const OWNED_MEMBERS: u32 = 5;
/// The level of the first build that reports arrival times.
const ARRIVAL_TIMES: u32 = 13;
/// The level that introduces batches with idempotency keys.
const KEYED_BATCHES: u32 = 6;
/// The level that introduces free-form group names, and the name of that feature.
pub(super) const FREE_FORM_GROUPS: (u32, &str) =
    (7, "group names that are not 1 to 249 characters from A-Z a-z 0-9 . _ -");
/// The level that introduces negative committed offsets.
const NEGATIVE_OFFSETS: u32 = 7;
/// The level that introduces topic UUIDs that differ between clusters.
const CLUSTER_UUIDS: u32 = 7;
/// The level that introduces the conditional end of a rebalance.
pub(super) const END_REBALANCE: u32 = 7;
/// The level that introduces compacted topics.
pub(super) const COMPACTION: u32 = 8;
/// The level from which new partitions are spread evenly over the racks, and avoid a node that may lack its volume, and
/// from which no reassignment starts that leads away from a pin.
pub(super) const SAFER_PLACEMENT: u32 = 13;

/// The level that introduces transactions.
pub(super) const TRANSACTIONS: u32 = 9;

/// Proof that all nodes of the cluster support transactions.
///
/// No coordinator of transactions exists without it. The level never falls, so the proof stays valid.
#[derive(Clone, Copy, Debug)]
pub struct Transactions(());

/// Proof that all nodes of the cluster support batches from Kafka clients.
///
/// No such batch gets into a log without it. The level never falls, so the proof stays valid.
#[derive(Clone, Copy, Debug)]
pub struct KafkaBatches(());

/// Proof that all nodes of the cluster support batches with idempotency keys.
///
/// No such batch gets into a log without it. The level never falls, so the proof stays valid.
#[derive(Clone, Copy, Debug)]
pub struct KeyedBatches(());

/// Proof that all nodes of the cluster support mirrors.
///
/// No mirrored entry gets into a log without it, and no row of mirrors into a coordinator. The level never falls, so
/// the proof stays valid.
#[derive(Clone, Copy, Debug)]
pub struct Mirrors(());

/// A feature needs a higher metadata level than the cluster has.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{subject} need metadata level {needed}, and the cluster is at level {level}: {}", self.advice())]
pub struct LevelTooLow {
    /// The feature.
    pub subject: &'static str,
    /// The level that it needs.
    pub needed: u32,
    /// The level of the cluster.
    pub level: u32,
    /// The nodes whose builds do not support it.
    pub older: Vec<NodeId>,
}

impl LevelTooLow {
    fn advice(&self) -> String {
        match &self.older[..] {
            [] => "it is raised automatically once all nodes are up".to_owned(),
            [node] => format!("upgrade node {node}"),
            nodes => format!("upgrade nodes {}", nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ")),
        }
    }
}

impl Levels {
    /// Returns true if this range includes `level`.
    #[must_use]
    pub fn understands(self, level: u32) -> bool {
        (self.min..=self.max).contains(&level)
    }
}

impl MetadataState {
    /// The level of the cluster: commands and rows of a higher level must not be proposed. 0 until the first node
    /// registers, which sets it to the lowest level of that node.
    #[must_use]
    pub fn level(&self) -> u32 {
        self.level.unwrap_or(0)
    }

    /// Checks that partitions may contain batches from Kafka clients.
    ///
    /// # Errors
    /// While a node may run an older build.
    pub fn kafka_batches(&self) -> Result<KafkaBatches, LevelTooLow> {
        self.require_level(KAFKA_BATCHES, "batches from Kafka clients").map(|()| KafkaBatches(()))
    }

    /// Checks that partitions may contain batches with idempotency keys.
    ///
    /// # Errors
    /// While a node may run an older build.
    pub fn keyed_batches(&self) -> Result<KeyedBatches, LevelTooLow> {
        self.require_level(KEYED_BATCHES, "idempotency keys").map(|()| KeyedBatches(()))
    }

    /// Checks that partitions and coordinators may store transactions.
    ///
    /// # Errors
    /// While a node may run an older build.
    pub fn transactions(&self) -> Result<Transactions, LevelTooLow> {
        self.require_level(TRANSACTIONS, "transactions").map(|()| Transactions(()))
    }

    /// Checks that topics may be mirrors.
    ///
    /// # Errors
    /// While a node may run an older build.
    pub fn mirrors(&self) -> Result<Mirrors, LevelTooLow> {
        self.require_level(MIRROR_LEVEL, "mirrors").map(|()| Mirrors(()))
    }

    /// Checks that coordinators may store groups whose members use `group.protocol=consumer`.
    ///
    /// # Errors
    /// While a node may run an older build.
    pub fn modern_groups(&self) -> Result<KafkaBatches, LevelTooLow> {
        self.require_level(MODERN_GROUPS, "groups with group.protocol=consumer").map(|()| KafkaBatches(()))
    }

    /// Checks that coordinators may store groups with [free-form](quorate_cluster_config::Name::is_free_form) names.
    ///
    /// # Errors
    /// While a node may run an older build.
    pub fn free_form_groups(&self) -> Result<(), LevelTooLow> {
        let (level, subject) = FREE_FORM_GROUPS;
        self.require_level(level, subject)
    }

    /// Checks that coordinators may store negative committed offsets.
    ///
    /// # Errors
    /// While a node may run an older build.
    pub fn negative_offsets(&self) -> Result<(), LevelTooLow> {
        self.require_level(NEGATIVE_OFFSETS, "negative committed offsets")
    }

    /// Returns true if the Kafka UUID of a topic depends on the cluster, or `None` if this metadata is too old to tell.
    ///
    /// Older builds give a topic the same UUID in every cluster. Such a topic keeps it, because running clients take
    /// another UUID for another topic. A cluster that does not serve Kafka clients yet has no such topics.
    #[must_use]
    pub fn has_cluster_uuid(&self, topic: TopicId) -> Option<bool> {
        match self.level() {
            KAFKA_BATCHES..CLUSTER_UUIDS => (topic.0 < self.counters.topic).then_some(false),
            _ => Some(self.cluster_uuids_from.is_none_or(|first| topic >= first)),
        }
    }

    /// Returns true if all nodes can report the arrival times of records.
    #[must_use]
    pub fn has_arrival_times(&self) -> bool {
        self.level() >= ARRIVAL_TIMES
    }

    /// Returns true if coordinators may store the users that own group members.
    #[must_use]
    pub fn allows_owned_members(&self) -> bool {
        self.level() >= OWNED_MEMBERS
    }

    pub(super) fn require_level(&self, needed: u32, subject: &'static str) -> Result<(), LevelTooLow> {
        if self.level() >= needed {
            return Ok(());
        }
        let counts = self.nodes.values().filter(|row| row.leaving != Some(super::Leaving::Dead));
        let older = counts.filter(|row| row.levels.max < needed).map(|row| row.id).collect();
        Err(LevelTooLow { subject, needed, level: self.level(), older })
    }

    /// Checks that a build that supports `levels` can read and apply this metadata.
    ///
    /// # Errors
    /// A message that says which builds can.
    pub fn check_understood(&self, levels: Levels) -> Result<(), String> {
        match self.level {
            Some(level) if !levels.understands(level) => Err(not_understood(levels, level)),
            _ => Ok(()),
        }
    }

    /// The level that the first node sets.
    pub(super) fn first_level(&self, levels: Levels) -> Option<Row> {
        self.level.is_none().then_some(Row::Level(levels.min))
    }

    /// The highest level that every node supports, if the cluster is below it. Nodes declared dead are ignored.
    #[must_use]
    pub fn level_within_reach(&self) -> Option<u32> {
        let understood = self.nodes.values().filter(|row| row.leaving != Some(super::Leaving::Dead));
        understood.map(|row| row.levels.max).min().filter(|level| *level > self.level())
    }

    pub(super) fn check_levels(&self, levels: Levels) -> Result<(), MetadataRefusal> {
        match self.level {
            Some(level) if !levels.understands(level) => Err(MetadataRefusal::NotUnderstood { levels, level }),
            _ => Ok(()),
        }
    }

    pub(super) fn raise_level(&mut self, level: u32) -> Applied {
        match self.level_within_reach() {
            Some(reach) if level > self.level() && level <= reach => {
                let mut rows = vec![Row::Level(level)];
                if (KAFKA_BATCHES..CLUSTER_UUIDS).contains(&self.level()) && level >= CLUSTER_UUIDS {
                    rows.push(Row::ClusterUuidsFrom(TopicId(self.counters.topic)));
                }
                self.load(rows.clone());
                Ok((MetadataReply::LevelRaised, rows))
            }
            _ => Err(MetadataRefusal::Invalid(format!(
                "the cluster cannot change from level {} to {level}",
                self.level()
            ))),
        }
    }
}

pub(crate) fn not_understood(levels: Levels, level: u32) -> String {
    if levels.max < level {
        return format!(
            "the cluster's metadata is at level {level}, and this node's build supports levels up to {}; \
             run a newer build",
            levels.max
        );
    }
    format!(
        "the cluster's metadata is at level {level}, and this node's build requires at least level {}; \
             upgrade the other nodes first",
        levels.min
    )
}
