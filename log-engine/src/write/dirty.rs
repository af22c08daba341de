//! One log's part of a write round: a write and its `fdatasync`.
//!
//! A file grows in steps. The small write that exceeds the written part also writes zeros up to the next step, in the
//! same system call. Later writes go to blocks that exist, so their `fdatasync` commits data only and no metadata.
//! `fallocate` does not help: it leaves unwritten extents, which each sync has to convert. Zeroing whole files ahead
//! would write everything twice. Journaled writes are not followed by zeros.

use std::{
    io::{self, IoSlice},
    sync::Arc,
    time::Instant,
};

use bytes::Bytes;

use super::{
    counters::Counters,
    job::{Completion, Mark, WriteJob},
};
use crate::{LogFailure, Shortage, VfsFile, journal::Piece, segment_file::SegmentFile, shared::Shared};

/// The step by which files grow, if their writes are small.
pub(crate) const GROWTH_STEP: u64 = 512 << 10;
/// Only writes smaller than this are followed by zeros. For larger ones, writing the bytes twice costs more than the
/// metadata.
const SMALL_WRITE_BELOW: u64 = 32 << 10;

static ZEROS: [u8; GROWTH_STEP as usize] = [0; GROWTH_STEP as usize];

/// The zeros from `end` to the end of its growth step, at most up to `limit`.
pub(crate) fn zeros_to_step(end: u64, limit: u64) -> &'static [u8] {
    let to = (end + 1).next_multiple_of(GROWTH_STEP).min(limit.max(end));
    &ZEROS[..(to - end) as usize]
}

/// Adjacent bytes of one log, written and synced together.
pub(super) struct Dirty {
    pub(super) log: Arc<Shared>,
    pub(super) file: Arc<SegmentFile>,
    position: u64,
    end: u64,
    parts: Vec<Bytes>,
    mark: Mark,
    done: Vec<Completion>,
    /// True if nothing waits for the last write, as for a durable mark. It is not buffered, so idle logs have complete
    /// files.
    ends_with_mark: bool,
}

impl Dirty {
    pub(super) fn new(write: WriteJob) -> Self {
        let size: u64 = write.parts.iter().map(|part| part.len() as u64).sum();
        Self {
            log: write.log,
            file: write.file,
            position: write.position,
            end: write.position + size,
            parts: write.parts,
            mark: write.mark,
            ends_with_mark: write.done.is_none(),
            done: write.done.into_iter().collect(),
        }
    }

    /// Adds the next write of the same log.
    pub(super) fn join(&mut self, write: WriteJob) {
        let next = Self::new(write);
        assert!(
            self.file.number == next.file.number && self.end == next.position,
            "a log's writes are adjacent between rolls"
        );
        self.end = next.end;
        self.mark = next.mark;
        self.ends_with_mark = next.ends_with_mark;
        self.parts.extend(next.parts);
        self.done.extend(next.done);
    }

    /// Writes the bytes to the segment's file or its buffer. `is_journaled` is true if the journal makes them durable.
    pub(super) fn write(&self, is_journaled: bool, counters: &Counters) -> Result<(), LogFailure> {
        guarded(&self.log, &self.file, || self.write_file(is_journaled, counters))
    }

    /// Like [`write`](Self::write), but a full disk poisons the log only if something waits for these bytes. Returns
    /// false if the write must be repeated.
    pub(super) fn write_if_room(&self, is_journaled: bool, counters: &Counters) -> Result<bool, LogFailure> {
        let mut is_written = true;
        guarded(&self.log, &self.file, || match self.write_file(is_journaled, counters) {
            Err(error) if self.done.is_empty() && Shortage::of(&error) == Some(Shortage::DiskSpace) => {
                is_written = false;
                Ok(())
            }
            result => result,
        })?;
        Ok(is_written)
    }

    fn write_file(&self, is_journaled: bool, counters: &Counters) -> io::Result<()> {
        let file = self.file.writable()?;
        counters.count_bytes(self.end - self.position);
        if is_journaled && !self.ends_with_mark && file.buffer(&self.parts, self.position..self.end) {
            self.file.wrote(self.end, self.end);
            return Ok(());
        }
        let mut slices: Vec<IoSlice<'_>> = self.parts.iter().map(|part| IoSlice::new(part)).collect();
        let mut written_to = self.end;
        let is_small = self.end - self.position < SMALL_WRITE_BELOW;
        // No append waits for the sync of a journaled segment, and the zeros of a thousand mostly idle logs would
        // fill the memory.
        if is_small && !is_journaled && self.end > self.file.written_to().max(file.stale_end()) {
            let zeros = zeros_to_step(self.end, self.log.segment_bytes());
            written_to += zeros.len() as u64;
            slices.push(IoSlice::new(zeros));
        }
        file.write_all_at(&slices, self.position)?;
        self.file.wrote(self.end, written_to);
        Ok(())
    }

    pub(super) fn sync(&self, counters: &Counters) -> Result<(), LogFailure> {
        #[cfg(feature = "planted-bugs")]
        if quorate_planted_bugs::PlantedBug::LargeWriteUnsynced.is_planted() {
            return Ok(());
        }
        guarded(&self.log, &self.file, || {
            counters.count_sync();
            let began = Instant::now();
            self.file.sync()?;
            counters.count_sync_time(began.elapsed());
            Ok(())
        })
    }

    pub(super) fn bytes(&self) -> u64 {
        self.end - self.position
    }

    pub(super) fn piece(&self) -> Piece<'_> {
        let Self { log, file, position, end, parts, .. } = self;
        Piece { log, file, position: *position, bytes: end - position, parts }
    }

    /// Reports the result of the write.
    pub(super) fn finish(self, result: &Result<(), LogFailure>) {
        if result.is_ok() {
            self.log.synced(self.mark.generation, self.mark.through, self.file.number, self.end);
        }
        self.done.into_iter().for_each(|done| done(result.clone()));
    }
}

/// Runs an operation on a file. Does nothing if the log is poisoned; poisons the log if the operation fails.
pub(super) fn guarded(
    log: &Shared,
    file: &SegmentFile,
    operation: impl FnOnce() -> io::Result<()>,
) -> Result<(), LogFailure> {
    if let Some(failure) = log.failure() {
        return Err(failure.clone());
    }
    let failed = |error: io::Error| {
        log.poison(&format!("{}: {error}", file.path.display()), Shortage::of(&error) == Some(Shortage::DiskSpace))
    };
    operation().map_err(failed)
}
