//! Reads partitions until a page is full or its time is up.
//!
//! Nothing goes on without a request: whoever wants more asks for the next page, and nothing is read once nobody waits.

use std::{
    ops::Range,
    time::{Duration, Instant},
};

use futures::{StreamExt, stream};
use quorate::{Client, Error, Record, TopicInfo};

use super::{
    cursor::Cursor,
    filter::Wanted,
    lane::{self, Lane, Next, Walk},
    row::Row,
    throttle::Pace,
};
use crate::records::records;

/// How many records a page shows.
pub(super) const PAGE: usize = 50;
/// How long a page reads. Each partition that is begun is read for a moment more.
const TIME: Duration = Duration::from_millis(1_500);
/// How long one read may take: a partition without a leader must not hold up the others for long.
const READ_TIME: Duration = Duration::from_secs(3);
/// How many partitions are read at once while each has its first turn.
const AT_ONCE: usize = 4;
/// About how much one read returns.
const READ_BYTES: usize = 1 << 20;
/// The same where all records are shown.
const FEW_BYTES: usize = 64 << 10;
/// How much of one read is looked at in one go. Well packed records can be a thousand times as large as what was read.
const UNPACKED_BYTES: u64 = 32 << 20;
/// A record without anything takes some time, too.
const RECORD_BYTES_MIN: u64 = 8;
/// A block of more than so many bytes is given up for a smaller one, so that the clock is asked in between.
const BLOCK_BYTES_MAX: u64 = 4 * READ_BYTES as u64;
/// The most memory that a page reads into.
pub(super) const MEMORY_BYTES: usize = AT_ONCE * READ_BYTES;
/// The most records that are looked at before it is the turn of another partition.
const STEP_MAX: u64 = 100_000;

/// What a page shows.
#[derive(Debug)]
pub(super) struct Found {
    pub(super) rows: Vec<Row>,
    /// How far the search has come with this page. Its places are empty if nothing is left.
    pub(super) until: Cursor,
    /// How many records are left to look at.
    pub(super) left: u64,
    /// Partitions that cannot be read now, and why.
    pub(super) troubles: Vec<(u32, String)>,
}

/// Reads records.
#[derive(Debug)]
pub(super) struct Scan<'a> {
    pub(super) client: &'a Client,
    pub(super) topic: &'a TopicInfo,
    pub(super) walk: Walk,
    pub(super) wanted: &'a Wanted,
    pub(super) pace: &'a Pace,
}

