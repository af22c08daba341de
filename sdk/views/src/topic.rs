//! The views for `quorate topic …`, except for `topic recover`.

use std::collections::BTreeMap;

use quorate::{PartitionInfo, RecoveryInfo, TopicInfo, TopicOptions};
use serde::Serialize;
use utoipa::ToSchema;

use crate::{OptionView, ReplicaView, milliseconds, size_limit_warning, topic_options::by_name};

/// A topic in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct TopicSummaryView {
    /// The topic name.
    #[schema(examples("orders", "shop/orders"))]
    pub name: String,
    /// The topic ID. A topic that is created again with the same name has a different ID.
    pub id: u64,
    /// The number of partitions.
    pub partitions: u32,
    /// The number of replicas of each partition.
    pub replication_factor: u32,
    /// The size at which the active segment is sealed and a new one is started.
    pub segment_bytes: u64,
    /// The number of partitions that have no leader and therefore accept no writes.
    pub leaderless_partitions: usize,
}

/// A topic with its partitions and their replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct TopicView {
    /// The topic name.
    #[schema(examples("orders", "shop/orders"))]
    pub name: String,
    /// The topic ID.
    pub id: u64,
    /// The number of partitions.
    pub partition_count: u32,
    /// The number of replicas of each partition.
    pub replication_factor: u32,
    /// The size at which the active segment is sealed and a new one is started.
    pub segment_bytes: u64,
    /// The retention time, or `null` if unlimited.
    pub retention_time_ms: Option<u64>,
    /// The retention size of each partition, or `null` if unlimited.
    pub retention_bytes: Option<u64>,
    /// The index of the metadata change that created the topic.
    pub created_at_metadata_index: u64,
    /// The partitions of the topic.
    pub partitions: Vec<PartitionView>,
    /// Past partition recoveries.
    pub recoveries: Vec<RecoveryView>,
    /// The options that were set explicitly, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub options: BTreeMap<String, String>,
    /// A warning if the retention time is unlimited, but the default size limit still deletes records.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// All options, including those that are not set. Present only on request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub all_options: Option<Vec<OptionView>>,
}

/// A partition with its replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct PartitionView {
    /// The partition number, starting at 0.
    pub partition: u32,
    /// The leader, if there is one.
    pub leader: Option<u64>,
    /// The leader epoch. It only increases, and approximates the number of leader changes.
    pub leader_epoch: u64,
    /// The first uncommitted offset, which is the end of the partition for consumers unless a transaction is open.
    pub high_watermark: u64,
    /// The replicas of the partition.
    pub replicas: Vec<ReplicaView>,
}

/// A recovery of a partition from one replica, after a majority of its replicas was permanently lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct RecoveryView {
    /// The partition.
    pub partition: u32,
    /// The time of the recovery decision, in milliseconds since the Unix epoch.
    pub decided_at_ms: i64,
    /// The index of the metadata change that recorded the decision.
    pub metadata_index: u64,
    /// The node from which the partition was recovered.
    pub node: u64,
    /// The end offset of the surviving replica. Later records were lost.
    pub log_end_offset: u64,
    /// The last stable offset of the surviving replica. Later records may never have been acknowledged, or belonged to
    /// open transactions.
    pub high_watermark: u64,
    /// The nodes whose replicas were declared lost.
    pub lost_nodes: Vec<u64>,
}

/// A topic that was created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct CreatedView {
    /// The topic name.
    #[schema(examples("orders", "shop/orders"))]
    pub name: String,
    /// The topic ID.
    pub id: u64,
    /// The number of partitions.
    pub partitions: u32,
    /// The number of replicas of each partition.
    pub replication_factor: u32,
    /// The size at which the active segment is sealed and a new one is started.
    pub segment_bytes: u64,
    /// The retention time, or `null` if unlimited.
    pub retention_time_ms: Option<u64>,
    /// The retention size of each partition, or `null` if unlimited.
    pub retention_bytes: Option<u64>,
    /// The number of partitions that have no leader yet and therefore accept no writes.
    pub leaderless_partitions: usize,
    /// The options that were set explicitly, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub options: BTreeMap<String, String>,
    /// A warning if settings contradict each other, such as an unlimited retention time and the default size limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// A topic whose settings were changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct AlteredView {
    /// The topic name.
    #[schema(examples("orders", "shop/orders"))]
    pub name: String,
    /// The number of partitions.
    pub partitions: u32,
    /// The target number of replicas of each partition.
    pub replication_factor: u32,
    /// The retention time, or `null` if unlimited.
    pub retention_time_ms: Option<u64>,
    /// The retention size of each partition, or `null` if unlimited.
    pub retention_bytes: Option<u64>,
    /// True if all replica additions and removals have completed.
    pub done: bool,
    /// The options that were set explicitly, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub options: BTreeMap<String, String>,
    /// A warning if settings contradict each other, such as an unlimited retention time and the default size limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// A partition whose oldest records were deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct TrimmedView {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: u32,
    /// The first retained offset.
    pub log_start_offset: u64,
}

