//! The scan of partitions until a page is full or its time limit expires.
//!
//! There is no background work: the client requests each page, and reading stops when it disconnects.

use std::{
    ops::Range,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use quorate::{Client, Error, Isolation, Record, TopicInfo, Unreadable};
use quorate_views::{Match, RecordLayout};

use super::{
    cursor::Cursor,
    filter::{Filter, Observed},
    lane::{self, Lane, Next, Walk},
    row::Row,
    throttle::Throttle,
};
use crate::{
    budget::ReadersBudget,
    records::{Added, Arrivals, Fetch, FetchError, Memory, Sink},
};

/// The number of records per page.
pub(super) const PAGE: usize = 50;
/// The time limit of a page. Reads that have already started may run slightly longer.
const TIME: Duration = Duration::from_millis(1_500);
/// The time that the filter should take for one block.
const BLOCK_TIME: Duration = Duration::from_millis(250);
/// The timeout of one read, so that a partition without a leader does not block the others for long.
const READ_TIME: Duration = Duration::from_secs(3);
/// The number of partitions read concurrently in the first round.
const AT_ONCE: usize = 4;
/// The approximate size of one read.
const READ_BYTES: usize = 1 << 20;
/// The size of one read when no filter applies.
const FEW_BYTES: usize = 64 << 10;
/// The maximum decompressed bytes scanned per read. Compressed records can expand a thousandfold.
const DECOMPRESSED_BYTES: u64 = 32 << 20;
/// The cost charged for an empty record.
const RECORD_BYTES_MIN: u64 = 8;
/// The cost charged for a range of records that cannot be decoded.
const UNREADABLE_BYTES: u64 = 128 << 10;
/// A block larger than this is abandoned for a smaller one, so that the time limit is checked in between.
const BLOCK_BYTES_MAX: u64 = 4 * READ_BYTES as u64;
/// The maximum number of records scanned before switching to another partition.
const STEP_MAX: u64 = 100_000;

/// The results of a page.
#[derive(Debug)]
pub(super) struct Found {
    pub(super) rows: Vec<Row>,
    /// The progress of the search after this page. It has no positions if nothing is left.
    pub(super) until: Cursor,
    /// The number of offsets left to scan.
    pub(super) left: u64,
    /// Partitions that cannot be read now, and why.
    pub(super) troubles: Vec<(u32, String)>,
    /// The scanned records that cannot be decoded.
    pub(super) unreadable: Vec<Unreadable>,
    pub(super) observed: Observed,
    /// The positions of all partitions after this page, including those that are done.
    pub(super) reached: Cursor,
}

/// Reads records.
#[derive(Debug)]
pub(super) struct Scan<'a> {
    pub(super) budget: &'a ReadersBudget,
    pub(super) client: &'a Client,
    pub(super) topic: &'a TopicInfo,
    pub(super) walk: Walk,
    pub(super) wanted: Arc<Filter>,
    pub(super) observed: Mutex<Observed>,
    /// The key that is wanted, if the index has it.
    pub(super) indexed_key: Option<&'a Bytes>,
    pub(super) throttle: &'a Throttle,
}

