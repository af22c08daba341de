//! Pinned partitions: those that an administrator has assigned to named nodes.
//!
//! A pin is the goal of the planner for its partition. It stays after the replicas have arrived, so that automatic
//! rebalancing does not undo it. It ends when one of its nodes is removed, the replication factor is changed in another
//! way, the partition is recovered, or an administrator requests a rebalance.

use std::collections::{BTreeMap, BTreeSet};

use quorate_cluster_config::{NodeId, PartitionId, PartitionIndex, TopicId, TopicName, TopicOptionChanges, limits};
use serde::{Deserialize, Serialize};

use super::{MetadataState, Row, TopicAlteration, TopicRow, moves::nodes_after};
use crate::{
    command::{MetadataRefusal, MetadataReply},
    moves::{MoveRow, MoveStep},
    placement::Change,
};

type Applied = Result<(MetadataReply, Vec<Row>), MetadataRefusal>;

/// The level that introduces pins.
const PINS: u32 = 7;

/// The new nodes of each partition, the preferred leader first. `None` cancels the partition's reassignment.
pub type Targets = BTreeMap<PartitionIndex, Option<Vec<NodeId>>>;

/// The nodes to which a partition is assigned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PinRow {
    /// The partition.
    pub partition: PartitionId,
    /// The nodes, the preferred leader first. None of them is leaving, and their number is the replication factor.
    pub nodes: Vec<NodeId>,
    /// The nodes that a cancellation restores.
    nodes_before: Vec<NodeId>,
    /// The replication factor that a cancellation restores.
    factor_before: u32,
}

impl PinRow {
    /// Returns true if a change leads away from these nodes. Replacing a replica on its own node does not.
    pub(super) fn contradicts(&self, change: &Change) -> bool {
        let adds_other = change.add.is_some_and(|node| !self.nodes.contains(&node));
        let drops_pinned = change.drop.is_some_and(|node| self.nodes.contains(&node));
        change.add != change.drop && (adds_other || drops_pinned)
    }

    /// Returns this pin with node `new` in the place of node `old`.
    pub(super) fn with_successor(&self, old: NodeId, new: NodeId) -> Self {
        let renamed = |nodes: &[NodeId]| nodes.iter().map(|node| if *node == old { new } else { *node }).collect();
        Self { nodes: renamed(&self.nodes), nodes_before: renamed(&self.nodes_before), ..*self }
    }
}

/// The remaining changes to the nodes of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reassignment {
    /// The nodes once it is complete.
    pub target: Vec<NodeId>,
    /// The nodes that do not have a complete replica yet.
    pub adding: Vec<NodeId>,
    /// The nodes that still have to drop their replica.
    pub removing: Vec<NodeId>,
}

/// The pins to set, or to remove, by partition.
type Pins = BTreeMap<PartitionId, Option<PinRow>>;

impl MetadataState {
    /// Checks that all nodes support pins.
    ///
    /// # Errors
    /// While a node may run an older build.
    pub fn allows_pins(&self) -> Result<(), super::LevelTooLow> {
        self.require_level(PINS, "reassignments to named nodes")
    }

    /// The pin of a partition.
    #[must_use]
    pub fn pin_of(&self, partition: PartitionId) -> Option<&PinRow> {
        self.pins.get(&partition)
    }

    /// Returns true if any partition is pinned.
    #[must_use]
    pub fn has_pins(&self) -> bool {
        !self.pins.is_empty()
    }

    /// Returns the reassignment in progress of a partition, whether an administrator or the planner started it.
    #[must_use]
    pub fn reassignment(&self, partition: PartitionId) -> Option<Reassignment> {
        let moving = self.moves.get(&partition);
        let target = match self.pins.get(&partition) {
            Some(pin) => pin.nodes.clone(),
            None => nodes_after(&self.nodes_of(partition), moving?),
        };
        let placed = self.nodes_of(partition);
        let joining = moving.and_then(|row| row.add).map(|add| add.node).filter(|node| !placed.contains(node));
        let adding: Vec<_> = target.iter().copied().filter(|node| !placed.contains(node)).collect();
        let removing: Vec<_> = placed.into_iter().chain(joining).filter(|node| !target.contains(node)).collect();
        (!adding.is_empty() || !removing.is_empty()).then_some(Reassignment { target, adding, removing })
    }

