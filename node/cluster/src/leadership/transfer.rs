//! Transfers all leadership away from a node that is drained, leaving, unfit or stopping, and chooses the successors.
//!
//! A partition whose followers lag does not delay the others. A drained node reports the partitions that it still leads
//! as a condition ([`JoinedNode::conditions`]).

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use futures::{StreamExt, future::join_all, stream};
use quorate_cluster_config::{GroupId, NodeId, PartitionId, ReplicaId};
use quorate_metadata::NodeRow;
use quorate_protocol::{Condition, ReplicaRole};
use quorate_raft::{PartitionReplica, RaftReplica, Role};

use crate::{JoinedNode, peers::Fitness};

/// The number of concurrent leadership transfers.
pub(super) const AT_ONCE: usize = 16;
/// The same for a node that stops or is unfit, whose partitions are unavailable or slow unless they move soon.
const URGENT_AT_ONCE: usize = 512;
/// A follower that lags by at most this many committed entries catches up quickly, so the leader waits for it.
pub(crate) const LAG_MAX: u64 = 64;
/// The time that a stopping node waits for its leadership transfers.
const STOP_MAX: Duration = Duration::from_secs(5);
/// A transfer that still waits for its successor after this time is reported. A few large entries can take long.
const REPORTED_AFTER: Duration = Duration::from_millis(500);
/// The maximum number of waiting partitions named in a message.
const NAMED_MAX: usize = 3;
/// The kind of the condition of a drained node that still leads partitions.
pub(crate) const STILL_LEADS: &str = "still_leads";

/// A voter that could take over leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Candidate {
    replica: ReplicaId,
    node: NodeId,
    /// The number of committed entries that it lacks.
    lag: u64,
}

/// Returns the best successor: the preferred node's replica if it keeps up, otherwise the replica that lags least.
fn best(candidates: impl Iterator<Item = Candidate>, preferred: Option<NodeId>) -> Option<Candidate> {
    let is_preferred = |candidate: &Candidate| Some(candidate.node) == preferred && candidate.lag <= LAG_MAX;
    candidates.min_by_key(|candidate| (!is_preferred(candidate), candidate.lag, candidate.node))
}

impl JoinedNode {
    /// Returns the possible successors of a local leader: voters on nodes that respond, have disk space and may lead.
    /// They are fitter than `limit`, and unfit only if there are no others.
    fn candidates(&self, replica: &RaftReplica, limit: Fitness) -> Vec<Candidate> {
        let state = self.metadata.state();
        let suspects = self.detector.suspects();
        let may_lead = |node: NodeId| {
            state.node(node).is_some_and(|row| !row.drained && row.leaving.is_none())
                && self.fitness_of(node) < limit
                && !suspects.contains(&node)
        };
        let follows = |node: NodeId, voter: ReplicaId| match replica.group_id() {
            GroupId::Partition(_) => self.peer_statuses.with_status(node, |_, status| {
                let known = status.replicas.get(voter);
                !status.low_on_disk
                    && known.is_some_and(|known| known.role == ReplicaRole::Follower && known.failure.is_none())
            }),
            // A node's status does not contain its metadata replica.
            _ => Some(true),
        };
        let voters = replica.members().voters.into_iter().filter(|(voter, _)| *voter != replica.id());
        let fit = voters.filter(|(voter, node)| may_lead(*node) && follows(*node, *voter) == Some(true));
        let mut found: Vec<Candidate> = fit
            .filter_map(|(voter, node)| Some(Candidate { replica: voter, node, lag: replica.lag_of(voter)? }))
            .collect();
        let fittest = self.fittest(found.iter().map(|candidate| candidate.node).collect());
        found.retain(|candidate| fittest.contains(&candidate.node));
        let has_index = |candidate: &Candidate| !self.is_indexing(candidate.node, replica.group_id());
        if found.iter().any(has_index) {
            found.retain(has_index);
        }
        found
    }

    /// Returns the best intact successor of a local leader.
    pub(crate) fn successor(&self, replica: &RaftReplica) -> Option<ReplicaId> {
        best(self.candidates(replica, Fitness::Stalled).into_iter(), None).map(|to| to.replica)
    }

    /// Transfers the leadership of damaged replicas to intact ones. Without an intact one, the leader stays.
    pub(super) async fn relieve_damaged_leaders(&self) {
        let damaged = self.replicas.damaged();
        let led = damaged.iter().map(|replica| replica.raft()).filter(|replica| replica.status().role == Role::Leader);
        let transfers = led.filter_map(|replica| Some(replica.hand_over_if_it_keeps_up(self.successor(replica)?)));
        join_all(Vec::from_iter(transfers)).await;
    }
}

/// The state that a node keeps between iterations while it transfers all its leadership.
#[derive(Debug, Default)]
pub(crate) struct Resignation {
    /// The number of transfer attempts for each replica. Those with the fewest go first, so that one that always fails
    /// does not block the others.
    tries: BTreeMap<ReplicaId, u32>,
    waiting: BTreeSet<PartitionId>,
}

