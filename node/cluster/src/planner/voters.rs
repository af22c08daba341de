//! Maintains the membership of the metadata group: its leader adds new nodes as learners, promotes selected ones to
//! voters, and removes nodes that are gone. It takes one idempotent step at a time. The next leader resumes from the
//! membership that it finds.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use quorate_cluster_config::{NodeId, ReplicaId};
use quorate_metadata::{Leaving, MetadataState, NodeLoad, choose_voters};
use quorate_raft::{GroupMembers, Replacement, ReplacementStep, StepProgress};
use tokio::time::Instant;

use crate::{
    JoinedNode,
    metadata::leader_ticks::{LeaderTicks, Leadership},
};

/// The interval of the loop.
const INTERVAL: Duration = Duration::from_millis(500);
/// The time after which a voter on a silent or withdrawn node is replaced by another node, if there is one.
const GONE_AFTER: Duration = Duration::from_secs(30);
/// The smallest group that tolerates a failure.
const VOTERS_MIN: usize = 3;

/// Maintains the membership of the metadata group while this node leads it.
pub(crate) async fn keep_metadata_voters(joined: Arc<JoinedNode>) {
    let mut leads_since = Instant::now();
    let mut ticks = LeaderTicks::new(INTERVAL);
    let mut has_added = false;
    loop {
        // A node has no metadata until it is added, and many may have joined at once.
        if !std::mem::take(&mut has_added) && ticks.tick(&joined).await == Leadership::Gained {
            leads_since = Instant::now();
        }
        let group = joined.metadata.raft();
        let vitals = joined.vitals();
        let members = group.members();
        let heard = |node: NodeId| {
            // Only a voter gets the benefit of the doubt. A new leader would otherwise take long-dead nodes for
            // candidates.
            if !members.voters.values().any(|voter| *voter == node) && !joined.peer_statuses.is_up(node) {
                return false;
            }
            let last = joined.peer_statuses.last_heard(node).map_or(leads_since, |last| last.max(leads_since));
            let is_withdrawn = vitals.get(&node).is_some_and(|of| of.is_withdrawn && of.duration >= GONE_AFTER);
            let is_rebuilt = joined.metadata.state().healing().rebuilds.contains_key(&node);
            node == joined.identity.node || last.elapsed() < GONE_AFTER && !is_withdrawn && !is_rebuilt
        };
        let Some((step, replacement)) = next_step(&members, &joined.metadata.state(), heard) else { continue };
        match group.take_step(step, replacement).await {
            Ok(StepProgress::Done) => {
                has_added = step == ReplacementStep::Add;
                tracing::info!(?step, ?replacement, members = ?group.members(), "changed the membership of the metadata group");
            }
            Ok(progress) => {
                tracing::debug!(?step, ?replacement, ?progress, "a metadata membership change is in progress")
            }
            Err(error) => {
                tracing::debug!(?step, ?replacement, %error, "a metadata membership change failed; retrying")
            }
        }
    }
}

