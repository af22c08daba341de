//! The journal: which writes share its syncs, and its behavior when syncs fail, files are damaged or it is disabled.
//! The model test and the crash replay also run with a journal.

mod changes;
mod concurrency;
mod erasure;
mod failures;
mod regions;
mod reopening;
mod start;
mod unmounted;
mod unreplayed;

use std::{
    path::{Path, PathBuf},
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};

use quorate_log_engine::{EngineOptions, JournalOptions, Log, LogEngine, LogFailure, OpenError, Vfs};

use crate::support::{
    Disk, Fixture, JOURNAL, PowerCut, Visited, command, journal_options, journaled_engine, segment_path, wait,
};

/// Several logs of one node.
struct Node {
    disk: Disk,
    vfs: Arc<dyn Vfs>,
    engine: Arc<LogEngine>,
    logs: Vec<Log>,
    writer_threads: usize,
}

/// The directory of a log.
fn directory(number: usize) -> PathBuf {
    Path::new("/replicas").join(number.to_string())
}

/// The end of the path of a log's first segment.
fn first_segment(number: usize) -> String {
    format!("/{number}/{:020}.log", 0)
}

impl Node {
    /// A node with new logs.
    fn new(logs: usize) -> Self {
        Self::with_threads(logs, 1)
    }

    fn with_threads(logs: usize, writer_threads: usize) -> Self {
        Self::with_journal(logs, writer_threads, |journal| journal)
    }

    /// A node with new logs and another journal.
    fn with_journal(logs: usize, writer_threads: usize, change: impl FnOnce(JournalOptions) -> JournalOptions) -> Self {
        let disk = Disk::default();
        let journal = change(journal_options(disk.vfs(), false));
        let mut node = Self::of(disk, writer_threads, journal);
        node.logs = (0..logs).map(|number| node.open(number, true).unwrap()).collect();
        node
    }

    /// A new process on a used disk, without an open log.
    fn begin(disk: &Disk, writer_threads: usize) -> Self {
        Self::of(disk.clone(), writer_threads, journal_options(disk.vfs(), true))
    }

    fn of(disk: Disk, writer_threads: usize, journal: JournalOptions) -> Self {
        let vfs = journal.vfs.clone();
        Self { disk, vfs, engine: journaled_engine(writer_threads, journal).unwrap(), logs: Vec::new(), writer_threads }
    }

    /// A new process that opens this many logs.
    fn start(disk: &Disk, logs: usize) -> Self {
        let mut node = Self::begin(disk, 1);
        node.logs = (0..logs).map(|number| node.open(number, false).unwrap()).collect();
        node
    }

    fn open(&self, number: usize, is_new: bool) -> Result<Log, OpenError> {
        let mut options = Fixture::closed(1 << 20).options;
        options.must_exist = !is_new;
        let opened = Log::open(&self.engine, self.vfs.clone(), &directory(number), &options, &mut Visited::default());
        opened.map(|opened| opened.log)
    }

    fn append(&self, number: usize, text: &str) -> mpsc::Receiver<Result<(), LogFailure>> {
        let (done, receiver) = mpsc::channel();
        let log = &self.logs[number];
        log.append(vec![command(1, log.next_index(), 0, text)], Box::new(move |result| drop(done.send(result))));
        receiver
    }

    fn syncs(&self) -> u64 {
        self.engine.stats().writers.syncs
    }

    /// The power fails. Nothing that was not synced is left.
    fn crash(self) -> Disk {
        self.disk.power_cut(PowerCut::LoseAll);
        self.disk
    }

    /// The power fails, and the node starts again.
    fn restart(self) -> Self {
        let logs = self.logs.len();
        let writer_threads = self.writer_threads;
        let mut node = Self::begin(&self.crash(), writer_threads);
        node.logs = (0..logs).map(|number| node.open(number, false).unwrap()).collect();
        node
    }

    fn lengths(&self) -> Vec<u64> {
        self.logs.iter().map(Log::next_index).collect()
    }

