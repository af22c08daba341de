//! Cancels reassignments whose new replica cannot be used. The planner then replans the changes that are still needed.
//!
//! A new replica has failed if its node could not open its log, or has stopped it. If its node is down, the
//! reassignment is canceled only if another node could host the replica. In both cases the node is paused: it gets no
//! new replicas for a period that grows with each failure. In the meantime other nodes are chosen, if there are any.
//!
//! Canceling is safe at any time: the partition's leader removes the new replica only if it is not a voter yet.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate_cluster_config::{NodeId, ReplicaId};
use quorate_metadata::{Assignment, MetadataCommand, MetadataState, MoveRow, MoveStep};
use quorate_protocol::ReplicaRole;
use tokio::time::Instant;

use crate::JoinedNode;

/// The time for which a new replica must have failed before its reassignment is canceled: its node may be restarting
/// it.
const FAILED_FOR: Duration = Duration::from_secs(5);
/// The time for which the node of a new replica must be down before the reassignment is canceled. A restart takes less.
const AWAY_FOR: Duration = Duration::from_secs(60);
/// The interval between requests to cancel the same reassignment. If the new replica is already a voter, the
/// reassignment continues instead.
const ASKED_AGAIN_AFTER: Duration = Duration::from_secs(10);
/// The initial pause of a node after a new replica failed. It doubles with each failure, up to [`PAUSE_MAX`].
const PAUSE: Duration = Duration::from_secs(60);
const PAUSE_MAX: Duration = Duration::from_secs(3600);
/// The number of failures of a node after which replicas count as balanced without it.
const FAILURES_MAX: u32 = 3;

/// The reason why a new replica cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trouble {
    Failed,
    Away,
}

/// The metadata leader's record of new replicas that could not be used.
#[derive(Debug, Default)]
pub(crate) struct FailedMoves {
    troubled: BTreeMap<ReplicaId, (Trouble, Instant)>,
    asked: BTreeMap<ReplicaId, Instant>,
    paused: BTreeMap<NodeId, Pause>,
}

#[derive(Clone, Copy, Debug)]
struct Pause {
    trouble: Trouble,
    failures: u32,
    until: Instant,
}

impl FailedMoves {
    /// Returns the commands for the reassignments to cancel now.
    pub(crate) fn cancellations(&mut self, joined: &JoinedNode, state: &MetadataState) -> Vec<MetadataCommand> {
        let live = joined.storing_nodes();
        self.cancellations_at(state, &live, |add| has_failed(joined, add), Instant::now())
    }

    fn cancellations_at(
        &mut self,
        state: &MetadataState,
        live: &[NodeId],
        has_failed: impl Fn(Assignment) -> bool,
        now: Instant,
    ) -> Vec<MetadataCommand> {
        let on_their_way = || state.moves().filter_map(|row| Some((row, row.add?)));
        let troubled: BTreeMap<ReplicaId, Trouble> = on_their_way()
            .filter(|(row, _)| row.step != MoveStep::TakingBack)
            .filter_map(|(row, add)| match live.contains(&add.node) {
                true => has_failed(add).then_some((add.replica, Trouble::Failed)),
                false => self.has_other_target(state, live, row, now).then_some((add.replica, Trouble::Away)),
            })
            .collect();
        self.troubled.retain(|replica, (trouble, _)| troubled.get(replica) == Some(trouble));
        // A node that was only down is no longer paused once it is back.
        let is_back = |node: &NodeId, pause: &Pause| pause.trouble == Trouble::Away && live.contains(node);
        self.paused.retain(|node, pause| now < pause.until + PAUSE_MAX && !is_back(node, pause));
        let moved: BTreeSet<ReplicaId> = on_their_way().map(|(_, add)| add.replica).collect();
        self.asked.retain(|replica, _| moved.contains(replica));
        let mut cancellations = Vec::new();
        for (row, add) in on_their_way() {
            let Some(trouble) = troubled.get(&add.replica).copied() else { continue };
            let (_, since) = *self.troubled.entry(add.replica).or_insert((trouble, now));
            let delay = if trouble == Trouble::Failed { FAILED_FOR } else { AWAY_FOR };
            let was_asked = self.asked.get(&add.replica).is_some_and(|at| now < *at + ASKED_AGAIN_AFTER);
            if now < since + delay || was_asked {
                continue;
            }
            if self.asked.insert(add.replica, now).is_none() {
                self.pause(add.node, trouble, now);
            }
            tracing::warn!(partition = %row.partition, replica = %add.replica, node = %add.node, ?trouble, "a new replica cannot be used: canceling its reassignment");
            cancellations.push(MetadataCommand::CancelMove { partition: row.partition });
        }
        cancellations
    }

