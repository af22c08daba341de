//! Reads a partition from its first record to its end, with a new SDK consumer or Kafka consumer each time.

use std::{
    collections::BTreeSet,
    fmt::{self, Display},
    time::Duration,
};

use quorate::{Client, ConsumedRecord, Error, NodeId, OffsetQuery, OnTruncated, Position, ServeFrom, TopicName};
use quorate_faulty_vfs::SplitMix64;
use tokio::time::{Instant, sleep, timeout};

use super::key_of;
use crate::{
    chaos::workload::{Process, kafka},
    history::{Call, FinalScan, Keyed, KeyedCall, KeyedRead},
};

/// The average time between two scans of a client.
const SCAN_EVERY: Duration = Duration::from_secs(4);
/// The time limit of a scan during the faults, and of a final one, which may have to wait for a repair.
const SCAN_MAX: Duration = Duration::from_secs(10);
const FINAL_SCAN_MAX: Duration = Duration::from_secs(30);
const POLL_WAIT: Duration = Duration::from_millis(200);
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The client of a scan, and the replicas that it reads.
#[derive(Clone, Copy, Debug)]
pub(super) enum Source {
    Sdk(ServeFrom),
    Node(NodeId),
    Kafka,
}

impl Display for Source {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sdk(_) => write!(formatter, "an SDK consumer"),
            Self::Node(node) => write!(formatter, "an SDK consumer of node {node}"),
            Self::Kafka => write!(formatter, "a Kafka consumer"),
        }
    }
}

/// The progress of a scan.
#[derive(Debug, Default)]
pub(in crate::chaos::workload) struct Scan {
    pub(in crate::chaos::workload) reads: Vec<KeyedRead>,
    pub(in crate::chaos::workload) position: u64,
    pub(in crate::chaos::workload) end: u64,
}

/// Returns the record as it appears in the history.
pub(super) fn read(record: &ConsumedRecord) -> KeyedRead {
    (record.offset, Keyed::decode(&record.record))
}

#[derive(Clone, Debug)]
pub(super) struct Scanner {
    pub(super) process: Process,
    pub(super) client: Client,
    pub(super) topic: TopicName,
}

impl Scanner {
    /// Scans random partitions until the process is stopped.
    pub(super) async fn run(mut self, sources: &[Source], partitions: u32) {
        let mut random = SplitMix64::stream(self.process.seed, u64::from(self.process.number) + 1);
        while self.process.pause(SCAN_EVERY * random.below(200) as u32 / 100).await {
            let source = sources[random.below(sources.len() as u64) as usize];
            let index = random.below(partitions.into()) as u32;
            let invoked_ns = self.process.recorder.now_ns();
            if let Ok(end) = self.client.offset(&self.topic, index, OffsetQuery::Last).await {
                self.record(index, invoked_ns, self.scan(source, index, end, SCAN_MAX).await, None);
            }
        }
    }

    /// Repeats a scan until it finds no obsolete record or the deadline has passed, and records the last one.
    pub(super) async fn scan_finally(&self, source: Source, index: u32, end: u64, deadline: Instant) {
        loop {
            let invoked_ns = self.process.recorder.now_ns();
            let scan = self.scan(source, index, end, FINAL_SCAN_MAX).await;
            let values = scan.reads.iter().filter_map(|(_, read)| read.filter(|read| !read.is_tombstone()));
            let is_clean = BTreeSet::from_iter(values.map(|value| value.key)).len() == scan.reads.len();
            if is_clean || scan.position < end || Instant::now() >= deadline {
                return self.record(index, invoked_ns, scan, Some(FinalScan { reader: source.to_string(), end }));
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    fn record(&self, index: u32, invoked_ns: u64, Scan { reads, position, .. }: Scan, last: Option<FinalScan>) {
        let call = Call::Keyed(KeyedCall::Scan { reads, position, last });
        self.process.recorder.record(self.process.number, key_of(index), invoked_ns, call);
    }

    /// Returns what was read in time, which is checked even if it does not reach the end.
    async fn scan(&self, source: Source, index: u32, end: u64, within: Duration) -> Scan {
        let mut scan = Scan { end, ..Scan::default() };
        let reading = async {
            match source {
                Source::Kafka => kafka::scan(&self.process, key_of(index), &mut scan).await,
                _ => self.consume(source, index, &mut scan).await,
            }
        };
        if timeout(within, reading).await.is_err() {
            tracing::debug!(%source, index, scan.position, end, "a scan timed out");
        }
        scan
    }

    async fn consume(&self, source: Source, index: u32, scan: &mut Scan) {
        let builder = || {
            let builder = self.client.consumer(&self.topic).partitions(vec![index]).from(Position::First);
            match source {
                Source::Node(node) => builder.only_from_node(node),
                Source::Sdk(serve_from) => builder.serve_from(serve_from),
                Source::Kafka => builder,
            }
        };
        let mut consumer = loop {
            match builder().on_truncated(OnTruncated::First).build().await {
                Ok(consumer) => break consumer,
                Err(_) => sleep(RETRY_PAUSE).await,
            }
        };
        while scan.position < scan.end {
            match consumer.poll(POLL_WAIT).await {
                Ok(records) => scan.reads.extend(records.iter().map(read)),
                Err(error @ (Error::Corrupt { .. } | Error::OffsetsNotDense { .. })) => {
                    return self.process.defects.add(format!("{source} of the compacted topic: {error}"));
                }
                Err(error) => {
                    tracing::debug!(%source, %error, "a poll of the compacted topic failed");
                    sleep(RETRY_PAUSE).await;
                }
            }
            scan.position = consumer.position(index).unwrap_or_default();
        }
    }
}