impl Resignation {
    /// Transfers some of this node's leadership; `preferred` holds the preferred leaders. Only a drained node reports
    /// the partitions that it still leads: a leaving node loses its replicas anyway.
    pub(crate) async fn advance(
        &mut self,
        joined: &JoinedNode,
        us: &NodeRow,
        led: &[Arc<PartitionReplica>],
        preferred: &BTreeMap<PartitionId, NodeId>,
    ) {
        let fitness = joined.healing.fitness();
        let limit = if us.drained || us.leaving.is_some() { Fitness::Stalled } else { fitness.min(Fitness::Stalled) };
        let mut ready = Vec::new();
        let mut waiting = BTreeMap::new();
        for replica in led {
            let GroupId::Partition(partition) = replica.raft().group_id() else { continue };
            // After a failed transfer, the next attempt waits for a successor that has fully caught up.
            let was_tried = self.tries.contains_key(&replica.raft().id());
            let preferred = preferred.get(&partition).copied().filter(|_| !was_tried);
            match best(joined.candidates(replica.raft(), limit).into_iter(), preferred) {
                Some(to) if to.lag == 0 || to.lag <= LAG_MAX && !was_tried => ready.push((replica.raft(), to)),
                other => _ = waiting.insert(partition, other),
            }
        }
        if us.drained {
            self.report_waiting(joined, &waiting);
        }
        let led: BTreeSet<ReplicaId> = led.iter().map(|replica| replica.raft().id()).collect();
        self.tries.retain(|replica, _| led.contains(replica));
        ready.sort_by_key(|(replica, to)| (self.tries.get(&replica.id()).copied(), to.lag));
        ready.truncate(if fitness.is_unfit() { URGENT_AT_ONCE } else { AT_ONCE });
        for (replica, _) in &ready {
            *self.tries.entry(replica.id()).or_default() += 1;
        }
        let metadata = joined.metadata.raft();
        if metadata.status().role == Role::Leader
            && let Some(to) = best(joined.candidates(metadata, limit).into_iter(), None).filter(|to| to.lag <= LAG_MAX)
        {
            ready.push((metadata, to));
        }
        let mut transfers = pin!(join_all(ready.iter().map(|(replica, to)| async move {
            let moved = replica.hand_over_if_it_keeps_up(to.replica).await;
            tracing::debug!(group = %replica.group_id(), to = %to.replica, moved, "leadership transfer finished");
        })));
        if tokio::time::timeout(REPORTED_AFTER, &mut transfers).await.is_ok() {
            return;
        }
        if us.drained {
            waiting.extend(ready.iter().filter_map(|(replica, to)| {
                let GroupId::Partition(partition) = replica.group_id() else { return None };
                let lag = replica.lag_of(to.replica).filter(|lag| *lag > 0)?;
                Some((partition, Some(Candidate { lag, ..*to })))
            }));
            self.report_waiting(joined, &waiting);
        }
        transfers.await;
    }

    /// Reports the partitions that the node still leads, and why: as a condition, and in the log when the set changes.
    fn report_waiting(&mut self, joined: &JoinedNode, waiting: &BTreeMap<PartitionId, Option<Candidate>>) {
        let state = joined.metadata.state();
        let named = waiting.iter().take(NAMED_MAX).map(|(partition, best)| {
            let topic = state.topic(partition.topic).map_or_else(String::new, |topic| topic.name.to_string());
            let why = match best {
                Some(best) => format!("node {} still lacks {} entries", best.node, best.lag),
                None => "no other node can lead it now".to_owned(),
            };
            format!("partition {} of {topic} ({why})", partition.index)
        });
        let mut named: Vec<String> = named.collect();
        if waiting.len() > NAMED_MAX {
            named.push(format!("{} more", waiting.len() - NAMED_MAX));
        }
        let message = format!(
            "it is drained, but still leads partitions until other nodes can take over: {}; see `quorate topic \
             describe TOPIC`",
            named.join(", ")
        );
        let partitions: BTreeSet<PartitionId> = waiting.keys().copied().collect();
        if !partitions.is_empty() && partitions != self.waiting {
            tracing::info!(count = partitions.len(), "{message}");
        }
        self.waiting = partitions;
        let node = joined.identity.node;
        let kind = STILL_LEADS.to_owned();
        let condition = Condition { node, kind, unhealthy: false, message };
        joined.task_conditions.set(STILL_LEADS, (!waiting.is_empty()).then_some(condition));
    }
}

/// Transfers all leadership away from a node that is about to stop, wherever a follower keeps up.
pub async fn transfer_all_leadership(joined: &Arc<JoinedNode>) {
    let partitions = joined.replicas.all_running();
    let groups = || [joined.metadata.raft()].into_iter().chain(partitions.iter().map(|replica| replica.raft()));
    let led = || groups().filter(|replica| replica.status().role == Role::Leader);
    let handing = stream::iter(Vec::from_iter(led())).for_each_concurrent(URGENT_AT_ONCE, |replica| async move {
        // Candidates first: Raft alone does not notice that a follower is gone while there is nothing to send.
        match joined.successor(replica) {
            Some(to) => replica.hand_over_if_it_keeps_up(to).await,
            None => replica.hand_over().await,
        };
    });
    if tokio::time::timeout(STOP_MAX, handing).await.is_err() {
        let left: Vec<String> = led().take(NAMED_MAX).map(|replica| replica.group_id().to_string()).collect();
        tracing::warn!(
            count = led().count(),
            groups = left.join(", "),
            "not all leadership transfers completed in time; the other nodes will elect new leaders"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_preferred_node_succeeds_if_it_keeps_up_and_otherwise_another_one() {
        let candidate = |node: u64, lag| Candidate { replica: ReplicaId(node + 10), node: NodeId(node), lag };
        let choose = |candidates: &[Candidate], preferred| {
            best(candidates.iter().copied(), Some(NodeId(preferred))).map(|chosen| chosen.node.0)
        };
        assert_eq!(choose(&[candidate(2, 0), candidate(3, LAG_MAX)], 3), Some(3));
        assert_eq!(choose(&[candidate(2, 3), candidate(3, LAG_MAX + 1)], 3), Some(2));
        assert_eq!(choose(&[candidate(2, 90_000), candidate(3, 50_000)], 2), Some(3), "both lag");
        assert_eq!(choose(&[], 3), None);
    }
}
