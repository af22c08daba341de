//! Expired records are deleted on time, without relying on a single clock, and at the same position in all logs.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, Ordering::Relaxed},
    },
    time::Duration,
};

use quorate_cluster_config::NodeId;
use quorate_raft::{AgreedTime, Retention, WallClock};

use crate::support::cluster::{PARTITION, Setup, TestCluster, eventually};

const NOW: i64 = 1_800_000_000_000;
const SECOND: i64 = 1_000;
const YEAR: i64 = 365 * 86_400 * SECOND;
const KEPT: Retention = Retention { time: Some(Duration::from_secs(100)), bytes: None };
const INTERVAL: Duration = Duration::from_secs(1);

/// The clock of all nodes, and whether the nodes share a time.
#[derive(Debug)]
struct SetClock {
    now_ms: AtomicI64,
    shared: AtomicBool,
}

impl WallClock for SetClock {
    fn now_ms(&self) -> i64 {
        self.now_ms.load(Relaxed)
    }

    fn agreed(&self) -> Option<AgreedTime> {
        self.shared.load(Relaxed).then(|| AgreedTime { now_ms: self.now_ms(), since_ms: NOW })
    }
}

struct Writer {
    cluster: TestCluster,
    clock: Arc<SetClock>,
    leader: NodeId,
    /// The write time of each record.
    written_ms: Vec<i64>,
}

impl Writer {
    async fn start() -> Self {
        let clock = Arc::new(SetClock { now_ms: AtomicI64::new(NOW), shared: AtomicBool::new(true) });
        let cluster = TestCluster::start_with(Setup { clock: clock.clone(), ..Setup::default() }).await;
        let leader = cluster.leader(PARTITION, &cluster.all()).await;
        let writer = Self { cluster, clock, leader, written_ms: Vec::new() };
        writer.retain().await;
        writer
    }

    /// Writes a record while the leader's clock shows `stamp_ms`.
    async fn write(&mut self, stamp_ms: i64) {
        let now_ms = self.clock.now_ms.swap(stamp_ms, Relaxed);
        let sequence = self.written_ms.len() as i32;
        self.cluster.append(self.leader, 1, sequence, 1, None).await.finish().await.unwrap();
        self.clock.now_ms.store(now_ms, Relaxed);
        self.written_ms.push(now_ms);
    }

    /// Lets time pass, and then runs retention on all nodes.
    async fn pass(&self, by_ms: i64) {
        self.clock.now_ms.fetch_add(by_ms, Relaxed);
        self.retain().await;
    }

    async fn retain(&self) {
        for node in self.cluster.all() {
            self.cluster.partition(node).retain(&KEPT, INTERVAL).await.unwrap();
        }
    }

    fn first_offset(&self) -> u64 {
        self.cluster.partition(self.leader).log_start_offset()
    }

    fn last_index(&self) -> u64 {
        self.cluster.log(PARTITION, self.leader).keys().last().unwrap().0
    }

    fn segments(&self) -> usize {
        let files = self.cluster.files(PARTITION, self.leader);
        files.iter().filter(|path| path.extension().is_some_and(|extension| extension == "log")).count()
    }

    /// Waits until all logs begin at the same entry, at or after `at_least`.
    async fn relieved(&self, at_least: u64) -> u64 {
        eventually("the same first entry on all disks", async || {
            let all = self.cluster.all();
            all.iter().for_each(|node| self.cluster.mark(*node));
            let first: Vec<u64> = all.iter().map(|node| self.cluster.first_on_disk(*node)).collect();
            (first[0] >= at_least && first.iter().all(|other| *other == first[0])).then_some(first[0])
        })
        .await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_segment_spans_at_most_the_time_that_its_topic_allows() {
    let mut writer = Writer::start().await;
    writer.cluster.partition(writer.leader).limit_segments(1 << 20, Some(Duration::from_millis(100)));
    for _ in 0..5 {
        // Retention alone would allow ten seconds.
        writer.pass(SECOND / 10).await;
        writer.write(writer.clock.now_ms()).await;
    }
    eventually("a segment for each record", async || (writer.segments() >= 5).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_record_is_gone_a_tenth_after_its_retention_at_the_latest() {
    let mut writer = Writer::start().await;
    for _ in 0..60 {
        let now_ms = writer.clock.now_ms();
        writer.write(now_ms).await;
        writer.pass(3 * SECOND).await;
        let now_ms = writer.clock.now_ms();
        let first = writer.first_offset() as usize;
        let age = |offset: usize| (now_ms - writer.written_ms[offset]) / SECOND;
        // Retention runs every 3 s here.
        assert!(age(first) <= 110 + 3, "record {first} is {} s old", age(first));
        assert!(first == 0 || age(first - 1) > 100, "record {} is gone after {} s", first - 1, age(first - 1));
    }
    let first = writer.first_offset();
    assert!((20..30).contains(&first), "{first}");
    // Each record is an entry. No disk keeps a segment with only deleted records.
    writer.relieved(first).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partition_that_nobody_writes_to_begins_no_segments() {
    let mut writer = Writer::start().await;
    writer.pass(YEAR).await;
    let now_ms = writer.clock.now_ms();
    writer.write(now_ms).await;
    let segments = writer.segments();
    let last = writer.last_index();
    for _ in 0..9 {
        writer.pass(11 * SECOND).await;
    }
    assert_eq!((writer.segments(), writer.last_index(), writer.first_offset()), (segments, last, 0));
    writer.pass(2 * SECOND).await;
    assert_eq!(writer.first_offset(), 1, "it goes when it is too old all the same");
    writer.relieved(last + 1).await;
    let segments = writer.segments();
    let last = writer.last_index();
    for _ in 0..9 {
        writer.pass(YEAR).await;
    }
    writer.relieved(last).await;
    // The first count may have included a file that was about to be deleted.
    assert!(writer.segments() <= segments);
    assert_eq!(writer.last_index(), last);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_that_a_wrong_clock_has_stamped_are_kept_as_long_as_others() {
    for wrong_ms in [YEAR, -YEAR] {
        // With and without records after the last wrong one.
        for more in [0, 2] {
            let mut writer = Writer::start().await;
            for _ in 0..3 {
                writer.write(NOW + wrong_ms).await;
            }
            for _ in 0..more {
                writer.write(NOW).await;
            }
            writer.pass(SECOND).await;
            writer.pass(98 * SECOND).await;
            assert_eq!(writer.first_offset(), 0, "{wrong_ms} ms off, {more} more");
            writer.pass(13 * SECOND).await;
            assert_eq!(writer.first_offset(), 3 + more, "{wrong_ms} ms off, {more} more");
            writer.relieved(1).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_deleted_by_time_until_the_nodes_share_one() {
    let mut writer = Writer::start().await;
    writer.write(NOW).await;
    writer.clock.shared.store(false, Relaxed);
    writer.pass(YEAR).await;
    assert_eq!(writer.first_offset(), 0);
    writer.clock.shared.store(true, Relaxed);
    writer.pass(0).await;
    assert_eq!(writer.first_offset(), 1);
}
