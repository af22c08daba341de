//! A leader that has lost its majority keeps its role, but commits nothing. Views show its partition without a leader,
//! as nodes count it.

use quorate::{Client, ClusterInfo, Error, NodeState, ReplicaRole, TopicInfo};

/// Removes the leaders that cannot commit.
pub fn drop_leaders_without_majority(info: &ClusterInfo, topics: &mut [TopicInfo]) {
    let down: Vec<_> = info.nodes.iter().filter(|node| node.state == NodeState::Down).map(|node| node.id).collect();
    for topic in topics {
        for partition in &mut topic.partitions {
            let voter_count = partition.replicas.len().min(topic.config.replication_factor as usize);
            if !partition.has_majority(voter_count, |node| !down.contains(&node)) {
                partition.leader = None;
            }
        }
    }
}

/// Like [`drop_leaders_without_majority`], but fetches the state of the nodes if a replica is not running.
///
/// # Errors
/// Same as [`Client::cluster_info`].
pub async fn check_leaders(client: &Client, topics: &mut [TopicInfo]) -> Result<(), Error> {
    let is_degraded = (topics.iter().flat_map(|topic| &topic.partitions).flat_map(|partition| &partition.replicas))
        .any(|replica| matches!(replica.role, ReplicaRole::Unknown | ReplicaRole::Failed));
    if is_degraded {
        drop_leaders_without_majority(&client.cluster_info().await?, topics);
    }
    Ok(())
}
