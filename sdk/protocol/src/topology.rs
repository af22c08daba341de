//! Nodes, topics, partitions and replicas as clients see them.

use std::time::Duration;

use quorate_cluster_config::{
    Address, ClusterId, Name, NodeId, PartitionIndex, ReplicaId, TopicConfig, TopicId, TopicName,
};
use serde::{Deserialize, Serialize};

use crate::{Departure, MetadataRecoveryInfo, RecoveryInfo};

/// The cluster as the answering node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterInfo {
    /// The cluster's identity.
    pub cluster_id: ClusterId,
    /// The answering node.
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
    /// Partitions without a known leader.
    pub leaderless_partition_count: u32,
    /// Partitions of which a replica is down, missing or behind.
    pub under_replicated_partition_count: u32,
    /// The level of the metadata: what all nodes understand.
    pub metadata_level: u32,
    /// Recoveries of the metadata from one replica alone, oldest first.
    pub metadata_recoveries: Vec<MetadataRecoveryInfo>,
}

/// Whether a node answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeState {
    /// It answered the asking node within the last seconds.
    Up,
    /// It did not.
    Down,
}

/// A registered node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInfo {
    /// Its id.
    pub id: NodeId,
    /// Where clients reach it.
    pub client_address: Address,
    /// Where its peers reach it.
    pub peer_address: Address,
    /// Whether it answers the answering node.
    pub state: NodeState,
    /// Its failure domain, if it has been given one.
    pub rack: Option<Name>,
    /// Whether it is drained for maintenance, and so leads no partitions.
    pub drained: bool,
    /// How it is about to leave the cluster, if it is.
    pub leaving: Option<Departure>,
    /// Whether its replica of the metadata votes.
    pub metadata_voter: bool,
    /// Partition replicas placed on it.
    pub replica_count: u32,
    /// Partitions it leads, as far as known.
    pub leader_count: u32,
    /// Replicas on it that were refused at start (damage or doubt), were stopped by a storage failure, or run with a
    /// damaged log.
    pub failed_replica_count: u32,
}

/// Which topics to return.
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
    /// Which topics.
    pub selector: TopicSelector,
    /// The client's newest metadata index: the node waits (up to 2 s) until it has applied it.
    pub min_metadata_index: u64,
}

/// The topics found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicsResponse {
    /// The metadata index this answer reflects.
    pub metadata_index: u64,
    /// All registered nodes.
    pub nodes: Vec<NodeInfo>,
    /// The topics, by name.
    pub topics: Vec<TopicInfo>,
}

/// Asks for one page of the topics, by name, because all topics may not fit into one answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicsPageRequest {
    /// The last topic of the page before; `None` for the first page.
    pub after: Option<TopicName>,
    /// As of [`TopicsRequest`].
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

/// Asks how many partitions a topic has. The answer waits until the number differs from `known`, so that many clients
/// can wait for new partitions at little cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionCountRequest {
    /// The topic's id.
    pub topic: TopicId,
    /// The number that the client knows.
    pub known: u32,
    /// How long the answer may wait, at most `FETCH_WAIT_MAX`.
    pub max_wait: Duration,
}

/// A topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicInfo {
    /// Its id, never used again.
    pub id: TopicId,
    /// Its name.
    pub name: TopicName,
    /// Its configuration.
    pub config: TopicConfig,
    /// The metadata index at which it was created.
    pub created_at: u64,
    /// Its partitions, by index.
    pub partitions: Vec<PartitionInfo>,
    /// Recoveries of its partitions from one replica alone, oldest first.
    pub recoveries: Vec<RecoveryInfo>,
}

/// A partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionInfo {
    /// Its index.
    pub index: PartitionIndex,
    /// The node that leads it, if known.
    pub leader: Option<NodeId>,
    /// The term of that leader; 0 if none was ever known. Hints with a greater epoch are newer.
    pub leader_epoch: u64,
    /// The first offset not yet committed, as last heard of the leader.
    pub high_watermark: u64,
    /// Its replicas; the first is the preferred leader.
    pub replicas: Vec<ReplicaInfo>,
}

impl PartitionInfo {
    /// Whether a majority of the voters runs. Without one, a leader still serves readers, but commits nothing.
    ///
    /// The voters are the first `voter_count` replicas: one that a move is adding comes last.
    #[must_use]
    pub fn has_majority(&self, voter_count: usize, is_up: impl Fn(NodeId) -> bool) -> bool {
        let voters = self.replicas.iter().take(voter_count);
        voters.filter(|replica| replica.role != ReplicaRole::Failed && is_up(replica.node)).count() * 2 > voter_count
    }
}

/// What a replica does, as last heard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaRole {
    /// It leads.
    Leader,
    /// It follows and votes.
    Follower,
    /// It receives the log but has no vote.
    Learner,
    /// It stands for election.
    Candidate,
    /// Its node does not answer, or does not have it yet.
    Unknown,
    /// Its node refused to start it, or a storage failure stopped it; `detail` says why.
    Failed,
}

/// A replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaInfo {
    /// Its id, never used again.
    pub id: ReplicaId,
    /// The node it is placed on.
    pub node: NodeId,
    /// What it does.
    pub role: ReplicaRole,
    /// The first offset that its log retains.
    pub log_start_offset: u64,
    /// The end of its log on stable storage, as an offset.
    pub log_end_offset: u64,
    /// The bytes of its log on disk. While a replica catches up, they grow towards those of the other replicas.
    pub log_bytes: u64,
    /// For [`ReplicaRole::Failed`], why it failed. For other roles, which part of its log is damaged, if any: such a
    /// replica keeps running, but does not stand for election, and serves nothing across the damage.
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
    /// How long records are kept; `Some(None)`: for ever.
    pub retention_time: Option<Option<Duration>>,
    /// The most bytes that a partition keeps; `Some(None)`: no limit.
    pub retention_bytes: Option<Option<u64>>,
}

/// Drains a node, so that it leads no partitions, or ends that.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrainRequest {
    /// The node.
    pub node: NodeId,
    /// Whether to drain it.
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
