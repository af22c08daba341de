//! The loop of a pipe: process batches, then write their results and offsets in one transaction.
//!
//! No transaction is open while a command runs, so its timeout can be short. After an abort, the member returns to the
//! committed offsets.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::{Duration, Instant};

use quorate::{Client, GroupConsumer, PartitionId, TopicId, TransactionError, TransactionalId, TransactionalProducer};

use super::counts::Counts;
use super::processor::{Output, Processor, SAMPLE_RECORDS};
use crate::commands::consume::{commits, range::Range};
use crate::commands::group::last_argument;
use crate::error::{Failure, note, warn};
use crate::interrupt::interrupted;
use crate::output::{View, count};

/// The wait for the first batch of a transaction, and for each further one.
const FIRST_WAIT: Duration = Duration::from_millis(250);
const NEXT_WAIT: Duration = Duration::from_millis(5);
/// The time and the size of the results after which a transaction takes no further batch.
const ROUND_TIME: Duration = Duration::from_millis(250);
const ROUND_BYTES: usize = 16 << 20;
/// The number of consecutive transient failures that end the pipe. Most last for a timeout.
const FAILURES_MAX: u32 = 10;
/// The time after which an idle pipe forgets them.
const QUIET_TIME: Duration = Duration::from_secs(60);
/// The longest time between two polls, in which a command may time out several times.
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(3_600);
/// The time between reports of the counts.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct Worker<'a> {
    client: &'a Client,
    processor: Processor<'a>,
    producer: TransactionalProducer,
    member: GroupConsumer,
    /// The offsets that the group must reach without `--follow`.
    ends: BTreeMap<PartitionId, u64>,
    /// The number of offsets before them.
    left: u64,
    left_changed_at: Instant,
    /// The size limit of the next transaction. It shrinks if they time out, as under a quota.
    round_bytes: usize,
    /// The first of the current transient failures. Later ones may only be its consequences.
    cause: Option<Failure>,
    totals: Counts,
    /// The counts of the last report, and its time.
    reported: (Counts, Instant),
}

impl<'a> Worker<'a> {
    pub(super) async fn start(
        client: &'a Client,
        processor: Processor<'a>,
        topic: TopicId,
        ranges: &[Range],
    ) -> Result<Self, Failure> {
        let args = processor.transform.args;
        let generated = || format!("{}{:016x}", TransactionalId::CLI_PREFIX, rand::random::<u64>());
        let id = args.transactional_id.as_ref().map_or_else(generated, |id| id.as_str().to_owned());
        let producer = client.transactional(&id).timeout(args.transaction_timeout).build().await?;
        let member = client.group_consumer(&args.group, [args.source.clone()]).client_name("quorate-pipe");
        let member = member.rebalance_timeout(REBALANCE_TIMEOUT).transactional(&producer).build().await?;
        let unread = ranges.iter().filter(|range| range.start < range.end);
        let ends = unread.map(|range| (PartitionId { topic, index: range.partition }, range.end)).collect();
        Ok(Self {
            client,
            processor,
            producer,
            member,
            ends,
            left: 0,
            left_changed_at: Instant::now(),
            round_bytes: ROUND_BYTES,
            cause: None,
            totals: Counts::default(),
            reported: (Counts::default(), Instant::now()),
        })
    }

    /// Returns the committed work, also after a failure.
    pub(super) async fn run(mut self, timeout: Duration) -> (Counts, Result<(), Failure>) {
        let result = self.work(timeout).await;
        // If this fails, the coordinator notices the closed connection.
        drop(self.member.close().await);
        (self.totals, result)
    }

    async fn work(&mut self, timeout: Duration) -> Result<(), Failure> {
        let follows = self.processor.transform.args.follow;
        let mut interrupted = pin!(interrupted());
        let mut failures = 0;
        let mut failed_at = Instant::now();
        loop {
            self.report();
            let mut outputs = Vec::new();
            let processed = tokio::select! {
                biased;
                interrupted = &mut interrupted => {
                    return if follows { interrupted } else { Err(Failure::message("interrupted; run the pipe again to continue")) };
                }
                processed = self.process(&mut outputs) => processed,
            };
            let has_records = !outputs.is_empty();
            let committed = self.commit(outputs).await;
            // An empty round cannot commit if its poll has failed to return to the committed offsets.
            let round = if has_records { committed.and(processed) } else { processed.and(committed) };
            let is_done = match round {
                Ok(()) if !follows => self.is_done(timeout).await,
                round => round.map(|()| false),
            };
            match is_done {
                Ok(true) => return Ok(()),
                Ok(false) if has_records || failed_at.elapsed() > QUIET_TIME => {
                    failures = 0;
                    self.cause = None;
                }
                Ok(false) => {}
                Err(failure) if failure.is_retryable() && failures < FAILURES_MAX => {
                    warn(&format!("{failure}; retrying"));
                    self.cause.get_or_insert(failure);
                    failures += 1;
                    failed_at = Instant::now();
                    tokio::time::sleep(FIRST_WAIT * failures).await;
                }
                Err(failure) => return Err(self.cause.take().filter(|_| failure.is_retryable()).unwrap_or(failure)),
            }
        }
    }

