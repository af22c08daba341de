//! A topic that is created just after a node has started is spread over all healthy nodes.

use std::time::Duration;

use quorate::{HealingRequest, NodeHealing, NodeId};
use tokio::time::Instant;

use super::operator::{Operator, as_soon_as, create_topic, failed};
use crate::chaos::workload::CHURN_PARTITIONS_MAX;

/// Longer than it takes until a node counts as down.
const DOWN_MS_MAX: u64 = 3_000;

/// Returns whether the earlier network faults may have made the controller consider a node unfit at `created`. New
/// topics avoid it then.
fn was_unfit(node: &NodeHealing, created: Instant) -> bool {
    match node.fitness.as_str() {
        "slow" | "partitioned" => true,
        // New topics do use such a node, once the controller has received its report.
        "recovering" => node.duration <= created.elapsed() + Duration::from_millis(DOWN_MS_MAX),
        _ => false,
    }
}

impl Operator<'_> {
    pub(super) async fn create_topic_after_start(&mut self) -> Result<(), String> {
        self.slow_down(20, 10)?;
        let started = if self.random.chance(1, 4) {
            self.add_node().await?
        } else {
            let number = self.any_node();
            self.stop(number).await?;
            self.pause(DOWN_MS_MAX).await;
            self.start(number);
            number
        };
        let asked = self.any_node();
        let client = self.client_of(asked).await?;
        as_soon_as("the node is ready", async || self.probe(started, "/readyz").await).await?;
        let before = as_soon_as("all nodes are up", async || self.all_up(&client).await).await?.nodes;

        // Replicas go to the nodes that have the fewest, so a node is passed over until all others have more. The
        // workload may create or delete its temporary topic in the meantime.
        let needed_for = |count: u32| -> u32 {
            before.iter().map(|other| (count + 1 + CHURN_PARTITIONS_MAX).saturating_sub(other.replica_count)).sum()
        };
        let partitions = before.len() as u32 * (2 + CHURN_PARTITIONS_MAX);
        let created = Instant::now();
        let topic = create_topic(&client, partitions, 1).await?;
        self.steps.push(format!("created {partitions} partitions through node {asked}"));
        let replicas = || topic.partitions.iter().flat_map(|partition| &partition.replicas);
        let entitled = before.iter().filter(|node| needed_for(node.replica_count) <= partitions);
        let mut skipped: Vec<_> = entitled.filter(|node| replicas().all(|replica| replica.node != node.id)).collect();
        if !skipped.is_empty() {
            let mut unfit = client.healing(HealingRequest::Status).await.map_err(failed)?.nodes;
            // It has seen no fault since its start.
            unfit.retain(|of| of.node != NodeId(started));
            skipped.retain(|node| !unfit.iter().any(|of| of.node == node.id && was_unfit(of, created)));
        }
        match skipped.first() {
            Some(node) => Err(format!(
                "a topic created just after node {started} had started is not spread over all healthy nodes: node {} \
                 has none of its {partitions} partitions",
                node.id
            )),
            None => Ok(()),
        }
    }
}
