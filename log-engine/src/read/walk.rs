//! An iterator over the frames of a segment, or a part of it, that validates each frame. The end position must be
//! known.

use std::path::Path;

use bytes::{Bytes, BytesMut};
use quorate_record::BatchHeader;

use crate::{
    FRAME_HEADER_SIZE, Frame, FrameError, FrameHeader, IndexPoint, LogStart, ReadError, SEGMENT_HEADER_SIZE,
    SegmentExtent, Stamp, VfsFile,
    format::{ALIGNMENT, BATCH_FRAME_SIZE_MIN},
    vfs::read_at_least,
};

/// An entry or a local frame that the walk has found.
pub(crate) struct Found {
    pub(crate) header: FrameHeader,
    /// The batch header, for a batch.
    pub(crate) batch: Option<BatchHeader>,
    /// The byte position of its frame.
    pub(crate) position: u64,
    /// The partition's end offset before it and after it.
    pub(crate) offset: u64,
    pub(crate) next_offset: u64,
    /// The greatest leader time up to this frame.
    pub(crate) time_ms: i64,
}

/// The segment that a [`Walk`] reads.
pub(crate) struct WalkSource<'a> {
    pub(crate) file: &'a dyn VfsFile,
    pub(crate) path: &'a Path,
    pub(crate) extent: &'a SegmentExtent,
}

/// Walks the entries of a segment and skips local frames, or walks all frames.
pub(crate) struct Walk<'a> {
    file: &'a dyn VfsFile,
    path: &'a Path,
    extent: &'a SegmentExtent,
    /// The position of the next frame.
    pub(crate) position: u64,
    /// The log index of the next entry.
    pub(crate) index: u64,
    /// The walk stops before this log index: later entries may not be written yet.
    end_index: u64,
    /// The start of the log. If given, damage before it is skipped.
    log_start: Option<LogStart>,
    /// The partition's end offset before the next entry.
    pub(crate) offset: u64,
    /// True if `offset` is valid. After skipped damage, it is invalid until the next accepted batch.
    pub(crate) offset_is_known: bool,
    /// The greatest leader time before the next entry.
    time_ms: i64,
    /// The checksum of the last frame header, if one was seen.
    checksum: Option<u32>,
    /// Bytes read ahead, from `position` on. Beyond `end_index`, they may be half-written.
    buffer: Bytes,
    payload_bytes_max: u64,
    /// Bytes per read.
    pub(crate) chunk: u64,
    /// The total size of all read buffers so far. The payloads taken are slices of these.
    pub(crate) bytes_read: usize,
}

impl<'a> Walk<'a> {
    /// The end index of a walk that only the end of the segment stops.
    pub(crate) const NO_END: u64 = u64::MAX;

    /// A walk from `point`, or from the segment's beginning, up to `end_index`. Reads `chunk` bytes at a time.
    pub(crate) fn new(
        source: WalkSource<'a>,
        point: Option<IndexPoint>,
        end_index: u64,
        payload_bytes_max: u64,
        chunk: u64,
    ) -> Self {
        let WalkSource { file, path, extent } = source;
        let start = IndexPoint {
            index: extent.base_index,
            offset: extent.base_offset,
            time_ms: extent.base_time_ms,
            position: SEGMENT_HEADER_SIZE as u64,
        };
        let IndexPoint { index, offset, time_ms, position } = point.unwrap_or(start);
        // The time of an index point includes its own entry, which the walk reads next.
        let checksum = point.is_none().then_some(extent.head_checksum);
        let buffer = Bytes::new();
        Self {
            file,
            path,
            extent,
            position,
            index,
            end_index,
            log_start: None,
            offset,
            offset_is_known: true,
            time_ms,
            checksum,
            buffer,
            payload_bytes_max,
            chunk,
            bytes_read: 0,
        }
    }

    /// Skips damage before the start of the log, if the frame at that start has an intact header.
    pub(crate) fn needed_from(self, log_start: LogStart) -> Self {
        Self { log_start: Some(log_start), ..self }
    }