impl Scan<'_> {
    /// The next page. `before` tells what earlier pages have looked at and found.
    pub(super) async fn page(&self, mut lanes: Vec<Lane>, before: &Cursor) -> Found {
        let until = Instant::now() + TIME;
        let left = |lanes: &[Lane]| lanes.iter().map(|lane| lane.record_count(self.walk)).sum::<u64>();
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
        // Where all records are shown, nobody counts them.
        let counts = u64::from(*self.wanted != Wanted::All);
        let until = Cursor {
            places: lane::places(&lanes, self.walk),
            looked: counts * (before.looked + left_before.saturating_sub(left)),
            found: counts * (before.found + rows.len() as u64),
        };
        let troubles = lanes.into_iter().filter_map(|lane| Some((lane.partition, lane.trouble?))).collect();
        Found { rows, until, left, troubles }
    }

    /// Looks at the next records of a lane.
    async fn look(&self, lane: &mut Lane) {
        let block = lane.block(self.walk);
        match self.read(lane.partition, block.clone()).await {
            Ok(looked) if looked.is_too_much => lane.step = (looked.record_count / 4).max(PAGE as u64),
            Ok(looked) => {
                if *self.wanted != Wanted::All {
                    // Compressed records are smaller on the way than here: then one read has returned more of them.
                    let records = (looked.record_count * READ_BYTES as u64 / looked.bytes.max(1)).max(looked.at_once);
                    lane.step = (records / 10 * 9).clamp(PAGE as u64, STEP_MAX);
                }
                lane.take(self.walk, looked.at, looked.edge_ms, looked.rows);
            }
            Err(why) => lane.trouble = Some(why),
        }
    }

    async fn read(&self, partition: u32, block: Range<u64>) -> Result<Looked, String> {
        let mut looked = Looked { at: block.start..block.start, ..Looked::default() };
        // A page of records is little, and what stands behind it would be read for nothing.
        let bytes = if *self.wanted == Wanted::All { FEW_BYTES } else { READ_BYTES };
        while looked.at.end < block.end {
            let from = looked.at.end;
            let read = self.client.read_raw(self.topic, partition, from, bytes);
            let read = match tokio::time::timeout(READ_TIME, read).await {
                Ok(Ok(read)) => read.raw,
                // Old records are deleted while somebody looks at them.
                Ok(Err(Error::OffsetOutOfRange { offset, log_start_offset, .. })) if offset < log_start_offset => {
                    looked.at.end = log_start_offset.min(block.end);
                    continue;
                }
                Ok(Err(error)) => return Err(error.to_string()),
                Err(_) => return Err(format!("no leader answers within {READ_TIME:?}")),
            };
            if read.batches.is_empty() {
                looked.at.end = block.end;
            }
            let (next_offset, bytes_before) = (read.next_offset.min(block.end), looked.bytes);
            let mut is_cut = false;
            for (offset, record) in (from..next_offset).zip(records(read.batches, from)) {
                let record = record.map_err(|error| format!("record {partition}@{offset} cannot be read: {error}"))?;
                looked.add(partition, offset, &record, self.wanted, self.walk);
                is_cut = looked.is_full(self.walk) || looked.bytes - bytes_before > UNPACKED_BYTES;
                if is_cut {
                    break;
                }
            }
            if !is_cut {
                looked.at.end = looked.at.end.max(next_offset);
                looked.at_once = looked.at_once.max(read.next_offset.saturating_sub(from));
            }
            self.pace.pay(looked.bytes - bytes_before).await;
            if looked.is_full(self.walk) {
                return Ok(looked);
            }
            // How large records are is known only from those that were read before. A page of them is always looked at.
            if looked.bytes > BLOCK_BYTES_MAX && looked.record_count > PAGE as u64 && looked.at.end < block.end {
                // On the way back, what was looked at is the far end of the block.
                looked.is_too_much = self.walk == Walk::Back;
                return Ok(looked);
            }
        }
        Ok(looked)
    }
}

/// What was looked at in one go.
#[derive(Debug, Default)]
struct Looked {
    at: Range<u64>,
    /// What was found, in the order of the offsets.
    rows: Vec<Row>,
    /// The time of the record that is the farthest on the way.
    edge_ms: Option<i64>,
    record_count: u64,
    bytes: u64,
    /// The most records that one read has returned.
    at_once: u64,
    /// Whether the block has far more bytes than were expected, so that it was given up.
    is_too_much: bool,
}

impl Looked {
    /// Whether a page is found. On the way back, the last ones of the block count.
    fn is_full(&self, walk: Walk) -> bool {
        walk == Walk::Forth && self.rows.len() == PAGE
    }

    fn add(&mut self, partition: u32, offset: u64, record: &Record, wanted: &Wanted, walk: Walk) {
        let headers =
            record.headers.iter().map(|header| header.key.len() + header.value.as_ref().map_or(0, |value| value.len()));
        let parts = [&record.key, &record.value].into_iter().flatten().map(|part| part.len());
        self.record_count += 1;
        self.bytes += RECORD_BYTES_MIN + headers.chain(parts).sum::<usize>() as u64;
        if walk == Walk::Forth || self.edge_ms.is_none() {
            self.edge_ms = Some(record.timestamp_ms);
        }
        self.at.end = offset + 1;
        if let Some(hit) = wanted.find(record) {
            self.rows.push(Row::of(partition, offset, record, hit));
        }
        // More than a page is never shown. On the way back, the first ones come last: they are looked at once more.
        if self.rows.len() > PAGE {
            let first = self.rows.remove(0);
            self.at.start = first.offset + 1;
            self.edge_ms = self.rows.first().map(|row| row.timestamp_ms);
        }
    }
}
