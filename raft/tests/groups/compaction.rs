//! Compaction keeps the last record of each key on every replica, and frees the disk.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use quorate_cluster_config::{CompactionPolicy, NodeId};
use quorate_log_engine::RecordTime;
use quorate_raft::{
    AppendKind, BandwidthLimit, CleanerLimits, PartitionReplica, PassError, PassReason, PassSummary, Retention,
    WallClock,
};
use quorate_record::{BatchBuilder, BatchHeader, Compression, DecodeLimits, ProducerStamp, Record, decode_batch};

use crate::support::cluster::{PARTITION, Setup, TestCluster, eventually};

const SEGMENT_BYTES: u64 = 16 << 10;
const START_MS: i64 = 1_800_000_000_000;
const DAY_MS: i64 = 86_400_000;
const INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
struct SetClock(AtomicI64);

impl WallClock for SetClock {
    fn now_ms(&self) -> i64 {
        self.0.load(Relaxed)
    }
}

/// A partition, and all records that were ever written to it.
struct Topic {
    cluster: TestCluster,
    clock: Arc<SetClock>,
    leader: NodeId,
    policy: CompactionPolicy,
    limits: CleanerLimits,
    written: Vec<Record>,
}

impl Topic {
    async fn start(memory_bytes: usize) -> Self {
        let clock = Arc::new(SetClock(AtomicI64::new(START_MS)));
        let setup = Setup { clock: clock.clone(), segment_bytes: SEGMENT_BYTES, ..Setup::default() };
        let cluster = TestCluster::start_with(setup).await;
        let leader = cluster.leader(PARTITION, &cluster.all()).await;
        let limits = CleanerLimits { memory_bytes, pace: BandwidthLimit::new(0) };
        Self { cluster, clock, leader, policy: CompactionPolicy::default(), limits, written: Vec::new() }
    }

    fn replica(&self) -> Arc<PartitionReplica> {
        self.cluster.partition(self.leader)
    }

    /// Writes one batch. A negative key stands for a tombstone, and 0 for a record without a key.
    async fn write(&mut self, keys: impl IntoIterator<Item = i64>) {
        let codec = [Compression::None, Compression::Lz4, Compression::Zstd][self.written.len() % 3];
        let mut builder = BatchBuilder::new(codec);
        for key in keys {
            let offset = self.written.len();
            let mut record = Record::new(format!("{offset:060}"), offset as i64 * 10);
            record.key = (key != 0).then(|| key.abs().to_string().into());
            record.value = record.value.filter(|_| key >= 0);
            builder.push(&record);
            self.written.push(record);
        }
        self.append(builder.build(ProducerStamp::NONE).unwrap()).await;
    }

    async fn append(&self, batch: Bytes) {
        let kind = AppendKind::Native { expected_end_offset: None };
        let header = BatchHeader::parse(&batch).unwrap();
        self.replica().append(kind, batch, &header, ()).await.finish().await.unwrap();
    }

    /// Writes batches of seven keys out of `key_count`, an eighth of them tombstones.
    async fn write_many(&mut self, batches: usize, key_count: i64) {
        for _ in 0..batches {
            let first = self.written.len() as i64;
            let key = |offset: i64| (offset * offset / 3 % key_count + 1) * if offset % 8 == 0 { -1 } else { 1 };
            self.write((first..first + 7).map(key)).await;
        }
    }

    async fn pass(&self) -> Result<Option<PassSummary>, PassError> {
        self.replica().compact(&self.policy, SEGMENT_BYTES, &self.limits).await
    }

    /// Requests a pass and runs it. Returns the log index before which all entries are obsolete.
    async fn force(&self) -> u64 {
        let (index, _) = self.replica().request_compaction().await.unwrap();
        while self.replica().compaction_status().served_index < index {
            assert_eq!(self.pass().await.unwrap().unwrap().reason, PassReason::Requested);
        }
        self.replica().compaction_status().purge_index
    }

    fn wait(&self, ms: i64) {
        self.clock.0.fetch_add(ms, Relaxed);
    }

