//! Levels: which commands and rows the nodes of a cluster understand while their builds differ.
//!
//! A new command or row belongs to a new level. No node proposes it before the cluster is at that level. The cluster
//! moves up by itself once every node has reported that it understands the level. There is no way back: a node that
//! does not understand the cluster's level is refused.

use quorate_cluster_config::NodeId;
use serde::{Deserialize, Serialize};

use super::{MetadataState, Row};
use crate::command::{MetadataRefusal, MetadataReply};

type Applied = Result<(MetadataReply, Vec<Row>), MetadataRefusal>;

/// The levels that a build understands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Levels {
    /// The lowest one.
    pub min: u32,
    /// The highest one.
    pub max: u32,
}

/// The levels that this build understands.
///
/// | level | what it brought |
/// |---|---|
/// | 1 | all there was when levels began |
/// | 2 | partitions may hold batches of Kafka's clients: see [`KafkaBatches`]; so may coordinators rows of their groups |
/// | 3 | coordinators may hold rows of groups whose members use `group.protocol=consumer` |
/// | 4 | users and their rights; a certificate authority |
/// | 5 | keys and invitations of nodes; quotas; users change their own passwords; a password may count for one mechanism of SCRAM only; records of changes for the audit; coordinators may hold to which users members belong |
/// | 6 | clients log in with certificates, and revoked ones are remembered; opening a cluster keeps the other rights of `anonymous`; partitions may hold batches with idempotency keys: see [`KeyedBatches`] |
pub const LEVELS: Levels = Levels { min: 1, max: 6 };

/// The level at which partitions may hold batches of Kafka's clients.
const KAFKA_BATCHES: u32 = 2;
/// The level at which coordinators may hold groups of the newer protocol of Kafka's clients.
const MODERN_GROUPS: u32 = 3;
/// The level at which coordinators may hold to which users the members of groups belong.
const OWNED_MEMBERS: u32 = 5;
/// The level at which partitions may hold batches with idempotency keys.
const KEYED_BATCHES: u32 = 6;

/// Proof that all nodes of the cluster understand what Kafka's clients write.
///
/// No such batch gets into a log without it. The level never falls, so the proof stays valid.
#[derive(Clone, Copy, Debug)]
pub struct KafkaBatches(());

/// Proof that all nodes of the cluster understand batches with idempotency keys.
///
/// No such batch gets into a log without it. The level never falls, so the proof stays valid.
#[derive(Clone, Copy, Debug)]
pub struct KeyedBatches(());

/// Why a cluster does not take something of Kafka's clients yet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{subject} need metadata level {needed}, and the cluster is at level {level}: {}", self.advice())]
pub struct NoKafkaBatches {
    /// What it does not take.
    pub subject: &'static str,
    /// The level that this needs.
    pub needed: u32,
    /// The level of the cluster.
    pub level: u32,
    /// The nodes whose builds do not understand it.
    pub older: Vec<NodeId>,
}

impl NoKafkaBatches {
    fn advice(&self) -> String {
        match &self.older[..] {
            [] => "it rises by itself once all nodes are up".to_owned(),
            [node] => format!("upgrade node {node}"),
            nodes => format!("upgrade nodes {}", nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ")),
        }
    }
}

impl Levels {
    /// Whether a cluster at this level is understood.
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

    /// Whether partitions may hold batches of Kafka's clients.
    ///
    /// # Errors
    /// While a node may run an older build.
    pub fn kafka_batches(&self) -> Result<KafkaBatches, NoKafkaBatches> {
        self.kafka_from(KAFKA_BATCHES, "the batches of Kafka's clients")
    }

    /// Whether partitions may hold batches with idempotency keys.
    ///
    /// # Errors
    /// While a node may run an older build.
    pub fn keyed_batches(&self) -> Result<KeyedBatches, NoKafkaBatches> {
        self.kafka_from(KEYED_BATCHES, "idempotency keys").map(|_| KeyedBatches(()))
    }

    /// Whether coordinators may hold groups whose members use `group.protocol=consumer`.
    ///
    /// # Errors
    /// While a node may run an older build.
    pub fn modern_groups(&self) -> Result<KafkaBatches, NoKafkaBatches> {
        self.kafka_from(MODERN_GROUPS, "groups with group.protocol=consumer")
    }

    /// Whether coordinators may hold to which users the members of groups belong.
    #[must_use]
    pub fn allows_owned_members(&self) -> bool {
        self.level() >= OWNED_MEMBERS
    }

    pub(super) fn kafka_from(&self, needed: u32, subject: &'static str) -> Result<KafkaBatches, NoKafkaBatches> {
        if self.level() >= needed {
            return Ok(KafkaBatches(()));
        }
        let counts = self.nodes.values().filter(|row| row.leaving != Some(super::Leaving::Dead));
        let older = counts.filter(|row| row.levels.max < needed).map(|row| row.id).collect();
        Err(NoKafkaBatches { subject, needed, level: self.level(), older })
    }

    /// Whether a build that understands `levels` can read and apply these metadata.
    ///
    /// # Errors
    /// If not, says which builds can.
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

    /// The highest level that every node understands, if the cluster is below it. Nodes given up as dead do not count.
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
                let rows = vec![Row::Level(level)];
                self.load(rows.clone());
                Ok((MetadataReply::LevelRaised, rows))
            }
            _ => {
                Err(MetadataRefusal::Invalid(format!("the cluster does not go from level {} to {level}", self.level())))
            }
        }
    }
}

pub(crate) fn not_understood(levels: Levels, level: u32) -> String {
    if levels.max < level {
        return format!(
            "the cluster's metadata are at level {level}, and this node's build understands them up to {}; run a newer build",
            levels.max
        );
    }
    format!(
        "the cluster's metadata are at level {level}, and this node's build understands them from {} on; upgrade the other nodes first",
        levels.min
    )
}
