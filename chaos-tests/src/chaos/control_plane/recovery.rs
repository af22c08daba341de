//! A recovery that the operator has accepted ends, even if the remaining nodes are disturbed at that moment.

use quorate::{OutlookInfo, TopicInfo};

use super::operator::{Operator, append_to_all, create_topic, failed};
use crate::{harness::replicas_agree, proxy::Link};

impl Operator<'_> {
    pub(super) async fn recover_topic(&mut self) -> Result<(), String> {
        // With two replicas, one lost node costs the majority. The topics of the history keep theirs.
        let topic = create_topic(&self.client, 2 + self.random.below(4) as u32, 2).await?;
        append_to_all(&self.client, &topic).await?;
        let replicas = topic.partitions.first().map(|partition| &partition.replicas[..]).unwrap_or_default();
        let [first, second] = replicas else {
            return Err(format!("a partition does not have two replicas: {topic:?}"));
        };
        let (lost, survivor) =
            if self.random.chance(1, 2) { (first.node, second.node) } else { (second.node, first.node) };
        self.slow_down(40, 50)?;
        self.node(lost.0).kill_9();
        self.steps.push(format!("lost node {lost}"));

        let preview = async || {
            let mut outlooks = self.client.outlook(&topic.name).await.map_err(failed)?;
            outlooks.retain(|outlook| outlook.missing.iter().any(|missing| missing.node == lost));
            let is_lost = !outlooks.is_empty() && outlooks.iter().all(|outlook| !outlook.has_majority);
            if is_lost { Ok(outlooks) } else { Err(format!("{outlooks:?}")) }
        };
        let outlooks = self.wait_until("the partitions need a recovery", preview).await?;
        match self.random.below(3) {
            0 => {
                self.node(survivor.0).kill_9();
                self.node(survivor.0).start();
                self.steps.push(format!("restarted node {survivor}"));
            }
            1 => {
                let others = self.members.iter().filter(|number| **number != survivor.0);
                self.cluster.reset(&Vec::from_iter(others.map(|from| Link { from: *from, to: survivor.0 })))?;
                self.steps.push(format!("reset the connections of node {survivor}"));
            }
            _ => {}
        }
        self.pause(100).await;
        self.steps.push(format!("recovered {} partitions", outlooks.len()));
        self.recover(&topic, &outlooks).await.map_err(|why| format!("an accepted recovery did not end: {why}"))
    }

    /// Recovers partitions as `quorate topic recover` does, and waits until they accept writes and have two replicas
    /// again.
    async fn recover(&mut self, topic: &TopicInfo, outlooks: &[OutlookInfo]) -> Result<(), String> {
        for outlook in outlooks {
            let survivor = outlook.survivors.first().ok_or_else(|| format!("no replica is left: {outlook:?}"))?;
            let recovered = self.client.recover_partition(&topic.name, outlook.partition, survivor).await;
            recovered.map_err(|error| error.to_string())?;
        }
        self.speed_up()?;
        append_to_all(&self.client, topic).await?;
        let whole = async || {
            let info = replicas_agree(&self.client, &topic.name).await?;
            let short = info.partitions.iter().find(|partition| partition.replicas.len() != 2);
            short.map_or(Ok(()), |partition| Err(format!("{partition:?}")))
        };
        self.wait_until("every partition has two replicas", whole).await
    }
}