    /// Checks that a partition can be assigned to these nodes.
    ///
    /// # Errors
    /// If there are none or too many, or if one is repeated, unknown or leaving.
    pub fn check_target(&self, nodes: &[NodeId]) -> Result<(), MetadataRefusal> {
        let most = limits::REPLICATION_FACTOR_MAX;
        if nodes.is_empty() || nodes.len() > most as usize {
            return Err(invalid(format!("a partition must have between 1 and {most} replicas, not {}", nodes.len())));
        }
        for (at, node) in nodes.iter().enumerate() {
            if nodes[..at].contains(node) {
                return Err(invalid(format!("node {node} is listed twice; each replica needs its own node")));
            }
            if self.nodes.get(node).ok_or_else(|| self.unknown_node(*node))?.leaving.is_some() {
                return Err(invalid(format!("node {node} is being removed and cannot keep replicas")));
            }
        }
        Ok(())
    }

    fn nodes_of(&self, partition: PartitionId) -> Vec<NodeId> {
        self.replicas(partition).unwrap_or_default().iter().map(|placed| placed.node).collect()
    }

    /// Pins partitions of a topic, or cancels their reassignments. Either all of them change or none.
    pub(super) fn reassign(&mut self, id: TopicId, name: &TopicName, targets: &Targets) -> Applied {
        self.allows_pins().map_err(|error| invalid(error.to_string()))?;
        let topic = self.known_topic(id, name)?;
        let (factor, pins) = self.pins_for(topic, targets)?;
        let mut rows = Vec::new();
        if factor != topic.config.replication_factor {
            if name.is_system() {
                let why = format!(
                    "{name} is a system topic: keep its replication factor, or raise it with `quorate topic alter \
                     {name} --replication-factor N`"
                );
                return Err(invalid(why));
            }
            let alteration = TopicAlteration { replication_factor: Some(factor), ..TopicAlteration::default() };
            rows = self.alter_topic(id, name, &alteration, &TopicOptionChanges::new(), &[])?.1;
            // The store applies deletions last, so a pin that is set below must not also be removed.
            rows.retain(|row| !matches!(row, Row::PinGone(partition) if pins.contains_key(partition)));
        }
        let mut changed = Vec::new();
        for (partition, pin) in &pins {
            changed.extend(self.obsolete_move(*partition, pin.as_ref()).map(Row::Move));
            changed.push(pin.clone().map_or(Row::PinGone(*partition), Row::Pin));
        }
        self.load(changed.clone());
        rows.extend(changed);
        rows.extend(self.order_replicas(id, pins.into_keys()));
        Ok((MetadataReply::TopicAltered { topic: id }, rows))
    }

    /// Returns the replication factor and the pins that the targets result in.
    fn pins_for(&self, topic: &TopicRow, targets: &Targets) -> Result<(u32, Pins), MetadataRefusal> {
        let name = &topic.name;
        let factor_now = topic.config.replication_factor;
        let mut pins = Pins::new();
        let mut factors = BTreeSet::new();
        let mut restored = None;
        for (index, target) in targets {
            let partition = PartitionId { topic: topic.id, index: *index };
            if self.replicas(partition).is_none() {
                return Err(invalid(format!("topic {name} has no partition {index}")));
            }
            let is_moving = self.reassignment(partition).is_some();
            let unfinished = self.pins.get(&partition).filter(|_| is_moving);
            let (nodes_before, factor_before) = match unfinished {
                Some(pin) => (pin.nodes_before.clone(), pin.factor_before),
                None => (self.nodes_of(partition), factor_now),
            };
            let pin = PinRow { partition, nodes: Vec::new(), nodes_before, factor_before };
            if let Some(nodes) = target {
                self.check_target(nodes)?;
                factors.insert(nodes.len() as u32);
                pins.insert(partition, Some(PinRow { nodes: nodes.clone(), ..pin }));
            } else if is_moving {
                let pin = self.restored(&pin);
                if pin.is_none() && unfinished.is_none() {
                    return Err(invalid(format!(
                        "partition {index} is being reassigned to remove a node or to reach the replication factor of \
                         {name}; cancel that change instead (see `quorate cluster tasks`)"
                    )));
                }
                factors.insert(factor_before);
                restored = Some(factor_before).filter(|factor| *factor != factor_now).or(restored);
                pins.insert(partition, pin);
            }
        }
        let factor = factors.first().copied().unwrap_or(factor_now);
        let is_partial = factor != factor_now && restored.is_none() && pins.len() < topic.partitions.len();
        if factors.len() > 1 || is_partial {
            return Err(invalid(format!(
                "all partitions of {name} have the same replication factor, now {factor_now}; to change it, reassign \
                 all {} partitions in one request, each to the same number of nodes",
                topic.partitions.len()
            )));
        }
        // A change of the replication factor is canceled for the whole topic.
        for pin in self.pins_of(topic.id).filter(|pin| Some(pin.factor_before) == restored) {
            pins.entry(pin.partition).or_insert_with(|| self.restored(pin));
        }
        Ok((factor, pins))
    }

