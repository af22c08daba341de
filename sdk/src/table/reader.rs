//! The task that keeps a table current, and reloads a partition whose deletes it may have missed.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    time::{Duration, Instant},
};

use quorate_cluster_config::{PartitionId, PartitionIndex, TopicId};
use quorate_protocol::{ErrorCode, OffsetQuery};
use tokio::sync::watch;

use super::{builder::Limits, entries::Entries, state::State};
use crate::{
    backoff::Backoff,
    consumer::{ConsumedRecord, Engine},
    error::Error,
    place::Place,
};

/// The interval at which all positions are published. Some move without a record or a gap, as at the start of a new
/// partition.
const REVIEW_INTERVAL: Duration = Duration::from_secs(1);
/// The number of consecutive times that compaction or retention may overtake the reader of a partition.
const SETBACKS_MAX: u32 = 20;

/// The attempt to reach a consistent state of one partition.
#[derive(Debug, Default)]
struct CatchUp {
    /// The state is not consistent before this position.
    target: u64,
    /// The number of times that the target has moved.
    setbacks: u32,
    /// The entries of a reload. The old ones stay visible until it is complete.
    reloaded: Option<Entries>,
}

/// The only writer of a table's entries.
#[derive(Debug)]
pub(super) struct Reader {
    engine: Engine,
    topic: TopicId,
    limits: Limits,
    state: watch::Sender<State>,
    partitions: BTreeMap<PartitionIndex, CatchUp>,
}

impl Reader {
    pub(super) fn new(engine: Engine, topic: TopicId, state: watch::Sender<State>) -> Self {
        let limits = state.borrow().limits;
        Self { engine, topic, limits, state, partitions: BTreeMap::new() }
    }

    /// Runs until an error that a retry cannot fix.
    pub(super) async fn run(mut self, is_paused: watch::Receiver<bool>) {
        let Err(error) = self.follow(is_paused).await;
        tracing::warn!(topic = %self.topic, %error, "the table has stopped");
        self.state.send_modify(|state| state.fail(error));
    }

    async fn follow(&mut self, mut is_paused: watch::Receiver<bool>) -> Result<Infallible, Error> {
        let mut backoff = Backoff::default();
        let mut review_at = Instant::now();
        loop {
            if *is_paused.borrow_and_update() {
                self.set_paused(true);
                // The sender lives as long as this task.
                drop(is_paused.wait_for(|is_paused| !is_paused).await);
                self.set_paused(false);
            }
            if review_at <= Instant::now() {
                self.engine.partitions().collect::<Vec<_>>().into_iter().try_for_each(|id| self.publish(id))?;
                review_at = Instant::now() + REVIEW_INTERVAL;
            }
            let read = tokio::select! {
                biased;
                Ok(()) = is_paused.changed() => continue,
                read = self.engine.make_some_ready(review_at) => read,
            };
            match read {
                Ok(gap) => {
                    let records = self.engine.take_all_ready();
                    if let Some(id) = records.first().map(ConsumedRecord::id).or(gap.map(|(id, _)| id)) {
                        self.apply(id.index, records)?;
                        self.publish(id)?;
                        backoff.reset();
                    }
                    // Lets the streams of changes keep up.
                    tokio::task::yield_now().await;
                }
                Err(error) => match self.recover(error).await {
                    Err(error) if error.is_retryable() => {
                        tracing::warn!(topic = %self.topic, %error, "the table cannot read a partition; will retry");
                        self.state.send_modify(|state| state.retried = Some(error));
                        tokio::time::sleep(backoff.next()).await;
                    }
                    recovered => recovered?,
                },
            }
        }
    }

    fn set_paused(&mut self, is_paused: bool) {
        for id in self.engine.partitions().collect::<Vec<_>>() {
            self.engine.set_paused(id, is_paused);
        }
    }