    /// The next entry, its payload unread. Then call [`Walk::take`] or [`Walk::skip`].
    pub(crate) fn find(&mut self) -> Result<Option<Found>, ReadError> {
        while let Some(found) = self.find_frame()? {
            if found.header.kind.is_entry() {
                return Ok(Some(found));
            }
            self.skip(&found);
        }
        Ok(None)
    }

    /// The next frame, its payload unread. Then call [`Walk::skip`].
    pub(crate) fn find_frame(&mut self) -> Result<Option<Found>, ReadError> {
        loop {
            let start = self.log_start.unwrap_or_default();
            if self.log_start.is_some() && self.index == start.index {
                self.offset = start.offset;
                self.offset_is_known = true;
            }
            let error = match self.frame() {
                Err(error @ ReadError::Damaged { .. }) if self.index < start.index => error,
                other => return other,
            };
            let position = self.position;
            let index = self.index;
            let checksum = self.checksum;
            if !self.resynchronise()? || self.index > start.index {
                self.position = position;
                self.index = index;
                self.checksum = checksum;
                self.forget();
                return Err(error);
            }
            self.offset_is_known = false;
        }
    }

    /// The frame at the current position.
    fn frame(&mut self) -> Result<Option<Found>, ReadError> {
        if self.index >= self.end_index || self.position >= self.extent.end {
            return Ok(None);
        }
        let least = BATCH_FRAME_SIZE_MIN as u64;
        self.fill(least.min(self.left()), FRAME_HEADER_SIZE as u64)?;
        let header = FrameHeader::decode(&self.buffer, self.extent.head_checksum, self.payload_bytes_max)
            .map_err(|e| self.damaged(e))?;
        if header.disk_size() > self.left() {
            return Err(self.damaged(FrameError::Short { expected: header.disk_size(), found: self.left() }));
        }
        if header.index != self.index {
            return Err(self.damaged(FrameError::Index { expected: self.index, found: header.index }));
        }
        if self.checksum.is_some_and(|checksum| checksum != header.previous_checksum) {
            return Err(self.damaged(FrameError::Chain));
        }
        let mut found = Found {
            header,
            batch: None,
            position: self.position,
            offset: self.offset,
            next_offset: self.offset,
            time_ms: self.time_ms.max(header.leader_time_ms),
        };
        if header.kind.is_batch() {
            let batch = BatchHeader::parse(&self.buffer[FRAME_HEADER_SIZE..])
                .map_err(|_| self.damaged(FrameError::Payload(header.kind)))?;
            if !header.rejected {
                found.next_offset = batch.next_offset().cast_unsigned();
            }
            found.batch = Some(batch);
        }
        Ok(Some(found))
    }

    /// Reads and checks the payload of the frame found.
    pub(crate) fn payload(&mut self, found: &Found) -> Result<Bytes, ReadError> {
        let header = &found.header;
        // A file may be cut within the frame's padding. The frame is still complete.
        let size = FRAME_HEADER_SIZE as u64 + u64::from(header.payload_bytes);
        self.fill(header.disk_size(), size)?;
        let payload = self.buffer.slice(FRAME_HEADER_SIZE..size as usize);
        header.verify_payload(&payload).map_err(|error| self.damaged(error))?;
        Ok(payload)
    }

    /// Reads and checks the payload of the entry found, and moves past it.
    pub(crate) fn take(&mut self, found: &Found) -> Result<Frame, ReadError> {
        let header = &found.header;
        let payload = self.payload(found)?;
        let stamp = found
            .batch
            .filter(|_| !header.rejected)
            .map(|batch| Stamp { base_offset: batch.base_offset.cast_unsigned(), leader_epoch: batch.leader_epoch });
        self.skip(found);
        Ok(Frame::from_parts(header, payload, stamp, found.next_offset))
    }

