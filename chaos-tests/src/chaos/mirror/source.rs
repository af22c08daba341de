//! The source: its producers, its cleaner, its consumer groups and its faults.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use bytes::Bytes;
use quorate::{
    Header, Record, partition_of_key,
    topic_options::{CLEANUP_POLICY, DELETE_RETENTION_MS, MIN_CLEANABLE_DIRTY_RATIO, SEGMENT_MS, TIMESTAMP_TYPE},
};
use quorate_fake_kafka::{Cleaning, Codec, FakeKafka, FakePartition, Format};
use quorate_faulty_vfs::SplitMix64;
use tokio::time::Instant;

use super::{
    TOPIC,
    checks::{Lineage, Truth},
    choices::{Accident, Choices, Gap, Kind, SHORT_TOMBSTONE_RETENTION, one_of},
    groups::{EARLY, GROUPS, UNCOMMITTED},
};

/// The time between two steps of the traffic.
pub(super) const STEP: Duration = Duration::from_millis(500);
const BROKERS: usize = 3;
const GAP: u64 = 1 << 40;
const KEYS: u64 = 12;
const FIRST_TIMESTAMP_MS: i64 = 1_600_000_000_000;
const TRANSACTIONAL_PRODUCERS: [i64; 2] = [0, 1];
const IDEMPOTENT_PRODUCER: i64 = 2;
const CODECS: [Codec; 6] = [Codec::None, Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];
/// The number of steps for which no broker runs, at most.
const OUTAGE_STEPS_MAX: u64 = 10;

/// The part of the first partition that a truncation has removed.
#[derive(Debug)]
struct Cut {
    offset: u64,
    before: Lineage,
}

#[derive(Debug)]
pub(super) struct Source {
    choices: Choices,
    kafka: FakeKafka,
    random: SplitMix64,
    step: u64,
    written: u64,
    /// The partitions that get the traffic.
    partitions: Vec<FakePartition>,
    /// Those of the mirrored topic, if it was recreated.
    deleted: Option<Vec<FakePartition>>,
    /// The open transactions, by partition and producer.
    open: BTreeSet<(usize, i64)>,
    /// The offsets of the first partition that no transaction spans.
    boundaries: Vec<u64>,
    /// The time, the partition and the end of each pass of the cleaner whose tombstones have not expired.
    passes: VecDeque<(Instant, usize, u64)>,
    outage_until: Option<u64>,
    cut: Option<Cut>,
    has_had_accident: bool,
    /// The last value of `segment.ms`.
    pub(super) segment_ms: u64,
    /// Offsets that the mirror is known to have reached, by partition.
    pub(super) copied: BTreeMap<u32, u64>,
}

impl Source {
    /// Creates the topic with a few records.
    pub(super) fn new(choices: Choices) -> Self {
        let kafka = FakeKafka::new(BROKERS);
        kafka.limit_to_kafka_2_3(choices.is_kafka_2_3);
        kafka.create_topic(TOPIC, choices.partitions);
        if choices.kind == Kind::Compacted {
            kafka.set_config(TOPIC, CLEANUP_POLICY, if choices.moves_log_start { "compact,delete" } else { "compact" });
            kafka.set_config(TOPIC, MIN_CLEANABLE_DIRTY_RATIO, "0.2");
        }
        if choices.accident == Some(Accident::MissedTombstones) {
            kafka.set_config(TOPIC, DELETE_RETENTION_MS, &SHORT_TOMBSTONE_RETENTION.as_millis().to_string());
        }
        if choices.has_log_append_time {
            kafka.set_config(TOPIC, TIMESTAMP_TYPE, "LogAppendTime");
        }
        let mut source = Self {
            choices,
            partitions: (0..choices.partitions).map(|index| kafka.partition(TOPIC, index)).collect(),
            kafka,
            random: choices.random(0),
            step: 0,
            written: 0,
            deleted: None,
            open: BTreeSet::new(),
            boundaries: Vec::new(),
            passes: VecDeque::new(),
            outage_until: None,
            cut: None,
            has_had_accident: false,
            segment_ms: 0,
            copied: BTreeMap::new(),
        };
        source.change_config();
        source.partitions[0].set_log_start(source.first_offset(0));
        source.partitions[0].set_epoch(one_of(&mut source.random, &[0, 250]));
        source.append(0, None);
        (0..5).for_each(|_| source.produce());
        source
    }

