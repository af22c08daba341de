//! Waits until a cluster or a consumer group has settled.

use std::time::Duration;

use quorate::{Client, GroupInfo, GroupState, Name};

use super::until;

const WITHIN: Duration = Duration::from_secs(40);

/// Waits until all nodes are up, and all partitions have a leader and their full number of replicas in sync.
///
/// # Panics
/// If that takes too long.
pub async fn wait_until_healthy(client: &Client) {
    let healthy = async || {
        let problems = client.cluster_info().await.map_err(|error| error.to_string())?.problems();
        let topics = client.topics().await.map_err(|error| error.to_string())?;
        let lacking = topics.iter().flat_map(|topic| {
            let wanted = topic.config.replication_factor as usize;
            topic.partitions.iter().filter(move |partition| partition.replicas.len() != wanted)
        });
        match lacking.count() {
            0 if problems.is_empty() => Ok(()),
            lacking => Err(format!("{problems:?}, and {lacking} partitions lack replicas")),
        }
    };
    until("the cluster is healthy", WITHIN, healthy).await;
}

/// Waits until a group is stable with this many members and assigned partitions.
///
/// # Panics
/// If that takes too long.
pub async fn wait_until_assigned(client: &Client, group: &Name, members: usize, partitions: usize) -> GroupInfo {
    let stable = async || {
        let group = client.group(group).await.map_err(|error| error.to_string())?;
        let assigned: usize = group.members.iter().map(|member| member.assigned.len()).sum();
        match group.state == GroupState::Stable && group.members.len() == members && assigned == partitions {
            true => Ok(group),
            false => Err(format!("{} members have {assigned} partitions, {}", group.members.len(), group.state)),
        }
    };
    until(&format!("{members} members have {partitions} partitions"), WITHIN, stable).await
}
