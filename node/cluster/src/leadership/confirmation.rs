//! Confirms many idle leaders with one request to each peer, where ReadIndex would need a round of heartbeats for each.
//!
//! A later leader can acknowledge something only once a majority has an entry of its term. So if the logs of a majority
//! still end where this leader's does, it has applied all that was acknowledged before the request.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use futures::future::join_all;
use quorate_cluster_config::{NodeId, PartitionId};
use quorate_raft::{LogTail, Members, PartitionReplica};

use super::ranking::{Tails, tails_of};
use crate::JoinedNode;

/// The first version of the peer protocol in which a log tail includes every entry that the replica has acknowledged.
const EXACT_TAILS_SINCE: u16 = 18;

/// A leader that has applied its whole log.
struct IdleLeader {
    partition: PartitionId,
    tail: LogTail,
    quorums: Vec<Members>,
}

impl IdleLeader {
    fn is_confirmed(&self, us: NodeId, responses: &BTreeMap<NodeId, Tails>) -> bool {
        let agrees = |node: &&NodeId| match responses.get(node) {
            Some(Tails::Known(tails)) => tails.get(&self.partition) == Some(&self.tail),
            Some(Tails::Late) | None => **node == us,
        };
        self.quorums.iter().all(|voters| {
            // A node reports one tail, even if it has two voters.
            let nodes: BTreeSet<_> = voters.values().filter(agrees).collect();
            2 * nodes.len() > voters.len()
        })
    }
}

impl JoinedNode {
    /// Returns those of these local leaders that are known to have applied everything that was acknowledged before this
    /// call. The others need ReadIndex.
    pub async fn confirm_idle_leaders(
        &self,
        leaders: &[(PartitionId, Arc<PartitionReplica>)],
    ) -> BTreeSet<PartitionId> {
        let us = self.identity.node;
        let suspects = self.detector.suspects();
        let idle = leaders.iter().filter_map(|(partition, replica)| {
            let tail = replica.applied_tail()?;
            let ballot = replica.raft().ballot();
            // The voters must be those of this tail.
            (replica.applied_tail() == Some(tail)).then_some(IdleLeader {
                partition: *partition,
                tail,
                quorums: ballot.quorums,
            })
        });
        let idle: Vec<IdleLeader> = idle.collect();
        let mut asked: BTreeMap<NodeId, Vec<PartitionId>> = BTreeMap::new();
        for leader in &idle {
            for node in leader.quorums.iter().flat_map(Members::values) {
                asked.entry(*node).or_default().push(leader.partition);
            }
        }
        asked.retain(|node, _| *node != us && !suspects.contains(node));
        let ask = |(node, partitions)| async move { (node, tails_of(self, node, partitions, EXACT_TAILS_SINCE).await) };
        let responses = BTreeMap::from_iter(join_all(asked.into_iter().map(ask)).await);
        idle.iter().filter(|leader| leader.is_confirmed(us, &responses)).map(|leader| leader.partition).collect()
    }
}

#[cfg(test)]
mod tests {
    use quorate_cluster_config::{ReplicaId, TopicId};

    use super::*;

    #[test]
    fn a_leader_is_confirmed_only_by_a_majority_with_its_last_entry() {
        let partition = PartitionId { topic: TopicId(1), index: 0 };
        let tail = LogTail { term: 2, end: 9 };
        let is_confirmed = |voters: u64, tails: &[LogTail]| {
            let quorums = vec![(1..=voters).map(|node| (ReplicaId(node), NodeId(node))).collect()];
            let known = tails.iter().map(|tail| Tails::Known([(partition, *tail)].into()));
            let responses = (2..).map(NodeId).zip(known.chain([Tails::Late])).collect();
            IdleLeader { partition, tail, quorums }.is_confirmed(NodeId(1), &responses)
        };
        assert!(is_confirmed(1, &[]) && is_confirmed(3, &[tail]) && is_confirmed(5, &[tail, tail]));
        assert!(!is_confirmed(3, &[]) && !is_confirmed(5, &[tail]));
        assert!(!is_confirmed(3, &[LogTail { term: 3, end: 10 }, LogTail { end: 8, ..tail }]));
    }
}
