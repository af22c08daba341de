//! A summary of the record timestamps in a segment, so that a lookup reads only a small part of it.
//!
//! It is built on first use and stays in memory as long as the segment exists, at about 1.5 KiB per segment. It is
//! never written to disk.

use parking_lot::Mutex;
use quorate_record::{BatchHeader, BatchReader, DecodeLimits};

use super::Found;
use crate::{Frame, FrameKind, IndexPoint};

/// The approximate number of stretches in a full segment. A lookup rereads one of them.
const STRETCHES: u64 = 64;

/// The memory that each lookup may use for decompression, in bytes.
const DECOMPRESSION_BYTES_MAX: usize = 8 << 20;
/// Held while a batch is read that needs more, because its producer chose a large window.
static LARGE_WINDOW: Mutex<()> = Mutex::new(());

/// Less than the timestamp of any record that can be asked for. Kafka clients write it for "none".
pub(crate) const NO_TIME: i64 = -1;

/// The timestamps in one segment, up to some entry. Only entries that are never truncated may be covered.
#[derive(Debug, Default)]
pub(crate) struct RecordTimes {
    stretches: Vec<TimeStretch>,
    /// The position of the first entry not yet covered. `None` at the beginning of the segment.
    next: Option<EntryPosition>,
}

/// The log index and byte position of an entry.
#[derive(Clone, Copy, Debug)]
struct EntryPosition {
    index: u64,
    position: u64,
}

/// A run of consecutive entries.
#[derive(Clone, Copy, Debug)]
struct TimeStretch {
    start: EntryPosition,
    /// No record in it has a later timestamp.
    greatest_ms: i64,
}

impl RecordTimes {
    /// The log index of the first entry that is not covered, and where a walk to it may begin.
    pub(crate) fn next(&self) -> Option<IndexPoint> {
        self.next.map(point)
    }

    /// Adds one more entry, which ends at the byte position `end`. The segment size determines the length of a stretch.
    pub(crate) fn observe(&mut self, found: &Found, end: u64, greatest_ms: i64, segment_bytes: u64) {
        let start = EntryPosition { index: found.header.index, position: found.position };
        match self.stretches.last_mut() {
            Some(last) if start.position < last.start.position + segment_bytes / STRETCHES => {
                last.greatest_ms = last.greatest_ms.max(greatest_ms);
            }
            _ => self.stretches.push(TimeStretch { start, greatest_ms }),
        }
        self.next = Some(EntryPosition { index: start.index + 1, position: end });
    }

    /// The greatest timestamp, or [`NO_TIME`].
    pub(crate) fn greatest(&self) -> i64 {
        self.stretches.iter().map(|stretch| stretch.greatest_ms).max().unwrap_or(NO_TIME)
    }

    /// The first stretch from the `from`th on that may have a record of this time or later: its number, where it
    /// begins, and the log index after it.
    pub(crate) fn find(&self, from: usize, time_ms: i64) -> Option<(usize, IndexPoint, u64)> {
        let rest = self.stretches.get(from..)?;
        let at = from + rest.iter().position(|stretch| stretch.greatest_ms >= time_ms)?;
        let end = self.stretches.get(at + 1).map(|next| next.start).or(self.next)?;
        Some((at, point(self.stretches[at].start), end.index))
    }

    /// Corrects the greatest timestamp of a stretch after a search: its latest records were deleted, or a producer
    /// declared a wrong time.
    pub(crate) fn correct(&mut self, at: usize, greatest_ms: i64) {
        self.stretches[at].greatest_ms = greatest_ms;
    }
}

/// Offsets and leader times are not needed here: the batches have their offsets.
fn point(EntryPosition { index, position }: EntryPosition) -> IndexPoint {
    IndexPoint { index, offset: 0, time_ms: 0, position }
}

/// Returns the greatest timestamp of a batch as declared by its producer. Old releases of Sarama declare none.
pub(crate) fn stated(batch: &BatchHeader) -> Option<i64> {
    (batch.max_timestamp >= batch.base_timestamp).then_some(batch.max_timestamp)
}

/// Returns the offset and the timestamp of each record, if this is a batch that was accepted.
///
/// Keys, values and headers are not decoded. The rest of a batch that cannot be decompressed or split into records
/// counts as one record with the timestamp from the batch header.
pub fn record_timestamps(frame: &Frame) -> impl Iterator<Item = (u64, i64)> {
    let batch = frame.stamp.filter(|_| frame.kind != FrameKind::Skip).zip(BatchHeader::parse(&frame.payload).ok());
    batch.into_iter().flat_map(|(stamp, header)| {
        let (heads, failed) = match BatchReader::new(&frame.payload, &DecodeLimits::of_readers()) {
            Ok(heads) => (Some(heads), None),
            Err(error) => (None, Some(Err(error))),
        };
        let is_large = heads.as_ref().is_some_and(|heads| heads.memory_size() > DECOMPRESSION_BYTES_MAX);
        let guard = is_large.then(|| LARGE_WINDOW.lock());
        let stated_ms = header.max_timestamp.max(header.base_timestamp);
        let mut next_offset = stamp.base_offset;
        heads.into_iter().flatten().chain(failed).map(move |head| {
            let _held_by_the_iterator = &guard;
            let found = head.map_or((next_offset, stated_ms), |head| {
                (stamp.base_offset + head.offset.abs_diff(header.base_offset), head.timestamp_ms)
            });
            next_offset = found.0 + 1;
            found
        })
    })
}
