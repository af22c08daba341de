//! Nodes, topics, partitions and replicas as clients see them.

use std::time::Duration;

use quorate_cluster_config::{
    Address, ClusterId, Name, NodeId, PartitionIndex, ReplicaId, TopicConfig, TopicId, TopicName,
};
use serde::{Deserialize, Serialize};

use crate::{Departure, MetadataRecoveryInfo, RecoveryInfo};

/// The state of the cluster, as seen by the responding node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterInfo {
    /// The cluster id.
    pub cluster_id: ClusterId,
    /// The responding node.
    pub answered_by: NodeId,
    /// The node that leads the metadata group, if known.
    pub metadata_leader: Option<NodeId>,
    /// The last metadata log index this node has applied.
    pub metadata_index: u64,
    /// All registered nodes, by id.
    pub nodes: Vec<NodeInfo>,
    /// Number of topics.
    pub topic_count: u32,
    /// Number of partitions of all topics.
    pub partition_count: u32,
    /// The number of partitions without a known leader.
    pub leaderless_partition_count: u32,
    /// The number of partitions with a replica that is down, missing or lagging.
    pub under_replicated_partition_count: u32,
    /// The metadata level: the feature level that all nodes support.
    pub metadata_level: u32,
    /// The unsafe recoveries of the metadata, oldest first.
    pub metadata_recoveries: Vec<MetadataRecoveryInfo>,
}

/// The liveness of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeState {
    /// The node has responded within the last few seconds.
    Up,
    /// The node has not responded within the last few seconds.
    Down,
}

/// A registered node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInfo {
    /// Its id.
    pub id: NodeId,
    /// The address that clients connect to.
    pub client_address: Address,
    /// The address that other nodes connect to.
    pub peer_address: Address,
    /// The node's liveness, as seen by the responding node.
    pub state: NodeState,
    /// The node's rack (failure domain), if configured.
    pub rack: Option<Name>,
    /// True if the node is drained for maintenance and therefore leads no partitions.
    pub drained: bool,
    /// The way in which the node is leaving the cluster, if it is being removed.
    pub leaving: Option<Departure>,
    /// True if the node is a voter in the metadata group.
    pub metadata_voter: bool,
    /// The number of partition replicas assigned to the node.
    pub replica_count: u32,
    /// The number of partitions that the node is known to lead.
    pub leader_count: u32,
    /// The number of its replicas that were not started because they are or may be corrupt, were stopped by a storage
    /// failure, or are running with a corrupt log.
    pub failed_replica_count: u32,
}

/// The topics to return.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TopicSelector {
    /// Every topic.
    All,
    /// The topic of this name.
    Name(TopicName),
    /// The topic of this id.
    Id(TopicId),
}

/// Asks for topics with their partitions and leaders.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicsRequest {
    /// The topics to return.
    pub selector: TopicSelector,
    /// The client's newest metadata index: the node waits (up to 2 s) until it has applied it.
    pub min_metadata_index: u64,
}

/// The topics found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicsResponse {
    /// The metadata index this response reflects.
    pub metadata_index: u64,
    /// All registered nodes.
    pub nodes: Vec<NodeInfo>,
    /// The topics, by name.
    pub topics: Vec<TopicInfo>,
}

/// Asks for one page of the topics, by name, because all topics may not fit into one response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicsPageRequest {
    /// The last topic of the page before; `None` for the first page.
    pub after: Option<TopicName>,
    /// See [`TopicsRequest`].
    pub min_metadata_index: u64,
}

/// Some of the topics.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicsPage {
    /// The topics of this page, by name.
    pub found: TopicsResponse,
    /// The last topic of this page, to ask for the next one. `None` if there are no more topics.
    pub next: Option<TopicName>,
}

/// Asks how many partitions a topic has. The response waits until the number differs from `known`, so that many clients
/// can wait for new partitions at little cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionCountRequest {
    /// The topic's id.
    pub topic: TopicId,
    /// The number that the client knows.
    pub known: u32,
    /// The maximum time to wait, at most `FETCH_WAIT_MAX`.
    pub max_wait: Duration,
}

/// A topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicInfo {
    /// The topic id, which is never reused.
    pub id: TopicId,
    /// Its name.
    pub name: TopicName,
    /// Its configuration.
    pub config: TopicConfig,
    /// The metadata index at which it was created.
    pub created_at: u64,
    /// Its partitions, by index.
    pub partitions: Vec<PartitionInfo>,
    /// The unsafe recoveries of its partitions, oldest first.
    pub recoveries: Vec<RecoveryInfo>,
}

