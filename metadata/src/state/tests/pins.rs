//! Tests pins: partitions reach their named nodes and stay there, and cancellations restore the former placement.

use super::*;
use crate::placement::{Goal, plan, prefer_leaders};

/// Four nodes, and the topic `orders`, whose three partitions are on the first three.
fn cluster(factor: u32) -> MetadataState {
    let mut state = three_nodes();
    create(&mut state, "orders", factor);
    join(&mut state, 4);
    state.load(vec![Row::Level(LEVELS.max)]);
    state
}

const TOPIC: TopicId = TopicId(1);

fn orders() -> TopicName {
    TopicName::parse("orders").unwrap()
}

/// Reassigns partitions. An empty list cancels.
fn reassign(state: &mut MetadataState, targets: &[(u32, &[u64])]) -> Result<(), String> {
    let target = |nodes: &[u64]| (!nodes.is_empty()).then(|| nodes.iter().copied().map(NodeId).collect());
    let targets = targets.iter().map(|(index, nodes)| (*index, target(nodes))).collect();
    let mut stored = state.clone();
    let before = state.clone();
    let (reply, rows) = state.apply(&MetadataCommand::Reassign { topic: TOPIC, name: orders(), targets }, 30);
    stored.load(rows);
    assert_eq!((&stored, &MetadataState::decode(&state.encode()).unwrap()), (&*state, &*state));
    let MetadataReply::Refused(refusal) = reply else { return Ok(()) };
    assert_eq!(*state, before);
    Err(refusal.to_string())
}

fn live(state: &MetadataState) -> Vec<NodeId> {
    state.nodes().map(|row| row.id).collect()
}

fn start(state: &mut MetadataState, goal: Goal) {
    let changes = plan(&state.planned(), &state.loads(&live(state)), goal);
    state.apply(&MetadataCommand::StartMoves { changes }, 31);
}

fn finish(state: &mut MetadataState, index: u32) {
    while let Some(done) = state.move_of(PartitionId { topic: TOPIC, index }).copied() {
        state.apply(&MetadataCommand::AdvanceMove { done }, 32);
    }
}

/// Acts as the planner until nothing is left to do, and returns the nodes of each partition.
fn settle(state: &mut MetadataState, goal: Goal) -> Vec<Vec<u64>> {
    for _ in 0..10 {
        start(state, goal);
        (0..3).for_each(|index| finish(state, index));
    }
    assert!(state.placed().iter().all(|placed| state.reassignment(placed.partition).is_none()));
    state.placed().iter().map(|placed| placed.nodes.iter().map(|node| node.0).collect()).collect()
}

fn factor(state: &MetadataState) -> u32 {
    state.topic(TOPIC).unwrap().config.replication_factor
}

#[test]
fn rebalancing_leaves_pinned_replicas_and_leaders_alone_until_they_are_released() {
    let mut state = cluster(2);
    reassign(&mut state, &[(0, &[4, 1]), (1, &[4, 1]), (2, &[4, 1])]).unwrap();
    assert_eq!(settle(&mut state, Goal::Even), [[4, 1]; 3]);
    assert_eq!(prefer_leaders(&state.placed(), &state.loads(&live(&state))), [Some(NodeId(4)); 3]);
    assert_eq!(prefer_leaders(&state.placed(), &state.loads(&[NodeId(1)])), [Some(NodeId(1)); 3]);
    reassign(&mut state, &[(1, &[1, 4])]).unwrap();
    assert_eq!(state.placed()[1].nodes, [NodeId(1), NodeId(4)], "a new order needs no move");
    state.apply(&MetadataCommand::ReleasePins, 40);
    assert_eq!(settle(&mut state, Goal::Even).concat().into_iter().collect::<BTreeSet<_>>().len(), 4);
}

