//! Cold reads: reads entries from disk. They block, so the caller runs them on separate threads.

use std::sync::Arc;

use bytes::Bytes;

use super::{Found, Walk, WalkSource};
use crate::{
    Frame, IndexPoint, LogStart, ReadError, ReadStart, SegmentExtent, scrub, segment_file::SegmentFile, shared::Shared,
    vfs::VfsFile,
};

/// The minimum number of bytes per read, so that small frames take few reads.
const CHUNK_MIN: u64 = 64 << 10;
/// The maximum number of bytes per read.
const CHUNK_MAX: u64 = 1 << 20;

/// A part of a segment to read.
#[derive(Clone, Debug)]
pub(crate) struct Stretch {
    pub(crate) file: Arc<SegmentFile>,
    pub(crate) extent: SegmentExtent,
    /// The starting point in the active segment, whose index is in memory. `None` for sealed segments.
    pub(crate) point: Option<IndexPoint>,
    /// True if another segment follows.
    pub(crate) finished: bool,
}

/// A read from disk. [`ColdRead::run`] blocks.
///
/// Invariant: all entries below `end_index` are on stable storage. Later ones may not be written yet.
#[derive(Clone, Debug)]
pub struct ColdRead {
    pub(crate) log: Arc<Shared>,
    pub(crate) stretches: Vec<Stretch>,
    pub(crate) start: ReadStart,
    /// The start of the log when the read was planned. Earlier entries are skipped.
    pub(crate) log_start: LogStart,
    /// One past the last log index to read.
    pub(crate) end_index: u64,
    pub(crate) bytes_max: usize,
    /// Entries from memory, returned if the disk has none that match.
    pub(crate) otherwise: Vec<Frame>,
}

impl ColdRead {
    /// Reads the entries: at least one if there is one, and at most `bytes_max` bytes; the first is returned whatever
    /// its size. The payloads together keep at most twice their size in memory.
    ///
    /// # Errors
    /// See [`ReadError`]. All returned frames have passed their checksums. After [`ReadError::Outdated`], plan the read
    /// again.
    pub fn run(&self) -> Result<Vec<Frame>, ReadError> {
        let mut frames = Vec::new();
        let mut bytes = 0;
        for (at, stretch) in self.stretches.iter().enumerate() {
            match self.read(stretch, at == 0, &mut frames, &mut bytes) {
                Ok(true) => {}
                Ok(false) => break,
                // The frames before the damage are intact. The next read will start at the damage and report it.
                Err(_) if !frames.is_empty() => break,
                Err(error) => return Err(failed_read(&self.log, stretch, error)),
            }
        }
        Ok(if frames.is_empty() { self.otherwise.clone() } else { frames })
    }

    /// Reads from one segment. Returns whether to continue with the next.
    fn read(
        &self,
        stretch: &Stretch,
        first: bool,
        frames: &mut Vec<Frame>,
        bytes: &mut usize,
    ) -> Result<bool, ReadError> {
        let Stretch { file, extent, .. } = stretch;
        let (handle, point) = self.open(stretch, first)?;
        let chunk = (self.bytes_max as u64).clamp(CHUNK_MIN, CHUNK_MAX);
        let max = self.log.payload_bytes_max;
        let source = WalkSource { file: &*handle, path: &file.path, extent };
        let mut walk = Walk::new(source, point, self.end_index, max, chunk).needed_from(self.log_start);
        let taken = frames.len();
        let more = self.take_wanted(&mut walk, frames, bytes);
        // Copy small payloads, or they would keep the whole read buffers in memory.
        let taken = &mut frames[taken..];
        if walk.bytes_read > 2 * taken.iter().map(|frame| frame.payload.len()).sum::<usize>() {
            taken.iter_mut().for_each(|frame| frame.payload = Bytes::copy_from_slice(&frame.payload));
        }
        more
    }

    /// Takes the matching frames from a walk. Returns whether to continue with the next segment.
    fn take_wanted(&self, walk: &mut Walk<'_>, frames: &mut Vec<Frame>, bytes: &mut usize) -> Result<bool, ReadError> {
        while let Some(found) = walk.find()? {
            if frames.is_empty() && !self.is_wanted(&found) {
                walk.skip(&found);
                continue;
            }
            *bytes += crate::FRAME_HEADER_SIZE + found.header.payload_bytes as usize;
            if *bytes > self.bytes_max && !frames.is_empty() {
                return Ok(false);
            }
            if frames.is_empty() && self.lies_behind(&found) {
                let reason = format!("this offset is missing; the next batch ends before {}", found.next_offset);
                return Err(ReadError::Segment { path: walk.path().to_owned(), reason });
            }
            frames.push(walk.take(&found)?);
        }
        Ok(walk.index < self.end_index)
    }

    /// Opens a segment and finds where to start in it. In the first segment, that is the nearest index point.
    pub(crate) fn open(
        &self,
        stretch: &Stretch,
        first: bool,
    ) -> Result<(Arc<dyn VfsFile>, Option<IndexPoint>), ReadError> {
        // If the log has rolled since the read was planned, the segment is read like any sealed one.
        if let Some(handle) = stretch.file.writing() {
            return Ok((handle, stretch.point));
        }
        let open = self.log.open_segments.get(&self.log, &stretch.file, &stretch.extent)?;
        if !first || stretch.point.is_some() {
            return Ok((open.handle.clone(), stretch.point));
        }
        let index = open.index(&self.log, &stretch.file, &stretch.extent, self.log_start)?;
        let first_index = self.log_start.index;
        let point = index.last_before(stretch.extent.end, |point| point_is_before(point, self.start, first_index));
        Ok((open.handle.clone(), point))
    }

    /// Returns true if the first frame found starts after the requested offset.
    fn lies_behind(&self, found: &Found) -> bool {
        let base_offset = found.batch.filter(|_| !found.header.rejected).map(|batch| batch.base_offset.cast_unsigned());
        matches!((self.start, base_offset), (ReadStart::Offset(offset), Some(base)) if base > offset)
    }

    /// Returns true if this is the first frame to return.
    fn is_wanted(&self, found: &Found) -> bool {
        let header = &found.header;
        header.index >= self.log_start.index
            && match self.start {
                ReadStart::Index(index) => header.index >= index,
                ReadStart::Offset(offset) => found.next_offset > offset,
                ReadStart::Time(time_ms) => header.leader_time_ms >= time_ms,
            }
    }
}

/// Classifies the error of a failed read, and records any damage that it encountered.
pub(crate) fn failed_read(log: &Arc<Shared>, stretch: &Stretch, error: ReadError) -> ReadError {
    // The file no longer belongs to the log, so its errors do not indicate damage to the log.
    if !log.lock().has_file(&stretch.file) {
        return ReadError::Outdated { path: stretch.file.path.clone() };
    }
    scrub::report(log, stretch, &error);
    error
}

/// Returns true if no requested entry precedes this point.
pub(crate) fn point_is_before(point: &IndexPoint, start: ReadStart, first_index: u64) -> bool {
    point.index <= first_index
        || match start {
            ReadStart::Index(index) => point.index <= index,
            ReadStart::Offset(offset) => point.offset <= offset,
            ReadStart::Time(time_ms) => point.time_ms < time_ms,
        }
}
