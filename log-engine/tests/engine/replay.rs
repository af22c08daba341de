//! Every possible crash of a recorded workload: the disk after each operation, followed by several kinds of power cuts.

use std::time::Duration;

use quorate_faulty_vfs::{Fault, Filter, Journal, OperationKind};
use quorate_log_engine::LogStart;

use crate::support::{Fixture, Model, PowerCut, Visited, batch, command, segment_path};

#[derive(Clone, Copy, Debug)]
enum Step {
    Vote,
    /// A batch, a rejected batch, a command and a batch in a single append, this many times without a pause.
    Append(usize),
    /// Truncates to this many entries.
    Truncate(usize),
    /// Settles this many entries: they are never truncated.
    Settle(usize),
    /// Trims the entries before this log index.
    Trim(usize),
    Mark,
    /// The process ends and another one opens the log.
    Reopen,
    /// The log is closed and opened again in the same process.
    OpenAgain,
}

use Step::{Append, Mark, OpenAgain, Reopen, Settle, Trim, Truncate, Vote};

/// Rolls segments. Truncates within the cached entries, into older segments and to the beginning of a segment. Trims
/// within a segment, to the end, and to where a truncation follows.
const WORKLOAD: &[Step] = &[
    Vote,
    Append(1),
    Append(3),
    Truncate(13),
    Vote,
    Append(2),
    Settle(10),
    Mark,
    Truncate(10),
    Append(3),
    Trim(7),
    Append(1),
    Reopen,
    Append(1),
    Settle(20),
    Trim(20),
    Truncate(20),
    Append(1),
    Vote,
    Truncate(21),
    Append(4),
    Settle(37),
    Reopen,
    Trim(37),
    Append(2),
    Mark,
    Settle(45),
    Trim(45),
    Reopen,
    Append(2),
];

struct Recorded {
    fixture: Fixture,
    model: Model,
    settled: usize,
    /// For each step: the operations requested and the number of settled entries by then.
    asked: Vec<(Model, usize)>,
}

fn four_frames(model: &Model, term: u64) -> Vec<quorate_log_engine::Frame> {
    let index = model.frames().len() as u64;
    let offset = model.end_offset();
    vec![
        batch(term, index, offset, 2, true),
        batch(term, index + 1, offset + 2, 1, false),
        command(term, index + 2, offset + 2, "odd size"),
        batch(term, index + 3, offset + 2, 1, true),
    ]
}

impl Recorded {
    fn asks(&mut self) {
        self.asked.push((self.model.clone(), self.settled));
    }

    fn step(&mut self, step: Step, term: u64) {
        match step {
            Vote => {
                let vote = self.model.vote();
                self.asks();
                self.fixture.vote(vote, 1).unwrap();
            }
            Append(times) => {
                let batches: Vec<_> = (0..times)
                    .map(|_| {
                        let frames = four_frames(&self.model, term);
                        self.model.append(&frames);
                        frames
                    })
                    .collect();
                self.asks();
                let done: Vec<_> = batches.into_iter().map(|frames| self.fixture.append_later(frames)).collect();
                done.iter().for_each(|done| crate::support::wait(done).unwrap());
            }
            Truncate(length) => {
                self.model.truncate(length);
                self.asks();
                self.fixture.truncate(length as u64).unwrap();
                self.fixture.barrier();
            }
            Trim(index) => {
                self.model.trim(index);
                self.asks();
                self.fixture.trim(index as u64, self.model.offset_before(index)).unwrap();
                self.fixture.barrier();
            }
            Settle(length) => {
                self.asks();
                self.settled = length;
            }
            Mark => {
                self.asks();
                self.fixture.log().mark_if_idle();
                self.fixture.barrier();
            }
            Reopen | OpenAgain => {
                self.asks();
                self.fixture.options.settled_through = (self.settled as u64).checked_sub(1);
                if matches!(step, OpenAgain) {
                    self.fixture.open_again().unwrap();
                } else {
                    self.fixture.close();
                    self.fixture.open().unwrap();
                }
                self.model.check_opened(&self.fixture, "reopened");
            }
        }
        self.model.acknowledge();
    }
}

