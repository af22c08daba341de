//! Transfers leadership to the preferred leaders when an administrator requests it.
//!
//! The preferred leaders are those of `balance.rs`, which therefore does not undo a transfer. A request only skips its
//! waiting periods.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::{StreamExt, future::join_all, stream};
use quorate_cluster_config::{GroupId, NodeId, PartitionId, ReplicaId};
use quorate_raft::PartitionReplica;
use tokio::time::{Instant, sleep, timeout_at};

use super::{
    balance::{better_led_elsewhere, prefer},
    transfer::AT_ONCE,
};
use crate::{JoinedNode, peers::within};

/// The first version of the peer protocol that has the request.
const SINCE: u16 = 13;
/// The time that this node waits for the new leaders to report, and the polling interval.
const REPORTED_WITHIN: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The result of electing the preferred leader of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Election {
    /// The preferred leader has taken over.
    Elected(NodeId),
    /// The preferred leader already leads.
    NotNeeded(NodeId),
    /// The partition has no leader that could hand over.
    Leaderless,
    /// The node of the first replica is down, unfit, drained or leaving.
    Unavailable(NodeId),
    /// The preferred leader lags, or the leader did not hand over in time.
    Failed(NodeId),
}

/// Hands over the partitions that this node leads to their successors. Returns those that it no longer leads.
pub(crate) async fn here(joined: &JoinedNode, successors: &BTreeMap<PartitionId, NodeId>) -> Vec<PartitionId> {
    async fn hand_over(replica: Arc<PartitionReplica>, to: ReplicaId) -> Option<PartitionId> {
        let GroupId::Partition(partition) = replica.raft().group_id() else { return None };
        replica.raft().hand_over_if_it_keeps_up(to).await.then_some(partition)
    }
    let ready = better_led_elsewhere(joined, joined.replicas.leading().into_iter(), successors);
    let transfers: Vec<_> = ready.into_iter().map(|(replica, to)| hand_over(replica, to)).collect();
    let handed_over: Vec<_> = stream::iter(transfers).buffer_unordered(AT_ONCE).collect().await;
    handed_over.into_iter().flatten().collect()
}

impl JoinedNode {
    /// Transfers the leadership of partitions to their preferred leaders. Unknown partitions are omitted from the
    /// result.
    pub async fn elect_preferred_leaders(
        self: &Arc<Self>,
        partitions: &BTreeSet<PartitionId>,
        deadline: Instant,
    ) -> BTreeMap<PartitionId, Election> {
        let preferred = prefer(self, u64::MAX).await;
        let state = self.metadata.state();
        let loads = state.loads(&self.fittest(self.live_nodes()));
        let may_lead = |node: NodeId| loads.iter().any(|load| load.node == node && load.live && load.takes_leaders);
        let mut elections = BTreeMap::new();
        let mut by_leader: BTreeMap<NodeId, BTreeMap<PartitionId, NodeId>> = BTreeMap::new();
        for (partition, (leader, first)) in self.leaders_of(partitions) {
            let election = match (leader, preferred.get(&partition).copied().filter(|_| may_lead(first))) {
                (None, _) => Election::Leaderless,
                (Some(_), None) => Election::Unavailable(first),
                (Some(leader), Some(to)) if leader == to => Election::NotNeeded(to),
                (Some(leader), Some(to)) => {
                    by_leader.entry(leader).or_default().insert(partition, to);
                    Election::Failed(to)
                }
            };
            elections.insert(partition, election);
        }
        let asked: BTreeSet<PartitionId> = by_leader.values().flat_map(|to| to.keys().copied()).collect();
        let requests = by_leader.into_iter().map(|(leader, to)| timeout_at(deadline, self.ask(leader, to, deadline)));
        let handed_over: Vec<PartitionId> = join_all(requests).await.into_iter().flatten().flatten().collect();
        // Only a new leader's own report counts: another replica may have won the election.
        let until = deadline.min(Instant::now() + self.delays.extended(REPORTED_WITHIN));
        loop {
            for (partition, (leader, _)) in self.leaders_of(&asked) {
                if let Some(leader) = leader.filter(|leader| preferred.get(&partition) == Some(leader)) {
                    elections.insert(partition, Election::Elected(leader));
                }
            }
            let is_elected = |partition| matches!(elections.get(partition), Some(Election::Elected(_)));
            if handed_over.iter().all(is_elected) || Instant::now() >= until {
                return elections;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the leader of each partition, and the node of its first replica.
    fn leaders_of(&self, partitions: &BTreeSet<PartitionId>) -> BTreeMap<PartitionId, (Option<NodeId>, NodeId)> {
        let wanted: BTreeSet<_> = partitions.iter().map(|partition| partition.topic).collect();
        let (_, topics) = self.look_at_topics(&self.metadata.state(), wanted);
        let topics: BTreeMap<_, _> = topics.into_iter().map(|topic| (topic.id, topic.partitions)).collect();
        let known = partitions.iter().filter_map(|partition| {
            let info = topics.get(&partition.topic)?.get(partition.index as usize)?;
            Some((*partition, (info.leader, info.replicas.first()?.node)))
        });
        known.collect()
    }

    /// Asks a leader to hand over. An older build does so only after its waiting periods.
    async fn ask(&self, leader: NodeId, to: BTreeMap<PartitionId, NodeId>, deadline: Instant) -> Vec<PartitionId> {
        if leader == self.identity.node {
            return here(self, &to).await;
        }
        let Some(peer) = self.rpc.get(leader).await.ok().filter(|peer| peer.version >= SINCE) else {
            return Vec::new();
        };
        let response = peer.hand_over(within(deadline.saturating_duration_since(Instant::now())), to).await;
        response.ok().and_then(Result::ok).unwrap_or_default()
    }
}
