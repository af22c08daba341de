//! Rebuilds a damaged segment: copies the intact parts and fills each gap with the lost entries.

use std::{io, ops::Range, path::Path};

use bytes::{Bytes, BytesMut};
use quorate_record::BatchHeader;

use super::{RepairError, RepairReport, Target, damaged_file::DamagedFile, error::at, gap::Gap, sink::Sink};
use crate::{
    FRAME_HEADER_SIZE, Frame, FrameHeader, FrameKind, SEGMENT_HEADER_SIZE, SegmentHeader,
    format::{DurableMark, FrameContext, LOCAL_FRAME_SIZE, encode_local},
    read::{Walk, WalkSource},
    shared::Shared,
    vfs::read_exact_at,
};

/// Bytes per read and copy.
const CHUNK: u64 = 1 << 20;

/// Fetches entries from peers. See [`crate::Log::repair`].
pub(super) type Fetch<'a> = dyn FnMut(Range<u64>) -> io::Result<Vec<Frame>> + 'a;

/// The state of rebuilding one segment.
pub(super) struct Rebuild<'a, 'b> {
    pub(super) log: &'a Shared,
    pub(super) target: &'a Target,
    pub(super) source: &'a DamagedFile,
    /// The new file, created when there is something to rebuild.
    pub(super) path: &'a Path,
    pub(super) fetch: &'a mut Fetch<'b>,
    pub(super) sink: Option<Sink>,
    pub(super) report: RepairReport,
}

