//! The rows in which consumer groups are persisted. Replaying them in order rebuilds the state.

use std::collections::BTreeMap;

use quorate_cluster_config::{Name, PartitionId, PartitionIndex, TopicId, limits};
use quorate_protocol::{CommittedOffset, mirror::MirrorProgress};
use serde::{Deserialize, Serialize};

use crate::{
    group::Group,
    kafka::{KafkaGroup, ModernGroup, OffsetNote},
    pending::PendingOffsets,
};

/// A change of a group. New variants may only be appended, and are written only once all nodes support them: the Kafka
/// variants need metadata level 2, `ModernGroup` level 3, and `MemberOwner` level 5. Free-form group names and
/// negative offsets need level 7, `PendingOffsets` level 9, and the variants of mirrors level 13.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Row {
    /// The new state of a group, without its committed offsets.
    Group {
        /// Its name.
        #[serde(deserialize_with = "Name::deserialize_group")]
        name: Name,
        /// Its state.
        group: Group,
    },
    /// New committed offsets; `None` removes one.
    Offsets {
        /// The group, which exists.
        #[serde(deserialize_with = "Name::deserialize_group")]
        group: Name,
        /// By partition, at most `OFFSETS_PER_COMMIT_MAX`.
        offsets: BTreeMap<PartitionId, Option<CommittedOffset>>,
    },
    /// The group was deleted.
    GroupGone {
        /// Its name.
        #[serde(deserialize_with = "Name::deserialize_group")]
        name: Name,
    },
    /// The new state of a classic Kafka group.
    KafkaGroup {
        /// Its name.
        #[serde(deserialize_with = "Name::deserialize_group")]
        name: Name,
        /// Its state.
        group: KafkaGroup,
    },
    /// Metadata for offsets committed in earlier rows. A new offset removes it.
    OffsetNotes {
        /// The group, which exists.
        #[serde(deserialize_with = "Name::deserialize_group")]
        group: Name,
        /// By partition, at most `OFFSETS_PER_COMMIT_MAX`.
        notes: BTreeMap<PartitionId, OffsetNote>,
    },
    /// The new state of a `group.protocol=consumer` group. The later of this row and `KafkaGroup` determines the
    /// protocol of the group.
    ModernGroup {
        /// Its name.
        #[serde(deserialize_with = "Name::deserialize_group")]
        name: Name,
        /// Its state.
        group: ModernGroup,
    },
    /// The user that owns a member, for as long as it is a member.
    MemberOwner {
        /// The group.
        #[serde(deserialize_with = "Name::deserialize_group")]
        group: Name,
        /// The member id, as a string. The saved group may briefly lack this member.
        member: String,
        /// The user.
        user: Name,
    },
    /// All offsets of a group in one transaction; none once it has ended. The rows of a committed transaction's offsets
    /// precede that last one, so a repeated marker completes an interrupted write.
    PendingOffsets {
        /// The group, which exists.
        #[serde(deserialize_with = "Name::deserialize_group")]
        group: Name,
        /// The number of the transaction.
        number: u64,
        /// The offsets.
        pending: PendingOffsets,
    },
    /// New committed offsets that a mirror has copied from its source.
    CopiedOffsets {
        /// The group, which exists.
        #[serde(deserialize_with = "Name::deserialize_group")]
        group: Name,
        /// By partition, at most `OFFSETS_PER_COMMIT_MAX`.
        offsets: BTreeMap<PartitionId, CommittedOffset>,
    },
    /// The new progress of partitions of a mirror.
    MirrorProgress {
        /// The mirror.
        topic: TopicId,
        /// By partition. If there are none, the progress of all partitions is removed.
        partitions: BTreeMap<PartitionIndex, MirrorProgress>,
    },
}

impl Row {
    /// The group that changes, if any.
    #[must_use]
    pub fn group(&self) -> Option<&Name> {
        match self {
            Self::Group { name, .. }
            | Self::GroupGone { name }
            | Self::KafkaGroup { name, .. }
            | Self::ModernGroup { name, .. } => Some(name),
            Self::Offsets { group, .. }
            | Self::OffsetNotes { group, .. }
            | Self::MemberOwner { group, .. }
            | Self::PendingOffsets { group, .. }
            | Self::CopiedOffsets { group, .. } => Some(group),
            Self::MirrorProgress { .. } => None,
        }
    }

    /// The notes of a group's offsets.
    pub(crate) fn notes(group: &Name, notes: &BTreeMap<PartitionId, OffsetNote>) -> Vec<Self> {
        let notes: Vec<_> = notes.iter().map(|(partition, note)| (*partition, note.clone())).collect();
        let chunks = notes.chunks(limits::OFFSETS_PER_COMMIT_MAX);
        chunks.map(|chunk| Self::OffsetNotes { group: group.clone(), notes: chunk.iter().cloned().collect() }).collect()
    }
}
