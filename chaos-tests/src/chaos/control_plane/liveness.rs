//! A cluster without faults settles: its tasks end, and its replicas and leaders are balanced.
//!
//! Replicas are balanced only on request or after a join. Leaders are balanced automatically, once a node that was
//! unfit has passed its probation.

use std::collections::{BTreeMap, BTreeSet};

use quorate::{Client, ClusterInfo, HealingRequest, PartitionInfo};

use super::operator::{Operator, TASKS_MAX, failed};
use crate::harness::eventually;

impl Operator<'_> {
    /// Waits until every node lists all members as up, and has no tasks.
    pub(super) async fn wait_until_idle(&self) -> Result<(), String> {
        let mut clients = vec![self.client.clone()];
        for number in &self.members {
            clients.push(self.client_of(*number).await?);
        }
        for client in &clients {
            let idle = eventually("all tasks have ended", TASKS_MAX, async || self.idle(client).await).await;
            idle.map_err(|why| format!("the cluster does not settle: {why}"))?;
        }
        Ok(())
    }

    /// Describes the cluster, if all members are up and the responding node has no tasks.
    async fn idle(&self, client: &Client) -> Result<ClusterInfo, String> {
        let tasks = client.tasks().await.map_err(failed)?;
        if tasks.evening || !tasks.moves.is_empty() || !tasks.leaving.is_empty() {
            return Err(format!("{tasks:?}"));
        }
        self.all_up(client).await
    }

    /// Waits until a rebalance has ended, and the numbers of replicas on the nodes differ by at most `difference_max`.
    pub(super) async fn wait_until_replicas_balanced(&self, difference_max: u32) -> Result<(), String> {
        self.wait_until_idle().await?;
        let balanced = async || {
            let info = self.idle(&self.client).await?;
            let counts: BTreeMap<u64, u32> = info.nodes.iter().map(|node| (node.id.0, node.replica_count)).collect();
            let most = counts.values().copied().max().unwrap_or(0);
            let is_balanced = counts.values().all(|count| count + difference_max >= most);
            if is_balanced { Ok(()) } else { Err(format!("the replicas by node are {counts:?}")) }
        };
        let balanced = self.wait_until("each node has its share", balanced).await;
        balanced.map_err(|why| format!("the rebalance has ended, but replicas are not balanced: {why}"))
    }

    /// Rebalances the cluster and waits until replicas and leaders are balanced. No client may create or delete topics.
    pub(super) async fn balance(&self) -> Result<(), String> {
        let fit = async || match self.client.healing(HealingRequest::Status).await.map_err(failed)?.nodes.pop() {
            Some(node) => Err(format!("{node:?}")),
            None => Ok(()),
        };
        eventually("all nodes are fit", TASKS_MAX, fit).await?;
        self.client.rebalance().await.map_err(failed)?;
        self.wait_until_replicas_balanced(1).await?;
        let balanced = async || {
            let topics = self.client.topics().await.map_err(failed)?;
            leaders_balanced(topics.iter().flat_map(|topic| &topic.partitions))
        };
        let balanced = self.wait_until("each node leads its share", balanced).await;
        balanced.map_err(|why| format!("leaders are not balanced: {why}"))
    }
}

/// Checks that leaders are as balanced as the placement allows: no chain of leadership transfers leads from a node to
/// one that leads at least two partitions fewer.
fn leaders_balanced<'a>(partitions: impl Iterator<Item = &'a PartitionInfo>) -> Result<(), String> {
    let mut counts: BTreeMap<u64, usize> = BTreeMap::new();
    let mut successors: BTreeMap<u64, BTreeSet<u64>> = BTreeMap::new();
    for partition in partitions {
        let leader = partition.leader.ok_or_else(|| format!("a partition has no leader: {partition:?}"))?.0;
        *counts.entry(leader).or_default() += 1;
        successors.entry(leader).or_default().extend(partition.replicas.iter().map(|replica| replica.node.0));
    }
    for (node, count) in &counts {
        let mut reached = BTreeSet::from([*node]);
        for _ in 0..counts.len() {
            reached =
                reached.iter().filter_map(|node| successors.get(node)).flatten().chain(&reached).copied().collect();
        }
        if let Some(other) = reached.iter().find(|other| counts.get(other).unwrap_or(&0) + 2 <= *count) {
            return Err(format!("node {other} could relieve node {node}; the leaders by node are {counts:?}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate::{NodeId, ReplicaId, ReplicaInfo, ReplicaRole};

    use super::*;

    /// The first node of each partition leads it.
    fn is_balanced(placement: &[&[u64]]) -> bool {
        let replica = |node: &u64| ReplicaInfo {
            id: ReplicaId(0),
            node: NodeId(*node),
            role: ReplicaRole::Follower,
            log_start_offset: 0,
            log_end_offset: 0,
            log_bytes: 0,
            detail: None,
        };
        let partition = |nodes: &&[u64]| PartitionInfo {
            index: 0,
            leader: nodes.first().copied().map(NodeId),
            leader_epoch: 1,
            high_watermark: 0,
            replicas: nodes.iter().map(replica).collect(),
        };
        leaders_balanced(Vec::from_iter(placement.iter().map(partition)).iter()).is_ok()
    }

    #[test]
    fn leaders_are_balanced_unless_a_chain_of_transfers_improves_them() {
        assert!(is_balanced(&[&[1, 2], &[2, 1], &[1, 2]]));
        assert!(!is_balanced(&[&[1, 2], &[1, 2]]));
        assert!(is_balanced(&[&[1], &[1], &[1], &[2, 1]]), "no other node can lead these partitions");
        assert!(!is_balanced(&[&[1, 2], &[1, 2], &[2, 3]]), "node 3 can take over from node 2, and that from node 1");
        assert!(!is_balanced(&[&[]]), "a partition has no leader");
    }
}
