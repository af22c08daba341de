//! Decides in which order the replicas of a partition stand for election: the longest log first. A replica whose log is
//! behind cannot win, and only delays the others.

use std::{
    collections::{BTreeMap, HashMap},
    time::Duration,
};

use futures::future::join_all;
use quorate_cluster_config::{NodeId, PartitionId, ReplicaId};
use quorate_raft::{Ballot, LogTail, Role};
use tarpc::client::RpcError;
use tokio::time::timeout;

use crate::{
    JoinedNode,
    health::node_status::NodeStatus,
    peers::{Fitness, within},
};

/// The timeout for the other nodes to report their log tails, and the round trips that it allows in addition.
const TAILS_TIMEOUT: Duration = Duration::from_millis(150);
const TAILS_ROUND_TRIPS: u32 = 2;
/// An unfit node stands this many places later, but it does stand: it may have the only complete log.
const UNFIT_PLACES: usize = 2;

/// The place of a local replica among the candidates of its partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Rank {
    /// The nodes whose replicas stand before it.
    pub(super) ahead: Vec<NodeId>,
    /// The number of turns that it waits.
    pub(super) place: u32,
    /// True if another replica is known to have a longer log.
    pub(super) is_behind: bool,
}

/// What another node has responded.
pub(super) enum Tails {
    /// The partitions that it was asked for and can lead.
    Known(HashMap<PartitionId, LogTail>),
    /// It runs, but has not responded in time.
    Late,
}

impl Rank {
    fn among(partition: PartitionId, us: NodeId, ours: LogTail, others: &[(NodeId, &Tails)], is_unfit: bool) -> Self {
        let tails = others.iter().filter_map(|(node, tails)| match tails {
            Tails::Known(tails) => Some((*node, *tails.get(&partition)?)),
            // Most logs are equally long. If each node ignored the other, both would stand first and split the vote.
            Tails::Late => Some((*node, ours)),
        });
        let is_ahead =
            |(node, tail): &(NodeId, LogTail)| (*tail, order(partition, *node)) > (ours, order(partition, us));
        let ahead: Vec<NodeId> = tails.clone().filter(is_ahead).map(|(node, _)| node).collect();
        let place = ahead.len() + UNFIT_PLACES * usize::from(is_unfit);
        let is_behind = tails.clone().any(|(_, tail)| tail > ours);
        Self { ahead, place: u32::try_from(place).unwrap_or(u32::MAX), is_behind }
    }
}

/// Ranks local replicas, with one request to each other node that has a candidate.
pub(super) async fn rank(joined: &JoinedNode, replicas: &[(ReplicaId, &Ballot)]) -> Vec<(ReplicaId, Rank)> {
    let us = joined.identity.node;
    let fitness = joined.healing.fitness();
    let suspects = joined.detector.suspects();
    let is_less_fit = |node| {
        let theirs = joined.fitness_of(node);
        theirs > fitness.max(Fitness::Recovering) && theirs != Fitness::Down
    };
    let mut asked: BTreeMap<NodeId, Vec<PartitionId>> = BTreeMap::new();
    for (replica, ballot) in replicas {
        let Some(partition) = joined.replicas.partition_of(*replica) else { continue };
        for node in ballot.voters.values().filter(|node| **node != us && !suspects.contains(*node)) {
            asked.entry(*node).or_default().push(partition);
        }
    }
    asked.retain(|node, _| !is_less_fit(*node));
    let ask = |(node, partitions)| async move { (node, tails_of(joined, node, partitions, 0).await) };
    let responses: BTreeMap<NodeId, Tails> = join_all(asked.into_iter().map(ask)).await.into_iter().collect();
    let rank_of = |(id, ballot): &(ReplicaId, &Ballot)| {
        let partition = joined.replicas.partition_of(*id)?;
        let ours = joined.replicas.running(*id)?.raft().log_tail();
        let others: Vec<_> = ballot.voters.values().filter_map(|node| Some((*node, responses.get(node)?))).collect();
        Some((*id, Rank::among(partition, us, ours, &others, fitness.is_unfit())))
    };
    replicas.iter().filter_map(rank_of).collect()
}

