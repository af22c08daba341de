//! A fault between the decision of a transaction and its markers.

use std::time::Duration;

use quorate::{TopicName, TransactionalId, transaction_coordinator_of};
use tokio::time::{sleep, timeout};

use super::{Commits, Injector, Step};
use crate::{
    chaos::{cluster::topic_name, options::LEDGER},
    proxy::{Link, Rule},
};

/// The time limit for a client to reach the end of a transaction.
const CLIENT_MAX: Duration = Duration::from_secs(6);
/// The time in which the coordinator commits its decision and the markers that can arrive.
const DECISION: Duration = Duration::from_millis(200);

impl Injector<'_> {
    /// Connects the injector with the clients that run transactions.
    pub(in crate::chaos) fn aiming_at(self, commits: Commits) -> Self {
        Self { commits, ..self }
    }

    /// Cuts the links between the coordinator of a commit and the leader of one participant, and lets the commit begin.
    /// Then it either kills the coordinator, or pauses it until the client has written its next transaction, which the
    /// old marker then meets. Returns the coordinator.
    pub(super) async fn interrupt_commit(&mut self, step: &Step) -> Result<u64, String> {
        let kills = step.choice % 3 < 2;
        let restarts = step.choice.is_multiple_of(3);
        let mut client = self.commits.request(restarts);
        let waiting = self.meanwhile(timeout(CLIENT_MAX, client.recv())).await;
        let (id, release) = waiting.ok().flatten().ok_or("no client is about to commit")?;
        let (coordinator, participant) = self.leaders_of(&id).await?;
        self.has_effect([vec![coordinator, participant]].into_iter())?;
        let rule = if kills { Rule::Drop } else { Rule::Hold };
        let cut = [(coordinator, participant), (participant, coordinator)].map(|(from, to)| (Link { from, to }, rule));
        self.cluster.break_links(step.fault, cut.to_vec())?;
        drop(release);
        self.meanwhile(sleep(DECISION)).await;
        let result = if kills {
            self.kill(step, &[coordinator]).await.map(drop)
        } else {
            // A coordinator that keeps running would cancel its request when it loses the leadership.
            let paused = self.pause(step.fault, &[coordinator]).map(drop);
            drop(self.meanwhile(timeout(2 * CLIENT_MAX, client.recv())).await);
            paused
        };
        self.heal_links(step.fault);
        result.map(|()| coordinator)
    }

    /// Returns the coordinator of an id, and another node that leads a partition of the ledger.
    async fn leaders_of(&self, id: &TransactionalId) -> Result<(u64, u64), String> {
        let leaders = async |topic: TopicName| {
            let info = self.admin.topic(&topic).await.map_err(|error| error.to_string())?;
            Ok::<Vec<_>, String>(info.partitions.iter().map(|partition| partition.leader.map(|node| node.0)).collect())
        };
        let index = transaction_coordinator_of(id) as usize;
        let coordinator = leaders(TopicName::transactions()).await?.get(index).copied().flatten();
        let participant =
            leaders(topic_name(LEDGER)?).await?.into_iter().flatten().find(|node| Some(*node) != coordinator);
        coordinator.zip(participant).ok_or_else(|| "no coordinator and participant are known on two nodes".to_owned())
    }
}
