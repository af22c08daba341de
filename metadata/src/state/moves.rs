//! Starts, advances, cancels and completes replica reassignments (moves).

use std::collections::BTreeSet;

use quorate_cluster_config::{NodeId, PartitionId, ReplicaId, limits};

use super::{Assignment, Counters, MetadataState, Row, Tombstone, TopicRow, levels::SAFER_PLACEMENT};
use crate::{
    command::{MetadataRefusal, MetadataReply},
    moves::{MoveRow, MoveStep},
    placement::{Change, Placed},
};

type Applied = Result<(MetadataReply, Vec<Row>), MetadataRefusal>;

impl MetadataState {
    /// The reassignments in progress, by partition.
    pub fn moves(&self) -> impl Iterator<Item = &MoveRow> {
        self.moves.values()
    }

    /// The reassignment of a partition.
    #[must_use]
    pub fn move_of(&self, partition: PartitionId) -> Option<&MoveRow> {
        self.moves.get(&partition)
    }

    /// Returns true if a replica id was already allocated and is neither placed in the partition nor being added to it.
    #[must_use]
    pub fn is_no_replica_of(&self, replica: ReplicaId, partition: PartitionId) -> bool {
        // Ids allocated after this state may belong to replicas that are still being added.
        replica.0 < self.counters.replica && !self.assignments(partition).any(|placed| placed.replica == replica)
    }

    /// Returns true if a replica is placed in a partition.
    #[must_use]
    pub fn places(&self, partition: PartitionId, replica: ReplicaId) -> bool {
        self.replicas(partition).is_some_and(|placed| placed.iter().any(|placed| placed.replica == replica))
    }

    /// Returns true if a replica is the only one of its partition.
    #[must_use]
    pub fn is_alone(&self, partition: PartitionId, replica: ReplicaId) -> bool {
        self.replicas(partition).is_some_and(|placed| matches!(placed, [only] if only.replica == replica))
    }

    /// The number of replicas placed on a node.
    #[must_use]
    pub fn replicas_of(&self, node: NodeId) -> usize {
        let nodes_now =
            |row: &MoveRow| Vec::from_iter(self.replicas(row.partition).into_iter().flatten().map(|at| at.node));
        let count = |nodes: &[NodeId]| nodes.iter().filter(|other| **other == node).count();
        // The counts assume that all reassignments are done.
        let leaving: usize = self.moves.values().map(|row| count(&nodes_now(row))).sum();
        let coming: usize = self.moves.values().map(|row| count(&nodes_after(&nodes_now(row), row))).sum();
        (self.carried.by(node).replicas as usize + leaving).saturating_sub(coming)
    }

    fn known_move(&self, partition: PartitionId) -> Option<&Assignment> {
        self.moves.get(&partition)?.add.as_ref()
    }

    /// All partitions as they will be placed once all moves are done.
    #[must_use]
    pub fn planned(&self) -> Vec<Placed> {
        let mut placed = self.placed();
        for placed in &mut placed {
            if let Some(row) = self.moves.get(&placed.partition) {
                placed.nodes = nodes_after(&placed.nodes, row);
            }
        }
        placed
    }

    /// The replicas of a partition, followed by the one that a reassignment is adding.
    pub fn assignments(&self, partition: PartitionId) -> impl Iterator<Item = &Assignment> {
        self.replicas(partition).unwrap_or_default().iter().chain(self.known_move(partition))
    }

    /// The replicas of a partition, the preferred leader first.
    #[must_use]
    pub fn replicas(&self, partition: PartitionId) -> Option<&[Assignment]> {
        self.topics.get(&partition.topic)?.partitions.get(partition.index as usize).map(Vec::as_slice)
    }

    /// Starts the first change of each partition, if it is valid for the current placement. The other changes are
    /// ignored: the planner plans again once these reassignments are done.
    pub(super) fn start_moves(&mut self, changes: &[Change]) -> Applied {
        if changes.len() > limits::MOVES_PER_COMMAND_MAX {
            let reason = format!(
                "{} reassignments in one command, the maximum is {}",
                changes.len(),
                limits::MOVES_PER_COMMAND_MAX
            );
            return Err(MetadataRefusal::Invalid(reason));
        }
        let mut counters = self.counters;
        let mut begun = BTreeSet::new();
        let mut rows = Vec::new();
        for change in changes {
            // The changes of a partition depend on each other, so an invalid one blocks the later ones.
            if begun.insert(change.partition)
                && let Some(row) = self.begin(change, &mut counters)
            {
                rows.push(Row::Move(row));
            }
        }
        let count = u32::try_from(rows.len()).unwrap_or(u32::MAX);
        if count > 0 {
            rows.push(Row::Counters(counters));
        }
        self.load(rows.clone());
        Ok((MetadataReply::MovesStarted { count }, rows))
    }

