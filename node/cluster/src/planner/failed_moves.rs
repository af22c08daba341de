//! Cancels moves whose new replica cannot be used. The planner then plans what is still wanted anew.
//!
//! A new replica has failed if its node could not open its log, or has stopped it. If its node is down, the move is cancelled only
//! if another node could take the replica. In both cases the node is paused: it gets no new replicas for a while, and for longer
//! each time. Meanwhile other nodes are chosen, if there are any.
//!
//! Cancelling is safe at any time: the partition's leader removes the new replica only if it does not vote yet.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate_cluster_config::{NodeId, ReplicaId};
use quorate_metadata::{Assignment, MetadataCommand, MetadataState, MoveRow, MoveStep};
use quorate_protocol::ReplicaRole;
use tokio::time::Instant;

use crate::Member;

/// How long a new replica must have failed before its move is cancelled: its node may just be starting it again.
const FAILED_FOR: Duration = Duration::from_secs(5);
/// How long the node of a new replica must have been down before the move is cancelled: a restart takes less.
const AWAY_FOR: Duration = Duration::from_secs(60);
/// Between two requests to cancel the same move. A move whose new replica votes already goes on instead.
const ASKED_AGAIN_AFTER: Duration = Duration::from_secs(10);
/// How long a node is paused after a new replica failed: twice as long each time, up to [`PAUSE_MAX`].
const PAUSE: Duration = Duration::from_secs(60);
const PAUSE_MAX: Duration = Duration::from_secs(3600);
/// After so many failures of a node, replicas count as balanced without it.
const FAILURES_MAX: u32 = 3;

/// What is wrong with a new replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trouble {
    Failed,
    Away,
}

/// What the metadata leader remembers of new replicas that could not be used.
#[derive(Debug, Default)]
pub(crate) struct Arrivals {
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

impl Arrivals {
    /// The moves to cancel now.
    pub(crate) fn given_up(&mut self, member: &Member, state: &MetadataState) -> Vec<MetadataCommand> {
        let live = member.live_nodes();
        self.give_up(state, &live, |add| has_failed(member, add), Instant::now())
    }

    fn give_up(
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
        // A node that was only down and is back is not paused any more.
        let is_back = |node: &NodeId, pause: &Pause| pause.trouble == Trouble::Away && live.contains(node);
        self.paused.retain(|node, pause| now < pause.until + PAUSE_MAX && !is_back(node, pause));
        let moved: BTreeSet<ReplicaId> = on_their_way().map(|(_, add)| add.replica).collect();
        self.asked.retain(|replica, _| moved.contains(replica));
        let mut given_up = Vec::new();
        for (row, add) in on_their_way() {
            let Some(trouble) = troubled.get(&add.replica).copied() else { continue };
            let (_, since) = *self.troubled.entry(add.replica).or_insert((trouble, now));
            let patience = if trouble == Trouble::Failed { FAILED_FOR } else { AWAY_FOR };
            let was_asked = self.asked.get(&add.replica).is_some_and(|at| now < *at + ASKED_AGAIN_AFTER);
            if now < since + patience || was_asked {
                continue;
            }
            if self.asked.insert(add.replica, now).is_none() {
                self.pause(add.node, trouble, now);
            }
            tracing::warn!(partition = %row.partition, replica = %add.replica, node = %add.node, ?trouble, "a new replica cannot be used: its move is cancelled");
            given_up.push(MetadataCommand::CancelMove { partition: row.partition });
        }
        given_up
    }

    /// Replicas that fail while their node is paused were begun before, and do not count as another failure.
    fn pause(&mut self, node: NodeId, trouble: Trouble, now: Instant) {
        let known = self.paused.get(&node).copied();
        if known.is_some_and(|pause| now < pause.until) {
            return;
        }
        let failures = known.map_or(1, |pause| pause.failures.saturating_add(1));
        let pause = PAUSE.saturating_mul(1 << (failures - 1).min(16)).min(PAUSE_MAX);
        self.paused.insert(node, Pause { trouble, failures, until: now + pause });
    }

    /// Whether another live node could take the new replica of a move. A replica that replaces one on the same node cannot go
    /// elsewhere.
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

    /// The nodes that get no new replicas now.
    pub(crate) fn paused(&self) -> BTreeSet<NodeId> {
        let now = Instant::now();
        self.paused.keys().copied().filter(|node| self.is_paused(*node, now)).collect()
    }