    pub(super) fn kafka(&self) -> &FakeKafka {
        &self.kafka
    }

    /// Returns the partitions of the topic that was mirrored.
    pub(super) fn originals(&self) -> &[FakePartition] {
        self.deleted.as_ref().unwrap_or(&self.partitions)
    }

    /// Returns the accident, once it has happened.
    pub(super) fn accident(&self) -> Option<Accident> {
        // Any delay may outlast so short a retention.
        self.choices.accident.filter(|accident| self.has_had_accident || *accident == Accident::MissedTombstones)
    }

    /// Returns the offset at which the first partition was truncated.
    pub(super) fn cut_offset(&self) -> Option<u64> {
        self.cut.as_ref().map(|cut| cut.offset)
    }

    fn first_offset(&self, index: u32) -> u64 {
        if index == 0 && self.choices.gap == Some(Gap::BeforeStart) { GAP } else { 0 }
    }

    /// Returns what a mirror of a partition may contain.
    pub(super) fn truth(&self, index: u32) -> Option<Truth> {
        let partition = self.originals().get(index as usize)?;
        let cut = self.cut.as_ref().filter(|_| index == 0);
        let bounds = partition.bounds();
        let mut records = BTreeMap::new();
        for (offset, mut all) in partition.history() {
            let was_cut = cut.is_some_and(|cut| offset >= cut.offset && cut.before.records.contains_key(&offset));
            records.extend(all.drain(usize::from(was_cut)..).map(|record| (offset, record)));
        }
        Some(Truth {
            current: Lineage { records, end: bounds.last_stable },
            truncated: cut.map(|cut| cut.before.clone()),
            retained: partition.retained().into_iter().map(|found| found.offset).collect(),
            log_start: if self.choices.kind == Kind::Protected { self.first_offset(index) } else { bounds.log_start },
            is_compacted: self.choices.kind == Kind::Compacted,
            expires_tombstones: self.choices.accident == Some(Accident::MissedTombstones),
        })
    }

    /// Takes one step of the traffic and the faults. Returns the accident, if it has happened in this step.
    pub(super) fn advance(&mut self) -> Option<Accident> {
        self.step += 1;
        let steps = (self.choices.faults_for.as_millis() / STEP.as_millis()) as u64;
        if self.choices.adds_partition && self.step == steps / 5 {
            self.kafka.add_partitions(TOPIC, 1);
            self.partitions.push(self.kafka.partition(TOPIC, self.partitions.len() as u32));
        }
        if self.choices.gap == Some(Gap::BetweenRecords) && self.step == steps / 3 {
            self.partitions[0].jump_to(self.partitions[0].bounds().high_watermark + GAP);
            self.append(0, None);
        }
        let accident = self.choices.accident.filter(|_| self.step == 2 * steps / 3);
        accident.into_iter().for_each(|accident| self.suffer(accident));
        // In some steps, the copiers get empty responses.
        for _ in 0..one_of(&mut self.random, &[0, 0, 1, 2, 4, 6]) {
            self.produce();
        }
        self.clean();
        self.commit_offsets();
        if self.outage_until.take_if(|until| *until <= self.step).is_some() {
            (0..BROKERS).for_each(|broker| self.kafka.start_broker(broker));
        }
        if self.outage_until.is_none() && self.random.chance(1, 4) {
            self.disturb();
        }
        accident
    }

    /// Begins a transaction, which [`quiesce`](Self::quiesce) ends.
    pub(super) fn open_transaction(&mut self) {
        self.append(0, Some(TRANSACTIONAL_PRODUCERS[0]));
    }

    /// Ends all transactions and faults.
    pub(super) fn quiesce(&mut self) {
        for (index, producer) in self.open.clone() {
            self.end_transaction(index, producer);
        }
        self.kafka.end_pending_offsets(GROUPS[0], false);
        self.kafka.set_throttle(Duration::ZERO);
        (0..BROKERS).for_each(|broker| self.kafka.start_broker(broker));
        self.outage_until = None;
    }

