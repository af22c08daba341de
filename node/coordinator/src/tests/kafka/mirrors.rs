//! Tests the offsets and the progress that copiers store.

use quorate_cluster_config::TopicId;
use quorate_protocol::{
    CommittedOffset, Committer,
    mirror::{CopyOutcome, MirrorProgress, OffsetCopy},
};

use super::{
    committing::{offset, outside},
    *,
};
use crate::KafkaOffset;

/// The ways in which a coordinator gets the state of another one.
const RELOADS: [fn(&mut Coordinator); 3] = [|_| {}, Coordinator::move_elsewhere, Coordinator::load_snapshot];

impl Coordinator {
    fn of_mirror() -> Self {
        let mut coordinator = Self::new();
        coordinator.topics.are_mirrors = true;
        coordinator
    }

    fn load_snapshot(&mut self) {
        let rows = self.state.snapshot(&self.topics);
        self.written = rows.iter().map(|row| quorate_protocol::encode(row).unwrap()).collect();
        self.move_elsewhere();
    }

    fn current(&self) -> Option<CommittedOffset> {
        self.state.committed(&group(), Some(&[at(0)])).first().map(|(_, committed)| *committed)
    }

    fn copy_expecting(&mut self, expected: Option<CommittedOffset>, offset: u64) -> CopyOutcome {
        let copy = OffsetCopy { partition: at(0), expected, offset, metadata: format!("at {offset}") };
        self.state.copy_offsets(&group(), vec![copy], &self.topics, 0).unwrap()[0].outcome
    }

    fn copy(&mut self, offset: u64) -> CopyOutcome {
        let outcome = self.copy_expecting(self.current(), offset);
        self.save();
        outcome
    }
}

#[test]
fn a_copied_offset_has_its_metadata_and_no_leader_epoch_and_stays_replaceable() {
    for reload in RELOADS {
        let mut coordinator = Coordinator::of_mirror();
        for at in [5, 9, 2] {
            assert_eq!(coordinator.copy(at), CopyOutcome::Copied);
            reload(&mut coordinator);
            let expected = KafkaOffset { offset: at, leader_epoch: -1, metadata: format!("at {at}") };
            assert_eq!(coordinator.committed(), [(0, expected)]);
        }
    }
}

#[test]
fn a_copy_never_replaces_a_local_commit() {
    // The second commit has the offset and the time of the copy.
    for (reload, local) in RELOADS.into_iter().flat_map(|reload| [(reload, 3), (reload, 5)]) {
        let mut coordinator = Coordinator::of_mirror();
        coordinator.copy_expecting(None, 5);
        coordinator.commit(outside(), 0, offset(local, "")).unwrap();
        reload(&mut coordinator);
        assert_eq!((coordinator.copy(9), coordinator.committed()), (CopyOutcome::Local, vec![(0, offset(local, ""))]));
        // The removal and the next copy are written together.
        coordinator.state.commit(&group(), Committer::Outside, &[(at(0), None)], 0).unwrap();
        assert_eq!(coordinator.copy(9), CopyOutcome::Copied);
        reload(&mut coordinator);
        assert_eq!(coordinator.current().unwrap().offset, 9);
    }
}

#[test]
fn a_commit_that_repeats_a_copied_offset_is_local() {
    let commits: [fn(&mut Coordinator); 2] = [
        |coordinator| {
            let same = coordinator.committed().remove(0).1;
            coordinator.commit(outside(), 0, same).unwrap();
        },
        |coordinator| _ = coordinator.state.commit(&group(), Committer::Outside, &[(at(0), Some(5))], 7).unwrap(),
    ];
    for (reload, commit) in RELOADS.into_iter().flat_map(|reload| commits.map(|commit| (reload, commit))) {
        let mut coordinator = Coordinator::of_mirror();
        coordinator.copy(5);
        commit(&mut coordinator);
        coordinator.save();
        reload(&mut coordinator);
        assert_eq!(coordinator.copy(9), CopyOutcome::Local);
    }
}

#[test]
fn a_copy_has_no_effect_if_it_is_outdated_or_the_group_has_members_or_the_topic_is_promoted() {
    let mut coordinator = Coordinator::of_mirror();
    coordinator.copy(5);
    let outdated = coordinator.current();
    coordinator.copy(6);
    coordinator.copy(5);
    for expected in [None, outdated] {
        assert_eq!(coordinator.copy_expecting(expected, 1), CopyOutcome::Outdated);
    }
    coordinator.form(&["a"]);
    assert_eq!(coordinator.copy(1), CopyOutcome::Local);
    coordinator.topics.are_mirrors = false;
    assert_eq!((coordinator.copy(1), coordinator.current().unwrap().offset), (CopyOutcome::NotMirrored, 5));
}

#[test]
fn the_progress_is_kept_until_its_topic_is_deleted() {
    for reload in RELOADS {
        let mut coordinator = Coordinator::of_mirror();
        let report = |end_offset| MirrorProgress { end_offset, advanced_at_ms: Some(1), ..MirrorProgress::default() };
        for index in [0, 2] {
            coordinator.state.report_mirror(at(index), report(index.into()), 1);
            coordinator.save();
        }
        reload(&mut coordinator);
        assert_eq!(coordinator.state.mirror_progress(TopicId(1), 3), [report(0), MirrorProgress::default(), report(2)]);
        coordinator.topics = Known::default();
        coordinator.load_snapshot();
        assert_eq!(coordinator.state.mirror_progress(TopicId(1), 1), [MirrorProgress::default()]);
    }
}

#[test]
fn a_copied_offset_stays_one_wherever_a_rewrite_of_all_rows_is_interrupted() {
    for written in 0..4 {
        let mut coordinator = Coordinator::of_mirror();
        coordinator.copy(5);
        let rows = coordinator.state.snapshot(&coordinator.topics);
        rows.into_iter().take(written).for_each(|row| coordinator.state.load(row));
        assert_eq!(coordinator.copy(9), CopyOutcome::Copied);
    }
}