    /// Returns the pin that leads back to the former nodes, or `None` if the partition cannot stay on them.
    fn restored(&self, pin: &PinRow) -> Option<PinRow> {
        let fits = pin.nodes_before.len() == pin.factor_before as usize && self.check_target(&pin.nodes_before).is_ok();
        fits.then(|| PinRow { nodes: pin.nodes_before.clone(), ..pin.clone() })
    }

    /// Returns the rollback of a partition's current move, if that does not lead to its new pin.
    fn obsolete_move(&self, partition: PartitionId, pin: Option<&PinRow>) -> Option<MoveRow> {
        let row = self.moves.get(&partition)?;
        let is_pinned = |node| pin.is_some_and(|pin| pin.nodes.contains(&node));
        let add = row.add?.node;
        let drop = row.drop.map(|drop| drop.node);
        let is_useful = is_pinned(add) && drop.is_none_or(|drop| drop == add || !is_pinned(drop));
        (!is_useful).then_some(MoveRow { step: MoveStep::TakingBack, ..*row })
    }

    /// Puts the replicas of pinned partitions that have arrived into the order of their pins. Returns the row, which is
    /// already loaded, if that changes the topic.
    pub(super) fn order_replicas(&mut self, id: TopicId, partitions: impl Iterator<Item = PartitionId>) -> Option<Row> {
        let pins = partitions.filter_map(|partition| self.pins.get(&partition));
        let is_due =
            |pin: &&PinRow| self.reassignment(pin.partition).is_none() && self.nodes_of(pin.partition) != pin.nodes;
        let mut due = pins.filter(is_due).peekable();
        due.peek()?;
        let mut topic = self.topics.get(&id)?.clone();
        for pin in due {
            let replicas = topic.partitions.get_mut(pin.partition.index as usize)?;
            replicas.sort_by_key(|placed| pin.nodes.iter().position(|node| *node == placed.node));
        }
        self.load_topic(topic.clone());
        Some(Row::Topic(topic))
    }

    fn pins_of(&self, topic: TopicId) -> impl Iterator<Item = &PinRow> {
        let at = |index| PartitionId { topic, index };
        self.pins.range(at(0)..=at(PartitionIndex::MAX)).map(|(_, pin)| pin)
    }

    /// Returns the rows that remove the pins of a topic.
    pub(super) fn unpin_topic(&self, topic: TopicId) -> Vec<Row> {
        self.pins_of(topic).map(|pin| Row::PinGone(pin.partition)).collect()
    }

    /// Returns the rows that remove the selected pins.
    pub(super) fn unpin(&self, is_selected: impl Fn(&PinRow) -> bool) -> Vec<Row> {
        self.pins.values().filter(|pin| is_selected(pin)).map(|pin| Row::PinGone(pin.partition)).collect()
    }

    /// Removes the pins of all partitions whose replicas have arrived.
    pub(super) fn release_pins(&mut self) -> (MetadataReply, Vec<Row>) {
        let rows = self.unpin(|pin| self.reassignment(pin.partition).is_none());
        self.load(rows.clone());
        (MetadataReply::EveningSet, rows)
    }
}

fn invalid(reason: String) -> MetadataRefusal {
    MetadataRefusal::Invalid(reason)
}
