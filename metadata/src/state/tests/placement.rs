//! Tests the placement of new partitions, which must not differ between the builds that support a level.

use super::*;
use crate::placement::Placed;

/// Creates a topic, and returns the nodes of its partitions.
fn nodes_of_new_topic(state: &MetadataState, level: u32, replication_factor: u32, live: &[u64]) -> Vec<Vec<u64>> {
    let mut state = state.clone();
    state.load(vec![Row::Level(level)]);
    let config = TopicConfig { partitions: 20, replication_factor, ..TopicConfig::default() };
    let live = live.iter().copied().map(NodeId).collect();
    state.apply(&MetadataCommand::CreateTopic { name: TopicName::parse("orders").unwrap(), config, live }, 30);
    let nodes = |placed: Placed| placed.nodes.iter().map(|node| node.0).collect();
    state.placed().into_iter().map(nodes).collect()
}

#[test]
fn no_rack_gets_a_majority_of_five_new_replicas() {
    let mut state = MetadataState::default();
    for (id, rack) in (1..).zip(["a", "a", "a", "b", "b", "c", "c"]) {
        register(&mut state, id, Some(rack));
    }
    let most_in_first_rack = |level| {
        let partitions = nodes_of_new_topic(&state, level, 5, &[1, 2, 3, 4, 5, 6, 7]);
        partitions.iter().map(|nodes| nodes.iter().filter(|node| **node <= 3).count()).max()
    };
    assert_eq!([12, 13].map(most_in_first_rack), [Some(3), Some(2)]);
}

#[test]
fn only_partitions_that_need_all_their_replicas_avoid_a_node_that_may_lack_its_volume() {
    let mut state = three_nodes();
    state.apply(&MetadataCommand::AddNode(Join { token: 4, place: place_of(3, None), levels: LEVELS }), 20);
    let used = |level, factor, live: &[u64]| {
        Vec::from_iter(BTreeSet::from_iter(nodes_of_new_topic(&state, level, factor, live).into_iter().flatten()))
    };
    assert_eq!(used(13, 1, &[1, 2, 4]), [1, 2]);
    assert_eq!(used(13, 2, &[1, 2, 4]), [1, 2]);
    assert_eq!(used(13, 3, &[1, 2, 4]), [1, 2, 4]);
    assert_eq!(used(13, 2, &[1, 4]), [1, 4], "it is better than a node that is down");
    assert_eq!(used(12, 1, &[1, 2, 4]), [1, 2, 4]);
}