    /// Moves past the frame found without reading its payload.
    pub(crate) fn skip(&mut self, found: &Found) {
        self.pass(&found.header);
        if found.header.kind.is_entry() {
            self.index += 1;
            self.offset = found.next_offset;
            self.time_ms = found.time_ms;
            self.offset_is_known |= found.batch.is_some() && !found.header.rejected;
        }
    }

    /// The checksum of the last frame header, if the frames before the current position are intact.
    pub(crate) fn checksum(&self) -> Option<u32> {
        self.checksum
    }

    pub(crate) fn path(&self) -> &'a Path {
        self.path
    }

    /// Drops the bytes read ahead, because the file may have changed.
    pub(crate) fn forget(&mut self) {
        self.buffer = Bytes::new();
    }

    fn pass(&mut self, header: &FrameHeader) {
        let size = header.disk_size();
        let held = (self.buffer.len() as u64).min(size);
        self.buffer = self.buffer.slice(held as usize..);
        self.position += size;
        self.checksum = Some(header.checksum);
    }

    fn left(&self) -> u64 {
        self.extent.end - self.position
    }

    /// Fills the buffer up to `size` bytes. If the file ends before, `least` bytes are enough.
    fn fill(&mut self, size: u64, least: u64) -> Result<(), ReadError> {
        if self.buffer.len() as u64 >= size {
            return Ok(());
        }
        let mut buffer = BytesMut::zeroed(size.max(self.chunk).min(self.left()) as usize);
        // The rest of the previous chunk is the beginning of a frame.
        let held = self.buffer.len();
        buffer[..held].copy_from_slice(&self.buffer);
        let least = (least as usize).saturating_sub(held);
        let count = read_at_least(self.file, &mut buffer[held..], self.position + held as u64, least)
            .map_err(|source| ReadError::Io { path: self.path.to_owned(), source })?;
        buffer.truncate(held + count);
        self.bytes_read += buffer.capacity();
        self.buffer = buffer.freeze();
        Ok(())
    }

    /// The format of the frame at the current position, if another build wrote it: its checksum is valid, but its
    /// format or kind is unknown.
    pub(crate) fn foreign(&mut self) -> Result<Option<u8>, ReadError> {
        self.fill((BATCH_FRAME_SIZE_MIN as u64).min(self.left()), 0)?;
        Ok(FrameHeader::foreign(&self.buffer, self.extent.head_checksum))
    }

    /// An error for the frame at the current position.
    pub(crate) fn damaged(&self, source: FrameError) -> ReadError {
        ReadError::Damaged { path: self.path.to_owned(), position: self.position, index: self.index, source }
    }

    /// Moves to the next intact frame header. Returns false if there is none.
    pub(crate) fn resynchronise(&mut self) -> Result<bool, ReadError> {
        let mut position = self.position + ALIGNMENT;
        while position + FRAME_HEADER_SIZE as u64 <= self.extent.end {
            self.position = position;
            self.buffer = Bytes::new();
            self.fill(self.left().min(self.chunk), FRAME_HEADER_SIZE as u64)?;
            let buffer = self.buffer.clone();
            for at in (0..=buffer.len().saturating_sub(FRAME_HEADER_SIZE)).step_by(ALIGNMENT as usize) {
                let header = FrameHeader::decode(&buffer[at..], self.extent.head_checksum, self.payload_bytes_max);
                if let Ok(header) = header
                    && header.index >= self.index
                {
                    self.position = position + at as u64;
                    self.buffer = buffer.slice(at..);
                    self.index = header.index;
                    self.checksum = None;
                    return Ok(true);
                }
            }
            // A header may begin within the last bytes of this chunk.
            let step = (buffer.len() as u64).saturating_sub(BATCH_FRAME_SIZE_MIN as u64) / ALIGNMENT * ALIGNMENT;
            if step == 0 {
                break;
            }
            position += step;
        }
        self.position = self.extent.end;
        Ok(false)
    }
}