    /// Returns true if a journal file holds this text.
    fn journal_holds(&self, text: &str) -> bool {
        let holds = |path: &PathBuf| self.disk.bytes(path).windows(text.len()).any(|bytes| bytes == text.as_bytes());
        files(&self.disk).iter().any(holds)
    }
}

/// Waits until something has happened in the background.
pub(crate) fn until(what: &str, has_happened: impl Fn() -> bool) {
    let begun = Instant::now();
    while !has_happened() {
        assert!(begun.elapsed() < Duration::from_secs(60), "{what}: not within a minute");
        std::thread::yield_now();
    }
}

/// The journal files.
fn files(disk: &Disk) -> Vec<PathBuf> {
    disk.paths().into_iter().filter(|path| path.extension().is_some_and(|name| name == "journal")).collect()
}

#[test]
fn one_sync_serves_all_logs_that_wrote_during_the_one_before() {
    let node = Node::new(20);
    node.disk.close_syncs();
    let first = node.append(0, "first");
    node.disk.wait_for_sync();
    let before = node.syncs();
    let queued: Vec<_> = (0..20).map(|number| node.append(number, "queued")).collect();
    assert!(queued.iter().chain([&first]).all(|done| done.try_recv().is_err()), "nothing is acknowledged unsynced");
    node.disk.open_gates();
    queued.iter().chain([&first]).for_each(|done| wait(done).unwrap());
    assert_eq!(node.syncs() - before, 1);
    assert!(node.logs.iter().skip(1).all(|log| log.durable_through() == Some(0)));
    let node = node.restart();
    assert_eq!(node.lengths()[..3], [2, 1, 1]);
}

#[test]
fn a_large_write_is_not_written_twice() {
    let node = Node::new(2);
    let holds = |text: &[u8]| node.disk.bytes(&files(&node.disk)[0]).windows(text.len()).any(|bytes| bytes == text);
    let done = [node.append(0, &"large".repeat(20_000)), node.append(1, "small")];
    done.iter().for_each(|done| wait(done).unwrap());
    assert!(holds(b"small") && !holds(b"large"));
    assert_eq!(node.restart().lengths(), [1, 1]);
}

#[test]
fn a_log_that_is_opened_again_needs_no_start() {
    let mut node = Node::new(1);
    for length in 1..8 {
        wait(&node.append(0, "entry")).unwrap();
        node.logs.clear();
        node.logs.push(node.open(0, false).unwrap());
        assert_eq!(node.lengths(), [length]);
    }
    assert_eq!(node.restart().lengths(), [7]);
}

#[test]
fn what_goes_through_the_journal_is_followed_by_no_zeros() {
    let node = Node::new(1);
    let size = || node.disk.bytes(&directory(0).join(format!("{:020}.log", 0))).len();
    wait(&node.append(0, "small")).unwrap();
    assert!(size() < 1_000, "{} bytes for a quiet log", size());
    wait(&node.append(0, &"large".repeat(20_000))).unwrap();
    assert!(size() < 101_000, "{} bytes: a large write would reach the disk twice", size());
    wait(&node.append(0, &"medium".repeat(4_000))).unwrap();
    assert!(size() > 500_000, "{} bytes: its sync would commit metadata each time", size());
}

#[test]
fn the_page_cache_is_told_to_drop_what_was_synced_in_the_background() {
    let mut fixture = Fixture::closed(64 << 20);
    let vfs = fixture.disk.vfs();
    let journal = Some(JournalOptions::new(vfs.clone(), JOURNAL.into(), false));
    fixture.engine = LogEngine::start(EngineOptions { journal, ..EngineOptions::default() }).unwrap();
    fixture.open_on(vfs).unwrap();
    for index in 0..130 {
        fixture.append(vec![command(1, index, 0, &"text".repeat(3_000))]).unwrap();
    }
    let given_up = || fixture.disk.bytes_given_up(&segment_path(0));
    assert_eq!(given_up(), 0, "the disk may lack it");
    fixture.engine.close_journal().unwrap();
    assert!((1_500_000..1_610_000).contains(&given_up()), "{} bytes of 1.6 MB", given_up());
}
