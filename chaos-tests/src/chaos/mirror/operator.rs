//! The user of the mirror, who reads it, tries to write to it, promotes it and checks the result.

use std::{
    cell::{Cell, RefCell},
    convert::Infallible,
    time::Duration,
};

use bytes::Bytes;
use futures::future::pending;
use quorate::{
    ErrorCode, PartitionId, Record, TopicInfo,
    mirror::{CopiedRange, MirrorState, Mirrors},
    topic_options::SEGMENT_MS,
};
use quorate_mirror::force_promotion;
use tokio::{
    sync::{Mutex, mpsc},
    time::{Instant, sleep, timeout},
};

use super::{
    Phase, Promotion, Scene,
    checks::{LOCAL, Read},
    choices::{Accident, Kind, one_of},
    copiers,
    groups::{GROUPS, Groups},
    source::{STEP, Source, placed_key},
    target::Target,
    text,
};
use crate::history::ClientKind;

const QUIET_TIME: Duration = Duration::from_millis(500);
/// The time between two rounds of reads.
const READ_INTERVAL: Duration = Duration::from_millis(1_500);
const WRITE_INTERVAL: Duration = Duration::from_secs(3);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The time for each step in a healed cluster. The problem of a copier may count only once the partition is stale.
const STEP_MAX: Duration = Duration::from_secs(90);
/// The number of keys of a partition that are read through the index.
const KEYS_READ: usize = 3;

struct Operator<'a> {
    scene: &'a Scene,
    target: Target,
    source: RefCell<Source>,
    groups: Mutex<Groups>,
    has_traffic: Cell<bool>,
    /// True once a promotion has promised that nothing is missing.
    is_complete: Cell<bool>,
    write_count: Cell<u64>,
    /// The partition, the offset and the key of each acknowledged write.
    written: RefCell<Vec<(u32, u64, Bytes)>>,
}

/// Sends a message to `done` when the copy has begun, when the mirror is promoted and checked, and after the last
/// check.
///
/// # Errors
/// A violation after which it cannot continue. It reports others itself.
pub(super) async fn run(scene: &Scene, source: Source, done: &mpsc::UnboundedSender<()>) -> Result<(), String> {
    let mut operator = Operator {
        scene,
        target: Target::connect(scene).await?,
        source: RefCell::new(source),
        groups: Mutex::default(),
        has_traffic: Cell::new(true),
        is_complete: Cell::new(false),
        write_count: Cell::new(0),
        written: RefCell::default(),
    };
    let begun = operator.persist("the first records are copied", async || {
        let topic = operator.topic().await?;
        let has_records = operator.target.position(&topic, 0).await?.last_record.is_some();
        has_records.then_some(topic).ok_or_else(|| "the mirror is empty".to_owned())
    });
    let topic = timeout(STEP_MAX, begun).await.map_err(|_| "the copy has not begun")??;
    let _ = done.send(());
    tokio::select! {
        biased;
        moved = operator.move_topic() => moved?,
        never = operator.run_source() => match never {},
        never = operator.keep_reading() => match never {},
        never = operator.keep_writing(&topic) => match never {},
    }
    operator.persist("the promoted topic is read", async || operator.check_all().await).await?;
    let _ = done.send(());
    scene.reached(Phase::Ended).await;
    operator.target = Target::connect(scene).await?;
    let have_ended = async || match scene.state().ended_copiers {
        copiers::COUNT => Ok(()),
        count => Err(format!("{count} have")),
    };
    operator.persist("the copiers have noticed the promotion", have_ended).await?;
    operator.persist("the promoted topic is read again", async || operator.check_all().await).await?;
    match scene.kafka.write_request_count() {
        0 => Ok(()),
        count => Err(format!("the source has received {count} requests that could change it")),
    }
}