/// Returns the next membership change. `heard` returns true if a node has responded recently.
fn next_step(
    members: &GroupMembers,
    state: &MetadataState,
    heard: impl Fn(NodeId) -> bool,
) -> Option<(ReplacementStep, Replacement)> {
    if members.joint {
        // A change is unfinished: its leader is gone, or did not reach a majority in time. Any step completes it.
        return Some((ReplacementStep::Switch, Replacement { add: None, drop: None }));
    }
    let wanted = wanted(members, state);
    if let Some((replica, node)) = members.learners.iter().find(|(replica, node)| wanted.get(node) != Some(replica)) {
        return Some((ReplacementStep::TakeBack, Replacement { add: Some((*replica, *node)), drop: None }));
    }
    let voting: BTreeMap<NodeId, ReplicaId> = members.voters.iter().map(|(replica, node)| (*node, *replica)).collect();
    let is_member =
        |replica: &ReplicaId| members.voters.contains_key(replica) || members.learners.contains_key(replica);
    if let Some((node, replica)) = wanted.iter().find(|(_, replica)| !is_member(replica)) {
        return Some((ReplacementStep::Add, Replacement { add: Some((*replica, *node)), drop: None }));
    }
    let candidate = |node: &NodeId| NodeLoad {
        node: *node,
        rack: state.node(*node).and_then(|row| row.place.rack.as_ref()).map(ToString::to_string),
        live: heard(*node),
        takes_replicas: state.node(*node).is_none_or(|row| row.leaving.is_none()),
        takes_more: true,
        may_lack_its_volume: false,
        takes_leaders: true,
        replicas: 0,
        leaders: 0,
        capacity: None,
    };
    let candidates: Vec<NodeLoad> = wanted.keys().map(candidate).collect();
    let most = voters_max(&candidates, state, voting.len());
    let chosen = choose_voters(&candidates, &voting.keys().copied().collect::<BTreeSet<_>>(), most);
    if chosen.is_empty() {
        return None;
    }
    // Voters that do not come back are removed first, without waiting for a replacement.
    let switch = |add, drop| Some((ReplacementStep::Switch, Replacement { add, drop }));
    if let Some((_, replica)) = voting.iter().find(|(node, _)| !wanted.contains_key(node)) {
        return switch(None, Some(*replica));
    }
    let missing: Vec<NodeId> = chosen.iter().copied().filter(|node| !voting.contains_key(node)).collect();
    let add = missing.iter().find(|node| heard(**node)).and_then(|node| Some((*wanted.get(node)?, *node)));
    let mut drops: Vec<NodeId> = voting.keys().copied().filter(|node| !chosen.contains(node)).collect();
    // A voter that is dropped returns as a learner only if it has registered, which it cannot do outside the group.
    drops.retain(|node| state.node(*node).is_some() || add.is_some() && !heard(*node));
    drops.sort_by_key(|node| (heard(*node), *node));
    // A leaving node is removed even if its replacement is down. Other voters stay until it is up.
    let leaves = |node: &NodeId| state.node(*node).is_some_and(|row| row.leaving.is_some());
    let drop = drops.iter().find(|node| add.is_some() || missing.is_empty() || leaves(node));
    let drop = drop.and_then(|node| voting.get(node)).copied();
    if add.is_none() && drop.is_none() {
        return None;
    }
    switch(add, drop)
}

/// Returns the greatest useful number of voters. A vote on a lost node raises the majority without ever contributing to
/// it, so the group grows only for live nodes, and shrinks once lost ones are rebuilt.
fn voters_max(candidates: &[NodeLoad], state: &MetadataState, voters: usize) -> usize {
    let counts = |load: &&NodeLoad| match voters > VOTERS_MIN {
        true => !state.healing().rebuilds.contains_key(&load.node),
        false => load.live,
    };
    candidates.iter().filter(|load| load.takes_replicas).filter(counts).count().max(VOTERS_MIN)
}

