//! The task that copies one partition.
//!
//! The end offset in the target is its only checkpoint, and each append is conditional on it. After any interruption,
//! it reads that offset and checks the source again.

use std::{
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use quorate::{
    PartitionId, TopicName,
    mirror::{CopiedRange, MirrorPosition, MirrorProgress, Mirrors, Severity},
};
use quorate_kafka_client::{Fetched, KafkaClient};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep},
};

use super::{
    Interruption, Lookups, Progress, TombstoneRetention, check_continuity,
    progress::Observation,
    ranges::{NextRange, Ranges},
};
use crate::{
    Event,
    configs::SourceConfigs,
    identity::SourceId,
    time::{now_ms, unix_ms},
};

/// The memory for the appends of all partitions.
const APPEND_BYTES_IN_FLIGHT_MAX: usize = 48 << 20;
/// The usual size limit of an append, and the least memory that one reserves.
const APPEND_BYTES_MAX: usize = 4 << 20;
const APPEND_BYTES_MIN: usize = 16 << 10;

/// The pause after an interruption doubles from the first to the second, or to the third if an operator is needed.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const TRANSIENT_PAUSE_MAX: Duration = Duration::from_secs(2);
const STOPPED_PAUSE_MAX: Duration = Duration::from_secs(15);

/// The duration after which an attempt counts as a success, even if it had nothing to copy.
const STEADY_AFTER: Duration = Duration::from_secs(60);

/// The time for which a partition may get no records because other partitions fill the responses.
const TURN_WAIT_MAX: Duration = Duration::from_secs(600);

/// The time for which a source may be behind the copy before that counts as a loss.
const BEHIND_MAX: Duration = Duration::from_secs(30);

/// The age up to which a partition uses the result of an earlier lookup.
const LOOKUP_AGE_MAX: Duration = Duration::from_secs(5);

/// What the tasks of all partitions share.
pub(crate) struct Shared {
    source: KafkaClient,
    target: Mirrors,
    append_memory: Semaphore,
    pub(crate) copied_bytes: AtomicU64,
    pub(crate) notify: Box<dyn Fn(Event) + Send + Sync>,
}

impl Shared {
    pub(crate) fn new(source: KafkaClient, target: Mirrors, notify: Box<dyn Fn(Event) + Send + Sync>) -> Self {
        let append_memory = Semaphore::new(APPEND_BYTES_IN_FLIGHT_MAX);
        Self { source, target, append_memory, copied_bytes: AtomicU64::new(0), notify }
    }
}

/// The settings of a topic that apply to its partitions. Each survey updates them.
#[derive(Clone, Debug, Default)]
pub(crate) struct TopicRules {
    /// True if the mirror deletes what the source deletes.
    pub(crate) follows_retention: bool,
    pub(crate) tombstone_retention: TombstoneRetention,
    /// The reason why no partition may be copied.
    pub(crate) obstacle: Option<String>,
}

/// The copy of one partition.
pub(crate) struct PartitionTask {
    pub(crate) shared: Arc<Shared>,
    pub(crate) name: TopicName,
    pub(crate) partition: PartitionId,
    pub(crate) source_id: SourceId,
    pub(crate) rules: Arc<Mutex<TopicRules>>,
    pub(crate) lookups: Arc<Lookups>,
    pub(crate) progress: Arc<Mutex<Progress>>,
}

/// What the target has, during one attempt.
struct Copied {
    log_start_offset: u64,
    end_offset: u64,
    /// The time at which the first retained record was read; `None` without records.
    first_read_ms: Option<i64>,
    /// The bytes that the copier had copied at the last response.
    bytes_of_all_partitions: u64,
    /// The last time at which the source returned records, or had none.
    served_at: Instant,
}

impl PartitionTask {
    /// Copies until a problem is final.
    pub(crate) async fn run(self) {
        let mut pause = PAUSE_MIN;
        let mut behind_since = None;
        let mut is_failing = false;
        while self.progress.lock().report.final_problem().is_none() {
            let began = Instant::now();
            let mut has_appended = false;
            let Err(mut interruption) = self.attempt(is_failing, &mut has_appended).await;
            match &interruption {
                // The whole attempt must have come that long after the first observation.
                Interruption::Behind(evidence) if behind_since.is_some_and(|since| began > since + BEHIND_MAX) => {
                    interruption = Interruption::diverged(evidence);
                }
                Interruption::Behind(_) => _ = behind_since.get_or_insert_with(Instant::now),
                _ => behind_since = None,
            }
            let problem = interruption.problem();
            let is_stopped = problem.as_ref().is_some_and(|problem| problem.severity > Severity::Transient);
            self.progress.lock().interrupt(problem);
            is_failing = !has_appended;
            let pause_max = if is_stopped { STOPPED_PAUSE_MAX } else { TRANSIENT_PAUSE_MAX };
            pause = if has_appended || began.elapsed() > STEADY_AFTER { PAUSE_MIN } else { (pause * 2).min(pause_max) };
            sleep(pause).await;
        }
    }