    fn report(&mut self) {
        let (counts, time) = self.reported;
        if counts != self.totals && time.elapsed() >= REPORT_INTERVAL {
            note(&format!("so far: {}", self.totals.text()));
            self.reported = (self.totals, Instant::now());
        }
    }

    /// Processes batches. Even after an error, the member's positions cover exactly those in `outputs`.
    async fn process(&mut self, outputs: &mut Vec<Output>) -> Result<(), Failure> {
        let args = self.processor.transform.args;
        let began = Instant::now();
        let mut bytes = 0;
        while bytes <= self.round_bytes && began.elapsed() < ROUND_TIME {
            let polled = self
                .member
                .poll_at_most(if outputs.is_empty() { FIRST_WAIT } else { NEXT_WAIT }, args.batch_records)
                .await;
            let batch = polled.map_err(|error| commits::explain(error, &self.member, &args.group, &args.source))?;
            let Some((id, last)) = batch.last().map(|last| (last.id(), last.offset)) else { break };
            let output = outputs.push_mut(self.processor.process(id.index, &batch).await);
            bytes += output.bytes;
            let Some(next) = batch.get(output.counts.records_read as usize) else { continue };
            if let Err(error) = self.member.put_back(next) {
                // An aborted transaction keeps the next one from committing these positions.
                drop(self.producer.begin());
                return Err(error.into());
            }
            let Some(why) = &output.error else { break };
            return Err(Failure::message(format!(
                "offsets {} to {last} of partition {} of topic {} were not committed: {why}",
                next.offset, id.index, args.source
            )));
        }
        Ok(())
    }

    async fn commit(&mut self, mut outputs: Vec<Output>) -> Result<(), Failure> {
        let mut outcome = self.write(&mut outputs).await;
        for _ in 0..FAILURES_MAX {
            let Err(TransactionError::Unknown(commit)) = outcome else { break };
            outcome = commit.retry().await;
        }
        outcome.map_err(|error| {
            self.round_bytes /= 4;
            let is_late = error.is_retryable() && error.code() == Some(quorate::ErrorCode::ProducerFenced);
            let advice = if is_late { "; if it keeps timing out, raise --transaction-timeout" } else { "" };
            Failure::Transaction { source: Box::new(error), advice: advice.to_owned() }
        })?;
        let dead_before = self.totals.dead_letters;
        for output in outputs {
            self.round_bytes = ROUND_BYTES.min(self.round_bytes + output.bytes / 16);
            self.totals += output.counts;
        }
        let dead = self.totals.dead_letters - dead_before;
        if let Some(topic) = self.processor.dead_letters.as_ref().filter(|_| dead > 0) {
            let records = count(dead, "record");
            warn(&format!("{records} could not be processed, see `quorate consume {} --format json`", topic.name));
        }
        Ok(())
    }

    async fn write(&mut self, outputs: &mut [Output]) -> Result<Vec<quorate::Written>, TransactionError> {
        let mut transaction = self.producer.begin();
        let target = &self.processor.transform.target;
        let rejected = &self.processor.dead_letters;
        for Output { partition, results, dead_letters, .. } in outputs {
            for (topic, records) in [(target, results)].into_iter().chain(rejected.as_ref().zip(Some(dead_letters))) {
                if records.is_empty() {
                    continue;
                }
                let for_keyless = *partition % transaction.partition_count(&topic.name).await?;
                for record in std::mem::take(records) {
                    match record.key {
                        Some(_) => transaction.send(&topic.name, record).await?,
                        None => transaction.send_to(&topic.name, for_keyless, record).await?,
                    }
                }
            }
        }
        transaction.commit_positions(&mut self.member).await?;
        transaction.commit().await
    }

    /// Returns true if the group has committed all records that existed at startup.
    async fn is_done(&mut self, timeout: Duration) -> Result<bool, Failure> {
        let args = self.processor.transform.args;
        let mut left = 0;
        let committed: BTreeMap<_, _> = self.client.group(&args.group).await?.committed.into_iter().collect();
        for (id, end) in &self.ends {
            left += end.saturating_sub(committed.get(id).map_or(0, |committed| committed.offset));
        }
        // A member may have to halve a batch on which its command hangs, and to try a sample of its records.
        let runs = args.batch_records.ilog2() + 2 + if args.dead_letter.is_some() { SAMPLE_RECORDS as u32 } else { 0 };
        let runs = if args.command.is_empty() { 1 } else { runs };
        if left != self.left {
            self.left = left;
            self.left_changed_at = Instant::now();
        } else if left > 0
            && self.left_changed_at.elapsed() > timeout + args.transaction_timeout + runs * args.command_timeout
        {
            if let Some(cause) = &self.cause {
                return Err(Failure::message(format!("the group makes no progress: {cause}")));
            }
            let group = last_argument(&args.group);
            return Err(Failure::message(format!(
                "the group makes no progress, check `quorate group describe {group}` or add --follow to wait"
            )));
        }
        for id in self.member.assignment() {
            if committed.get(&id).map(|committed| &committed.offset) >= self.ends.get(&id) {
                self.member.pause(id)?;
            }
        }
        Ok(left == 0)
    }
}