    fn begin(&self, change: &Change, counters: &mut Counters) -> Option<MoveRow> {
        let replicas = self.replicas(change.partition)?;
        if self.moves.contains_key(&change.partition) || (change.add, change.drop) == (None, None) {
            return None;
        }
        // The plan may be older than the pin, as when an administrator has just canceled the reassignment.
        if self.level() >= SAFER_PLACEMENT && self.pin_of(change.partition).is_some_and(|pin| pin.contradicts(change)) {
            return None;
        }
        let drop = match change.drop {
            Some(node) => Some(*replicas.iter().find(|assignment| assignment.node == node)?),
            None => None,
        };
        let add = match change.add {
            Some(node) if self.nodes.get(&node).is_none_or(|node| node.leaving.is_some()) => return None,
            // A node may get a replica in place of its own, unusable one.
            Some(node) if change.drop != Some(node) && replicas.iter().any(|placed| placed.node == node) => {
                return None;
            }
            Some(node) => {
                counters.replica += 1;
                Some(Assignment { replica: ReplicaId(counters.replica - 1), node })
            }
            None if replicas.len() <= 1 => return None,
            None => None,
        };
        let step = if add.is_some() { MoveStep::Adding } else { MoveStep::Switching };
        Some(MoveRow { partition: change.partition, step, add, drop })
    }

    /// Records that a step is done. Does nothing if it was already recorded or belongs to an earlier reassignment.
    pub(super) fn advance_move(&mut self, done: &MoveRow) -> Applied {
        let partition = done.partition;
        let row =
            *self.moves.get(&partition).filter(|row| *row == done).ok_or(MetadataRefusal::NoSuchMove(partition))?;
        let mut rows = Vec::new();
        let next = row.step.next();
        match (next, row.step) {
            (Some(step), _) => rows.push(Row::Move(MoveRow { step, ..row })),
            (None, MoveStep::TakingBack) => {
                rows.push(Row::MoveGone(partition));
                rows.extend(row.add.map(tombstone));
            }
            (None, _) => {
                let topic = self.topics.get(&partition.topic).ok_or(MetadataRefusal::NoSuchMove(partition))?;
                rows.push(Row::Topic(replaced(topic, &row)));
                rows.push(Row::MoveGone(partition));
                rows.extend(row.drop.map(|drop| {
                    // A replica that is replaced on its own node may be corrupt. Corrupt files are never deleted.
                    let keep_files =
                        row.add.is_some_and(|add| add.node == drop.node) || self.has_failed_disk(drop.node);
                    Row::Tombstone(Tombstone { replica: drop.replica, node: drop.node, keep_files })
                }));
            }
        }
        self.load(rows.clone());
        rows.extend(self.order_replicas(partition.topic, [partition].into_iter()));
        Ok((MetadataReply::MoveAdvanced { step: next }, rows))
    }

    /// Starts rolling back a reassignment. Only the partition's leader can tell whether that is still possible.
    pub(super) fn cancel_move(&mut self, partition: PartitionId) -> Applied {
        let row = *self.moves.get(&partition).ok_or(MetadataRefusal::NoSuchMove(partition))?;
        // A reassignment that only drops a replica has nothing to roll back.
        if row.add.is_none() {
            return Err(MetadataRefusal::MoveTooFar(partition));
        }
        Ok(self.go_to(MoveRow { step: MoveStep::TakingBack, ..row }))
    }

    /// Resumes a reassignment that was being rolled back.
    pub(super) fn resume_move(&mut self, row: &MoveRow) -> Applied {
        let taken_back = self.moves.get(&row.partition).filter(|known| *known == row);
        let taken_back = taken_back.filter(|row| row.step == MoveStep::TakingBack);
        let row = *taken_back.ok_or(MetadataRefusal::NoSuchMove(row.partition))?;
        Ok(self.go_to(MoveRow { step: MoveStep::Switching, ..row }))
    }

    fn go_to(&mut self, row: MoveRow) -> (MetadataReply, Vec<Row>) {
        let rows = vec![Row::Move(row)];
        self.load(rows.clone());
        (MetadataReply::MoveAdvanced { step: Some(row.step) }, rows)
    }

    /// Removes the reassignments and pins of a deleted topic.
    pub(super) fn end_moves(&self, topic: &TopicRow) -> Vec<Row> {
        let moves = self.moves.values().filter(|row| row.partition.topic == topic.id);
        let ended = |row: &MoveRow| row.add.map(tombstone).into_iter().chain([Row::MoveGone(row.partition)]);
        moves.flat_map(ended).chain(self.unpin_topic(topic.id)).collect()
    }
}

/// The nodes of a partition once its move is done, the preferred leader first.
pub(super) fn nodes_after(nodes: &[NodeId], row: &MoveRow) -> Vec<NodeId> {
    if row.step == MoveStep::TakingBack {
        return nodes.to_vec();
    }
    let stay = nodes.iter().copied().filter(|node| row.drop.is_none_or(|drop| drop.node != *node));
    stay.chain(row.add.map(|add| add.node)).collect()
}

/// The tombstone of a removed replica.
pub(super) fn tombstone(gone: Assignment) -> Row {
    Row::Tombstone(Tombstone { replica: gone.replica, node: gone.node, keep_files: false })
}

/// The topic with the new replica in the place of the old one, or at the end.
fn replaced(topic: &TopicRow, row: &MoveRow) -> TopicRow {
    let mut topic = topic.clone();
    topic.moved.insert(row.partition.index);
    if let Some(replicas) = topic.partitions.get_mut(row.partition.index as usize) {
        let at = row.drop.and_then(|drop| replicas.iter().position(|assignment| *assignment == drop));
        match (at, row.add) {
            (Some(at), Some(add)) => replicas[at] = add,
            (Some(at), None) => _ = replicas.remove(at),
            (None, Some(add)) => replicas.push(add),
            (None, None) => {}
        }
    }
    topic
}
