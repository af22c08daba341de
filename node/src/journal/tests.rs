#![expect(clippy::unwrap_used, reason = "tests")]

use std::{path::PathBuf, sync::mpsc};

use bytes::Bytes;
use quorate_cluster_config::{GroupId, NodeConfig, ReplicaId};
use quorate_faulty_vfs::{Disk, Fault, Filter, OperationKind, PowerCut};
use quorate_log_engine::{Frame, FrameKind, Log, LogOptions, RecoveredEntry, Recovery, Vfs};
use quorate_raft::{MemoryStore, ReplicaPhase};

use super::*;

/// The disk, key-value store and data directory of a node. Only the path of the directory is used.
struct Fixture {
    disk: Disk,
    store: Arc<MemoryStore>,
    data_dir: DataDir,
    _directory: tempfile::TempDir,
}

/// A simulated process that has opened its metadata log.
struct Process {
    engine: Arc<LogEngine>,
    store: Arc<dyn KvStore>,
    log: Log,
}

struct Nothing;

impl Recovery for Nothing {
    fn restore(&mut self, _: u64, _: Bytes) -> Result<(), String> {
        Ok(())
    }

    fn entry(&mut self, _: RecoveredEntry<'_>) -> Result<(), String> {
        Ok(())
    }
}

const REPLICA: ReplicaId = ReplicaId(3);

type Started = (Arc<LogEngine>, Arc<dyn KvStore>, Arc<dyn Vfs>);

impl Fixture {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let data_dir = DataDir::open(directory.path()).unwrap();
        Self { disk: Disk::default(), store: Arc::default(), data_dir, _directory: directory }
    }

    fn log(&self) -> PathBuf {
        log_directory(&self.data_dir.replicas(), REPLICA)
    }

    fn start(&self, journal: bool) -> Result<Started, NodeError> {
        let vfs = self.disk.vfs();
        let store = self.store.mount();
        let seams = Seams { vfs: vfs.clone(), ..Seams::default() };
        let record = ReplicaRecord {
            replica: REPLICA,
            log: REPLICA,
            group: GroupId::Metadata,
            phase: ReplicaPhase::Created,
            first_members: [].into(),
            segment_bytes: 1 << 20,
        };
        let config = LogConfig { journal, ..NodeConfig::new("/data").log };
        let engine = start_engine(&config, options(&seams, &self.data_dir, &record), &store)?;
        Ok((engine, store, vfs))
    }

    fn open(&self, journal: bool, must_exist: bool) -> Process {
        let (engine, store, vfs) = self.start(journal).unwrap();
        let options = LogOptions {
            replica: REPLICA.0,
            owner: 1,
            segment_bytes: 1 << 20,
            payload_bytes_max: 1 << 20,
            must_exist,
            settled_through: None,
        };
        let log = Log::open(&engine, vfs, &self.log(), &options, &mut Nothing).unwrap().log;
        Process { engine, store, log }
    }

    /// Simulates a power failure while the first entry exists only in the journal.
    fn killed() -> Self {
        let fixture = Self::new();
        let process = fixture.open(true, false);
        process.append();
        fixture.fail();
        fixture
    }

    fn fail(&self) {
        self.disk.power_cut(PowerCut::LoseAll);
        self.store.crash();
    }

    /// Returns true if builds without journal support accept the store.
    fn is_for_all_builds(&self) -> bool {
        !store_format::has_journal(&self.store.mount()).unwrap()
    }
}

impl Process {
    fn append(&self) {
        let frame = Frame {
            kind: FrameKind::Command,
            term: 1,
            index: self.log.next_index(),
            leader_time_ms: 0,
            expected_end_offset: None,
            payload: Bytes::from_static(b"entry"),
            stamp: None,
            next_offset: 0,
        };
        let (done, is_done) = mpsc::channel();
        self.log.append(vec![frame], Box::new(move |result| drop(done.send(result))));
        is_done.recv().unwrap().unwrap();
    }

    fn stop(self) {
        drop(self.log);
        close(&self.engine, &self.store);
    }
}

#[test]
fn a_build_without_journal_support_accepts_the_data_only_after_a_clean_shutdown() {
    let fixture = Fixture::killed();
    assert!(!fixture.is_for_all_builds(), "it would open a log without its end");
    let process = fixture.open(true, true);
    assert_eq!(process.log.next_index(), 1);
    process.stop();
    assert!(fixture.is_for_all_builds());
}

#[test]
fn a_killed_node_replays_its_journal_even_if_the_journal_is_now_disabled() {
    for is_known in [true, false] {
        let fixture = Fixture::killed();
        if !is_known {
            // A damaged flush reverts the store to an earlier state.
            store_format::set_journal(&fixture.store.mount(), false).unwrap();
        }
        let process = fixture.open(false, true);
        assert_eq!(process.log.next_index(), 1);
        assert!(fixture.is_for_all_builds());
        process.append();
        fixture.fail();
        assert_eq!(fixture.open(true, true).log.next_index(), 2, "old bytes do not come back");
    }
}

#[test]
fn a_start_without_the_disk_of_the_logs_changes_nothing() {
    let mut fixture = Fixture::killed();
    let contents = fixture.disk.contents();
    let (logs, others): (Vec<_>, Vec<_>) = contents.into_iter().partition(|(path, _)| path.starts_with(fixture.log()));
    fixture.disk = Disk::of(&others);
    for journal in [true, false] {
        let error = fixture.start(journal).err().unwrap().to_string();
        assert!(error.contains("is its disk mounted?"), "{error}");
    }
    fixture.disk = Disk::of(&[others, logs].concat());
    assert_eq!(fixture.open(true, true).log.next_index(), 1);
}

#[test]
fn builds_without_journals_are_kept_away_while_a_log_lacks_its_last_entries() {
    let fixture = Fixture::killed();
    fixture.disk.inject(Filter::on(OperationKind::Write).suffix("0.log"), Fault::Broken);
    for journal in [true, false] {
        let (engine, store, _) = fixture.start(journal).unwrap();
        close(&engine, &store);
        assert!(!fixture.is_for_all_builds());
    }
    fixture.disk.heal_all();
    let process = fixture.open(false, true);
    assert_eq!(process.log.next_index(), 1);
    process.stop();
    assert!(fixture.is_for_all_builds());
}
