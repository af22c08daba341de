//! Startup after a crash: journal replay, and the errors that prevent a node from starting.

use std::{io, path::Path, sync::Arc, thread, time::Duration};

use quorate_faulty_vfs::{Fault, Filter, OperationKind};
use quorate_log_engine::{
    FRAME_HEADER_SIZE, LogEngine, SEGMENT_HEADER_SIZE, Shortage, journal_is_needed, recover_journal,
};

use super::{Node, directory, files, first_segment};
use crate::support::{Disk, JOURNAL, PowerCut, journal_options, journaled_engine, wait};

/// The disk of a node that has crashed. Each log has one entry, and only the journal holds it.
pub(super) fn crashed(logs: usize) -> Disk {
    let node = Node::new(logs);
    // Two rounds, which fit into a region. So no segment is synced.
    node.disk.close_syncs();
    let first = node.append(0, "entry");
    node.disk.wait_for_sync();
    let others: Vec<_> = (1..logs).map(|number| node.append(number, "entry")).collect();
    node.disk.open_gates();
    others.iter().chain([&first]).for_each(|done| wait(done).unwrap());
    node.crash()
}

pub(super) fn start(disk: &Disk) -> io::Result<Arc<LogEngine>> {
    journaled_engine(1, journal_options(disk.vfs(), true))
}

/// Why no engine starts on this disk. Nothing there may change.
fn refused(disk: &Disk) -> io::Error {
    let before = disk.contents();
    let error = start(disk).err().unwrap();
    assert_eq!(disk.contents(), before);
    error
}

#[test]
fn a_start_leaves_the_files_of_others_alone() {
    let disk = crashed(2);
    let journal = files(&disk)[0].with_file_name("copy.journal");
    let strays = [journal.with_file_name("._00000000000000000001-0.journal"), journal, directory(0).join("notes.new")];
    let contents = disk.contents().into_iter().chain(strays.iter().map(|path| (path.clone(), b"mine".to_vec())));
    let disk = Disk::of(&contents.collect::<Vec<_>>());
    assert_eq!(Node::start(&disk, 2).lengths(), [1, 1]);
    assert!(strays.iter().all(|path| disk.paths().contains(path)), "{:?}", disk.paths());
}

#[test]
fn a_start_on_a_full_disk_fails_and_a_later_one_finds_everything() {
    let disk = crashed(3);
    disk.set_capacity(Some(disk.bytes_used()));
    let error = start(&disk).err().unwrap();
    assert_eq!(Shortage::of(&error), Some(Shortage::DiskSpace), "{error}");
    let text = error.to_string();
    assert!(text.contains("/replicas/") && text.contains("free disk space, then restart the node"), "{text}");
    disk.set_capacity(None);
    disk.power_cut(PowerCut::LoseAll);
    assert_eq!(Node::start(&disk, 3).lengths(), [1; 3]);
}

#[test]
fn many_logs_are_replayed_by_several_threads() {
    let disk = crashed(60);
    disk.inject(Filter::on(OperationKind::Write).suffix(first_segment(40)), Fault::Full);
    let error = start(&disk).unwrap_err();
    assert_eq!(Shortage::of(&error), Some(Shortage::DiskSpace), "{error}");
    disk.heal_all();
    let recovery = recover_journal(&journal_options(disk.vfs(), true)).unwrap();
    assert_eq!((recovery.logs, recovery.bytes), (60, 60 * 96));
    disk.power_cut(PowerCut::LoseAll);
    assert_eq!(Node::start(&disk, 60).lengths(), [1; 60]);
}

#[test]
fn a_page_that_cannot_be_read_behind_the_newest_round_is_not_missed() {
    let node = Node::new(1);
    (0..2).for_each(|_| wait(&node.append(0, "in the journal")).unwrap());
    // The disk refuses the third round, and later the page where it would be.
    node.disk.inject(Filter::on(OperationKind::Write).suffix(".journal"), Fault::Broken);
    wait(&node.append(0, "in the segment")).unwrap();
    let disk = node.crash();
    disk.heal_all();
    // Before it, a start reads the head of the file, and the head and the bytes of two rounds. It tries each read five
    // times.
    let unreadable = disk.inject(Filter::on(OperationKind::Read).suffix(".journal").occurrences(5..10), Fault::Broken);
    assert_eq!(Node::start(&disk, 1).lengths(), [3]);
    assert_eq!(disk.struck(unreadable), 5);
}