#[test]
fn the_replication_factor_changes_only_for_all_partitions_together() {
    let mut state = cluster(1);
    for partial in [&[(0, &[1, 2, 3][..])][..], &[(0, &[1, 2]), (1, &[1, 2]), (2, &[1, 2, 3])]] {
        assert!(reassign(&mut state, partial).unwrap_err().contains("all 3 partitions in one request"));
    }
    reassign(&mut state, &[(0, &[2, 3, 4]), (1, &[3, 4, 1]), (2, &[4, 1, 2])]).unwrap();
    assert_eq!(
        (settle(&mut state, Goal::Required), factor(&state)),
        (vec![vec![2, 3, 4], vec![3, 4, 1], vec![4, 1, 2]], 3)
    );
    reassign(&mut state, &[(0, &[1]), (1, &[1]), (2, &[1])]).unwrap();
    assert_eq!((settle(&mut state, Goal::Even), factor(&state)), (vec![vec![1]; 3], 1));
}

#[test]
fn a_cancellation_restores_the_nodes_and_the_replication_factor() {
    let mut state = cluster(1);
    let before = settle(&mut state, Goal::Required);
    reassign(&mut state, &[(0, &[4])]).unwrap();
    start(&mut state, Goal::Required);
    reassign(&mut state, &[(0, &[])]).unwrap();
    assert_eq!(state.moves().map(|row| row.step).collect::<Vec<_>>(), [crate::MoveStep::TakingBack]);
    assert_eq!(settle(&mut state, Goal::Required), before);

    let with_4 = |index: usize| [4, before[index][0]];
    reassign(&mut state, &[(0, &with_4(0)), (1, &with_4(1)), (2, &with_4(2))]).unwrap();
    start(&mut state, Goal::Required);
    finish(&mut state, 0);
    reassign(&mut state, &[(1, &[])]).unwrap();
    assert_eq!((settle(&mut state, Goal::Required), factor(&state)), (before, 1));
}

#[test]
fn impossible_targets_are_rejected_with_the_reason() {
    let mut state = cluster(2);
    state.apply(&MetadataCommand::SetLeaving { node: NodeId(3), leaving: Some(Leaving::Serving) }, 20);
    for (index, nodes, reason) in [
        (0, &[1, 1][..], "listed twice"),
        (0, &[1, 9], "not registered"),
        (0, &[1, 3], "being removed"),
        (0, &[1; 8], "between 1 and 7"),
        (3, &[1, 2], "no partition 3"),
    ] {
        assert!(reassign(&mut state, &[(index, nodes)]).unwrap_err().contains(reason), "{reason}");
    }
    start(&mut state, Goal::Required);
    let index = state.moves().next().unwrap().partition.index;
    assert!(reassign(&mut state, &[(index, &[])]).unwrap_err().contains("to remove a node"));
    state.load(vec![Row::Level(6)]);
    assert!(reassign(&mut state, &[(0, &[1, 2])]).unwrap_err().contains("metadata level 7"));
}

#[test]
fn a_pin_ends_with_its_node_its_replication_factor_or_its_topic() {
    let alteration = TopicAlteration { replication_factor: Some(3), ..TopicAlteration::default() };
    for command in [
        MetadataCommand::SetLeaving { node: NodeId(4), leaving: Some(Leaving::Serving) },
        MetadataCommand::AlterTopic { topic: TOPIC, name: orders(), alteration, live: Vec::new() },
        MetadataCommand::DeleteTopic { topic: TOPIC, name: orders() },
    ] {
        let mut state = cluster(2);
        reassign(&mut state, &[(0, &[4, 1])]).unwrap();
        settle(&mut state, Goal::Required);
        assert!(state.has_pins());
        state.apply(&command, 40);
        assert!(!state.has_pins(), "{command:?}");
    }
}

#[test]
fn a_plan_from_before_a_cancellation_starts_nothing() {
    let mut state = cluster(3);
    reassign(&mut state, &[(0, &[1, 2, 4])]).unwrap();
    let changes = plan(&state.planned(), &state.loads(&[1, 2, 3, 4].map(NodeId)), Goal::Required);
    let start = MetadataCommand::StartMoves { changes };
    assert_eq!(state.clone().apply(&start, 31).0, MetadataReply::MovesStarted { count: 1 });
    reassign(&mut state, &[(0, &[])]).unwrap();
    assert_eq!(state.apply(&start, 31).0, MetadataReply::MovesStarted { count: 0 });
}
