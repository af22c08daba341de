//! Tests committed offsets, which native and Kafka clients share.

use quorate_protocol::Committer;

use super::*;
use crate::{KafkaOffset, tests::at};

pub(super) fn offset(offset: u64, metadata: &str) -> KafkaOffset {
    KafkaOffset { offset, leader_epoch: if metadata.is_empty() { -1 } else { 3 }, metadata: metadata.to_owned() }
}

pub(super) fn outside() -> Caller {
    Caller { member: String::new(), instance: None, generation: -1 }
}

impl Coordinator {
    pub(super) fn commit(&mut self, caller: Caller, index: u32, offset: KafkaOffset) -> Answer {
        self.call(KafkaRequest::Commit { group: group(), caller, offsets: vec![(at(index), offset)] })
    }

    pub(super) fn committed(&mut self) -> Vec<(u32, KafkaOffset)> {
        match self.call(KafkaRequest::Committed { group: group(), reader: None, partitions: None }) {
            Ok(KafkaAnswer::Committed(committed, _)) => committed.into_iter().map(|(id, at)| (id.index, at)).collect(),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn members_commit_forward_and_back_and_others_only_without_members() {
    let mut coordinator = Coordinator::new();
    assert!(coordinator.commit(outside(), 0, offset(5, "")).is_ok(), "this creates the group");
    let told = coordinator.form(&["a", "b"]);
    assert_eq!(coordinator.commit(outside(), 0, offset(6, "")), Err(KafkaRefusal::UnknownMember));
    for at in [9, 4] {
        assert!(coordinator.commit(told[1].caller(), 0, offset(at, "")).is_ok());
        assert_eq!(coordinator.committed(), [(0, offset(at, ""))]);
    }
    let stale = Caller { generation: 0, ..told[0].caller() };
    assert_eq!(coordinator.commit(stale, 0, offset(1, "")), Err(KafkaRefusal::OtherGeneration));
    // While the others join, a member still commits what it has read.
    let new = coordinator.join("c");
    assert!(coordinator.commit(told[0].caller(), 0, offset(7, "")).is_ok());
    let again = ["a", "b"].map(|name| coordinator.ask(KafkaRequest::Join(joining(name, &format!("{name}-1")))));
    let told = Told::of(coordinator.take(again[0]).unwrap());
    assert_eq!(coordinator.commit(told.caller(), 0, offset(8, "")), Err(KafkaRefusal::Rebalancing));
    assert!(coordinator.take(new).is_some());
    assert_eq!(coordinator.committed(), [(0, offset(7, ""))]);
}

#[test]
fn a_note_stays_with_its_offset_and_goes_with_it() {
    let mut coordinator = Coordinator::new();
    coordinator.commit(outside(), 0, offset(5, "five")).unwrap();
    coordinator.commit(outside(), 1, offset(6, "six")).unwrap();
    coordinator.commit(outside(), 1, offset(6, "half a dozen")).unwrap();
    coordinator.move_elsewhere();
    assert_eq!(coordinator.committed(), [(0, offset(5, "five")), (1, offset(6, "half a dozen"))]);
    // A tool of ours sets the group back: in one turn with a commit, and in another one.
    let reset = |state: &mut CoordinatorState, index| {
        state.commit(&group(), Committer::Outside, &[(at(index), Some(2))], 0).unwrap();
    };
    coordinator.state.ask(
        Ticket(0),
        KafkaRequest::Commit { group: group(), caller: outside(), offsets: vec![(at(0), offset(7, "seven"))] },
        &coordinator.topics,
        coordinator.now,
    );
    reset(&mut coordinator.state, 0);
    coordinator.save();
    reset(&mut coordinator.state, 1);
    coordinator.save();
    let expected = [(0, offset(2, "")), (1, offset(2, ""))];
    assert_eq!(coordinator.committed(), expected);
    coordinator.move_elsewhere();
    assert_eq!(coordinator.committed(), expected);
    let rows = coordinator.state.snapshot(&coordinator.topics.clone());
    let mut copy = Coordinator::new();
    rows.into_iter().for_each(|row| copy.state.load(row));
    assert_eq!(copy.committed(), expected);
}

#[test]
fn an_offset_that_was_committed_before_is_not_written_again() {
    let mut coordinator = Coordinator::new();
    for metadata in ["", "a note"] {
        coordinator.commit(outside(), 0, offset(5, metadata)).unwrap();
        let written = coordinator.written.len();
        coordinator.commit(outside(), 0, offset(5, metadata)).unwrap();
        assert_eq!(coordinator.written.len(), written);
    }
}

#[test]
fn texts_take_so_much_and_no_more() {
    let mut coordinator = Coordinator::new();
    let long = "x".repeat(4 << 10);
    for index in 0..256 {
        coordinator.commit(outside(), index, offset(5, &long)).unwrap();
    }
    assert_eq!(coordinator.commit(outside(), 256, offset(5, "x")), Err(KafkaRefusal::NotesTooLarge));
    coordinator.commit(outside(), 0, offset(6, &long)).unwrap();
    coordinator.commit(outside(), 256, offset(5, "")).unwrap();
}

#[test]
fn offsets_of_topics_that_are_read_stay() {
    let mut coordinator = Coordinator::new();
    coordinator.topics = Known::with(1, &[("orders", 1, 4), ("bills", 2, 4)]);
    let other = quorate_cluster_config::PartitionId { topic: quorate_cluster_config::TopicId(2), index: 0 };
    let offsets = vec![(at(0), offset(1, "")), (other, offset(1, ""))];
    coordinator.call(KafkaRequest::Commit { group: group(), caller: outside(), offsets }).unwrap();
    coordinator.form(&["a"]);
    let delete = || KafkaRequest::DeleteOffsets { group: group(), partitions: vec![at(0), other] };
    assert_eq!(coordinator.call(delete()), Ok(KafkaAnswer::OffsetsDeleted(vec![false, true])));
    assert_eq!(coordinator.committed().len(), 1);
    assert_eq!(coordinator.call(KafkaRequest::Delete { group: group() }), Err(KafkaRefusal::NotEmpty));
    coordinator.call(leave("a-1", None)).unwrap();
    assert_eq!(coordinator.call(KafkaRequest::Delete { group: group() }), Ok(KafkaAnswer::Done));
    assert_eq!(coordinator.call(delete()), Err(KafkaRefusal::UnknownGroup));
}

#[test]
fn only_kafka_clients_see_a_negative_offset() {
    for negative in [-1, -2, i64::MIN].map(i64::cast_unsigned) {
        let mut coordinator = Coordinator::with_offset();
        assert!(coordinator.commit(outside(), 0, offset(negative, "note")).is_ok());
        coordinator.move_elsewhere();
        assert_eq!(coordinator.committed(), [(0, offset(negative, "note"))]);
        let state = &mut coordinator.state;
        assert_eq!(state.describe(&group()).unwrap().committed, []);
        assert_eq!((state.committed_offsets().count(), state.list()[0].committed_partition_count), (0, 0));
        assert!(state.commit(&group(), Committer::Outside, &[(at(0), Some(negative))], 0).is_err());
    }
}
