//! The state of self-healing: the nodes whose replicas are rebuilt elsewhere, rejoined nodes, and the pause.

use std::{collections::BTreeMap, sync::Arc};

use quorate_cluster_config::NodeId;
use serde::{Deserialize, Serialize};

use super::{Leaving, LevelTooLow, MetadataState, NodeRow, Row};
use crate::command::{Join, MetadataRefusal, MetadataReply};

type Applied = Result<(MetadataReply, Vec<Row>), MetadataRefusal>;

/// The level that introduces self-healing.
const HEALING: u32 = 12;

/// The reason why the replicas of a node are rebuilt on other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RebuildCause {
    /// It does not respond.
    Down,
    /// It cannot reach some of the other nodes.
    Partitioned,
    /// Its disk is full.
    Full,
    /// Its disk hangs.
    Stalled,
    /// Its disk returns errors.
    Failed,
    /// Its data was corrupt, and it has rejoined under a new ID.
    Damaged,
}

impl RebuildCause {
    /// Returns the cause as an adjective.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Down => "down",
            Self::Partitioned => "partitioned",
            Self::Full => "full",
            Self::Stalled => "stalled",
            Self::Failed => "failed",
            Self::Damaged => "damaged",
        }
    }
}

/// The state of self-healing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealingRow {
    /// No rebuild or rejoin starts before this time, in milliseconds since 1970.
    pub paused_until_ms: Option<i64>,
    /// The nodes whose replicas are being rebuilt, or have been. They get no new ones if other nodes are available.
    pub rebuilds: BTreeMap<NodeId, RebuildCause>,
    /// The nodes that have taken the place of a damaged one, with the time in milliseconds since 1970.
    pub rejoined: BTreeMap<NodeId, i64>,
}

/// A change of the state of self-healing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HealingChange {
    /// Pauses healing until this time, or resumes it.
    Pause(Option<i64>),
    /// Starts to rebuild the replicas of a node.
    Rebuild(NodeId, RebuildCause),
    /// Ends the rebuild of a node that works again.
    Restore(NodeId),
    /// Adds a node in place of a damaged one, which is declared dead. The new node inherits its key and its pins.
    Rejoin {
        /// The damaged node.
        old: NodeId,
        /// The new node.
        join: Join,
        /// The time, in milliseconds since 1970.
        now_ms: i64,
    },
    /// Invalidates the token of a rejoined node that runs. A copy of its old directory must not get IDs that have
    /// voted.
    Started(NodeId),
}

impl MetadataState {
    /// The state of self-healing.
    #[must_use]
    pub fn healing(&self) -> &HealingRow {
        &self.healing
    }

    /// Checks that the metadata level supports self-healing.
    ///
    /// # Errors
    /// While a node may run an older build.
    pub fn allows_healing(&self) -> Result<(), LevelTooLow> {
        self.require_level(HEALING, "automatic rebuilds")
    }

    /// The node that has joined with this token.
    #[must_use]
    pub fn joined_with(&self, token: u128) -> Option<&NodeRow> {
        self.nodes.values().find(|node| node.join_token == token && token != 0)
    }

    pub(super) fn heal(&mut self, change: &HealingChange) -> Applied {
        let rows = match *change {
            HealingChange::Pause(until_ms) => self.changed_healing(|row| row.paused_until_ms = until_ms),
            HealingChange::Rebuild(node, cause) => {
                self.staying_node(node)?;
                self.changed_healing(|row| _ = row.rebuilds.insert(node, cause))
            }
            HealingChange::Restore(node) => {
                self.staying_node(node)?;
                // Its share would fill a full node again, and a failed one still has the old files.
                let has_room = |cause: &RebuildCause| !matches!(cause, RebuildCause::Full | RebuildCause::Failed);
                let mut rows = self.changed_healing(|row| _ = row.rebuilds.remove(&node));
                rows.extend(self.healing.rebuilds.get(&node).is_some_and(has_room).then_some(Row::Evening(true)));
                rows
            }
            HealingChange::Started(node) => {
                vec![Row::Node(NodeRow { join_token: 0, ..self.staying_node(node)?.clone() })]
            }
            HealingChange::Rejoin { old, ref join, now_ms } => return self.rejoin(old, join, now_ms),
        };
        self.load(rows.clone());
        Ok((MetadataReply::NodeChanged, rows))
    }

    fn staying_node(&self, id: NodeId) -> Result<&NodeRow, MetadataRefusal> {
        match self.nodes.get(&id).ok_or_else(|| self.unknown_node(id))? {
            row if row.leaving.is_none() => Ok(row),
            _ => Err(MetadataRefusal::Invalid(format!("node {id} is being removed"))),
        }
    }

    fn rejoin(&mut self, old: NodeId, join: &Join, now_ms: i64) -> Applied {
        if self.joined_with(join.token).is_some() {
            return self.add_node(join);
        }
        let dead = NodeRow { leaving: Some(Leaving::Dead), ..self.staying_node(old)?.clone() };
        #[cfg(feature = "planted-bugs")]
        if quorate_planted_bugs::PlantedBug::RejoinKeepsId.is_planted() {
            return Ok((MetadataReply::NodeAdded { node: old, metadata_replica: dead.metadata_replica }, Vec::new()));
        }
        // The rebuild fills the new node. Unlike a rebalance, it considers free space.
        let new = NodeId(self.counters.node);
        let evening = Row::Evening(self.evening);
        let (reply, mut rows) = self.add_node(join)?;
        rows.retain(|row| !matches!(row, Row::Evening(_)));
        rows.extend([evening, Row::Node(dead)]);
        rows.extend(self.changed_healing(|row| {
            row.rebuilds.insert(old, RebuildCause::Damaged);
            row.rejoined.insert(new, now_ms);
        }));
        rows.push(self.changed_peers(|peers| _ = peers.keys.remove(&old).map(|key| peers.keys.insert(new, key))));
        rows.extend(
            self.pins.values().filter(|pin| pin.nodes.contains(&old)).map(|pin| Row::Pin(pin.with_successor(old, new))),
        );
        self.load(rows.clone());
        Ok((reply, rows))
    }

    /// Forgets a node that is removed, or whose removal an administrator has taken over.
    pub(super) fn without_healing_of(&self, node: NodeId) -> Vec<Row> {
        self.changed_healing(|row| _ = (row.rebuilds.remove(&node), row.rejoined.remove(&node)))
    }

    /// Returns true if the files of a node's replaced replicas may be damaged. Only an operator deletes those.
    pub(super) fn has_failed_disk(&self, node: NodeId) -> bool {
        #[cfg(feature = "planted-bugs")]
        if quorate_planted_bugs::PlantedBug::RebuildDeletesFiles.is_planted() {
            return false;
        }
        self.healing.rebuilds.get(&node) == Some(&RebuildCause::Failed)
    }

    /// Returns no row if nothing changes, so that none is stored below its level.
    fn changed_healing(&self, change: impl FnOnce(&mut HealingRow)) -> Vec<Row> {
        let mut row = HealingRow::clone(&self.healing);
        change(&mut row);
        Vec::from_iter((row != *self.healing).then(|| Row::Healing(Arc::new(row))))
    }
}
