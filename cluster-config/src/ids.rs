//! The identifiers of the cluster. Each has its own type, so that a node id cannot be used as a replica id.

use std::fmt;

use serde::{Deserialize, Serialize};

macro_rules! id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub u64);

        impl From<u64> for $name {
            fn from(id: u64) -> Self {
                Self(id)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(formatter)
            }
        }
    };
}

id! {
    /// A node: a process with a data directory. The cluster assigns ids starting at 1 and never reuses one.
    NodeId
}
id! {
    /// A replica: one copy of the log of one Raft group. The metadata group assigns a new id at every placement and
    /// never reuses one. If an old id came back with an empty log, its votes could elect a leader that lacks committed
    /// entries.
    ReplicaId
}
id! {
    /// A topic. Ids are never reused: a topic that is deleted and created again gets a new id.
    TopicId
}
id! {
    /// A producer. Every batch contains the id of its producer.
    ProducerId
}

/// The identity of a cluster: 128 mostly random bits, fixed when the cluster forms.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClusterId(pub u128);

impl fmt::Display for ClusterId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:032x}", self.0)
    }
}

/// The index of a partition within its topic, from 0 without gaps.
pub type PartitionIndex = u32;

/// One partition of one topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PartitionId {
    /// The topic.
    pub topic: TopicId,
    /// The partition's index within the topic.
    pub index: PartitionIndex,
}

impl fmt::Display for PartitionId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.topic, self.index)
    }
}

/// The kind of data that a Raft group replicates. Its numeric code is part of peer frames and creation records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum GroupKind {
    /// The metadata group: nodes, streams, topics, assignments and id counters.
    Metadata,
    /// The replicas of one partition.
    Partition,
    /// A coordinator, which holds the state of consumer groups.
    Coordinator,
}

/// One Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum GroupId {
    /// The metadata group.
    Metadata,
    /// The Raft group of a partition.
    Partition(PartitionId),
    /// The Raft group of a coordinator, by its number.
    Coordinator(u32),
}

impl GroupId {
    /// The kind of this group.
    #[must_use]
    pub fn kind(self) -> GroupKind {
        match self {
            Self::Metadata => GroupKind::Metadata,
            Self::Partition(_) => GroupKind::Partition,
            Self::Coordinator(_) => GroupKind::Coordinator,
        }
    }
}

impl fmt::Display for GroupId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Metadata => formatter.write_str("metadata"),
            Self::Partition(partition) => write!(formatter, "partition {partition}"),
            Self::Coordinator(number) => write!(formatter, "coordinator {number}"),
        }
    }
}
