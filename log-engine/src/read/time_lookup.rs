//! Lookup of a record by its timestamp. Blocks.
//!
//! Producers choose these timestamps, so they may be out of order and years in the past.

use std::sync::Arc;

use super::{
    Found, Stretch, Walk, WalkSource, failed_read, open_segment_file,
    record_times::{NO_TIME, RecordTimes, record_timestamps, stated},
};
use crate::{Frame, FrameError, IndexPoint, LogStart, ReadError, VfsFile, shared::Shared};

/// The number of log bytes that one run scans, excluding the last stretch. It bounds the duration of a run.
const RUN_BYTES: u64 = 64 << 20;
/// Bytes per read.
const CHUNK: u64 = 256 << 10;

/// The record to look for. Times are milliseconds since 1970; records with earlier timestamps are never found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordTime {
    /// The first one with this timestamp or a later one.
    From(i64),
    /// The first one with the greatest timestamp.
    Greatest,
}

/// A record that was found by its timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimedRecord {
    /// Its offset.
    pub offset: u64,
    /// Its timestamp, milliseconds since 1970.
    pub timestamp_ms: i64,
    /// The term in which it was appended.
    pub term: u64,
}

/// The progress of a lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeLookupStep {
    /// The result; `None` if there is no such record.
    Done(Option<TimedRecord>),
    /// The lookup must be planned and run again. The progress so far is cached.
    Unfinished,
}

/// A part of the log that is on stable storage: the entries of a segment below `end_index`.
#[derive(Debug)]
pub(crate) struct Part {
    pub(crate) stretch: Stretch,
    pub(crate) end_index: u64,
}

/// A lookup. [`TimeLookup::run`] blocks.
#[derive(Debug)]
pub struct TimeLookup {
    pub(crate) log: Arc<Shared>,
    pub(crate) wanted: RecordTime,
    /// Records before this offset do not count.
    pub(crate) first_offset: u64,
    pub(crate) log_start: LogStart,
    pub(crate) parts: Vec<Part>,
    /// The entries after the parts: their bytes may not be on the disk yet.
    pub(crate) recent: Vec<Frame>,
}

/// The reason a run ends without a result.
enum Stopped<'a> {
    Paused,
    Failed(&'a Stretch, ReadError),
}

impl TimeLookup {
    /// Searches for the record. Scans a whole segment only the first time, and a small part of it afterwards.
    ///
    /// # Errors
    /// See [`ReadError`]. After [`ReadError::Outdated`], plan the lookup again.
    pub fn run(&self) -> Result<TimeLookupStep, ReadError> {
        let mut left = RUN_BYTES;
        let found = match self.wanted {
            RecordTime::From(time_ms) => self.first_from(time_ms.max(0), &mut left),
            RecordTime::Greatest => self.greatest(&mut left),
        };
        match found {
            Ok(found) => Ok(TimeLookupStep::Done(found)),
            Err(Stopped::Paused) => Ok(TimeLookupStep::Unfinished),
            Err(Stopped::Failed(stretch, error)) => Err(failed_read(&self.log, stretch, error)),
        }
    }

