//! Unsafe recovery of partitions and of the metadata after a majority of their replicas is permanently lost.

use quorate_cluster_config::{NodeId, PartitionIndex, ReplicaId, TopicId};
use serde::{Deserialize, Serialize};

/// An available replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SurvivorInfo {
    /// The replica.
    pub replica: ReplicaId,
    /// Its node.
    pub node: NodeId,
    /// The end offset of its log on stable storage.
    pub log_end_offset: u64,
    /// The replica's high watermark: one past the last offset that it has seen committed.
    pub high_watermark: u64,
    /// True if part of its log is corrupt.
    pub damaged: bool,
}

/// A missing replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissingInfo {
    /// The replica.
    pub replica: ReplicaId,
    /// Its node.
    pub node: NodeId,
}

/// A preview of an unsafe recovery: the state of a partition without its missing replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutlookInfo {
    /// The partition.
    pub partition: PartitionIndex,
    /// True if a majority of the replicas is available, in which case no recovery is needed.
    pub has_majority: bool,
    /// The available replicas, with the best recovery candidate first.
    pub survivors: Vec<SurvivorInfo>,
    /// The missing replicas.
    pub missing: Vec<MissingInfo>,
}

/// Recovers a partition from a single replica, provided that it is still the best candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoverRequest {
    /// The topic.
    pub topic: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// The replica, from the outlook.
    pub survivor: ReplicaId,
    /// One past its last offset in the outlook.
    pub log_end_offset: u64,
}

/// An unsafe recovery of a partition from a single replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryInfo {
    /// The partition.
    pub partition: PartitionIndex,
    /// The metadata index of the decision.
    pub metadata_index: u64,
    /// The time of the decision, in milliseconds since the Unix epoch.
    pub decided_at_ms: i64,
    /// The node of the surviving replica.
    pub node: NodeId,
    /// The end offset of the surviving replica. Later records, which only the lost replicas had, are lost.
    pub log_end_offset: u64,
    /// The high watermark of the surviving replica. Later records may have been kept even though they were never
    /// acknowledged.
    pub high_watermark: u64,
    /// The nodes of the lost replicas.
    pub lost: Vec<NodeId>,
}

/// An unsafe recovery of the metadata from a single replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetadataRecoveryInfo {
    /// The metadata index of the decision.
    pub metadata_index: u64,
    /// The time of the decision, in milliseconds since the Unix epoch.
    pub decided_at_ms: i64,
    /// The node of the surviving replica.
    pub node: NodeId,
    /// The nodes that were declared dead.
    pub lost: Vec<NodeId>,
}