impl Operator<'_> {
    /// Repeats `attempt` until it succeeds. The time limit begins when the faults are healed.
    async fn persist<T>(&self, what: &str, mut attempt: impl AsyncFnMut() -> Result<T, String>) -> Result<T, String> {
        let mut began = Instant::now();
        loop {
            if !self.scene.is_healed() {
                began = Instant::now();
            }
            let within = if self.scene.defects.is_empty() { STEP_MAX } else { self.scene.defects.heal_timeout() };
            match attempt().await {
                Ok(found) => return Ok(found),
                Err(why) if began.elapsed() >= within => return Err(format!("waited {within:?} until {what}: {why}")),
                Err(why) => tracing::info!(what, why, "the operator of the mirror waits"),
            }
            sleep(RETRY_INTERVAL.max(began.elapsed() / 8)).await;
        }
    }

    async fn topic(&self) -> Result<TopicInfo, String> {
        self.target.client.topic(&self.scene.topic).await.map_err(text)
    }

    async fn run_source(&self) -> Infallible {
        while self.has_traffic.get() {
            if let Some(accident) = self.source.borrow_mut().advance() {
                self.scene.tell(format!("accident: {accident:?}"));
            }
            sleep(STEP).await;
        }
        pending().await
    }

    fn stop_traffic(&self) {
        self.has_traffic.set(false);
        self.source.borrow_mut().quiesce();
    }

    async fn keep_reading(&self) -> Infallible {
        let choices = &self.scene.choices;
        let mut random = choices.random(1);
        let moves_at = Instant::now() + choices.faults_for * random.below(50) as u32 / 100;
        while self.scene.defects.is_empty() {
            sleep(READ_INTERVAL).await;
            let Ok(topic) = self.topic().await else { continue };
            let index = random.below(topic.config.partitions.into()) as u32;
            let last = one_of(&mut random, &[5, 20, 60, u64::MAX]);
            // Requests fail under faults, and violations are reported on the way.
            if let Ok(read) = self.target.read(&topic, index, last, one_of(&mut random, &ClientKind::ALL)).await {
                self.source.borrow_mut().copied.insert(index, read.offsets.end);
                self.check(index, &read);
            }
            let mut groups = self.groups.lock().await;
            drop(groups.observe(self.scene, &self.target, &topic, one_of(&mut random, &GROUPS)).await);
            if Instant::now() >= moves_at {
                drop(groups.move_early(&self.target, &topic).await);
            }
            drop(groups);
            if choices.kind == Kind::Compacted && random.chance(1, 6) {
                drop(self.target.client.compact(&topic.name).await);
            }
        }
        pending().await
    }

    fn check(&self, index: u32, read: &Read) {
        self.scene.state().counts.records_read += read.records.len() as u64;
        let truth = self.source.borrow().truth(index).ok_or_else(|| "the source does not have it".to_owned());
        if let Err(violation) = truth.and_then(|truth| truth.check(read)) {
            self.scene.report(&format!("partition {index}: {violation}"));
        }
    }

    async fn keep_writing(&self, topic: &TopicInfo) -> Infallible {
        loop {
            let is_promoting = self.scene.state().promotion == Promotion::Begun;
            sleep(if is_promoting { RETRY_INTERVAL } else { WRITE_INTERVAL }).await;
            drop(self.write(topic, 0).await);
        }
    }

    /// Appends a record, which must fail before the promotion, and must not be rejected after it.
    async fn write(&self, topic: &TopicInfo, index: u32) -> Result<(), String> {
        let number = self.write_count.replace(self.write_count.get() + 1);
        let key = placed_key(&format!("{LOCAL}-{number}"), index, topic.config.partitions);
        let record = Record::new(format!("{LOCAL} {number}"), 1).with_key(key.clone());
        let before = self.scene.state().promotion;
        let appended = self.target.client.append(&topic.name).partition(index).records([record]).await;
        let after = self.scene.state().promotion;
        match &appended {
            Ok(_) if after == Promotion::NotBegun => self.scene.report("a write was accepted before the promotion"),
            Ok(appended) => self.written.borrow_mut().push((index, appended.first_offset, key)),
            Err(error) if error.code() != Some(ErrorCode::InvalidRequest) => {}
            Err(error) if before == Promotion::Done => {
                self.scene.report(&format!("a write was rejected after the promotion: {error}"));
            }
            Err(_) => self.scene.state().counts.rejected_writes += 1,
        }
        appended.map(drop).map_err(text)
    }

    /// Promotes the mirror, writes to it, and waits for the end of the faults.
    async fn move_topic(&self) -> Result<(), String> {
        let choices = &self.scene.choices;
        let healed = self.scene.reached(Phase::Healed);
        let is_early = timeout(choices.promotes_after.unwrap_or(Duration::MAX), healed).await.is_err();
        let mut is_forced = choices.is_forced;
        if !(is_early && is_forced) {
            self.stop_traffic();
            // A checked promotion must detect that the copy is behind.
            if is_forced || choices.accident.is_some() {
                is_forced |= self.wait_for_copy().await?;
            }
        }
        if !is_forced {
            self.promote().await?;
            is_forced = !self.is_complete.get();
        }
        if is_forced {
            self.force().await?;
        }
        self.scene.state().promotion = Promotion::Done;
        let kind = if is_forced { "forced" } else { "checked" };
        self.scene.tell(format!("{kind} promotion{}", if self.scene.is_healed() { "" } else { " under faults" }));
        let topic = self.persist("the promoted topic is described", async || self.topic().await).await?;
        for index in 0..topic.config.partitions {
            self.persist("the promoted topic accepts a write", async || self.write(&topic, index).await).await?;
            self.append_late(&topic, index).await;
        }
        self.scene.reached(Phase::Healed).await;
        self.stop_traffic();
        Ok(())
    }

    /// Waits until each partition has caught up, or has stopped for a reason. Returns true if any has stopped.
    async fn wait_for_copy(&self) -> Result<bool, String> {
        let accident = self.source.borrow().accident();
        let cut_offset = self.source.borrow().cut_offset();
        let originals = self.source.borrow().originals().to_vec();
        let look = async || {
            let topic = self.topic().await?;
            let stored = Mirrors::of(&self.target.client).progress(topic.id, Vec::new()).await.map_err(text)?;
            let mut stop = None;
            // The mirror of a deleted topic may lack an added partition.
            let count = if accident == Some(Accident::Recreation) { topic.config.partitions } else { u32::MAX };
            for (index, original) in (0..count).zip(&originals) {
                let progress = stored.partitions.get(index as usize).ok_or("a partition is missing")?;
                let end = self.target.position(&topic, index).await?.end_offset;
                let was_cut = index == 0 && cut_offset.is_some_and(|cut| cut < end);
                let reason =
                    accident.filter(|accident| *accident != Accident::Truncation || was_cut).map(Accident::reason);
                let problem =
                    progress.problem.as_ref().filter(|_| progress.state(stored.now_ms) == MirrorState::Stopped);
                let source_end = original.bounds().high_watermark;
                match problem {
                    Some(problem) if reason.is_some_and(|reason| problem.message.contains(reason)) => {
                        stop = Some(index)
                    }
                    None if end == source_end && accident != Some(Accident::Recreation) => {
                        let read = self.target.read(&topic, index, u64::MAX, ClientKind::Quorate).await?;
                        self.source.borrow().truth(index).map_or(Ok(()), |truth| truth.check_current(&read))?;
                    }
                    _ => return Err(format!("partition {index} is at offset {end} of {source_end}: {progress:?}")),
                }
            }
            Ok(stop)
        };
        let Some(index) = self.persist("the copy has caught up, or has stopped for a reason", look).await? else {
            return Ok(false);
        };
        self.scene.tell(format!("partition {index} stopped"));
        self.expect_no_promotion("a stopped partition").await?;
        Ok(true)
    }

    async fn expect_no_promotion(&self, obstacle: &str) -> Result<(), String> {
        let mirror = self.scene.mirror(self.scene.kafka.client(), self.target.client.clone())?;
        match mirror.promote(QUIET_TIME, |_| (), |_| ()).await {
            Ok(_) => Err(format!("the mirror was promoted despite {obstacle}")),
            Err(_) => Ok(()),
        }
    }

    /// Promotes the mirror with all checks, unless a slower copier or the promotion itself notices an accident.
    async fn promote(&self) -> Result<(), String> {
        let accident = self.source.borrow().accident();
        if accident.is_none() {
            self.source.borrow_mut().open_transaction();
            self.expect_no_promotion("an open transaction").await?;
            self.stop_traffic();
        }
        self.repeat_promotion(async || {
            let mirror = self.scene.mirror(self.scene.kafka.client(), self.target.client.clone())?;
            match mirror.promote(QUIET_TIME, |_| (), |_| ()).await.map_err(text) {
                Ok(_) => self.is_complete.set(true),
                Err(why) if accident.is_some_and(|accident| why.contains(accident.reason())) => {
                    self.scene.tell("the promotion found a stop");
                }
                Err(why) => return Err(why),
            }
            Ok(())
        })
        .await
    }

    async fn force(&self) -> Result<(), String> {
        let selection = self.scene.mirror(self.scene.kafka.client(), self.target.client.clone())?.selection;
        self.repeat_promotion(async || force_promotion(&self.target.client, &selection).await.map(drop).map_err(text))
            .await
    }

    /// Repeats a promotion until it succeeds, and kills some of the attempts.
    async fn repeat_promotion(&self, promote: impl AsyncFn() -> Result<(), String>) -> Result<(), String> {
        let mut random = self.scene.choices.random(2);
        let quiet_time = if self.scene.choices.is_forced { Duration::ZERO } else { QUIET_TIME };
        self.scene.state().promotion = Promotion::Begun;
        let attempt = async || {
            let micros_max = one_of(&mut random, &[5_000, 50_000, 500_000]);
            let lifetime = quiet_time + Duration::from_micros(random.below(micros_max));
            let lifetime = if random.chance(1, 2) { lifetime } else { Duration::MAX };
            timeout(lifetime, promote()).await.map_err(|_| "the promotion was killed")?
        };
        self.persist("the mirror is promoted", attempt).await
    }

    /// Acts as a copier that has missed the promotion, and whose append happens to begin at the end of the partition.
    /// Real copiers get there only through a race inside the leader.
    async fn append_late(&self, topic: &TopicInfo, index: u32) {
        let Ok(position) = self.target.position(topic, index).await else { return };
        let offsets = position.end_offset..position.end_offset + 1;
        let range = CopiedRange { offsets, batches: Bytes::new(), source_epoch: -1, log_start_offset: 0 };
        if Mirrors::of(&self.target.client).append(PartitionId { topic: topic.id, index }, range).await.is_ok() {
            self.scene.report(&format!("offset {} was mirrored after the local write", position.end_offset));
        }
    }

    /// Checks all of the promoted topic and its groups.
    ///
    /// # Errors
    /// If a request fails. Violations are reported.
    async fn check_all(&self) -> Result<(), String> {
        let topic = self.topic().await?;
        for index in 0..topic.config.partitions {
            for kind in ClientKind::ALL {
                let read = Read { is_to_end: true, ..self.target.read(&topic, index, u64::MAX, kind).await? };
                self.check(index, &read);
                self.check_written(index, &read);
                if kind == ClientKind::Quorate {
                    self.check_keys(&topic, &read).await?;
                    self.check_complete(&topic, index, &read).await?;
                }
            }
        }
        let mut groups = self.groups.lock().await;
        for group in GROUPS {
            groups.observe(self.scene, &self.target, &topic, group).await?;
        }
        if self.is_complete.get() {
            groups.compare(self.scene, &self.target).await?;
            let options = self.target.client.topic_options(&topic).await.map_err(text)?;
            let source = self.source.borrow();
            // The run sets this option of a tiered topic itself.
            let has_config =
                self.scene.choices.is_tiered || options.get(SEGMENT_MS) == Some(&source.segment_ms.to_string());
            if !has_config || topic.config.partitions as usize != source.originals().len() {
                self.scene
                    .report(&format!("the promoted topic differs from the source: {:?}, {options:?}", topic.config));
            }
        }
        Ok(())
    }

    fn check_written(&self, index: u32, read: &Read) {
        for (_, offset, key) in self.written.borrow().iter().filter(|(partition, ..)| *partition == index) {
            if !read.records.iter().any(|found| found.offset == *offset && found.record.key.as_ref() == Some(key)) {
                self.scene.report(&format!("partition {index}: the local write at offset {offset} is lost"));
            }
        }
    }

    async fn check_keys(&self, topic: &TopicInfo, read: &Read) -> Result<(), String> {
        let keys = read.records.iter().filter_map(|found| found.record.key.as_ref());
        for key in keys.take(KEYS_READ).filter(|_| self.scene.choices.kind == Kind::Indexed) {
            let history = self.target.client.key(&topic.name, key.clone()).read().await.map_err(text)?;
            let scanned = read.records.iter().filter(|found| found.record.key.as_ref() == Some(key));
            let indexed = history.records.iter().map(|found| (found.offset, &found.record));
            if !indexed.eq(scanned.map(|found| (found.offset, &found.record))) {
                self.scene.report(&format!("a read of the key {key:?} differs from a scan"));
            }
        }
        Ok(())
    }

    /// Checks the promise of a checked promotion.
    async fn check_complete(&self, topic: &TopicInfo, index: u32, read: &Read) -> Result<(), String> {
        let truth = self.source.borrow().truth(index).filter(|_| self.is_complete.get());
        let Some(truth) = truth else { return Ok(()) };
        let checked = match self.target.position(topic, index).await?.mirrored_end_offset {
            end if end != truth.current.end => Err(format!("it ends at offset {end} of {}", truth.current.end)),
            _ if truth.is_compacted => truth.check_table(read),
            _ => truth.check_current(read),
        };
        if let Err(violation) = checked {
            self.scene.report(&format!("partition {index} is incomplete after a checked promotion: {violation}"));
        }
        Ok(())
    }
}