    fn apply(&mut self, partition: PartitionIndex, mut records: Vec<ConsumedRecord>) -> Result<(), Error> {
        if let key @ Some(_) = &self.state.borrow().key {
            records.retain(|consumed| consumed.record.key == *key);
        }
        let Some(reloaded) = &mut self.partitions.entry(partition).or_default().reloaded else {
            self.state.send_modify(|state| records.into_iter().for_each(|record| state.apply(record)));
            return Ok(());
        };
        records.into_iter().for_each(|record| drop(reloaded.apply(record)));
        let all_reloaded = self.partitions.values().filter_map(|catch_up| catch_up.reloaded.as_ref());
        self.check_size(all_reloaded.map(Entries::bytes).sum())
    }

    /// Publishes the position of a partition. If its state is consistent there, also completes its reload.
    fn publish(&mut self, id: PartitionId) -> Result<(), Error> {
        let position = self.engine.position(id).unwrap_or(0);
        let consistent_from = self.engine.consistent_from(id);
        if (self.partitions.entry(id.index).or_default().target..consistent_from).contains(&position) {
            self.set_back(id.index, consistent_from)?;
        }
        let catch_up = self.partitions.entry(id.index).or_default();
        self.state.send_modify(|state| {
            let is_consistent = position >= catch_up.target;
            if is_consistent && let Some(reloaded) = std::mem::take(catch_up).reloaded {
                state.replace(id.index, reloaded);
            }
            let progress = state.progress.entry(id.index).or_default();
            progress.position = position;
            // A sync must not succeed just before the table stops at its limit.
            if is_consistent && state.entries.bytes() <= state.limits.bytes_max {
                progress.synced_to = Some(position);
            }
        });
        let bytes = self.state.borrow().entries.bytes();
        self.check_size(bytes)
    }

    /// Handles the error of a partition, or returns it. If that fails, the next read repeats the error.
    async fn recover(&mut self, error: Error) -> Result<(), Error> {
        if let Some(found) = self.engine.skip_unreadable() {
            if !self.limits.skips_unreadable {
                return Err(found.error("trim the partition past them, or build the table with skip_unreadable"));
            }
            tracing::warn!(%found, "the table skips records that cannot be decoded");
            return self.publish(found.partition);
        }
        let (Some(index), Some(ErrorCode::OffsetOutOfRange)) = (error.partition(), error.code()) else {
            return Err(error);
        };
        let id = PartitionId { topic: self.topic, index };
        let first = self.engine.client().partition_offset(id, OffsetQuery::First).await?;
        // An earlier target could make a key return to an older value.
        let end = self.engine.client().end_offset(id, self.engine.settings().isolation).await?;
        tracing::warn!(%error, "the table reloads a partition");
        self.set_back(index, end)?;
        self.partitions.entry(index).or_default().reloaded = Some(Entries::default());
        self.engine.seek(id, first, true);
        self.state.send_modify(|state| {
            state.reloads += 1;
            state.progress.entry(index).or_default().synced_to = None;
        });
        self.publish(id)
    }

    /// Moves the target of a partition. Fails if that happens so often that the reader will probably never reach it.
    fn set_back(&mut self, partition: PartitionIndex, target: u64) -> Result<(), Error> {
        let catch_up = self.partitions.entry(partition).or_default();
        catch_up.target = target;
        catch_up.setbacks += 1;
        if catch_up.setbacks <= SETBACKS_MAX {
            return Ok(());
        }
        Err(self.refused(
            ErrorCode::OffsetOutOfRange,
            format!(
                "partition {partition} was compacted or trimmed ahead of the reader {SETBACKS_MAX} times in a row; \
             increase delete.retention.ms, min.compaction.lag.ms or the retention of the topic"
            ),
        ))
    }

    fn check_size(&self, bytes: usize) -> Result<(), Error> {
        let bytes_max = self.limits.bytes_max;
        if bytes <= bytes_max {
            return Ok(());
        }
        Err(self.refused(
            ErrorCode::LimitReached,
            format!(
                "its entries need more than the limit of {bytes_max} bytes of memory; raise the limit, or select fewer \
             partitions"
            ),
        ))
    }

    fn refused(&self, code: ErrorCode, message: String) -> Error {
        let topic = &self.state.borrow().topic;
        let action = format!("load the table of topic {topic}");
        let place = Place::of_topic(topic);
        Error::Refused { action, place, code, message, outcome_unknown: false }
    }
}