    /// Copies until it is interrupted. A partition that `is_failing` begins with a small fetch, so that it holds little
    /// of the memory that all share while its append is retried.
    async fn attempt(&self, is_failing: bool, has_appended: &mut bool) -> Result<Infallible, Interruption> {
        let Shared { source, target, .. } = &*self.shared;
        let rules = self.rules()?;
        let position = target.position(self.partition).await?;
        self.progress.lock().follow(rules.tombstone_retention, position.first_arrival_ms);
        if position.mirrored_end_offset < position.end_offset {
            return Err(Interruption::new(Severity::Stopped, "the topic was promoted, and has records of its own"));
        }
        let leader = source.leader(&self.name.to_string(), self.partition.index).await?;
        let bounds = check_continuity(source, &leader, &self.source_id, &position).await?;
        self.progress.lock().begin_at(position.end_offset, bounds.high_watermark);
        let MirrorPosition { log_start_offset, end_offset, first_arrival_ms, .. } = position;
        let mut copied = Copied {
            log_start_offset,
            end_offset,
            first_read_ms: first_arrival_ms,
            bytes_of_all_partitions: 0,
            served_at: Instant::now(),
        };
        if bounds.log_start > copied.end_offset {
            self.skip_deleted(&mut copied, bounds.log_start).await?;
        }
        let start = copied.end_offset;
        let mut subscription = if is_failing { source.probe(&leader, start) } else { source.subscribe(&leader, start) };
        loop {
            let fetched = subscription.next().await?;
            self.copy(&mut copied, &fetched).await?;
            if copied.end_offset > start && !std::mem::replace(has_appended, true) && is_failing {
                drop(subscription);
                subscription = source.subscribe(&leader, copied.end_offset);
            }
        }
    }

    /// Returns the current rules, unless the copy must not continue.
    fn rules(&self) -> Result<TopicRules, Interruption> {
        if let Some(problem) = self.progress.lock().report.final_problem() {
            return Err(Interruption::Problem(problem.clone()));
        }
        let mut rules = self.rules.lock().clone();
        rules.obstacle.take().map_or(Ok(rules), |obstacle| Err(Interruption::new(Severity::Stopped, obstacle)))
    }

    /// Continues at the start of the source, which has deleted the offsets before it.
    async fn skip_deleted(&self, copied: &mut Copied, log_start: u64) -> Result<(), Interruption> {
        let missed = copied.end_offset..log_start;
        let range = CopiedRange {
            offsets: missed.clone(),
            batches: Bytes::new(),
            source_epoch: -1,
            log_start_offset: log_start,
        };
        self.append(copied, range).await?;
        copied.first_read_ms = None;
        if missed.start > 0 {
            (self.shared.notify)(Event::Warning(format!(
                "topic {}, partition {}: the source deleted offsets {} to {} before they were copied, so the mirror \
                 now begins at offset {log_start}; to avoid that, raise the retention in the source",
                self.name,
                self.partition.index,
                missed.start,
                missed.end - 1
            )));
        }
        Ok(())
    }

    async fn copy(&self, copied: &mut Copied, fetched: &Fetched) -> Result<(), Interruption> {
        let rules = self.rules()?;
        let Fetched { last_stable, high_watermark, log_start, .. } = *fetched;
        let seen = Observation { last_stable, high_watermark, at_ms: unix_ms(fetched.requested_at) };
        self.learn_if_outdated().await?;
        self.progress.lock().follow(rules.tombstone_retention, copied.first_read_ms);
        self.progress.lock().report.source_end_offset = high_watermark;
        let mut ranges = Ranges::new(fetched.batches.clone(), &fetched.aborted);
        // Splitting may need more memory than the fetch has.
        let mut bytes_max = (fetched.batches.len() + APPEND_BYTES_MIN).min(APPEND_BYTES_MAX);
        while !ranges.is_empty() {
            let _memory = self.shared.append_memory.acquire_many(bytes_max as u32).await;
            let NextRange { range, removed_from } = ranges.next(copied.end_offset, bytes_max)?;
            if let Some(offset) = removed_from {
                self.check_tombstones(copied, offset).await?;
            }
            let has_records = !range.batches.is_empty();
            let log_start_offset = log_start.min(copied.end_offset);
            self.append(copied, CopiedRange { log_start_offset, ..range }).await?;
            copied.first_read_ms = copied.first_read_ms.or(has_records.then_some(seen.at_ms));
            self.learn_if_outdated().await?;
            self.progress.lock().advance(copied.end_offset, seen, now_ms());
            bytes_max = (2 * bytes_max).min(APPEND_BYTES_MAX);
        }
        #[cfg(feature = "planted-bugs")]
        if quorate_planted_bugs::PlantedBug::MirrorSkipsUnread.is_planted() && fetched.batches.is_empty() {
            let offsets = copied.end_offset..high_watermark.max(copied.end_offset);
            self.append(copied, CopiedRange { offsets, batches: Bytes::new(), source_epoch: -1, log_start_offset: 0 })
                .await?;
        }
        let log_start_offset = log_start.min(copied.end_offset);
        if rules.follows_retention && log_start_offset > copied.log_start_offset {
            let offsets = copied.end_offset..copied.end_offset;
            self.append(copied, CopiedRange { offsets, batches: Bytes::new(), source_epoch: -1, log_start_offset })
                .await?;
        }
        let all_bytes = self.shared.copied_bytes.load(Relaxed);
        let are_others_copied = std::mem::replace(&mut copied.bytes_of_all_partitions, all_bytes) < all_bytes;
        if !fetched.batches.is_empty() || last_stable <= copied.end_offset {
            copied.served_at = Instant::now();
        }
        let has_turn_ahead = last_stable > copied.end_offset && copied.served_at.elapsed() < TURN_WAIT_MAX;
        match fetched.batches.is_empty() {
            true if has_turn_ahead && are_others_copied => self.progress.lock().wait_for_turn(seen, now_ms()),
            true => self.progress.lock().advance(copied.end_offset, seen, now_ms()),
            false => {}
        }
        Ok(())
    }