/// Asks a node for its log tails. One with an older version of the peer protocol counts as having none.
pub(super) async fn tails_of(
    joined: &JoinedNode,
    node: NodeId,
    partitions: Vec<PartitionId>,
    version_min: u16,
) -> Tails {
    let limit = joined.delays.with_round_trips_to(node, TAILS_TIMEOUT, TAILS_ROUND_TRIPS);
    let ask = async {
        let Some(client) = joined.rpc.get(node).await.ok().filter(|client| client.version >= version_min) else {
            return Tails::Known(HashMap::new());
        };
        match client.log_tails(within(limit), partitions.clone()).await {
            Ok(tails) => {
                let tails = partitions.iter().zip(tails);
                Tails::Known(tails.filter_map(|(partition, tail)| Some((*partition, tail?))).collect())
            }
            Err(RpcError::DeadlineExceeded) => Tails::Late,
            Err(_) => Tails::Known(HashMap::new()),
        }
    };
    timeout(limit, ask).await.unwrap_or(Tails::Late)
}

/// Ranks nodes whose logs are equally long. The order differs from partition to partition, so that the nodes share the
/// leadership.
fn order(partition: PartitionId, node: NodeId) -> u64 {
    // Two rounds of a multiplicative hash (Knuth, The Art of Computer Programming 3, 6.4).
    let mixed = (partition.topic.0 << 32 | u64::from(partition.index)) ^ node.0.rotate_left(17);
    mixed.wrapping_mul(0x9E37_79B9_7F4A_7C15).rotate_left(29).wrapping_mul(0xBF58_476D_1CE4_E5B9)
}

/// Returns true if the replica may stand for election. A damaged leader is better than none.
pub(super) fn is_electable(joined: &JoinedNode, replica: ReplicaId, ballot: &Ballot) -> bool {
    ballot.role != Role::Stopped
        && ballot.voters.contains_key(&replica)
        && !(ballot.unfit && has_intact_peer(joined, ballot))
}

/// Returns true if another live node has a voter for which it reports no damage or failure.
fn has_intact_peer(joined: &JoinedNode, ballot: &Ballot) -> bool {
    let suspects = joined.detector.suspects();
    let mut live = ballot.voters.iter().filter(|(_, node)| **node != joined.identity.node && !suspects.contains(node));
    live.any(|(voter, node)| {
        let is_damaged =
            |_, status: &NodeStatus| status.replicas.get(*voter).is_some_and(|known| known.failure.is_some());
        joined.peer_statuses.with_status(*node, is_damaged) != Some(true)
    })
}

impl JoinedNode {
    /// Returns this node's log tails for these partitions; `None` where it has no electable replica.
    pub(crate) fn log_tails(&self, partitions: &[PartitionId]) -> Vec<Option<LogTail>> {
        let tail = |partition: &PartitionId| {
            let replicas = self.replicas.running_of(*partition);
            let replicas = replicas.iter().map(|replica| replica.raft());
            replicas
                .filter(|replica| is_electable(self, replica.id(), &replica.ballot()))
                .map(|replica| replica.log_tail())
                .max()
        };
        partitions.iter().map(tail).collect()
    }
}

#[cfg(test)]
mod tests {
    use quorate_cluster_config::TopicId;

    use super::*;

    const TAIL: LogTail = LogTail { term: 2, end: 9 };

    fn partition(index: u32) -> PartitionId {
        PartitionId { topic: TopicId(1), index }
    }

    #[test]
    fn of_two_nodes_that_respond_to_each_other_too_late_exactly_one_stands_first() {
        let place = |index, us, other| {
            Rank::among(partition(index), NodeId(us), TAIL, &[(NodeId(other), &Tails::Late)], false).place
        };
        assert!((0..100).all(|index| place(index, 1, 2) + place(index, 2, 1) == 1));
        let firsts = (0..100).filter(|index| place(*index, 1, 2) == 0).count();
        assert!((30..70).contains(&firsts), "{firsts}");
    }

    #[test]
    fn a_longer_log_stands_first_and_a_node_without_a_candidate_does_not_count() {
        let tails = |end| Tails::Known([(partition(0), LogTail { end, ..TAIL })].into());
        let none = Tails::Known(HashMap::new());
        let others = [(NodeId(2), &tails(10)), (NodeId(3), &tails(8)), (NodeId(4), &none)];
        let rank = |is_unfit| Rank::among(partition(0), NodeId(1), TAIL, &others, is_unfit);
        assert_eq!(rank(false), Rank { ahead: vec![NodeId(2)], place: 1, is_behind: true });
        assert_eq!(rank(true).place, 3);
    }
}