impl Scan<'_> {
    /// Returns the next page. `before` is the progress of earlier pages.
    pub(super) async fn page(&self, mut lanes: Vec<Lane>, before: &Cursor) -> Found {
        let until = Instant::now() + TIME;
        let left = |lanes: &[Lane]| lanes.iter().map(|lane| lane.offset_count(self.walk)).sum::<u64>();
        let left_before = left(&lanes);
        // Any partition could have the nearest record.
        let open = lanes.iter_mut().filter(|lane| lane.trouble.is_none() && !lane.is_looked_at());
        stream::iter(open)
            .for_each_concurrent(AT_ONCE, |lane| async move {
                if Instant::now() < until {
                    self.look(lane).await;
                }
            })
            .await;
        let mut rows = Vec::new();
        while rows.len() < PAGE {
            match lane::next(&mut lanes, self.walk) {
                Next::Row(row) => rows.push(row),
                Next::Look(number) if Instant::now() < until => self.look(&mut lanes[number]).await,
                Next::Look(_) => {
                    let found = std::iter::from_fn(|| lane::next_found(&mut lanes, self.walk));
                    rows.extend(found.take(PAGE - rows.len()));
                    break;
                }
                Next::Nothing => break,
            }
        }
        let left = left(&lanes);
        // Records are not counted when no filter applies.
        let counts = u64::from(!self.wanted.selects_all());
        let until = Cursor {
            places: lane::places(&lanes, self.walk),
            looked: counts * (before.looked + left_before.saturating_sub(left)),
            found: counts * (before.found + rows.len() as u64),
            has_gaps: before.has_gaps || lanes.iter().any(|lane| lane.has_gaps),
        };
        let reached = Cursor { places: lanes.iter().map(|lane| lane.place(self.walk)).collect(), ..Cursor::default() };
        let unreadable = lanes.iter_mut().flat_map(|lane| std::mem::take(&mut lane.unreadable)).collect();
        let troubles = lanes.into_iter().filter_map(|lane| Some((lane.partition, lane.trouble?))).collect();
        Found { rows, until, left, troubles, unreadable, observed: self.observed.lock().clone(), reached }
    }

    /// Scans the next block of a lane.
    async fn look(&self, lane: &mut Lane) {
        let block = lane.block(self.walk);
        // A block that was widened across a gap may reach far into a dense part of the log.
        let record_count_max = if lane.is_widened() { 2 * lane.record_target } else { u64::MAX };
        match self.read(lane.partition, block.clone(), record_count_max).await {
            Ok(looked) if looked.is_too_much => {
                lane.narrow(looked.at.end, (looked.record_count / 4).min(lane.record_target).max(PAGE as u64));
            }
            Ok(looked) => {
                if !self.wanted.selects_all() {
                    // With compression, one read returns more records than their decompressed size suggests.
                    let records = (looked.record_count * READ_BYTES as u64 / looked.bytes.max(1)).max(looked.at_once);
                    let in_time = looked.record_count as f64 * BLOCK_TIME.div_duration_f64(looked.busy);
                    lane.record_target = (records / 10 * 9).min(in_time as u64).clamp(PAGE as u64, STEP_MAX);
                }
                self.observed.lock().merge(&looked.observed);
                lane.unreadable
                    .extend(looked.unreadable.into_iter().filter(|found| found.offsets.end > looked.at.start));
                let scanned = looked.at.end - block.start;
                lane.take(self.walk, looked.at, looked.edge_ms, looked.rows);
                lane.adapt(scanned, looked.missing);
            }
            Err(why) => lane.trouble = Some(why),
        }
    }

    async fn read(&self, partition: u32, block: Range<u64>, record_count_max: u64) -> Result<ScannedBlock, String> {
        let observed = self.observed.lock().clone();
        let mut looked = ScannedBlock { at: block.start..block.start, observed, ..ScannedBlock::default() };
        // Without a filter, a page needs few bytes, and reading more would be wasted.
        let bytes = if self.wanted.selects_all() { FEW_BYTES } else { READ_BYTES };
        while looked.at.end < block.end {
            let Self { budget, client, topic, walk, .. } = *self;
            let from = looked.at.end;
            let bytes_before = looked.bytes;
            let fetch = Fetch {
                budget,
                client,
                topic,
                partition,
                from,
                isolation: Isolation::Committed,
                key: self.indexed_key,
                bytes,
                timeout: Some(READ_TIME),
            };
            let wanted = self.wanted.clone();
            let sink = BlockSink {
                looked: looked.clone(),
                partition,
                end: block.end,
                wanted,
                walk,
                bytes_before,
                arrivals: Arrivals::default(),
            };
            match fetch.run(sink, bytes).await {
                // The partition ends here.
                Ok(fetched) if fetched.next_offset <= from => looked.at.end = block.end,
                Ok(fetched) if fetched.decoded.count == 0 => looked.skip_to(fetched.next_offset.min(block.end)),
                Ok(fetched) => {
                    looked = fetched.decoded.sink.looked;
                    if looked.at.end == fetched.next_offset.min(block.end) {
                        let count =
                            if looked.missing == 0 { fetched.next_offset - from } else { fetched.decoded.count };
                        looked.at_once = looked.at_once.max(count);
                    }
                }
                // Retention deleted these records during the scan.
                Err(FetchError::Client(Error::OffsetOutOfRange { log_start_offset, .. }))
                    if from < log_start_offset =>
                {
                    looked.at.end = log_start_offset.min(block.end);
                }
                Err(FetchError::Unreadable(found)) if found.offsets.start >= block.end => looked.skip_to(block.end),
                Err(FetchError::Unreadable(found)) => {
                    looked.skip_to(found.offsets.start);
                    looked.at.end = found.offsets.end.min(block.end);
                    looked.record_count += 1;
                    looked.bytes += UNREADABLE_BYTES;
                    looked.unreadable.push(*found);
                }
                Err(FetchError::Client(error)) => return Err(error.to_string()),
                Err(FetchError::Problem(problem)) => return Err(problem.detail),
            }
            self.throttle.pay(looked.bytes - bytes_before).await;
            if looked.is_too_slow() {
                return Err(format!(
                    "the filter takes too long for the records up to offset {}; simplify it, or use quorate consume, \
                     which has no time limit",
                    looked.at.end - 1
                ));
            }
            if looked.is_full(self.walk) {
                return Ok(looked);
            }
            // Record sizes are known only from earlier reads. At least one page of records is always scanned.
            let is_large = looked.bytes > BLOCK_BYTES_MAX && looked.record_count > PAGE as u64;
            if (is_large || looked.busy > TIME || looked.record_count > record_count_max) && looked.at.end < block.end {
                // In a backward scan, the scanned part is the far end of the block.
                looked.is_too_much = self.walk == Walk::Back;
                return Ok(looked);
            }
        }
        Ok(looked)
    }
}