    /// The offsets of the last record of each key, and of all records without one.
    fn latest(&self, with_tombstones: bool) -> Vec<u64> {
        let last: BTreeMap<_, u64> = self.written.iter().map(|record| record.key.clone()).zip(0..).collect();
        let is_kept = |(offset, record): &(u64, &Record)| {
            record.key.is_none() || last[&record.key] == *offset && (with_tombstones || record.value.is_some())
        };
        (0..).zip(&self.written).filter(is_kept).map(|(offset, _)| offset).collect()
    }

    /// Reads a replica to the end, and checks that its records are unchanged.
    async fn offsets(&self, node: NodeId, bytes_max: usize) -> Vec<u64> {
        let replica = self.cluster.partition(node);
        let mut offsets = Vec::new();
        let mut next = replica.log_start_offset();
        while next < self.written.len() as u64 {
            let fetched = replica.read_sparse(next, bytes_max).await.unwrap();
            for frame in &fetched.frames {
                let (head, rest) = frame.stamped_batch().unwrap();
                let records = decode_batch([&head[..], &rest].concat().into(), &DecodeLimits::default()).unwrap();
                for found in records.map_while(Result::ok).filter(|found| found.offset as u64 >= next) {
                    assert_eq!(found.record, self.written[found.offset as usize]);
                    offsets.push(found.offset as u64);
                }
            }
            next = fetched
                .compacted
                .map(|range| range.end)
                .or(fetched.frames.last().map(|last| last.next_offset))
                .unwrap();
        }
        offsets
    }

    /// Waits until every running replica has purged the entries before `index`, and checks its records.
    async fn expect(&mut self, index: u64, expected: &[u64]) {
        for node in self.cluster.running() {
            eventually("a purge", async || {
                self.cluster.mark(node);
                let replica = self.cluster.partition(node);
                let is_current = replica.compaction_status().last_pass_ms
                    == self.replica().compaction_status().last_pass_ms
                    && replica.high_watermark() == self.written.len() as u64;
                (is_current && self.cluster.first_on_disk(node) >= index).then_some(())
            })
            .await;
            assert_eq!(self.offsets(node, 1 << 20).await, expected, "node {node}");
        }
        assert_eq!(self.offsets(self.leader, 1).await, expected);
        self.cluster.settle().await;
    }