    fn any_partition(&mut self) -> usize {
        self.random.below(self.partitions.len() as u64) as usize
    }

    fn produce(&mut self) {
        let index = self.any_partition();
        let producer = one_of(&mut self.random, &TRANSACTIONAL_PRODUCERS);
        match self.random.below(4) {
            0 => self.append(index, Some(producer)),
            1 | 2 if self.open.contains(&(index, producer)) => self.end_transaction(index, producer),
            _ => self.append(index, None),
        }
        let bounds = self.partitions[0].bounds();
        if bounds.last_stable == bounds.high_watermark {
            self.boundaries.push(bounds.high_watermark);
        }
    }

    fn end_transaction(&mut self, index: usize, producer: i64) {
        self.open.remove(&(index, producer));
        match self.random.chance(1, 2) {
            true => self.partitions[index].commit(producer),
            false => self.partitions[index].abort(producer),
        };
    }

    fn append(&mut self, index: usize, transaction: Option<i64>) {
        let records: Vec<_> = (0..=self.random.below(5)).map(|_| self.record(index)).collect();
        let has_log_append_time = self.random.chance(if self.choices.has_log_append_time { 7 } else { 1 }, 8);
        let format = Format {
            codec: one_of(&mut self.random, &CODECS),
            log_append_time: has_log_append_time.then_some(FIRST_TIMESTAMP_MS + 7 * self.written.cast_signed()),
            producer_id: transaction.or(self.random.chance(1, 2).then_some(IDEMPOTENT_PRODUCER)),
        };
        self.open.extend(transaction.map(|producer| (index, producer)));
        match transaction {
            Some(_) => self.partitions[index].append_in_transaction(&records, format),
            None => self.partitions[index].append_with(&records, format),
        };
    }

    fn record(&mut self, index: usize) -> Record {
        self.written += 1;
        let number = self.written;
        let key = placed_key(&format!("key-{}", self.random.below(KEYS)), index as u32, self.partitions.len() as u32);
        let has_key = matches!(self.choices.kind, Kind::Compacted | Kind::Indexed) || self.random.chance(3, 4);
        let header =
            |at: u64| Header { key: format!("header-{at}"), value: (at > 0).then(|| number.to_string().into()) };
        let width = one_of(&mut self.random, &[1, 10, 100, 400]);
        Record {
            key: has_key.then_some(key),
            value: self.random.chance(5, 6).then(|| format!("{number:0width$}").into()),
            headers: (0..self.random.below(3)).map(header).collect(),
            timestamp_ms: FIRST_TIMESTAMP_MS + (10 * number + self.random.below(50)).cast_signed(),
        }
    }

    /// Compacts and deletes records.
    fn clean(&mut self) {
        let index = self.any_partition();
        let partition = &self.partitions[index];
        let bounds = partition.bounds();
        let expires_tombstones = self.choices.accident == Some(Accident::MissedTombstones);
        let end = bounds.last_stable.saturating_sub(self.random.below(20));
        if self.choices.kind == Kind::Compacted && self.random.chance(1, if expires_tombstones { 2 } else { 5 }) {
            partition.compact(Cleaning { end, ..Cleaning::default() });
            self.passes.extend(expires_tombstones.then(|| (Instant::now(), index, end)));
        }
        while let Some((_, index, end)) = self.passes.pop_front_if(|(at, ..)| at.elapsed() > SHORT_TOMBSTONE_RETENTION)
        {
            self.partitions[index].compact(Cleaning { end, drops_tombstones: true, ..Cleaning::default() });
        }
        if self.choices.moves_log_start && self.random.chance(1, 12) {
            // A protected mirror stops if the source overtakes it.
            let copied = self.copied.get(&(index as u32)).copied().unwrap_or(0);
            let limit =
                if self.choices.kind == Kind::Protected { copied.min(bounds.last_stable) } else { bounds.last_stable };
            partition.set_log_start(limit.saturating_sub(one_of(&mut self.random, &[0, 3, 20, 60])));
        }
    }