impl<'a> Rebuild<'a, '_> {
    /// Writes the whole segment, if any part of it is lost.
    pub(super) fn run(&mut self) -> Result<(), RepairError> {
        let Target { file, extent, .. } = self.target;
        self.head()?;
        let source = WalkSource { file: self.source, path: &file.path, extent };
        let mut walk =
            Walk::new(source, None, Walk::NO_END, self.log.payload_bytes_max, CHUNK).needed_from(self.target.first);
        while let Some(gap) = Gap::find(&mut walk, self.target)? {
            self.copy_to(gap.positions.start)?;
            self.report.bytes += gap.positions.end - gap.positions.start;
            let offset = match &gap.kept {
                // The walk has moved past the gap already, so take the offset from the batch header that is left.
                Some((header, Some(batch))) if !header.rejected => batch.base_offset.cast_unsigned(),
                _ => walk.offset,
            };
            walk.offset = self.fill(&gap, offset)?;
        }
        // If the file was cut within the last frame's padding, no frame is lost, but the file is still too short.
        if self.sink.is_some() || !self.source.is_whole().map_err(at(&file.path))? {
            self.copy_to(extent.end)?;
        }
        Ok(())
    }

    /// Rebuilds the segment's header if it is damaged.
    fn head(&mut self) -> Result<(), RepairError> {
        let Target { file, extent, .. } = self.target;
        let mut head = [0; SEGMENT_HEADER_SIZE];
        read_exact_at(self.source, &mut head, 0).map_err(at(&file.path))?;
        if SegmentHeader::decode(&head).is_ok_and(|(_, checksum)| checksum == extent.head_checksum) {
            return Ok(());
        }
        self.report.bytes += SEGMENT_HEADER_SIZE as u64;
        let header = self.target.header();
        self.push(header)
    }

    fn sink(&mut self) -> Result<&mut Sink, RepairError> {
        match self.sink {
            Some(ref mut sink) => Ok(sink),
            None => {
                let _work = self.log.work().ok_or_else(|| self.target.outdated())?;
                Ok(self.sink.insert(Sink::create(&*self.log.vfs, self.path).map_err(at(self.path))?))
            }
        }
    }

    fn push(&mut self, part: Bytes) -> Result<(), RepairError> {
        let path = self.path;
        let log = self.log;
        let target = self.target;
        let sink = self.sink()?;
        let _work = log.work().ok_or_else(|| target.outdated())?;
        sink.push(part).map_err(at(path))
    }

    /// Copies the old file up to this position.
    fn copy_to(&mut self, end: u64) -> Result<(), RepairError> {
        loop {
            let position = self.sink()?.position();
            if position >= end {
                return Ok(());
            }
            let mut bytes = BytesMut::zeroed((end - position).min(CHUNK) as usize);
            read_exact_at(self.source, &mut bytes, position).map_err(at(&self.target.file.path))?;
            self.push(bytes.freeze())?;
        }
    }

    /// Fills a gap and returns the end offset after it. `offset` is the end offset before the gap's first entry that is
    /// needed.
    fn fill(&mut self, gap: &Gap, mut offset: u64) -> Result<u64, RepairError> {
        let mut next = gap.indexes.start;
        if next < self.target.first.index && !gap.indexes.is_empty() {
            next = self.target.first.index;
            offset = self.target.first.offset;
            self.push_lost_front(gap, next, offset)?;
        }
        let mut checksum = gap.previous_checksum;
        let mut heads = BytesMut::new();
        while next < gap.indexes.end {
            for frame in self.fetch(next..gap.indexes.end)? {
                offset = self.check(&frame, next..gap.indexes.end, offset)?;
                next += 1;
                let left = self.left(gap)?;
                let Some(left) = left.checked_sub(frame.disk_size()) else {
                    return Err(self.misfit(gap, format!("the entry at log index {} does not fit", frame.index)));
                };
                let is_last = next == gap.indexes.end && left == 0;
                let context = self.context(gap, checksum, is_last);
                let mut parts = Vec::new();
                checksum = frame.encode_for_disk(context, &mut heads, &mut parts);
                if let Some((header, batch)) = &gap.kept
                    && !is_as_kept(&parts, header, *batch, context.salt)
                {
                    return Err(refused(frame.index, "its header differs from the intact local header"));
                }
                parts.into_iter().try_for_each(|part| self.push(part))?;
                self.report.entries += 1;
            }
        }
        self.fill_up(gap, checksum)?;
        Ok(offset)
    }

    /// Writes zeros for the part of a gap before the start of the log, which stays lost. To know how long that part is,
    /// fetches all later entries of the gap again and adds up their sizes.
    fn push_lost_front(&mut self, gap: &Gap, first: u64, mut offset: u64) -> Result<(), RepairError> {
        let mut next = first;
        let mut size = 0;
        while next < gap.indexes.end {
            for frame in self.fetch(next..gap.indexes.end)? {
                offset = self.check(&frame, next..gap.indexes.end, offset)?;
                size += frame.disk_size();
                next += 1;
            }
        }
        let least = (first - gap.indexes.start) * FRAME_HEADER_SIZE as u64;
        let left = self.left(gap)?;
        let front = left.checked_sub(size).filter(|front| *front >= least);
        let Some(front) = front else {
            return Err(self.misfit(gap, format!("the entries starting at log index {first} occupy {size} bytes")));
        };
        let end = gap.positions.start + front;
        let path = self.path;
        let log = self.log;
        let target = self.target;
        let sink = self.sink()?;
        let _work = log.work().ok_or_else(|| target.outdated())?;
        sink.push_zeros_to(end).map_err(at(path))
    }

    /// Fills the rest of a gap, which held local frames, with log starts at index 0. They have no effect, because each
    /// later segment header repeats the newest log start.
    fn fill_up(&mut self, gap: &Gap, mut checksum: u32) -> Result<(), RepairError> {
        let left = self.left(gap)?;
        if !left.is_multiple_of(LOCAL_FRAME_SIZE) {
            return Err(self.misfit(gap, format!("{left} bytes remain, which is not a multiple of {LOCAL_FRAME_SIZE}")));
        }
        for count in (0..left / LOCAL_FRAME_SIZE).rev() {
            let context = self.context(gap, checksum, count == 0);
            let payload = crate::LogStart::default().payload();
            let (bytes, own) = encode_local(FrameKind::Start, payload, gap.indexes.end, context);
            checksum = own;
            self.push(bytes)?;
        }
        Ok(())
    }

    fn left(&mut self, gap: &Gap) -> Result<u64, RepairError> {
        Ok(gap.positions.end.saturating_sub(self.sink()?.position()))
    }

    /// Returns the context of the next frame. Its old durable mark is lost unless its header is intact.
    fn context(&self, gap: &Gap, previous_checksum: u32, is_last: bool) -> FrameContext {
        let kept = |(header, _): &(FrameHeader, _)| DurableMark {
            through: header.durable_through,
            position: header.durable_position,
        };
        FrameContext {
            salt: self.target.extent.head_checksum,
            previous_checksum,
            mark: gap.kept.as_ref().map(kept).unwrap_or_default(),
            checksum: is_last.then_some(gap.end_checksum),
        }
    }

    fn fetch(&mut self, indexes: Range<u64>) -> Result<Vec<Frame>, RepairError> {
        let frames =
            (self.fetch)(indexes.clone()).map_err(|source| RepairError::Fetch { indexes: indexes.clone(), source })?;
        if frames.is_empty() {
            return Err(refused(indexes.start, "nothing was fetched"));
        }
        Ok(frames)
    }

    /// Checks a fetched entry; returns the end offset after it.
    fn check(&self, frame: &Frame, asked: Range<u64>, offset: u64) -> Result<u64, RepairError> {
        let index = asked.start;
        if asked.is_empty() {
            return Err(refused(index, "it was not requested"));
        }
        if frame.index != index || !frame.kind.is_entry() {
            return Err(refused(index, &format!("it is a {:?} frame with log index {}", frame.kind, frame.index)));
        }
        let state = self.log.lock();
        if index < state.start.index {
            return Err(self.target.outdated());
        }
        let term = state.term_of(index);
        drop(state);
        if term != Some(frame.term) {
            return Err(refused(index, &format!("its term is {}, but the log has {term:?} at that index", frame.term)));
        }
        if frame.payload.len() as u64 > self.log.payload_bytes_max {
            return Err(refused(index, &format!("it has {} bytes", frame.payload.len())));
        }
        if !frame.kind.is_batch() {
            return Ok(offset);
        }
        let batch = BatchHeader::parse(&frame.payload).map_err(|error| refused(index, &error.to_string()))?;
        if batch.total_size() != frame.payload.len() || quorate_record::verify_crc(&frame.payload).is_err() {
            return Err(refused(index, "its payload does not match its checksum"));
        }
        let Some(stamp) = frame.stamp else { return Ok(offset) };
        if stamp.base_offset != offset {
            return Err(refused(index, &format!("it begins at offset {}, expected {offset}", stamp.base_offset)));
        }
        Ok(offset + u64::from(batch.record_count.cast_unsigned()))
    }

    fn misfit(&self, gap: &Gap, reason: String) -> RepairError {
        let positions = gap.positions.clone();
        let indexes = gap.indexes.clone();
        RepairError::Misfit { path: self.target.file.path.clone(), positions, indexes, reason }
    }
}

fn refused(index: u64, reason: &str) -> RepairError {
    RepairError::Refused { index, reason: reason.to_owned() }
}

/// Returns true if a frame's new header is the same as its old one, which is still there.
fn is_as_kept(parts: &[Bytes], header: &FrameHeader, batch: Option<BatchHeader>, salt: u32) -> bool {
    let Some(head) = parts.first() else { return false };
    let same_batch = || batch.is_none_or(|batch| BatchHeader::parse(&head[FRAME_HEADER_SIZE..]) == Ok(batch));
    FrameHeader::decode(head, salt, u64::MAX).is_ok_and(|found| found == *header) && same_batch()
}