    /// Pauses a node. Replicas that fail during the pause were created before it, and do not count as another failure.
    fn pause(&mut self, node: NodeId, trouble: Trouble, now: Instant) {
        let known = self.paused.get(&node).copied();
        if known.is_some_and(|pause| now < pause.until) {
            return;
        }
        let failures = known.map_or(1, |pause| pause.failures.saturating_add(1));
        let pause = PAUSE.saturating_mul(1 << (failures - 1).min(16)).min(PAUSE_MAX);
        self.paused.insert(node, Pause { trouble, failures, until: now + pause });
    }

    /// Returns true if another live node could host the new replica of a reassignment. A replica that replaces one on
    /// the same node cannot go elsewhere.
    fn has_other_target(&self, state: &MetadataState, live: &[NodeId], row: &MoveRow, now: Instant) -> bool {
        let placed =
            state.topic(row.partition.topic).and_then(|topic| topic.partitions.get(row.partition.index as usize));
        let Some(placed) = placed else { return false };
        let is_free = |node: NodeId| placed.iter().all(|placed| placed.node != node) && !self.is_paused(node, now);
        let stays = |node: &NodeId| state.node(*node).is_some_and(|row| row.leaving.is_none());
        row.add.is_some_and(|add| row.drop.is_none_or(|drop| drop.node != add.node))
            && live.iter().any(|node| stays(node) && is_free(*node))
    }

    fn is_paused(&self, node: NodeId, now: Instant) -> bool {
        self.paused.get(&node).is_some_and(|pause| now < pause.until)
    }

    /// Returns the nodes that currently get no new replicas.
    pub(crate) fn paused(&self) -> BTreeSet<NodeId> {
        let now = Instant::now();
        self.paused.keys().copied().filter(|node| self.is_paused(*node, now)).collect()
    }

    /// Returns true if rebalancing still waits for the paused nodes: none of them has failed [`FAILURES_MAX`] times
    /// yet.
    pub(crate) fn awaits_paused(&self) -> bool {
        self.paused.values().all(|pause| pause.failures < FAILURES_MAX)
    }
}