/// Takes the steps on a recorded disk.
fn record(fixture: Fixture, workload: &[Step]) -> (Recorded, Journal) {
    let mut run = Recorded { fixture, model: Model::default(), settled: 0, asked: Vec::new() };
    run.fixture.disk.record();
    run.asks();
    run.fixture.open().unwrap();
    run.fixture.options.must_exist = true;
    run.fixture.disk.note(0);
    for (at, step) in workload.iter().enumerate() {
        run.step(*step, at as u64 + 1);
        run.fixture.disk.note(at as u64 + 1);
    }
    run.asks();
    run.fixture.close();
    let journal = run.fixture.disk.stop_recording();
    (run, journal)
}

/// Crashes after each operation, with these power cuts, and checks what is found.
fn crash_everywhere(run: &Recorded, journal: &Journal, cuts: impl Fn(usize) -> Vec<Option<PowerCut>>) {
    for (length, disk) in journal.prefixes() {
        let done = journal.notes(length).last();
        let (model, settled) = &run.asked[done.map_or(0, |done| done as usize + 1)];
        for cut in cuts(length) {
            let mut fixture = Fixture {
                disk: disk.fork(),
                options: run.fixture.options.clone(),
                engine: run.fixture.engine.clone(),
                journaled: run.fixture.journaled,
                writer_threads: run.fixture.writer_threads,
                settle_interval: run.fixture.settle_interval,
                vfs: None,
                opened: None,
                visited: Visited::default(),
            };
            fixture.options.must_exist = done.is_some();
            fixture.options.settled_through = (*settled as u64).checked_sub(1);
            cut.iter().for_each(|cut| fixture.disk.power_cut(*cut));
            let mut model = model.clone();
            let context = format!("{cut:?} after {length} operations, {done:?} done");
            fixture.open().unwrap_or_else(|error| panic!("{context}: {error}"));
            model.check_opened(&fixture, &context);
            // The entries of the reopened log must be on stable storage, even if the earlier process had not synced
            // them. And the log must take new entries after them.
            fixture.options.must_exist = true;
            fixture.power_cut_and_open(PowerCut::LoseAll).unwrap_or_else(|error| panic!("{context}, twice: {error}"));
            model.check_opened(&fixture, &format!("{context}, then once more"));
            let next = four_frames(&model, 1_000);
            model.append(&next);
            fixture.append(next).unwrap();
            model.acknowledge();
            fixture.power_cut_and_open(PowerCut::LoseAll).unwrap_or_else(|error| panic!("{context}, thrice: {error}"));
            model.check_opened(&fixture, &format!("{context}, with one more append"));
        }
    }
}

/// No power cut, two simple ones, and this many random ones.
fn all_cuts(random: u64) -> impl Fn(usize) -> Vec<Option<PowerCut>> {
    move |length| {
        let seeds = (0..random).map(|seed| PowerCut::Any(seed + 5 * length as u64));
        [None, Some(PowerCut::LoseAll), Some(PowerCut::TearLast)].into_iter().chain(seeds.map(Some)).collect()
    }
}

#[test]
fn a_crash_after_any_operation_loses_nothing_acknowledged() {
    let (run, journal) = record(Fixture::closed(700), WORKLOAD);
    let count = |kind| journal.operations().iter().filter(|operation| operation.kind() == Some(kind)).count();
    assert!(journal.len() > 300, "{} operations", journal.len());
    assert!(
        count(OperationKind::Remove) > 10 && count(OperationKind::Rename) > 10,
        "checkpoints are made, segments go"
    );
    crash_everywhere(&run, &journal, all_cuts(5));
}

