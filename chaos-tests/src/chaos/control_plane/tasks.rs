//! No node reports that nothing moves while a reassignment is planned, not even a node that has just started.

use futures::future::try_join_all;
use quorate::{Client, TopicAlteration, TopicInfo};

use super::operator::{Operator, as_soon_as, create_topic, failed};

impl Operator<'_> {
    pub(super) async fn list_tasks_after_start(&mut self) -> Result<(), String> {
        self.slow_down(60, 30)?;
        let stopped = self.any_node();
        self.stop(stopped).await?;
        self.pause(1_000).await;
        let topic = create_topic(&self.client, 1 + self.random.below(4) as u32, 2).await?;
        // One reassignment per partition, so none is planned later.
        self.client
            .alter_topic(&topic.name, &TopicAlteration::default().replication_factor(3))
            .await
            .map_err(failed)?;
        self.steps.push("raised a replication factor".to_owned());
        // A node that is running learns of the plan a moment after the metadata leader.
        for number in self.cluster.running() {
            let client = self.client_of(number).await?;
            let planned = async || match has_moves(&client, &topic).await? {
                true => Ok(()),
                false => has_moved(&client, &topic).await,
            };
            as_soon_as("the reassignments are planned", planned).await?;
        }
        self.start(stopped);
        try_join_all(self.members.iter().map(|number| self.wait_for_moves(*number, &topic))).await.map(drop)
    }

    /// Waits as `quorate cluster tasks --watch` does, and then checks that the reassignments have really ended.
    async fn wait_for_moves(&self, number: u64, topic: &TopicInfo) -> Result<(), String> {
        let client = self.client_of(number).await?;
        let ended = async || if has_moves(&client, topic).await? { Err("some remain".to_owned()) } else { Ok(()) };
        as_soon_as("the reassignments have ended", ended).await?;
        let moved = has_moved(&client, topic).await;
        moved
            .map_err(|why| format!("node {number} reported that nothing moves while a reassignment was planned: {why}"))
    }
}

async fn has_moves(client: &Client, topic: &TopicInfo) -> Result<bool, String> {
    Ok(client.tasks().await.map_err(failed)?.moves.iter().any(|moving| moving.topic == topic.id))
}

/// Succeeds if every partition has its third replica.
async fn has_moved(client: &Client, topic: &TopicInfo) -> Result<(), String> {
    let partitions = client.topic(&topic.name).await.map_err(|error| error.to_string())?.partitions;
    // A partition also lists the replica that is being added.
    match partitions.iter().all(|partition| partition.replicas.len() == 3) && !has_moves(client, topic).await? {
        true => Ok(()),
        false => Err(format!("{} does not have all of its replicas yet", topic.name)),
    }
}
