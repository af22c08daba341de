//! Recovery of a partition or of the metadata from a single replica, after a majority is permanently lost.
//!
//! Recoveries are recorded, so that operators can later see what may have been lost, and when.

use quorate_cluster_config::{NodeId, PartitionId, ReplicaId, Timeline, TopicId, limits};
use serde::{Deserialize, Serialize};

use super::{Assignment, AuditRecord, Counters, Leaving, MetadataState, NodeRow, Row, Tombstone, TopicRow};
use crate::command::{MetadataRefusal, MetadataReply};

/// Lost entries may have allocated topic, replica, node and producer ids. Recovery skips far more than they could have
/// used.
pub(super) const IDS_SKIPPED: u64 = 1 << 20;
const NODE_IDS_SKIPPED: u64 = 1_000;
pub(super) const PRODUCER_IDS_SKIPPED: u64 = 1 << 32;

type Applied = Result<(MetadataReply, Vec<Row>), MetadataRefusal>;

/// Recovers a partition from a single replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoverPartition {
    /// The partition.
    pub partition: PartitionId,
    /// The surviving replica.
    pub survivor: ReplicaId,
    /// One past the last offset of that replica.
    pub log_end_offset: u64,
    /// One past the last offset that it knew to be committed.
    pub high_watermark: u64,
    /// The time of the decision, in milliseconds since 1970.
    pub decided_at_ms: i64,
}

/// A partition that was recovered from one replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryRow {
    /// The command that decided it.
    pub decided: RecoverPartition,
    /// The metadata index of the decision.
    pub index: u64,
    /// The surviving replica under its new id: under the old one, the lost replicas could still reach it.
    pub to: Assignment,
    /// The replicas that were removed from the partition.
    pub lost: Vec<Assignment>,
}

/// Recovers the metadata from a single replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoverMetadata {
    /// The node of that replica.
    pub survivor: NodeId,
    /// The nodes that are permanently lost.
    pub lost: Vec<NodeId>,
    /// The time of the decision, in milliseconds since 1970.
    pub decided_at_ms: i64,
}

/// A recovery of the metadata from one replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetadataRecoveryRow {
    /// The command that decided it.
    pub decided: RecoverMetadata,
    /// The metadata index of the decision.
    pub index: u64,
}

impl MetadataState {
    /// The partition recoveries, oldest first.
    pub fn recoveries(&self) -> impl Iterator<Item = &RecoveryRow> {
        self.recoveries.values()
    }

    /// The metadata recoveries, oldest first.
    pub fn metadata_recoveries(&self) -> impl Iterator<Item = &MetadataRecoveryRow> {
        self.metadata_recoveries.values()
    }

    /// The recovery that gave a replica its id.
    #[must_use]
    pub fn recovery_of(&self, replica: ReplicaId) -> Option<&RecoveryRow> {
        self.recoveries.get(&replica)
    }

    pub(super) fn recover_partition(&mut self, recovery: &RecoverPartition, index: u64) -> Applied {
        let partition = recovery.partition;
        let unknown = || MetadataRefusal::NoSuchReplica { partition, replica: recovery.survivor };
        let topic = self.topics.get(&partition.topic).ok_or_else(unknown)?;
        let at = partition.index as usize;
        let placed = topic.partitions.get(at).ok_or_else(unknown)?;
        let moving = self.moves.get(&partition);
        let known = placed.iter().copied().chain(moving.and_then(|row| row.add));
        let (survivors, lost): (Vec<_>, Vec<_>) = known.partition(|placed| placed.replica == recovery.survivor);
        let survivor = survivors.first().ok_or_else(unknown)?;
        let counters = Counters { replica: self.counters.replica + 1, ..self.counters };
        let to = Assignment { replica: ReplicaId(self.counters.replica), node: survivor.node };
        let mut topic = topic.clone();
        topic.partitions[at] = vec![to];
        topic.moved.insert(partition.index);
        let mut rows = vec![Row::Counters(counters), Row::Topic(topic)];
        rows.extend(moving.map(|_| Row::MoveGone(partition)));
        rows.extend(self.unpin(|pin| pin.partition == partition));
        let tombstone = |gone: &Assignment| Tombstone { replica: gone.replica, node: gone.node, keep_files: true };
        rows.extend(lost.iter().map(|gone| Row::Tombstone(tombstone(gone))));
        rows.push(Row::Recovery(RecoveryRow { decided: recovery.clone(), index, to, lost }));
        if self.tracks_backup().is_ok() {
            // The time distinguishes recoveries in two restores of one point.
            let id = (recovery.decided_at_ms.cast_unsigned() << 16) ^ index;
            let end = recovery.high_watermark.min(recovery.log_end_offset);
            let timeline = self.timeline(partition.topic).map(|known| Timeline::clone(known)).unwrap_or_default();
            rows.push(Row::Timeline {
                topic: partition.topic,
                timeline: Some(timeline.recovered(id, partition.index, end).into()),
            });
        }
        rows.extend(self.outdated_recovery().map(Row::RecoveryGone));
        self.load(rows.clone());
        Ok((MetadataReply::PartitionRecovered { replica: to.replica }, rows))
    }