#[test]
fn a_journal_that_cannot_be_read_for_a_while_is_read_again_at_once_or_by_a_later_start() {
    let disk = crashed(2);
    let reads = || Filter::on(OperationKind::Read).suffix(".journal");
    let trial = disk.fork();
    let counted = trial.inject(reads(), Fault::Slow { min: Duration::ZERO, max: Duration::ZERO });
    assert_eq!(Node::start(&trial, 2).lengths(), [1, 1]);
    let check = |number: u64| {
        let once = disk.fork();
        once.inject(reads().nth(number), Fault::Broken);
        assert_eq!(Node::start(&once, 2).lengths(), [1, 1], "read {number} failed once");
        let longer = disk.fork();
        longer.inject(reads().occurrences(number..u64::MAX), Fault::Broken);
        let error = start(&longer).err().unwrap().to_string();
        assert!(error.contains("the disk is broken; restart the node"), "{error}");
        longer.heal_all();
        assert_eq!(Node::start(&longer, 2).lengths(), [1, 1], "reads failed from {number} on");
    };
    // Each waits most of the time.
    thread::scope(|scope| (0..trial.struck(counted)).for_each(|number| drop(scope.spawn(move || check(number)))));
}

/// Gives the first frame in the journal another disk format, with valid checksums.
fn change_format_of_frame(disk: &Disk) {
    let segment = disk.bytes(&directory(0).join(format!("{:020}.log", 0)));
    let salt = u32::from_le_bytes(segment[SEGMENT_HEADER_SIZE - 4..][..4].try_into().unwrap());
    disk.damage(&files(disk)[0], |bytes| {
        let round = &mut bytes[4_096..];
        let number = |at: usize, round: &[u8]| u32::from_le_bytes(round[at..][..4].try_into().unwrap()) as usize;
        let size = number(32, round);
        let path = number(48 + 16, round);
        let frame = 48 + 24 + path;
        round[frame + 2] = 9;
        let checksum = crc32c::crc32c_append(salt, &round[frame..][..FRAME_HEADER_SIZE - 4]);
        round[frame + FRAME_HEADER_SIZE - 4..][..4].copy_from_slice(&checksum.to_le_bytes());
        let checksum = crc32c::crc32c(&round[48..][..size]);
        round[36..40].copy_from_slice(&checksum.to_le_bytes());
        let checksum = crc32c::crc32c(&round[..44]);
        round[44..48].copy_from_slice(&checksum.to_le_bytes());
    });
}

#[test]
fn the_journal_of_a_later_build_is_left_to_that_build() {
    let disk = crashed(2);
    let later: [fn(&Disk); 2] = [change_format_of_frame, |disk| {
        disk.damage(&directory(1).join(format!("{:020}.log", 0)), |bytes| bytes[4..128].fill(9));
    }];
    for change in later {
        let disk = disk.fork();
        change(&disk);
        let error = start(&disk).err().unwrap();
        assert!(error.to_string().contains("disk format 9 is not supported"), "{error}");
        // The journal is still in force, and no log is marked.
        assert!(journal_is_needed(&*disk.vfs(), Path::new(JOURNAL)) && files(&disk).len() == 1);
        assert!(!disk.paths().iter().any(|path| path.ends_with("incomplete")));
    }
}

#[test]
fn a_damaged_or_missing_journal_is_refused_and_nothing_is_changed() {
    let node = Node::new(2);
    (0..3).for_each(|_| wait(&node.append(0, "entry")).unwrap());
    let disk = node.crash();
    let journal = &files(&disk)[0];
    let current = Path::new(JOURNAL).join("current");
    let check = |damage: &dyn Fn(&Disk)| {
        let disk = disk.fork();
        damage(&disk);
        let error = refused(&disk).to_string();
        assert!(error.contains("replace the node"), "{error}");
    };
    check(&|disk| disk.lose(journal));
    check(&|disk| disk.lose(&current));
    check(&|disk| disk.damage(&current, |bytes| bytes[9] ^= 1));
    check(&|disk| disk.damage(journal, |bytes| bytes[9] ^= 1));
    check(&|disk| disk.damage(journal, |bytes| bytes.truncate(100)));
    // The first two rounds had been synced before the third was written. Damage to that one looks like a crash.
    check(&|disk| disk.damage(journal, |bytes| bytes[4_096 + 100] ^= 1));
    check(&|disk| disk.damage(journal, |bytes| bytes[2 * 4_096 + 20] ^= 1));
    // The head of the second round, as often as it is tried.
    let unreadable = disk.fork();
    unreadable.inject(Filter::on(OperationKind::Read).suffix(".journal").occurrences(3..8), Fault::Broken);
    let error = refused(&unreadable).to_string();
    assert!(error.contains("the disk is broken; restart the node"), "{error}");
    assert_eq!(Node::start(&disk, 2).lengths(), [3, 0]);
}