/// A topic that was deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct TopicDeletedView {
    /// The topic name.
    pub deleted: String,
}

impl TopicSummaryView {
    /// Creates the view of a topic.
    #[must_use]
    pub fn new(info: &TopicInfo) -> Self {
        Self {
            name: info.name.to_string(),
            id: info.id.0,
            partitions: info.config.partitions,
            replication_factor: info.config.replication_factor,
            segment_bytes: info.config.segment_bytes,
            leaderless_partitions: leaderless(info),
        }
    }
}

impl TopicView {
    /// Creates the view of a topic without options.
    #[must_use]
    pub fn new(info: &TopicInfo) -> Self {
        Self::with_options(info, TopicOptions::EMPTY, false)
    }

    /// Creates the view of a topic. With `all`, it also lists the options that are not set.
    #[must_use]
    pub fn with_options(info: &TopicInfo, options: &TopicOptions, all: bool) -> Self {
        Self {
            name: info.name.to_string(),
            id: info.id.0,
            partition_count: info.config.partitions,
            replication_factor: info.config.replication_factor,
            segment_bytes: info.config.segment_bytes,
            retention_time_ms: info.config.retention_time.map(milliseconds),
            retention_bytes: info.config.retention_bytes,
            created_at_metadata_index: info.created_at,
            partitions: info.partitions.iter().map(PartitionView::new).collect(),
            recoveries: info.recoveries.iter().map(RecoveryView::new).collect(),
            options: by_name(options),
            warning: size_limit_warning(&info.name, &info.config, options),
            all_options: all.then(|| OptionView::all(&info.config, options)),
        }
    }
}

impl PartitionView {
    fn new(info: &PartitionInfo) -> Self {
        Self {
            partition: info.index,
            leader: info.leader.map(|node| node.0),
            leader_epoch: info.leader_epoch,
            high_watermark: info.high_watermark,
            replicas: info.replicas.iter().map(|replica| ReplicaView::new(info, replica)).collect(),
        }
    }
}

impl RecoveryView {
    fn new(info: &RecoveryInfo) -> Self {
        Self {
            partition: info.partition,
            decided_at_ms: info.decided_at_ms,
            metadata_index: info.metadata_index,
            node: info.node.0,
            log_end_offset: info.log_end_offset,
            high_watermark: info.high_watermark,
            lost_nodes: info.lost.iter().map(|node| node.0).collect(),
        }
    }
}

impl CreatedView {
    /// Creates the view of a new topic without options.
    #[must_use]
    pub fn new(info: &TopicInfo) -> Self {
        Self::with_options(info, TopicOptions::EMPTY)
    }

    /// Creates the view of a new topic.
    #[must_use]
    pub fn with_options(info: &TopicInfo, options: &TopicOptions) -> Self {
        Self {
            name: info.name.to_string(),
            id: info.id.0,
            partitions: info.config.partitions,
            replication_factor: info.config.replication_factor,
            segment_bytes: info.config.segment_bytes,
            retention_time_ms: info.config.retention_time.map(milliseconds),
            retention_bytes: info.config.retention_bytes,
            leaderless_partitions: leaderless(info),
            options: by_name(options),
            warning: size_limit_warning(&info.name, &info.config, options),
        }
    }
}

impl AlteredView {
    /// Creates the view of a topic without options after a change.
    #[must_use]
    pub fn new(info: &TopicInfo, done: bool) -> Self {
        Self::with_options(info, TopicOptions::EMPTY, done)
    }

    /// Creates the view of a topic after a change.
    #[must_use]
    pub fn with_options(info: &TopicInfo, options: &TopicOptions, done: bool) -> Self {
        Self {
            name: info.name.to_string(),
            partitions: info.config.partitions,
            replication_factor: info.config.replication_factor,
            retention_time_ms: info.config.retention_time.map(milliseconds),
            retention_bytes: info.config.retention_bytes,
            done,
            options: by_name(options),
            warning: size_limit_warning(&info.name, &info.config, options),
        }
    }
}

fn leaderless(info: &TopicInfo) -> usize {
    info.partitions.iter().filter(|partition| partition.leader.is_none()).count()
}