/// A sink that continues the scan of a block with the records of one read.
struct BlockSink {
    looked: ScannedBlock,
    partition: u32,
    /// The end of the block.
    end: u64,
    wanted: Arc<Filter>,
    walk: Walk,
    /// The bytes that earlier reads have scanned.
    bytes_before: u64,
    arrivals: Arrivals,
}

impl Sink for BlockSink {
    fn is_slow(&self) -> bool {
        self.wanted.criteria.is_some() || self.wanted.columns.is_some()
    }

    fn arrivals(&mut self) -> Option<&mut Arrivals> {
        self.wanted.columns.as_ref().is_some_and(RecordLayout::has_arrival).then_some(&mut self.arrivals)
    }

    fn add(&mut self, offset: u64, record: Record, _: &mut Memory) -> Added {
        let looked = &mut self.looked;
        looked.skip_to(offset.min(self.end));
        if offset >= self.end {
            return Added::Last;
        }
        let began = Instant::now();
        let found = self.wanted.check(&record, &mut looked.observed);
        let row =
            (found == Match::Yes).then(|| self.wanted.row(self.partition, offset, &record, self.arrivals.of(offset)));
        looked.busy += began.elapsed();
        looked.has_undecided |= found == Match::TooSlow;
        looked.add(offset, &record, row, self.walk);
        let is_cut = looked.is_full(self.walk)
            || looked.has_undecided
            || looked.busy > TIME
            || looked.bytes - self.bytes_before > DECOMPRESSED_BYTES;
        if is_cut || looked.at.end >= self.end { Added::Last } else { Added::More }
    }
}

/// The result of scanning one block.
#[derive(Clone, Debug, Default)]
struct ScannedBlock {
    at: Range<u64>,
    /// The matches, in offset order.
    rows: Vec<Row>,
    /// The records that cannot be decoded.
    unreadable: Vec<Unreadable>,
    /// The timestamp of the last record in scan order.
    edge_ms: Option<i64>,
    record_count: u64,
    /// The number of offsets without a record.
    missing: u64,
    bytes: u64,
    /// The most records that one read has returned.
    at_once: u64,
    /// True if the block was abandoned because it was much larger than expected.
    is_too_much: bool,
    /// The time that the filter has taken.
    busy: Duration,
    /// True if the filter has run out of time for the last record.
    has_undecided: bool,
    observed: Observed,
}

impl ScannedBlock {
    /// Returns true if a full page was found. A backward scan needs the last matches of the block, so it never stops
    /// early.
    fn is_full(&self, walk: Walk) -> bool {
        walk == Walk::Forward && self.rows.len() == PAGE
    }

    /// Returns true if even the smallest block takes too long, so that a search could not advance.
    fn is_too_slow(&self) -> bool {
        self.has_undecided || self.busy > TIME && self.record_count <= PAGE as u64
    }

    /// Continues at `offset`, after a gap if that is not the next offset.
    fn skip_to(&mut self, offset: u64) {
        self.missing += offset.saturating_sub(self.at.end);
        self.at.end = self.at.end.max(offset);
    }

    /// Counts a record, and keeps its row if it matches.
    fn add(&mut self, offset: u64, record: &Record, row: Option<Row>, walk: Walk) {
        let headers =
            record.headers.iter().map(|header| header.key.len() + header.value.as_ref().map_or(0, |value| value.len()));
        let parts = [&record.key, &record.value].into_iter().flatten().map(|part| part.len());
        self.record_count += 1;
        self.bytes += RECORD_BYTES_MIN + headers.chain(parts).sum::<usize>() as u64;
        if walk == Walk::Forward || self.edge_ms.is_none() {
            self.edge_ms = Some(record.timestamp_ms);
        }
        self.at.end = offset + 1;
        self.rows.extend(row);
        // Keep at most one page. In a backward scan, the dropped matches are scanned again later.
        if self.rows.len() > PAGE {
            let first = self.rows.remove(0);
            self.at.start = first.offset + 1;
            self.edge_ms = self.rows.first().map(|row| row.timestamp_ms);
        }
    }
}