    /// Whether balancing still waits for the paused nodes: none of them has failed [`FAILURES_MAX`] times yet.
    pub(crate) fn is_hopeful(&self) -> bool {
        self.paused.values().all(|pause| pause.failures < FAILURES_MAX)
    }
}

/// Whether a replica's node reports it as failed.
fn has_failed(member: &Member, replica: Assignment) -> bool {
    if replica.node == member.identity.node {
        return member.replicas.has_failed(replica.replica);
    }
    let failed = |_, status: &crate::peers::NodeStatus| {
        let known = status.replicas.binary_search_by_key(&replica.replica, |known| known.replica);
        known.is_ok_and(|at| status.replicas[at].role == ReplicaRole::Failed)
    };
    member.peer_statuses.said(replica.node, failed).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use quorate_cluster_config::{Address, PartitionId, TopicConfig, TopicId, TopicName};
    use quorate_metadata::{Change, LEVELS, NodePlace};

    use super::*;

    const PARTITION: PartitionId = PartitionId { topic: TopicId(1), index: 0 };

    /// Four nodes and a partition that is to go from node 1 to node 2.
    fn moving() -> MetadataState {
        let mut state = MetadataState::default();
        let address = Address::parse("localhost:1").unwrap();
        let place = NodePlace { client_address: address.clone(), peer_address: address, rack: None };
        for id in 1..=4 {
            let (node, metadata_replica, place) = (NodeId(id), ReplicaId(id), place.clone());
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

    /// How many moves are cancelled, and the nodes that are paused from then on.
    fn look(
        arrivals: &mut Arrivals,
        state: &mut MetadataState,
        live: &[u64],
        failed: bool,
        at: Instant,
    ) -> (usize, Vec<u64>) {
        let live: Vec<NodeId> = live.iter().copied().map(NodeId).collect();
        let given_up = arrivals.give_up(state, &live, |_| failed, at);
        for command in &given_up {
            state.apply(command, 7);
            assert_eq!(state.move_of(PARTITION).unwrap().step, MoveStep::TakingBack);
            let done = *state.move_of(PARTITION).unwrap();
            state.apply(&MetadataCommand::AdvanceMove { done }, 8);
        }
        let paused = arrivals.paused.keys().filter(|node| arrivals.is_paused(**node, at));
        (given_up.len(), paused.map(|node| node.0).collect())
    }

    #[test]
    fn a_new_replica_that_fails_is_given_up_and_its_node_is_left_alone_for_longer_each_time() {
        let (mut state, mut arrivals, began) = (moving(), Arrivals::default(), Instant::now());
        let all = [1, 2, 3, 4];
        assert_eq!(look(&mut arrivals, &mut state, &all, true, began), (0, vec![]), "it may just be starting");
        assert_eq!(look(&mut arrivals, &mut state, &all, false, began + FAILED_FOR), (0, vec![]), "it runs now");
        let mut now = began + FAILED_FOR;
        for failures in 1..=12 {
            look(&mut arrivals, &mut state, &all, true, now);
            now += FAILED_FOR;
            assert_eq!(look(&mut arrivals, &mut state, &all, true, now), (1, vec![2]));
            assert_eq!(arrivals.is_hopeful(), failures < FAILURES_MAX);
            let pause = (PAUSE * (1 << (failures - 1))).min(PAUSE_MAX);
            assert_eq!(look(&mut arrivals, &mut state, &all, true, now + pause / 2), (0, vec![2]));
            now += pause;
            assert_eq!(look(&mut arrivals, &mut state, &all, true, now), (0, vec![]));
            go(&mut state, 2);
        }
    }

    #[test]
    fn one_whose_node_is_away_is_given_up_where_another_node_could_have_it() {
        let (mut state, mut arrivals, began) = (moving(), Arrivals::default(), Instant::now());
        assert_eq!(look(&mut arrivals, &mut state, &[1], false, began), (0, vec![]));
        assert_eq!(look(&mut arrivals, &mut state, &[1], false, began + 2 * AWAY_FOR), (0, vec![]), "nobody else");
        let now = began + 2 * AWAY_FOR;
        assert_eq!(look(&mut arrivals, &mut state, &[1, 3], false, now), (0, vec![]), "it may just be restarting");
        assert_eq!(look(&mut arrivals, &mut state, &[1, 3], false, now + AWAY_FOR), (1, vec![2]));
        assert_eq!(look(&mut arrivals, &mut state, &[1, 2, 3], false, now + AWAY_FOR), (0, vec![]), "it is back");
    }

    #[test]
    fn a_move_that_cannot_be_taken_back_is_not_asked_for_all_the_time() {
        let (mut state, mut arrivals, began) = (moving(), Arrivals::default(), Instant::now());
        let live = [1, 2].map(NodeId);
        let mut asked = 0;
        for tenths in 0..600 {
            let now = began + Duration::from_millis(100) * tenths;
            for command in arrivals.give_up(&state, &live, |_| true, now) {
                asked += 1;
                state.apply(&command, 7);
                let row = *state.move_of(PARTITION).unwrap();
                state.apply(&MetadataCommand::ResumeMove { row }, 8);
            }
        }
        assert_eq!(asked, 6, "in a minute");
    }
}