#[test]
fn a_crash_after_any_operation_loses_nothing_acknowledged_with_a_journal() {
    let (run, journal) = record(Fixture { journaled: true, ..Fixture::closed(700) }, WORKLOAD);
    crash_everywhere(&run, &journal, all_cuts(2));
}

/// Steps that each make a round of the journal. Its regions have room for three.
fn rounds(count: usize) -> impl Iterator<Item = Step> {
    [Append(1), Vote].into_iter().cycle().take(count)
}

#[test]
fn a_crash_loses_nothing_while_the_regions_of_the_journal_are_written_again() {
    let workload: Vec<_> = rounds(12).chain([Reopen]).chain(rounds(4)).chain([Truncate(24)]).chain(rounds(8)).collect();
    let (run, journal) = record(Fixture { journaled: true, ..Fixture::closed(1 << 20) }, &workload);
    crash_everywhere(&run, &journal, all_cuts(5));
}

#[test]
fn a_crash_loses_nothing_while_old_rounds_of_the_journal_are_given_up() {
    let workload: Vec<_> = rounds(9).chain([Reopen]).chain(rounds(3)).chain([Truncate(16)]).chain(rounds(6)).collect();
    let settle_interval = Duration::ZERO;
    let fixture = Fixture { journaled: true, settle_interval, ..Fixture::closed(1 << 20) };
    let (run, journal) = record(fixture, &workload);
    crash_everywhere(&run, &journal, all_cuts(3));
}

#[test]
fn a_crash_loses_nothing_of_a_log_that_goes_from_one_writer_thread_to_another() {
    let turn = |count| rounds(count).chain([OpenAgain]);
    let workload: Vec<_> = turn(2).chain(turn(5)).chain(turn(1)).chain([Truncate(9)]).chain(turn(7)).collect();
    let fixture = Fixture { journaled: true, writer_threads: 2, ..Fixture::closed(1 << 20) };
    let (run, journal) = record(fixture, &workload);
    crash_everywhere(&run, &journal, all_cuts(2));
}

#[test]
fn each_kind_of_sync_is_needed_with_a_journal() {
    let workload: Vec<_> = rounds(16).collect();
    let (run, journal) = record(Fixture { journaled: true, ..Fixture::closed(1 << 20) }, &workload);
    let file = |suffix| Filter::on(OperationKind::SyncFile).suffix(suffix);
    let names = |suffix| Filter::on(OperationKind::SyncDirectory).suffix(suffix);
    // The first sync of a segment belongs to its header. The later ones are made in the background.
    let background = file(".log").occurrences(1..u64::MAX);
    let kinds = [background, file("current.new"), names("journal"), names("log")];
    // The file's head and the first rounds.
    let single = (0..4).map(|number| file(".journal").nth(number));
    for barrier in kinds.into_iter().chain(single) {
        let mut without = journal.clone();
        assert!(without.ignore_syncs(barrier.clone()) > 0, "{barrier:?}");
        let crash = || crash_everywhere(&run, &without, |_| vec![Some(PowerCut::LoseAll)]);
        let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(crash));
        assert!(outcome.is_err(), "nothing is lost without {barrier:?}");
    }
}

/// A log of several segments whose first entries were trimmed and exist only in a checkpoint. All work on it is done.
fn trimmed() -> (Fixture, Model) {
    let fixture = Fixture::new(700);
    let mut model = Model::default();
    for term in 1..8 {
        let frames = four_frames(&model, term);
        model.append(&frames);
        fixture.append(frames).unwrap();
    }
    model.acknowledge();
    fixture.barrier();
    model.trim(22);
    fixture.trim(22, model.offset_before(22)).unwrap();
    fixture.barrier();
    model.acknowledge();
    (fixture, model)
}

#[test]
fn a_checkpoint_is_on_stable_storage_before_what_it_stands_for_goes() {
    for cut in (0..50).map(PowerCut::Any).chain([PowerCut::LoseAll, PowerCut::KeepAll]) {
        let (mut fixture, mut model) = trimmed();
        fixture.options.settled_through = Some(21);
        fixture.power_cut_and_open(cut).unwrap_or_else(|error| panic!("{cut:?}: {error}"));
        model.check_opened(&fixture, &format!("{cut:?}"));
        assert!(fixture.visited.restored.is_some());
    }
}

