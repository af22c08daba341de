//! Tests topics that gain partitions, and partitions that lose records, while groups read them.

use quorate_protocol::MemberId;

use super::{Known, at, commit, group, join};
use crate::{CoordinatorState, Recovered, Topics};

fn committed(state: &CoordinatorState) -> Vec<(u32, u64)> {
    state.committed(&group(), None).into_iter().map(|(id, committed)| (id.index, committed.offset)).collect()
}

/// The state that the next coordinator loads from the rows.
fn reloaded(state: &mut CoordinatorState) -> CoordinatorState {
    let mut loaded = CoordinatorState::default();
    state.snapshot(&Known::with(9, &[("orders", 1, 9)])).into_iter().for_each(|row| loaded.load(row));
    loaded
}

#[test]
fn a_group_begins_at_0_in_partitions_that_are_new_and_nowhere_in_those_it_finds() {
    let mut state = CoordinatorState::default();
    join(&mut state, 1, &Known::with(1, &[("orders", 1, 2)]));
    assert_eq!(committed(&state), [], "its members say where they begin");
    state.refresh(&Known::with(2, &[("orders", 1, 3)]));
    assert_eq!(committed(&state), [(2, 0)]);
    // Also in partitions that were added while the group had no members, and with another coordinator.
    state.remove(&group(), MemberId(1), &Known::with(2, &[("orders", 1, 3)]));
    let mut state = reloaded(&mut state);
    join(&mut state, 2, &Known::with(3, &[("orders", 1, 4)]));
    assert_eq!(committed(&state), [(2, 0), (3, 0)]);
    let mut written = CoordinatorState::default();
    written.load(crate::Row::Group { name: group(), group: Default::default() });
    state.take_changes().into_iter().for_each(|row| written.load(row));
    assert_eq!(committed(&written), [(3, 0)], "the offset is among the saved rows");
}

#[test]
fn a_topic_that_is_created_while_members_wait_for_it_is_new_altogether() {
    let mut state = CoordinatorState::default();
    join(&mut state, 1, &Known::with(1, &[]));
    state.refresh(&Known::with(2, &[("orders", 1, 2)]));
    assert_eq!(committed(&state), [(0, 0), (1, 0)]);
}

/// One partition, recovered once.
struct AfterRecovery(Known, Recovered);

impl Topics for AfterRecovery {
    fn metadata_index(&self) -> u64 {
        self.0.metadata_index()
    }

    fn find(&self, name: &quorate_cluster_config::TopicName) -> Option<(quorate_cluster_config::TopicId, u32)> {
        self.0.find(name)
    }

    fn was_deleted(&self, topic: quorate_cluster_config::TopicId) -> bool {
        self.0.was_deleted(topic)
    }

    fn recovered_since(&self, index: u64) -> Vec<Recovered> {
        if index < 5 { vec![self.1] } else { Vec::new() }
    }
}

#[test]
fn what_was_committed_of_lost_records_counts_no_more_and_what_is_committed_later_does() {
    let topics = Known::with(1, &[("orders", 1, 2)]);
    let mut state = CoordinatorState::default();
    let epoch = join(&mut state, 1, &topics).epoch;
    commit(&mut state, 1, epoch, 0, 10).unwrap();
    commit(&mut state, 1, epoch, 1, 3).unwrap();
    let recovered = Recovered { partition: at(0), kept_until: 7, decided_at_ms: 50 };
    let topics = AfterRecovery(Known::with(5, &[("orders", 1, 2)]), recovered);
    state.refresh(&topics);
    assert_eq!(committed(&state), [(0, 7), (1, 3)]);
    // By its time this commit came before the recovery. But the recovery was handled already.
    commit(&mut state, 1, epoch, 0, 12).unwrap();
    state.refresh(&topics);
    assert_eq!(committed(&state), [(0, 12), (1, 3)]);
    let mut again = state.clone();
    again.take_changes();
    let committer = quorate_protocol::Committer::Member { member: MemberId(1), epoch };
    state.commit(&group(), committer, &[(at(0), Some(20))], 60).unwrap();
    let mut next = reloaded(&mut state);
    next.refresh(&topics);
    assert_eq!(committed(&next), [(0, 20), (1, 3)], "another coordinator does not lower later commits");
}

#[test]
fn a_member_that_goes_while_partitions_are_added_takes_no_records_along() {
    let mut state = CoordinatorState::default();
    let topics = Known::with(1, &[("orders", 1, 1)]);
    join(&mut state, 1, &topics);
    join(&mut state, 2, &topics);
    let topics = Known::with(2, &[("orders", 1, 2)]);
    state.remove(&group(), MemberId(1), &topics);
    state.refresh(&topics);
    assert_eq!(committed(&state), [(1, 0)]);
}

#[test]
fn a_recovery_that_was_dated_by_a_clock_ahead_is_applied_once() {
    let topics = Known::with(1, &[("orders", 1, 1)]);
    let mut state = CoordinatorState::default();
    let epoch = join(&mut state, 1, &topics).epoch;
    commit(&mut state, 1, epoch, 0, 5).unwrap();
    let recovered = Recovered { partition: at(0), kept_until: 7, decided_at_ms: 1_000_000 };
    let topics = AfterRecovery(topics, recovered);
    state.refresh(&topics);
    commit(&mut state, 1, epoch, 0, 12).unwrap();
    let mut next = reloaded(&mut state);
    next.refresh(&topics);
    assert_eq!(committed(&next), [(0, 12)]);
}

#[test]
fn a_shorter_metadata_log_counts_only_after_a_recovery() {
    let mut state = CoordinatorState::default();
    super::join_as(&mut state, 1, super::settings(&["orders"]), &Known::with(100, &[("orders", 1, 1)]));
    let shorter = Known::with(50, &[("orders", 1, 2)]);
    assert_eq!(state.refresh(&shorter), []);
    assert_eq!(state.refresh(&Known { recoveries: 1, ..shorter }), [group()]);
}

#[test]
fn a_copied_offset_that_a_recovery_has_lowered_stays_replaceable() {
    use quorate_protocol::mirror::{CopyOutcome, OffsetCopy};
    let mirrors = Known { are_mirrors: true, ..Known::with(5, &[("orders", 1, 1)]) };
    let copy = |state: &mut CoordinatorState| {
        let expected = state.committed(&group(), None).first().map(|(_, committed)| *committed);
        let copy = OffsetCopy { partition: at(0), expected, offset: 9, metadata: String::new() };
        let outcome = state.copy_offsets(&group(), vec![copy], &mirrors, 1).unwrap()[0].outcome;
        (expected.map(|committed| committed.offset), outcome)
    };
    let mut state = CoordinatorState::default();
    copy(&mut state);
    let mut rows = state.take_changes();
    state.refresh(&AfterRecovery(mirrors.clone(), Recovered { partition: at(0), kept_until: 7, decided_at_ms: 50 }));
    rows.extend(state.take_changes());
    let mut loaded = CoordinatorState::default();
    rows.into_iter().for_each(|row| loaded.load(row));
    for mut state in [state, loaded] {
        assert_eq!(copy(&mut state), (Some(7), CopyOutcome::Copied));
    }
}
