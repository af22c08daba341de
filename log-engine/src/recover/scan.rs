//! The recovery scan of a segment, which validates every frame.

use std::io;

use bytes::{Bytes, BytesMut};
use quorate_record::BatchHeader;

use crate::{
    FRAME_HEADER_SIZE, FrameError, FrameHeader, FrameKind, IndexPoint, LogStart, SEGMENT_HEADER_SIZE, SparseIndex,
    TermStart, VfsFile, Vote,
    format::{ALIGNMENT, BATCH_FRAME_SIZE_MIN},
    vfs::read_exact_at,
};

/// Bytes per read.
const CHUNK: u64 = 256 << 10;
/// Bytes per read where only headers are needed and the frames are long.
const CHUNK_FOR_HEADERS: u64 = 4 << 10;

/// Receives the contents of the log during recovery, to rebuild the caller's state.
pub trait Recovery {
    /// The state from the checkpoint at which recovery starts. It includes all entries before `next_index`. Not called
    /// if recovery starts at the beginning of the log.
    ///
    /// # Errors
    /// If the state is wrong. The log is then not opened.
    fn restore(&mut self, next_index: u64, state: Bytes) -> Result<(), String>;

    /// The next entry, in log order.
    ///
    /// # Errors
    /// If the entry contradicts earlier ones. The log is then not opened.
    fn entry(&mut self, entry: RecoveredEntry<'_>) -> Result<(), String>;
}

/// An entry found by recovery.
#[derive(Debug)]
pub struct RecoveredEntry<'a> {
    /// Its frame header.
    pub header: &'a FrameHeader,
    /// The batch header, for a batch.
    pub batch: Option<&'a BatchHeader>,
    /// The payload, for all kinds but those that have records.
    pub payload: Bytes,
}

/// The accumulated state of the scan over all segments.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scan {
    pub(crate) next_index: u64,
    pub(crate) end_offset: u64,
    pub(crate) time_ms: i64,
    pub(crate) terms: Vec<TermStart>,
    pub(crate) vote: Option<Vote>,
    pub(crate) start: LogStart,
}

/// The outcome of scanning one segment.
#[derive(Debug)]
pub(crate) struct SegmentScan {
    /// The byte position after the last intact frame.
    pub(crate) end: u64,
    /// The checksum of that frame's header.
    pub(crate) end_checksum: u32,
    pub(crate) index: SparseIndex,
    /// The greatest durable position that any frame header holds.
    pub(crate) durable_position: u64,
    /// The reason the scan stopped before the limit.
    pub(crate) stopped: Option<FrameError>,
    /// The error with which the caller rejected an entry.
    pub(crate) contradiction: Option<String>,
}

/// A read-ahead buffer that moves forward through a file.
struct Window<'a> {
    file: &'a dyn VfsFile,
    limit: u64,
    start: u64,
    buffer: Bytes,
    chunk: u64,
}

impl<'a> Window<'a> {
    fn new(file: &'a dyn VfsFile, limit: u64) -> Self {
        Self { file, limit, start: 0, buffer: Bytes::new(), chunk: CHUNK }
    }

    /// `size` bytes from `position` on, or fewer if the limit is nearer.
    fn get(&mut self, position: u64, size: u64) -> io::Result<Bytes> {
        let size = size.min(self.limit.saturating_sub(position));
        let held = self.start..self.start + self.buffer.len() as u64;
        if !(held.contains(&position) && position + size <= held.end) {
            let mut buffer = BytesMut::zeroed(size.max(self.chunk).min(self.limit.saturating_sub(position)) as usize);
            read_exact_at(self.file, &mut buffer, position)?;
            self.start = position;
            self.buffer = buffer.freeze();
        }
        let at = (position - self.start) as usize;
        Ok(self.buffer.slice(at..at + size as usize))
    }
}

/// The parameters for scanning one segment.
pub(crate) struct SegmentScanner<'a> {
    pub(crate) file: &'a dyn VfsFile,
    /// The checksum of the segment's header.
    pub(crate) head_checksum: u32,
    /// The byte position at which the segment must end. For the newest segment, the file's size.
    pub(crate) limit: u64,
    /// Records are checked only from this byte position on. Batch headers are always checked.
    pub(crate) verify_from: u64,
    pub(crate) payload_bytes_max: u64,
}