    /// The surviving replicas of a topic's partitions, under their old ids: their nodes may not know the new ones yet.
    pub(super) fn outdated_survivors(&self, topic: TopicId) -> impl Iterator<Item = Assignment> {
        let of_topic = self.recoveries.values().filter(move |row| row.decided.partition.topic == topic);
        of_topic.map(|row| Assignment { replica: row.decided.survivor, node: row.to.node })
    }

    /// The oldest recovery that may be evicted at the limit: one whose replica has since been removed from the
    /// partition.
    fn outdated_recovery(&self) -> Option<ReplicaId> {
        if self.recoveries.size() < limits::RECOVERIES_KEPT {
            return None;
        }
        let is_over = |row: &&RecoveryRow| {
            let PartitionId { topic, index } = row.decided.partition;
            let placed = self.topics.get(&topic).and_then(|topic| topic.partitions.get(index as usize));
            !placed.is_some_and(|placed| placed.contains(&row.to))
        };
        self.recoveries.values().find(is_over).map(|row| row.to.replica)
    }

    pub(super) fn recover_metadata(&mut self, recovery: &RecoverMetadata, index: u64) -> Applied {
        let is_lost = |row: &&NodeRow| recovery.lost.contains(&row.id) && row.id != recovery.survivor;
        let dead = |row: &NodeRow| Row::Node(NodeRow { leaving: Some(Leaving::Dead), ..row.clone() });
        let mut rows: Vec<Row> = self.nodes.values().filter(is_lost).map(dead).collect();
        let survivor = self.nodes.get(&recovery.survivor).filter(|row| row.leaving == Some(Leaving::Dead));
        rows.extend(survivor.map(|row| Row::Node(NodeRow { leaving: None, ..row.clone() })));
        // Lost commands may have allocated ids, and some of these may be in use.
        let Counters { replica, topic, producer, node } = self.counters;
        rows.push(Row::Counters(Counters {
            replica: replica + IDS_SKIPPED,
            topic: topic + IDS_SKIPPED,
            producer: producer + PRODUCER_IDS_SKIPPED,
            node: node + NODE_IDS_SKIPPED,
        }));
        // Lost commands may have replaced the original replicas of these partitions, so the partitions must never be
        // initialized again.
        let begun = |topic: &TopicRow| TopicRow { moved: (0..topic.config.partitions).collect(), ..topic.clone() };
        rows.extend(self.topics.values().map(|topic| Row::Topic(begun(topic))));
        rows.extend(self.unpin(|pin| pin.nodes.iter().any(|node| recovery.lost.contains(node))));
        rows.extend(self.peers_after_loss());
        rows.push(Row::MetadataRecovery(MetadataRecoveryRow { decided: recovery.clone(), index }));
        self.load(rows.clone());
        rows.extend(self.keep_record(index, &AuditRecord::of_recovery(recovery, index)));
        Ok((MetadataReply::MetadataRecovered, rows))
    }
}