    /// Checks that the source cannot have removed a tombstone at `offset` or later whose key has a copied record.
    async fn check_tombstones(&self, copied: &Copied, offset: u64) -> Result<(), Interruption> {
        if copied.first_read_ms.is_none() {
            return Ok(());
        }
        let read_ms = now_ms();
        // The last survey may be from before a pause or an outage.
        let current = self.lookups.retention.get(LOOKUP_AGE_MAX, self.read_retention()).await?;
        self.progress.lock().follow(current, copied.first_read_ms);
        if self.progress.lock().is_in_time(copied.first_read_ms, read_ms) {
            return Ok(());
        }
        // Another copier may have kept up meanwhile.
        let stored = self.learn(Duration::ZERO).await?;
        if self.shared.target.position(self.partition).await?.end_offset != copied.end_offset {
            return Err(Interruption::Conflict);
        }
        let mut progress = self.progress.lock();
        progress.follow(current, copied.first_read_ms);
        if progress.is_in_time(copied.first_read_ms, read_ms) {
            return Ok(());
        }
        // Only the newest report changes the lag.
        progress.report.advanced_at_ms = progress.report.advanced_at_ms.max(stored.advanced_at_ms);
        let retention = progress.report.tombstone_retention;
        let remedy = match retention == current.duration {
            true => "raise that config in the source, and",
            false => "no copier has seen a longer retention in time, so",
        };
        Err(Interruption::new(
            Severity::Final,
            format!(
                "the source may have removed tombstones from offset {offset} on, so deleted keys could survive: the \
                 copy was behind for longer than its delete.retention.ms of {}; {remedy} delete the mirror to copy \
                 the topic again",
                retention.unwrap_or_default().as_millis()
            ),
        ))
    }

    async fn read_retention(&self) -> Result<TombstoneRetention, Interruption> {
        let name = self.name.to_string();
        let configs = self.shared.source.configs(std::slice::from_ref(&name)).await?.remove(&name);
        let omitted = || Interruption::new(Severity::Transient, "the source has not returned the topic's configs");
        let configs = SourceConfigs::new(&configs.ok_or_else(omitted)??);
        Ok(TombstoneRetention { duration: configs.tombstone_retention(), read_at_ms: now_ms() })
    }

    /// Must precede each advance, after which this copier's report replaces those of others.
    async fn learn_if_outdated(&self) -> Result<(), Interruption> {
        if self.progress.lock().may_have_missed_retention() {
            self.learn(LOOKUP_AGE_MAX).await?;
        }
        Ok(())
    }

    /// Takes over what other copiers have reported, and returns it.
    async fn learn(&self, age_max: Duration) -> Result<MirrorProgress, Interruption> {
        let requested_at = Instant::now();
        let target = &self.shared.target;
        let request = async { Ok(target.progress(self.partition.topic, Vec::new()).await?.partitions.into()) };
        let partitions = self.lookups.progress.get(age_max, request).await?;
        let stored = partitions.get(self.partition.index as usize).cloned().unwrap_or_default();
        self.progress.lock().learn(&stored, requested_at);
        Ok(stored)
    }

    async fn append(&self, copied: &mut Copied, range: CopiedRange) -> Result<(), Interruption> {
        let end_offset = range.offsets.end;
        let size = range.batches.len() as u64;
        copied.log_start_offset = self.shared.target.append(self.partition, range).await?;
        copied.end_offset = end_offset;
        self.shared.copied_bytes.fetch_add(size, Relaxed);
        Ok(())
    }
}