/// A partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionInfo {
    /// Its index.
    pub index: PartitionIndex,
    /// The node that leads it, if known.
    pub leader: Option<NodeId>,
    /// The leader's Raft term, or 0 if no leader was ever known. A hint with a higher epoch is newer.
    pub leader_epoch: u64,
    /// The first uncommitted offset, as last reported by the leader.
    pub high_watermark: u64,
    /// Its replicas; the first is the preferred leader.
    pub replicas: Vec<ReplicaInfo>,
}

impl PartitionInfo {
    /// Returns true if a majority of the voters is running. Without a majority, a leader still serves reads but cannot
    /// commit.
    ///
    /// The voters are the first `voter_count` replicas; a replica that a reassignment is adding comes last.
    #[must_use]
    pub fn has_majority(&self, voter_count: usize, is_up: impl Fn(NodeId) -> bool) -> bool {
        let voters = self.replicas.iter().take(voter_count);
        voters.filter(|replica| replica.role != ReplicaRole::Failed && is_up(replica.node)).count() * 2 > voter_count
    }
}

/// The last reported role of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaRole {
    /// The leader.
    Leader,
    /// A voting follower.
    Follower,
    /// A non-voting replica that receives the log.
    Learner,
    /// A candidate in a leader election.
    Candidate,
    /// The replica's node does not respond, or has not created the replica yet.
    Unknown,
    /// The replica's node refused to start it, or a storage failure stopped it; `detail` gives the reason.
    Failed,
}

/// A replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaInfo {
    /// The replica id, which is never reused.
    pub id: ReplicaId,
    /// The node that hosts the replica.
    pub node: NodeId,
    /// The replica's role.
    pub role: ReplicaRole,
    /// The first offset that its log retains.
    pub log_start_offset: u64,
    /// The end of its log on stable storage, as an offset.
    pub log_end_offset: u64,
    /// The size of its log on disk, in bytes. While a replica catches up, this approaches the size of the other
    /// replicas.
    pub log_bytes: u64,
    /// For [`ReplicaRole::Failed`], the cause of the failure. For other roles, the corrupt part of its log, if any.
    /// Such a replica keeps running, but leaves leadership to intact ones, and serves no reads across the corrupt
    /// range.
    pub detail: Option<String>,
}

/// Creates a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateTopicRequest {
    /// Its name.
    pub name: TopicName,
    /// Its configuration.
    pub config: TopicConfig,
}

/// Changes a topic. Settings that are `None` stay as they are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlterTopicRequest {
    /// Its id: a topic of the same name created meanwhile stays as it is.
    pub id: TopicId,
    /// Its name.
    pub name: TopicName,
    /// The new number of partitions, no fewer than there are.
    pub partitions: Option<u32>,
    /// The new number of replicas of each partition.
    pub replication_factor: Option<u32>,
    /// The retention time; `Some(None)` means unlimited.
    pub retention_time: Option<Option<Duration>>,
    /// The number of bytes that each partition retains before older records are deleted; `Some(None)` means unlimited.
    pub retention_bytes: Option<Option<u64>>,
}

/// Drains a node so that it leads no partitions, or undrains it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrainRequest {
    /// The node.
    pub node: NodeId,
    /// True to drain the node, false to undrain it.
    pub drained: bool,
}

/// Deletes a topic and all of its records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteTopicRequest {
    /// Its id: a topic of the same name created meanwhile is another topic and stays.
    pub id: TopicId,
    /// Its name.
    pub name: TopicName,
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn the_settings_of_a_topic_survive_the_wire() {
        for (time, bytes) in [
            (Some(Duration::from_millis(1_500)), Some(1 << 60)),
            (None, Some(1 << 20)),
            (Some(Duration::from_secs(1)), None),
            (None, None),
        ] {
            let config =
                TopicConfig { partitions: 7, retention_time: time, retention_bytes: bytes, ..TopicConfig::default() };
            let request = CreateTopicRequest { name: TopicName::parse("orders").unwrap(), config };
            let decoded: CreateTopicRequest = crate::decode(&crate::encode(&request).unwrap()).unwrap();
            assert_eq!(decoded, request);
        }
    }
}
