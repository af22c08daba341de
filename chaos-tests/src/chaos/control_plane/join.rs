//! After nodes have joined, the rebalance ends and each node has its share, even one that joins as an earlier rebalance
//! ends.

use super::operator::{Operator, as_soon_as, failed};
use crate::chaos::workload::CHURN_PARTITIONS_MAX;

impl Operator<'_> {
    pub(super) async fn join_as_rebalance_ends(&mut self) -> Result<(), String> {
        if self.random.chance(1, 4) {
            let first = self.add_node().await?;
            let moved = async || {
                let info = self.all_up(&self.client).await?;
                let has_replicas = info.nodes.iter().any(|node| node.id.0 == first && node.replica_count > 0);
                let tasks = self.client.tasks().await.map_err(failed)?;
                if has_replicas && tasks.moves.is_empty() { Ok(()) } else { Err(format!("{tasks:?}")) }
            };
            as_soon_as("the new node has received replicas", moved).await?;
            self.slow_down(60, 250)?;
        } else {
            self.slow_down(60, 250)?;
            self.client.rebalance().await.map_err(failed)?;
            self.steps.push("requested a rebalance".to_owned());
        }
        self.pause(200).await;
        self.add_node().await?;
        as_soon_as("the node has joined", async || self.all_up(&self.client).await).await?;
        self.speed_up()?;
        // The workload may delete its temporary topic after the rebalance.
        self.wait_until_replicas_balanced(1 + CHURN_PARTITIONS_MAX).await
    }
}