    async fn restart_all(&mut self) {
        self.cluster.running().into_iter().for_each(|node| self.cluster.crash(node));
        for node in self.cluster.all() {
            self.cluster.restart(node).await.unwrap();
        }
        self.leader = self.cluster.leader(PARTITION, &self.cluster.all()).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn passes_keep_the_last_record_of_each_key_with_any_amount_of_memory() {
    // The smallest amount needs several rounds, several groups of runs, and several passes for one request.
    for memory_bytes in [1 << 20, 100] {
        let mut topic = Topic::start(memory_bytes).await;
        topic.write([0, 1, 0]).await;
        for key_count in [151, 13, 300] {
            topic.write_many(40, key_count).await;
            let index = topic.force().await;
            topic.expect(index, &topic.latest(true)).await;
        }
        topic.restart_all().await;
        topic.expect(0, &topic.latest(true)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_that_do_not_fit_into_memory_are_still_written_once() {
    let mut topic = Topic::start(1024).await;
    topic.write_many(100, 500).await;
    topic.replica().request_compaction().await.unwrap();
    let summary = topic.pass().await.unwrap().unwrap();
    assert!(summary.extra_rounds > 3, "{summary:?}");
    assert_eq!((summary.clean_to, summary.removed_records), (700, 700 - topic.latest(true).len() as u64));
    assert_eq!(topic.replica().compaction_status().clean_bytes, summary.written_bytes);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tombstones_stay_for_their_retention_and_then_go_without_new_writes() {
    let mut topic = Topic::start(1 << 20).await;
    topic.write([1, 2, 3, -1, 3, -3]).await;
    // Their age counts from the pass that removes the older records.
    topic.wait(5 * DAY_MS);
    let index = topic.force().await;
    topic.wait(DAY_MS - 1);
    assert_eq!(topic.replica().compaction_due(Some(&topic.policy)).await, None);
    topic.expect(index, &[1, 3, 5]).await;
    topic.wait(1);
    assert_eq!(topic.pass().await.unwrap().unwrap().reason, PassReason::Tombstones);
    topic.expect(index + 1, &[1, 5]).await;
    assert_eq!(topic.pass().await.unwrap(), None, "the last record goes only on request");
    let index = topic.force().await;
    topic.expect(index, &[1]).await;
    let gap = topic.replica().read_sparse(2, 1).await.unwrap();
    assert_eq!((gap.frames.len(), gap.compacted.map(|range| (range.end, range.dropped_to))), (0, Some((6, 6))));
    assert_eq!(topic.pass().await.unwrap(), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_tombstone_is_removed_behind_a_batch_that_cannot_be_decoded() {
    let mut topic = Topic::start(1 << 20).await;
    topic.write([-1]).await;
    let mut builder = BatchBuilder::new(Compression::None);
    builder.push(&Record::new("a value", 0));
    let mut batch = builder.build(ProducerStamp::NONE).unwrap().to_vec();
    // A header count that the record does not have.
    *batch.last_mut().unwrap() = 2;
    let batch = quorate_record::without_log_append_time(&quorate_record::with_log_append_time(&batch, 0));
    topic.append(batch).await;
    topic.written.push(Record::new("", 0));
    topic.write([-2]).await;
    topic.force().await;
    topic.wait(DAY_MS);
    let index = topic.force().await;
    topic.expect(index, &[2]).await;
    assert_eq!(topic.replica().read(0, 1).await.unwrap()[0].next_offset, 2, "the batch is kept");
    assert_eq!(topic.replica().compaction_status().undecodable_at, Some(1));
    assert_eq!(topic.pass().await.unwrap(), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_dirty_ratio_does_not_count_copies_and_keeps_the_disk_bounded() {
    let mut topic = Topic::start(1 << 20).await;
    let mut passes = 0;
    for _ in 0..40 {
        topic.write_many(20, 401).await;
        passes += u32::from(topic.pass().await.unwrap().is_some());
        assert_eq!(topic.pass().await.unwrap(), None, "a pass does not cause the next one");
    }
    assert!((4..20).contains(&passes), "{passes}");
    let is_small = async || {
        topic.cluster.mark(topic.leader);
        (topic.replica().log_bytes() < 8 * SEGMENT_BYTES).then_some(())
    };
    eventually("a small log", is_small).await;
    let offsets = topic.offsets(topic.leader, 4096).await;
    assert!(topic.latest(true).iter().all(|offset| offsets.contains(offset)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn young_records_are_neither_removed_nor_remove_others() {
    let mut topic = Topic::start(1 << 20).await;
    topic.policy.min_lag = Duration::from_secs(10);
    topic.write([1, 1, 2]).await;
    topic.wait(10_000);
    topic.write([2, 1, 3, 3]).await;
    let index = topic.force().await;
    topic.expect(index, &[1, 2, 3, 4, 5, 6]).await;
    topic.wait(10_000);
    let index = topic.force().await;
    topic.expect(index, &[3, 4, 6]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_was_down_for_the_life_of_a_tombstone_does_not_bring_its_key_back() {
    let mut topic = Topic::start(1 << 20).await;
    topic.write_many(50, 40).await;
    topic.force().await;
    let down = *topic.cluster.all().iter().find(|node| **node != topic.leader).unwrap();
    topic.cluster.settle().await;
    topic.cluster.crash(down);
    topic.write((1..20).map(|key| -key)).await;
    topic.force().await;
    topic.wait(DAY_MS);
    let index = topic.force().await;
    topic.expect(index, &topic.latest(false)).await;
    topic.cluster.restart(down).await.unwrap();
    topic.expect(index, &topic.latest(false)).await;
    assert_eq!(topic.cluster.partition(down).missing_offsets(), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_serves_a_request_whose_pass_was_interrupted() {
    for entries in 2..5 {
        let mut topic = Topic::start(1 << 20).await;
        topic.write_many(60, 200).await;
        topic.force().await;
        topic.write_many(60, 100).await;
        let (index, _) = topic.replica().request_compaction().await.unwrap();
        topic.limits.pace = BandwidthLimit::new(16 << 10);
        let last_index = || topic.cluster.log(PARTITION, topic.leader).keys().last().unwrap().0;
        tokio::select! {
            ended = topic.pass() => panic!("the pass has ended: {ended:?}"),
            () = eventually("some entries", async || (last_index() >= index + entries).then_some(())) => {}
        }
        topic.restart_all().await;
        topic.limits.pace = BandwidthLimit::new(0);
        assert_eq!(topic.pass().await.unwrap().unwrap().reason, PassReason::Requested);
        topic.expect(topic.replica().compaction_status().purge_index, &topic.latest(true)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retention_sees_the_runs_as_the_oldest_records() {
    let mut topic = Topic::start(1 << 20).await;
    for keys in [[1, 2], [3, 4], [5, 6], [3, 4]] {
        topic.write(keys).await;
        topic.wait(10_000);
    }
    let index = topic.force().await;
    topic.expect(index, &[0, 1, 4, 5, 6, 7]).await;
    let replica = topic.replica();
    let retain = async |time, bytes| replica.retain(&Retention { time, bytes }, INTERVAL).await.unwrap();
    assert_eq!([retain(None, None).await, retain(Some(Duration::from_secs(41)), Some(1)).await], [None; 2]);
    // The gap behind an expired record stays: a consumer may be in it.
    assert_eq!(retain(Some(Duration::from_secs(35)), None).await, Some(2));
    assert_eq!(retain(Some(Duration::from_secs(15)), None).await, Some(6));
    topic.write_many(200, 1_000_000).await;
    assert_eq!(retain(None, Some(2 * SEGMENT_BYTES)).await, Some(8));
    assert!(retain(None, Some(2 * SEGMENT_BYTES)).await > Some(8));
    let index = topic.force().await;
    let start = replica.log_start_offset();
    let retained: Vec<u64> = topic.latest(true).into_iter().filter(|offset| *offset >= start).collect();
    topic.expect(index, &retained).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lookups_by_time_find_the_records_in_runs() {
    let mut topic = Topic::start(1 << 20).await;
    for _ in 0..50 {
        topic.write_many(1, 150).await;
        topic.wait(1000);
    }
    let index = topic.force().await;
    let kept = topic.latest(true);
    let replica = topic.replica();
    topic.expect(index, &kept).await;
    let greatest = async || replica.record_at(RecordTime::Greatest).await.unwrap().map(|found| found.offset);
    assert_eq!(greatest().await, Some(349));
    topic.write([1]).await;
    assert_eq!(greatest().await, Some(350));
    let first_from = |offset| kept.iter().copied().chain([350]).find(|kept| *kept >= offset);
    for offset in (0..=350).step_by(7) {
        let by_timestamp = replica.record_at(RecordTime::From(offset as i64 * 10 + 1)).await.unwrap();
        assert_eq!(by_timestamp.map(|found| found.offset), first_from(offset + 1));
        assert_eq!(
            Some(replica.offset_at_time(START_MS + offset as i64 / 7 * 1000).await.unwrap()),
            first_from(offset)
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pass_without_disk_space_fails_says_why_and_succeeds_later() {
    let mut topic = Topic::start(1 << 20).await;
    topic.write_many(10, 20).await;
    let (index, _) = topic.replica().request_compaction().await.unwrap();
    topic.cluster.space(topic.leader).saw(800);
    assert!(matches!(topic.pass().await, Err(PassError::NoSpace { .. })));
    assert!(topic.replica().compaction_status().failure.unwrap().contains("free disk space"));
    topic.cluster.space(topic.leader).saw(1 << 30);
    topic.pass().await.unwrap();
    assert_eq!(topic.replica().compaction_status().failure, None);
    topic.expect(index, &topic.latest(true)).await;
}