    /// Lets one group commit. Its offsets only grow.
    fn commit_offsets(&mut self) {
        let index = self.any_partition();
        let bounds = self.partitions[index].bounds();
        let index = index as u32;
        let group = one_of(&mut self.random, &GROUPS);
        let offset = match group {
            UNCOMMITTED => bounds.high_watermark,
            EARLY => bounds.last_stable,
            _ => bounds.last_stable.saturating_sub(self.random.below(8)),
        };
        if self.kafka.group_offsets(group).iter().all(|last| last.partition != index || last.offset <= offset) {
            self.kafka.commit_offset(group, TOPIC, index, offset, &format!("step {}", self.step));
        }
        // An offset in a transaction that is aborted.
        match self.random.below(12) {
            0 => self.kafka.commit_pending_offset(GROUPS[0], TOPIC, index, bounds.high_watermark, "aborted"),
            1..=6 => self.kafka.end_pending_offsets(GROUPS[0], false),
            _ => {}
        }
    }

    fn change_config(&mut self) {
        self.segment_ms = 3_000 + 100 * self.random.below(100);
        self.kafka.set_config(TOPIC, SEGMENT_MS, &self.segment_ms.to_string());
    }

    fn disturb(&mut self) {
        let broker = self.random.below(BROKERS as u64) as usize;
        let index = self.any_partition();
        self.kafka.set_throttle(Duration::ZERO);
        (0..BROKERS).for_each(|broker| self.kafka.start_broker(broker));
        match self.random.below(10) {
            0 => self.partitions[index].move_leader(broker),
            1 => self.kafka.stop_broker(broker),
            2 => self.kafka.break_connections(),
            3 => self.kafka.set_response_bytes_max(one_of(&mut self.random, &[None, Some(300), Some(1_500)])),
            4 => self.kafka.set_fetch_sessions(self.random.chance(1, 2)),
            5 => self.kafka.evict_fetch_sessions(),
            6 => self.kafka.move_coordinators(),
            7 => self.kafka.set_throttle(Duration::from_millis(300)),
            8 => self.change_config(),
            _ => {
                let steps = 1 + self.random.below(OUTAGE_STEPS_MAX);
                self.begin_outage(steps);
            }
        }
    }

    fn begin_outage(&mut self, steps: u64) {
        (0..BROKERS).for_each(|broker| self.kafka.stop_broker(broker));
        self.outage_until = Some(self.step + steps);
    }

    fn suffer(&mut self, accident: Accident) {
        self.has_had_accident = true;
        match accident {
            Accident::MissedTombstones => self.begin_outage(OUTAGE_STEPS_MAX),
            Accident::Truncation => self.truncate(),
            Accident::Recreation => {
                self.kafka.recreate_topic(TOPIC);
                let new = (0..self.partitions.len() as u32).map(|index| self.kafka.partition(TOPIC, index)).collect();
                self.deleted = Some(std::mem::replace(&mut self.partitions, new));
                self.open.clear();
            }
        }
        // Often the source soon has more than before, so that its end alone reveals nothing.
        for _ in 0..self.random.below(20) {
            self.produce();
        }
    }

    fn truncate(&mut self) {
        let bounds = self.partitions[0].bounds();
        self.boundaries.retain(|offset| (bounds.log_start..bounds.high_watermark).contains(offset));
        self.boundaries.dedup();
        let offset = self.boundaries.iter().rev().take(1 + self.random.below(4) as usize).next_back().copied();
        let Some((offset, truth)) = offset.zip(self.truth(0)) else { return };
        self.partitions[0].truncate(offset, true);
        self.open.retain(|(index, _)| *index != 0);
        self.cut = Some(Cut { offset, before: truth.current });
    }
}

/// Returns a key with this prefix that the default partitioner assigns to a partition.
pub(super) fn placed_key(prefix: &str, index: u32, count: u32) -> Bytes {
    let mut keys = (0..u32::MAX).map(|suffix| Bytes::from(format!("{prefix}-{suffix}")));
    keys.find(|key| partition_of_key(key, count) == index).unwrap_or_default()
}