    fn greatest(&self, left: &mut u64) -> Result<Option<TimedRecord>, Stopped<'_>> {
        loop {
            let recent =
                self.recent.iter().flat_map(record_timestamps).filter(|(offset, _)| *offset >= self.first_offset);
            let mut greatest = recent.map(|(_, time_ms)| time_ms).max().unwrap_or(NO_TIME);
            for part in &self.parts {
                let mut times = part.stretch.file.times.lock();
                self.cover(part, &mut times, left)?;
                greatest = greatest.max(times.greatest());
            }
            if greatest <= NO_TIME {
                return Ok(None);
            }
            // If no such record exists after all, the search has lowered the cached greatest timestamp.
            if let Some(found) = self.first_from(greatest, left)? {
                return Ok(Some(found));
            }
        }
    }

    fn first_from(&self, time_ms: i64, left: &mut u64) -> Result<Option<TimedRecord>, Stopped<'_>> {
        for part in &self.parts {
            let mut times = part.stretch.file.times.lock();
            self.cover(part, &mut times, left)?;
            let mut from = 0;
            while let Some((at, start, end_index)) = times.find(from, time_ms) {
                if *left == 0 {
                    return Err(Stopped::Paused);
                }
                let searched = self.search(part, start, end_index, time_ms, left);
                match searched.map_err(|error| Stopped::Failed(&part.stretch, error))? {
                    Ok(found) => return Ok(Some(found)),
                    Err(greatest_ms) => times.correct(at, greatest_ms),
                }
                from = at + 1;
            }
        }
        Ok(self.recent.iter().find_map(|frame| self.first_in(frame, time_ms).ok()))
    }

    /// Makes the summary of a segment cover the whole part.
    fn cover<'a>(&self, part: &'a Part, times: &mut RecordTimes, left: &mut u64) -> Result<(), Stopped<'a>> {
        let next = times.next();
        if next.map_or(part.stretch.extent.base_index, |next| next.index) >= part.end_index {
            return Ok(());
        }
        let failed = |error| Stopped::Failed(&part.stretch, error);
        let handle = self.open(part).map_err(failed)?;
        let mut walk = self.walk(part, &*handle, next, part.end_index);
        let began = walk.position;
        let covered = loop {
            if walk.position - began >= *left {
                break Err(Stopped::Paused);
            }
            match walk.find() {
                Ok(Some(found)) => match greatest_of(&mut walk, &found) {
                    Ok(greatest_ms) => {
                        // The segment may have been written with a larger limit.
                        let segment_bytes = self.log.segment_bytes().max(part.stretch.extent.end);
                        times.observe(&found, walk.position, greatest_ms, segment_bytes);
                    }
                    Err(error) => break Err(failed(error)),
                },
                Ok(None) if walk.index < part.end_index => {
                    let missing = FrameError::Index { expected: part.end_index, found: walk.index };
                    break Err(failed(walk.damaged(missing)));
                }
                Ok(None) => break Ok(()),
                Err(error) => break Err(failed(error)),
            }
        };
        *left = left.saturating_sub(walk.position - began);
        covered
    }

    /// The first record of this time or later among some entries; otherwise their greatest timestamp.
    fn search(
        &self,
        part: &Part,
        start: IndexPoint,
        end_index: u64,
        time_ms: i64,
        left: &mut u64,
    ) -> Result<Result<TimedRecord, i64>, ReadError> {
        let handle = self.open(part)?;
        let mut walk = self.walk(part, &*handle, Some(start), end_index);
        let mut greatest_ms = NO_TIME;
        while let Some(found) = walk.find()? {
            let is_kept = !found.header.rejected && found.next_offset > self.first_offset;
            let Some(batch) = found.batch.filter(|_| is_kept) else {
                walk.skip(&found);
                continue;
            };
            if let Some(stated_ms) = stated(&batch).filter(|stated_ms| *stated_ms < time_ms) {
                greatest_ms = greatest_ms.max(stated_ms);
                walk.skip(&found);
                continue;
            }
            match self.first_in(&walk.take(&found)?, time_ms) {
                Ok(found) => return Ok(Ok(found)),
                Err(of_batch) => greatest_ms = greatest_ms.max(of_batch),
            }
        }
        *left = left.saturating_sub(walk.position - start.position);
        Ok(Err(greatest_ms))
    }

    /// The first record of this time or later in a batch; otherwise the greatest timestamp in it.
    fn first_in(&self, frame: &Frame, time_ms: i64) -> Result<TimedRecord, i64> {
        let mut greatest_ms = NO_TIME;
        for (offset, timestamp_ms) in record_timestamps(frame).filter(|(offset, _)| *offset >= self.first_offset) {
            if timestamp_ms >= time_ms {
                return Ok(TimedRecord { offset, timestamp_ms, term: frame.term });
            }
            greatest_ms = greatest_ms.max(timestamp_ms);
        }
        Err(greatest_ms)
    }

    fn walk<'a>(&self, part: &'a Part, handle: &'a dyn VfsFile, from: Option<IndexPoint>, end_index: u64) -> Walk<'a> {
        let Stretch { file, extent, .. } = &part.stretch;
        let source = WalkSource { file: handle, path: &file.path, extent };
        Walk::new(source, from, end_index, self.log.payload_bytes_max, CHUNK).needed_from(self.log_start)
    }

    /// Opens the segment without the cache: a lookup may scan many, and would evict those that readers use.
    fn open(&self, part: &Part) -> Result<Arc<dyn VfsFile>, ReadError> {
        let Stretch { file, extent, .. } = &part.stretch;
        file.writing().map_or_else(|| open_segment_file(&self.log, file, extent), Ok)
    }
}

/// The greatest timestamp in the entry found. Moves past it.
fn greatest_of(walk: &mut Walk<'_>, found: &Found) -> Result<i64, ReadError> {
    let Some(batch) = found.batch.filter(|_| !found.header.rejected) else {
        walk.skip(found);
        return Ok(NO_TIME);
    };
    if let Some(stated_ms) = stated(&batch) {
        walk.skip(found);
        return Ok(stated_ms);
    }
    let frame = walk.take(found)?;
    Ok(record_timestamps(&frame).map(|(_, time_ms)| time_ms).max().unwrap_or(NO_TIME))
}