/// Returns the nodes that should have a metadata replica, with its id: all registered nodes, except dead ones and
/// leaving ones that have no other replicas. Nodes in the group that have not registered yet have just formed the
/// cluster, and stay.
fn wanted(members: &GroupMembers, state: &MetadataState) -> BTreeMap<NodeId, ReplicaId> {
    let both = members.voters.iter().chain(&members.learners);
    let forming = both.filter(|(_, node)| state.node(**node).is_none() && !state.is_retired(**node));
    let stays = |leaving: Option<Leaving>, node| match leaving {
        None => true,
        Some(Leaving::Serving) => state.carries(node),
        Some(Leaving::Dead) => false,
    };
    let registered = state.nodes().filter(|row| stays(row.leaving, row.id)).map(|row| (row.id, row.metadata_replica));
    forming.map(|(replica, node)| (*node, *replica)).chain(registered).collect()
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use quorate_cluster_config::Address;
    use quorate_metadata::{HealingChange, Join, LEVELS, MetadataCommand, NodePlace, RebuildCause};

    use super::*;

    /// The nodes in the metadata, and the Raft membership that the steps change.
    struct Cluster {
        state: MetadataState,
        members: GroupMembers,
        dead: BTreeSet<NodeId>,
    }

    impl Cluster {
        /// Three nodes that have formed a cluster and registered.
        fn new() -> Self {
            let voters = (1..=3).map(|id| (ReplicaId(id), NodeId(id))).collect();
            let members = GroupMembers { voters, committed: true, ..GroupMembers::default() };
            let mut cluster = Self { state: MetadataState::default(), members, dead: BTreeSet::new() };
            for id in 1..=3 {
                let node = NodeId(id);
                let metadata_replica = ReplicaId(id);
                cluster.apply(&MetadataCommand::RegisterNode {
                    node,
                    metadata_replica,
                    place: place(),
                    levels: LEVELS,
                });
            }
            cluster
        }

        fn apply(&mut self, command: &MetadataCommand) {
            self.state.apply(command, 1);
        }

        fn join(&mut self, token: u128) {
            self.apply(&MetadataCommand::AddNode(Join { token, place: place(), levels: LEVELS }));
        }

        fn leave(&mut self, id: u64, leaving: Leaving) {
            self.apply(&MetadataCommand::SetLeaving { node: NodeId(id), leaving: Some(leaving) });
        }

        /// Executes all pending steps, and returns the voters and the learners.
        fn settle(&mut self) -> (Vec<u64>, Vec<u64>) {
            for taken in 0.. {
                let dead = &self.dead;
                let Some((step, change)) = next_step(&self.members, &self.state, |node| !dead.contains(&node)) else {
                    break;
                };
                assert!(taken < 20, "no end: {step:?} {change:?}");
                self.take(step, change);
            }
            let nodes = |members: &quorate_raft::Members| members.values().map(|node| node.0).collect();
            (nodes(&self.members.voters), nodes(&self.members.learners))
        }

        fn take(&mut self, step: ReplacementStep, Replacement { add, drop }: Replacement) {
            match (step, add) {
                (ReplacementStep::Add, Some((replica, node))) => _ = self.members.learners.insert(replica, node),
                (ReplacementStep::TakeBack, Some((replica, _))) => {
                    assert!(self.members.learners.remove(&replica).is_some());
                }
                _ => {
                    self.members.joint = false;
                    if let Some((replica, node)) = add {
                        assert!(self.members.learners.remove(&replica).is_some() && !self.dead.contains(&node));
                        self.members.voters.insert(replica, node);
                    }
                    if let Some(replica) = drop {
                        assert!(self.members.voters.remove(&replica).is_some());
                    }
                }
            }
        }
    }

    fn place() -> NodePlace {
        let address = Address::parse("localhost:1").unwrap();
        NodePlace { client_address: address.clone(), peer_address: address, rack: None }
    }

    #[test]
    fn a_fourth_seed_becomes_a_learner_only_after_it_has_registered() {
        let mut cluster = Cluster::new();
        let node = NodeId(4);
        let metadata_replica = ReplicaId(4);
        cluster.members.voters.insert(metadata_replica, node);
        assert_eq!(cluster.settle(), (vec![1, 2, 3, 4], vec![]));
        cluster.apply(&MetadataCommand::RegisterNode { node, metadata_replica, place: place(), levels: LEVELS });
        assert_eq!(cluster.settle(), (vec![1, 2, 3], vec![4]));
    }

    #[test]
    fn nodes_that_formed_a_cluster_vote_before_they_have_registered() {
        let mut cluster = Cluster::new();
        cluster.state = MetadataState::default();
        assert_eq!(cluster.settle(), (vec![1, 2, 3], vec![]));
        let node = NodeId(1);
        let metadata_replica = ReplicaId(1);
        cluster.apply(&MetadataCommand::RegisterNode { node, metadata_replica, place: place(), levels: LEVELS });
        assert_eq!(cluster.settle(), (vec![1, 2, 3], vec![]));
    }

    #[test]
    fn new_nodes_follow_and_five_vote() {
        let mut cluster = Cluster::new();
        cluster.join(4);
        assert_eq!(cluster.settle(), (vec![1, 2, 3], vec![4]));
        cluster.join(5);
        cluster.join(6);
        assert_eq!(cluster.settle(), (vec![1, 2, 3, 4, 5], vec![6]));
    }

    #[test]
    fn a_change_that_was_cut_off_is_completed_though_nothing_else_is_to_be_done() {
        let mut cluster = Cluster::new();
        assert_eq!(cluster.settle(), (vec![1, 2, 3], vec![]));
        cluster.members.joint = true;
        assert_eq!(cluster.settle(), (vec![1, 2, 3], vec![]));
        assert!(!cluster.members.joint);
    }

    #[test]
    fn a_voter_that_is_silent_gives_way_if_there_is_another() {
        let mut cluster = Cluster::new();
        cluster.dead.insert(NodeId(2));
        assert_eq!(cluster.settle(), (vec![1, 2, 3], vec![]));
        cluster.join(4);
        // It is a learner from then on, and stays one when it comes back.
        assert_eq!(cluster.settle(), (vec![1, 3, 4], vec![2]));
        cluster.dead.clear();
        assert_eq!(cluster.settle(), (vec![1, 3, 4], vec![2]));
    }

    #[test]
    fn nodes_that_were_lost_do_not_enlarge_the_group() {
        let mut cluster = Cluster::new();
        for lost in 1..=10 {
            cluster.dead.insert(NodeId(lost));
            cluster.join(lost.into());
            assert_eq!(cluster.settle().0, [lost + 1, lost + 2, lost + 3]);
        }
    }

    #[test]
    fn the_group_shrinks_once_its_lost_voters_are_rebuilt() {
        let mut cluster = Cluster::new();
        cluster.apply(&MetadataCommand::RaiseLevel { level: LEVELS.max });
        (4..=5).for_each(|token| cluster.join(token));
        cluster.settle();
        cluster.dead.extend([NodeId(1), NodeId(2)]);
        assert_eq!(cluster.settle().0, [1, 2, 3, 4, 5]);
        for node in cluster.dead.clone() {
            cluster.apply(&MetadataCommand::Heal(HealingChange::Rebuild(node, RebuildCause::Down)));
        }
        assert_eq!(cluster.settle().0, [3, 4, 5]);
    }

    #[test]
    fn those_that_leave_go_without_a_trace() {
        let mut cluster = Cluster::new();
        (4..=5).for_each(|token| cluster.join(token));
        assert_eq!(cluster.settle(), (vec![1, 2, 3, 4, 5], vec![]));
        cluster.leave(1, Leaving::Serving);
        assert_eq!(cluster.settle(), (vec![2, 3, 4], vec![5]), "four would survive no more losses than three");
        cluster.apply(&MetadataCommand::ForgetNode { node: NodeId(1) });
        cluster.dead.insert(NodeId(3));
        cluster.leave(3, Leaving::Dead);
        assert_eq!(cluster.settle(), (vec![2, 4, 5], vec![]));
        cluster.apply(&MetadataCommand::ForgetNode { node: NodeId(3) });
        assert_eq!(cluster.settle(), (vec![2, 4, 5], vec![]));
    }

    #[test]
    fn one_that_leaves_does_not_wait_for_one_that_is_not_there() {
        for leaving in [Leaving::Serving, Leaving::Dead] {
            let mut cluster = Cluster::new();
            (4..=6).for_each(|token| cluster.join(token));
            assert_eq!(cluster.settle(), (vec![1, 2, 3, 4, 5], vec![6]));
            cluster.dead.insert(NodeId(6));
            cluster.leave(1, leaving);
            assert_eq!(cluster.settle(), (vec![2, 3, 4, 5], vec![6]));
            cluster.dead.clear();
            assert_eq!(cluster.settle(), (vec![2, 3, 4, 5, 6], vec![]));
        }
    }
}
