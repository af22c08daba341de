//! Groups without any use make room for new ones.

use quorate_cluster_config::limits::GROUPS_PER_COORDINATOR_MAX;

use super::*;

#[test]
fn a_full_coordinator_deletes_only_empty_groups_of_deleted_topics() {
    let mut state = CoordinatorState::default();
    let topics = Known::with(1, &[("orders", 1, 1)]);
    let commit = |state: &mut CoordinatorState, name: &str, topic| {
        let offsets = [(PartitionId { topic: TopicId(topic), index: 0 }, Some(7))];
        state.commit(&Name::parse(name).unwrap(), Committer::Outside, &offsets, 0).is_ok()
    };
    join(&mut state, 1, &topics);
    assert!(commit(&mut state, "both", 1) && commit(&mut state, "both", 2) && commit(&mut state, "old", 2));
    assert_eq!(state.make_room(&topics), 0, "there is room");
    assert!((3..GROUPS_PER_COORDINATOR_MAX).all(|number| commit(&mut state, &format!("old{number}"), 2)));
    assert!(!commit(&mut state, "new", 1));
    assert_eq!(state.make_room(&topics), 1_000);
    assert!(commit(&mut state, "new", 1) && state.member(&group(), MemberId(1)).is_some());
    assert_eq!(state.committed(&Name::parse("both").unwrap(), None).len(), 2);
}
