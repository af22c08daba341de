//! Reads ranges of the ledger, with both kinds of clients and both isolation levels.

use std::{mem::take, time::Duration};

use quorate::{ConsumedRecord, ConsumerBuilder, Error, Isolation, PartitionTransactions, Position, ServeFrom};
use quorate_faulty_vfs::SplitMix64;
use tokio::time::{sleep, timeout};

use super::Ledger;
use crate::{
    chaos::{
        options::LEDGER_PARTITIONS,
        workload::{Process, kafka::LedgerReader},
    },
    history::{ClientKind, LedgerCall, Read, Value},
};

/// The time for which a reader stays with a partition.
const VISIT: Duration = Duration::from_secs(2);
/// The greatest number of offsets that it goes back at the beginning of a visit.
const BACK_MAX: u64 = 200;
/// The sizes of fetches. The small one fits a few batches.
const FETCH_BYTES: [usize; 2] = [1_024, 1 << 20];
const POLL_WAIT: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(300);

/// The records that a consumer has read in a partition since it last recorded any.
#[derive(Debug)]
pub(in crate::chaos::workload) struct Range {
    pub(in crate::chaos::workload) index: u32,
    pub(in crate::chaos::workload) is_committed: bool,
    pub(in crate::chaos::workload) reads: Vec<Read>,
    pub(in crate::chaos::workload) position: u64,
    from: u64,
    invoked_ns: u64,
}

impl Range {
    pub(in crate::chaos::workload) fn new(process: &Process, index: u32, is_committed: bool, from: u64) -> Self {
        Self { index, is_committed, reads: Vec::new(), position: from, from, invoked_ns: process.recorder.now_ns() }
    }

    /// Adds the range to the history, and begins the next one. A final read has the end offset.
    pub(super) fn record(&mut self, process: &Process, end: Option<u64>) {
        let Self { index, is_committed, position, from, invoked_ns, .. } = *self;
        if position > from || !self.reads.is_empty() || end.is_some() {
            let call = LedgerCall::Range { is_committed, from, reads: take(&mut self.reads), position, end };
            process.record_in_ledger(index, invoked_ns, call);
        }
        *self = Self::new(process, index, is_committed, position);
    }
}

/// Returns the record as it appears in the history.
pub(super) fn read(record: &ConsumedRecord) -> Read {
    (record.offset, record.record.value.as_deref().and_then(Value::decode_short))
}

/// The client of a read.
pub(super) enum Source<'a> {
    /// An SDK consumer, after this change to its builder.
    Sdk(&'a (dyn Fn(ConsumerBuilder) -> ConsumerBuilder + Sync)),
    Kafka(&'a mut LedgerReader),
}

/// Visits random partitions until the process is stopped: it reads some older records, and then waits for new ones.
pub(super) async fn run(process: Process, ledger: Ledger) {
    let mut random = SplitMix64::stream(process.seed, u64::from(process.number) + 1);
    let mut kafka = (ClientKind::of(process.number) == ClientKind::Kafka).then(|| LedgerReader::new(&process));
    let mut reached = [0_u64; LEDGER_PARTITIONS as usize];
    while !process.is_stopped() {
        let index = random.below(LEDGER_PARTITIONS.into()) as usize;
        let from = reached[index].saturating_sub(random.below(BACK_MAX));
        let mut range = Range::new(&process, index as u32, !random.chance(1, 4), from);
        let serve_from = if random.chance(1, 2) { ServeFrom::Leader } else { ServeFrom::AnyReplica };
        let configure = |builder: ConsumerBuilder| builder.serve_from(serve_from);
        let source = kafka.as_mut().map_or(Source::Sdk(&configure), Source::Kafka);
        let bytes = FETCH_BYTES[random.below(2) as usize];
        drop(timeout(VISIT, ledger.read(&process, source, &mut range, bytes, None)).await);
        reached[index] = reached[index].max(range.position);
    }
}

impl Ledger {
    /// Reads up to `end`. Without one, it reads forever and records each response. The caller sets the time limit.
    pub(super) async fn read(
        &self,
        process: &Process,
        mut source: Source<'_>,
        range: &mut Range,
        bytes: usize,
        end: Option<u64>,
    ) {
        let isolation = if range.is_committed { Isolation::Committed } else { Isolation::Uncommitted };
        let mut consumer = None;
        while end.is_none_or(|end| range.position < end) {
            let before = range.position;
            match (&mut source, &mut consumer) {
                (Source::Kafka(reader), _) => reader.fetch(range, bytes, POLL_WAIT).await,
                (Source::Sdk(configure), None) => {
                    let builder = self.client.consumer(&self.topic).partitions(vec![range.index]).fetch_bytes(bytes);
                    let builder = configure(builder.from(Position::Offset(before)).isolation(isolation));
                    consumer = builder.build().await.ok();
                    if consumer.is_some() {
                        continue;
                    }
                }
                (Source::Sdk(_), Some(consumer)) => {
                    match consumer.poll(POLL_WAIT / 4).await {
                        Ok(records) => range.reads.extend(records.iter().map(read)),
                        Err(error @ (Error::Corrupt { .. } | Error::OffsetsNotDense { .. })) => {
                            process.defects.add(format!("a consumer of the ledger: {error}"));
                        }
                        Err(error) => tracing::debug!(%error, "a poll of the ledger failed"),
                    }
                    range.position = consumer.position(range.index).unwrap_or(before);
                }
            }
            if end.is_none() {
                range.record(process, None);
            }
            if range.position == before {
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Records the open transactions of a partition, and returns them.
    pub(super) async fn look(&self, process: &Process, index: u32) -> Result<PartitionTransactions, String> {
        let invoked_ns = process.recorder.now_ns();
        let found = self.client.partition_transactions(&self.topic, index).await.map_err(|error| error.to_string())?;
        let first_offsets = found.open.iter().map(|open| open.first_offset).collect();
        let call = LedgerCall::Open { first_offsets, stable: found.last_stable_offset, end: found.end_offset };
        process.record_in_ledger(index, invoked_ns, call);
        Ok(found)
    }
}