impl SegmentScanner<'_> {
    pub(crate) fn run(
        self,
        scan: &mut Scan,
        visit: &mut dyn FnMut(RecoveredEntry<'_>) -> Result<(), String>,
    ) -> io::Result<SegmentScan> {
        let mut found = SegmentScan {
            end: SEGMENT_HEADER_SIZE as u64,
            end_checksum: self.head_checksum,
            index: SparseIndex::default(),
            durable_position: 0,
            stopped: None,
            contradiction: None,
        };
        let mut window = Window::new(self.file, self.limit);
        while found.end < self.limit {
            let (header, batch, payload) = match self.frame(&mut window, &found, scan)? {
                Ok(frame) => frame,
                Err(error) => {
                    found.stopped = Some(error);
                    break;
                }
            };
            match header.kind {
                FrameKind::Vote => scan.vote = Vote::decode(&payload).ok(),
                FrameKind::Start => scan.start = LogStart::decode(&payload).unwrap_or(scan.start),
                _ => {
                    scan.time_ms = scan.time_ms.max(header.leader_time_ms);
                    found.index.observe(IndexPoint {
                        index: header.index,
                        offset: scan.end_offset,
                        time_ms: scan.time_ms,
                        position: found.end,
                    });
                    if let Err(reason) = visit(RecoveredEntry { header: &header, batch: batch.as_ref(), payload }) {
                        found.contradiction = Some(reason);
                        break;
                    }
                    scan.next_index = header.index + 1;
                    if scan.terms.last().is_none_or(|start| start.term != header.term) {
                        scan.terms.push(TermStart { term: header.term, index: header.index });
                    }
                    if let Some(batch) = batch.filter(|_| !header.rejected) {
                        scan.end_offset = batch.next_offset().cast_unsigned();
                    }
                }
            }
            found.durable_position = found.durable_position.max(header.durable_position);
            found.end_checksum = header.checksum;
            found.end += header.disk_size();
        }
        Ok(found)
    }

    /// The frame that follows the ones found so far, after all checks.
    #[expect(clippy::type_complexity, reason = "an I/O error ends the recovery, a frame error ends the log")]
    fn frame(
        &self,
        window: &mut Window<'_>,
        found: &SegmentScan,
        scan: &Scan,
    ) -> io::Result<Result<(FrameHeader, Option<BatchHeader>, Bytes), FrameError>> {
        let position = found.end;
        let bytes = window.get(position, BATCH_FRAME_SIZE_MIN as u64)?;
        let header = match FrameHeader::decode(&bytes, self.head_checksum, self.payload_bytes_max) {
            Ok(header) => header,
            Err(error) => return Ok(Err(error)),
        };
        let left = self.limit - position;
        if header.disk_size() > left {
            return Ok(Err(FrameError::Short { expected: header.disk_size(), found: left }));
        } else if header.previous_checksum != found.end_checksum {
            return Ok(Err(FrameError::Chain));
        } else if header.index != scan.next_index {
            return Ok(Err(FrameError::Index { expected: scan.next_index, found: header.index }));
        } else if scan.terms.last().is_some_and(|start| start.term > header.term && header.kind.is_entry()) {
            return Ok(Err(FrameError::Payload(header.kind)));
        }
        // The offsets of accepted batches have no gaps either.
        let parse = |bytes: &[u8]| match BatchHeader::parse(bytes) {
            Ok(batch) if header.rejected || batch.base_offset.cast_unsigned() == scan.end_offset => Ok(batch),
            _ => Err(FrameError::Payload(header.kind)),
        };
        if header.kind.has_records() && position < self.verify_from {
            window.chunk = if header.disk_size() > CHUNK_FOR_HEADERS * 8 { CHUNK_FOR_HEADERS } else { CHUNK };
            let batch = header.kind.is_batch().then(|| parse(&bytes[FRAME_HEADER_SIZE..])).transpose();
            return Ok(batch.map(|batch| (header, batch, Bytes::new())));
        }
        window.chunk = CHUNK;
        let frame = window.get(position, header.disk_size())?;
        let payload = frame.slice(FRAME_HEADER_SIZE..FRAME_HEADER_SIZE + header.payload_bytes as usize);
        Ok(header.verify_payload(&payload).and_then(|()| match header.kind {
            kind if kind.is_batch() => parse(&payload).map(|batch| (header, Some(batch), Bytes::new())),
            FrameKind::Vote => Vote::decode(&payload).map(|_| (header, None, payload)),
            FrameKind::Start => LogStart::decode(&payload).map(|_| (header, None, payload)),
            _ => Ok((header, None, payload)),
        }))
    }
}

/// Returns true if a later frame header records that the bytes at `position` had been on stable storage. If so, a bad
/// frame there is damage; otherwise it is a torn tail.
///
/// Stale frames cannot mislead this search, because a segment never overwrites its own frames. Record values and the
/// old frames of a recycled file cannot either, because header checksums are salted.
pub(crate) fn was_durable(file: &dyn VfsFile, salt: u32, size: u64, position: u64) -> io::Result<bool> {
    let mut window = Window::new(file, size);
    let mut at = position + ALIGNMENT;
    while at + FRAME_HEADER_SIZE as u64 <= size {
        let bytes = window.get(at, CHUNK)?;
        let last = bytes.len().saturating_sub(FRAME_HEADER_SIZE);
        for offset in (0..=last).step_by(ALIGNMENT as usize) {
            let here = at + offset as u64;
            let names = |header: FrameHeader| header.durable_position > position && header.durable_position <= here;
            if FrameHeader::decode(&bytes[offset..], salt, u64::MAX).is_ok_and(names) {
                return Ok(true);
            }
        }
        // A header may begin within the last bytes of this chunk.
        at += (bytes.len() as u64).saturating_sub(BATCH_FRAME_SIZE_MIN as u64).max(ALIGNMENT) / ALIGNMENT * ALIGNMENT;
    }
    Ok(false)
}
