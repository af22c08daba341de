//! Once all nodes report that they have caught up, any one of them may stop.

use std::time::Duration;

use quorate::{Departure, NodeId};
use tokio::time::sleep;

use super::operator::{DELAYS, Operator, append_to_all, as_soon_as, create_topic, failed};
use crate::{
    chaos::{cluster::REPLICAS, healed::writable},
    harness::eventually,
    proxy::{Link, Rule},
};

/// More than the age of a response with which a learner is promoted, and less than the timeout of its replication
/// session.
const LATE: Duration = Duration::from_millis(3_300);

impl Operator<'_> {
    /// Without replicas to rebuild, only the change of the metadata voters keeps the new node from having caught up.
    pub(super) async fn replace_in_empty_cluster(&mut self) -> Result<(), String> {
        let lost = self.any_node();
        let new = self.start_in_place_of(lost).await?;
        self.wait_until("the new node has joined", async || self.probe(new, "/readyz").await).await?;
        // With late responses, the new node learns that the old one is gone, but is not promoted.
        let late = self.members.iter().map(|to| (Link { from: new, to: *to }, Rule::Delay(LATE))).collect();
        sleep(LATE / 3).await;
        self.cluster.break_links(DELAYS, late)?;
        sleep(LATE).await;
        self.declare_dead(lost).await?;
        if eventually("it has caught up", LATE, async || self.probe(new, "/readyz?caught-up").await).await.is_err() {
            self.speed_up()?;
            self.slow_down(30, 150)?;
        }
        self.stop_any_node().await
    }

    pub(super) async fn stop_once_caught_up(&mut self) -> Result<(), String> {
        let number = self.any_node();
        if self.random.chance(1, 2) {
            self.replace(self.bad_disk.unwrap_or(number)).await?;
        } else {
            self.stop(number).await?;
            self.pause(3_000).await;
            self.start(number);
        }
        self.slow_down(30, 30)?;
        self.stop_any_node().await
    }

    /// Starts a node with an empty disk in place of another one, and removes that one as dead.
    async fn replace(&mut self, lost: u64) -> Result<(), String> {
        self.start_in_place_of(lost).await?;
        self.declare_dead(lost).await
    }

    async fn start_in_place_of(&mut self, lost: u64) -> Result<u64, String> {
        self.node(lost).kill_9();
        self.members.remove(&lost);
        let number = self.cluster.start_in_place_of(lost, &Vec::from_iter(self.members.clone())).await?;
        self.members.insert(number);
        self.steps.push(format!("replaced node {lost} by node {number}"));
        Ok(number)
    }

    async fn declare_dead(&self, lost: u64) -> Result<(), String> {
        // This is rejected until the lost node counts as down, and enough nodes remain.
        let remove = async || self.client.remove_node(NodeId(lost), Some(Departure::Dead)).await.map_err(failed);
        self.wait_until("the lost node is declared dead", remove).await
    }

    /// Stops a node as soon as all have caught up, and checks that the others keep working.
    async fn stop_any_node(&mut self) -> Result<(), String> {
        // The metadata leader is the node whose loss interrupts the most.
        let leader = self.client.cluster_info().await.map_err(failed)?.metadata_leader.map(|leader| leader.0);
        let leader = leader.filter(|leader| self.members.contains(leader) && self.random.chance(2, 3));
        let stopped = leader.unwrap_or_else(|| self.any_node());
        for number in &self.members {
            as_soon_as("all nodes have caught up", async || self.probe(*number, "/readyz?caught-up").await).await?;
        }
        self.stop(stopped).await?;
        self.speed_up()?;
        let works = async {
            let topic = create_topic(&self.client, 1, REPLICAS as u32).await?;
            append_to_all(&self.client, &topic).await?;
            match self.recorder {
                Some(recorder) => writable(recorder, None, self.defects.heal_timeout()).await.map(drop),
                None => Ok(()),
            }
        };
        works
            .await
            .map_err(|why| format!("all nodes had caught up, but the cluster fails without node {stopped}: {why}"))
    }
}