#[test]
fn names_that_a_dead_process_left_unsynced_are_made_durable_by_the_open() {
    let mut fixture = Fixture::new(700);
    let mut model = Model::default();
    fixture.disk.ignore_syncs(Filter::on(OperationKind::SyncDirectory));
    for term in 1..6 {
        let frames = four_frames(&model, term);
        model.append(&frames);
        fixture.append(frames).unwrap();
    }
    fixture.close();
    fixture.disk.heal_all();
    model.acknowledge();
    fixture.options.settled_through = Some(19);
    fixture.open().unwrap();
    fixture.power_cut_and_open(PowerCut::LoseAll).unwrap();
    model.check_opened(&fixture, "after the power cut");
}

#[test]
fn what_was_removed_stays_removed() {
    let (fixture, _) = trimmed();
    let paths = fixture.disk.paths();
    fixture.disk.power_cut(PowerCut::LoseAll);
    assert_eq!(fixture.disk.paths(), paths, "removed segments come back after a power cut");
    // If a crash interrupts the removal of files, the next open removes them for good.
    let (mut fixture, _) = trimmed();
    let stray = crate::support::segment_path(900).with_extension("checkpoint.new");
    fixture.close();
    drop(fixture.disk.vfs().create(&stray).unwrap());
    fixture.open().unwrap();
    fixture.disk.power_cut(PowerCut::LoseAll);
    assert!(!fixture.disk.paths().contains(&stray), "what the open removes is gone for good");
}

#[test]
fn a_truncation_does_not_follow_what_a_cut_off_removal_has_left() {
    // Truncate to nothing twice, with an entry after each. The third segment's checkpoint then replaces all earlier
    // entries.
    let mut fixture = Fixture::new(1 << 20);
    for term in 1..3 {
        fixture.append_batches(term, 1);
        fixture.log().truncate_after(None).unwrap();
        fixture.barrier();
        fixture.checkpoint(0);
        fixture.barrier();
        // Of the second segment, only the checkpoint will be removed.
        fixture.disk.inject(Filter::on(OperationKind::Remove).suffix("1.log"), Fault::Broken);
    }
    fixture.append_batches(3, 1);
    fixture.close();
    fixture.disk.heal_all();
    let left: Vec<_> = fixture.segments();
    assert_eq!(left, [segment_path(1), segment_path(2)]);
    assert!(!fixture.disk.paths().contains(&segment_path(1).with_extension("checkpoint")));
    // The power fails before the maintenance thread has done the work of this open.
    let neighbour = fixture.busy_neighbour();
    fixture.open().unwrap();
    fixture.truncate(0).unwrap();
    fixture.vote(4, 1).unwrap();
    fixture.power_cut_and_open(PowerCut::LoseAll).unwrap();
    assert_eq!((fixture.log().next_index(), fixture.log().vote().unwrap().term), (0, 4));
    neighbour.disk.open_gates();
}

#[test]
fn the_next_segment_is_made_ahead_of_its_time_with_its_zeros_and_its_name() {
    let fixture = Fixture::new(4_000);
    let mut model = Model::default();
    while fixture.segments().len() < 2 {
        let frames = four_frames(&model, 1);
        model.append(&frames);
        fixture.append(frames).unwrap();
        fixture.barrier();
    }
    assert_eq!(fixture.log().start(), LogStart::default());
    let next = fixture.segments().remove(1);
    assert!(fixture.disk.bytes(&next).iter().all(|byte| *byte == 0), "the log has not rolled yet");
    fixture.disk.power_cut(PowerCut::LoseAll);
    assert_eq!(fixture.disk.bytes(&next).len(), 4_000);
}