/// Returns true if a replica's node reports it as failed.
fn has_failed(joined: &JoinedNode, replica: Assignment) -> bool {
    if replica.node == joined.identity.node {
        return joined.replicas.has_failed(replica.replica);
    }
    let failed = |_, status: &crate::health::node_status::NodeStatus| {
        status.replicas.get(replica.replica).is_some_and(|known| known.role == ReplicaRole::Failed)
    };
    joined.peer_statuses.with_status(replica.node, failed).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use quorate_cluster_config::{Address, PartitionId, TopicConfig, TopicId, TopicName};
    use quorate_metadata::{Change, LEVELS, NodePlace};

    use super::*;

    const PARTITION: PartitionId = PartitionId { topic: TopicId(1), index: 0 };

    /// Four nodes, and a partition that is being reassigned from node 1 to node 2.
    fn moving() -> MetadataState {
        let mut state = MetadataState::default();
        let address = Address::parse("localhost:1").unwrap();
        let place = NodePlace { client_address: address.clone(), peer_address: address, rack: None };
        for id in 1..=4 {
            let node = NodeId(id);
            let metadata_replica = ReplicaId(id);
            let place = place.clone();
            state.apply(&MetadataCommand::RegisterNode { node, metadata_replica, place, levels: LEVELS }, id);
        }
        let config = TopicConfig { partitions: 1, replication_factor: 1, ..TopicConfig::default() };
        let name = TopicName::parse("orders").unwrap();
        state.apply(&MetadataCommand::CreateTopic { name, config, live: vec![NodeId(1)] }, 5);
        assert_eq!(state.topic(TopicId(1)).unwrap().partitions[0][0].node, NodeId(1));
        go(&mut state, 2);
        state
    }

    fn go(state: &mut MetadataState, to: u64) {
        let changes = vec![Change { partition: PARTITION, add: Some(NodeId(to)), drop: Some(NodeId(1)) }];
        state.apply(&MetadataCommand::StartMoves { changes }, 6);
        assert_eq!(state.move_of(PARTITION).unwrap().add.unwrap().node, NodeId(to));
    }

    /// Returns the number of canceled reassignments, and the nodes that are paused afterward.
    fn look(
        failed_moves: &mut FailedMoves,
        state: &mut MetadataState,
        live: &[u64],
        failed: bool,
        at: Instant,
    ) -> (usize, Vec<u64>) {
        let live: Vec<NodeId> = live.iter().copied().map(NodeId).collect();
        let cancellations = failed_moves.cancellations_at(state, &live, |_| failed, at);
        for command in &cancellations {
            state.apply(command, 7);
            assert_eq!(state.move_of(PARTITION).unwrap().step, MoveStep::TakingBack);
            let done = *state.move_of(PARTITION).unwrap();
            state.apply(&MetadataCommand::AdvanceMove { done }, 8);
        }
        let paused = failed_moves.paused.keys().filter(|node| failed_moves.is_paused(**node, at));
        (cancellations.len(), paused.map(|node| node.0).collect())
    }

    #[test]
    fn a_new_replica_that_fails_is_given_up_and_its_node_is_left_alone_for_longer_each_time() {
        let mut state = moving();
        let mut failed_moves = FailedMoves::default();
        let began = Instant::now();
        let all = [1, 2, 3, 4];
        assert_eq!(look(&mut failed_moves, &mut state, &all, true, began), (0, vec![]), "it may just be starting");
        assert_eq!(look(&mut failed_moves, &mut state, &all, false, began + FAILED_FOR), (0, vec![]), "it runs now");
        let mut now = began + FAILED_FOR;
        for failures in 1..=12 {
            look(&mut failed_moves, &mut state, &all, true, now);
            now += FAILED_FOR;
            assert_eq!(look(&mut failed_moves, &mut state, &all, true, now), (1, vec![2]));
            assert_eq!(failed_moves.awaits_paused(), failures < FAILURES_MAX);
            let pause = (PAUSE * (1 << (failures - 1))).min(PAUSE_MAX);
            assert_eq!(look(&mut failed_moves, &mut state, &all, true, now + pause / 2), (0, vec![2]));
            now += pause;
            assert_eq!(look(&mut failed_moves, &mut state, &all, true, now), (0, vec![]));
            go(&mut state, 2);
        }
    }

    #[test]
    fn one_whose_node_is_away_is_given_up_where_another_node_could_have_it() {
        let mut state = moving();
        let mut failed_moves = FailedMoves::default();
        let began = Instant::now();
        assert_eq!(look(&mut failed_moves, &mut state, &[1], false, began), (0, vec![]));
        assert_eq!(
            look(&mut failed_moves, &mut state, &[1], false, began + 2 * AWAY_FOR),
            (0, vec![]),
            "no other node"
        );
        let now = began + 2 * AWAY_FOR;
        assert_eq!(look(&mut failed_moves, &mut state, &[1, 3], false, now), (0, vec![]), "it may just be restarting");
        assert_eq!(look(&mut failed_moves, &mut state, &[1, 3], false, now + AWAY_FOR), (1, vec![2]));
        assert_eq!(look(&mut failed_moves, &mut state, &[1, 2, 3], false, now + AWAY_FOR), (0, vec![]), "it is back");
    }

    #[test]
    fn a_move_that_cannot_be_taken_back_is_not_asked_for_all_the_time() {
        let mut state = moving();
        let mut failed_moves = FailedMoves::default();
        let began = Instant::now();
        let live = [1, 2].map(NodeId);
        let mut asked = 0;
        for tenths in 0..600 {
            let now = began + Duration::from_millis(100) * tenths;
            for command in failed_moves.cancellations_at(&state, &live, |_| true, now) {
                asked += 1;
                state.apply(&command, 7);
                let row = *state.move_of(PARTITION).unwrap();
                state.apply(&MetadataCommand::ResumeMove { row }, 8);
            }
        }
        assert_eq!(asked, 6, "in a minute");
    }
}
