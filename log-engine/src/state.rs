//! The state of an open log, under its lock. Nothing here touches the disk.

use std::{collections::BTreeSet, path::PathBuf, sync::Arc};

use bytes::{Bytes, BytesMut};

use crate::{
    Checkpoint, Frame, FrameKind, IndexPoint, LogStart, PreviousSegment, SegmentExtent, SegmentHeader, SparseIndex,
    TermStart, Vote,
    format::{DurableMark, FrameContext, encode_local},
    read::{FrameEnd, Tail},
    segment_file::SegmentFile,
};

/// A segment of the chain.
#[derive(Clone, Debug)]
pub(crate) struct Segment {
    pub(crate) file: Arc<SegmentFile>,
    pub(crate) extent: SegmentExtent,
    /// True if recovery can start at it.
    pub(crate) checkpointed: bool,
}

impl Segment {
    /// Returns true if an entry at this offset should begin a new segment, which only long gaps cause. The sparse index
    /// has 32 bits for the distance from the segment's first offset.
    pub(crate) fn is_beyond_index(&self, offset: u64) -> bool {
        offset.saturating_sub(self.extent.base_offset) > u64::from(u32::MAX)
    }
}

/// The part of the log that is on stable storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Durable {
    /// The greatest log index.
    pub(crate) through: Option<u64>,
    /// The segment that `position` refers to.
    pub(crate) segment: u64,
    pub(crate) position: u64,
}

/// A newly started segment, as passed to its writer thread.
pub(crate) struct NewSegment {
    pub(crate) file: Arc<SegmentFile>,
    pub(crate) header: Bytes,
    /// Its first log index.
    pub(crate) base_index: u64,
}

/// The in-memory state of an open log. For its invariants, see [`State::check`].
#[derive(Debug)]
pub(crate) struct State {
    pub(crate) replica: u64,
    pub(crate) owner: u128,
    pub(crate) directory: PathBuf,
    /// The chain, oldest first; never empty. The last one is the active segment.
    pub(crate) segments: Vec<Segment>,
    /// The sparse index of the active segment.
    pub(crate) index: SparseIndex,
    /// The number of the next segment.
    pub(crate) next_number: u64,
    /// One past the last log index.
    pub(crate) next_index: u64,
    /// The partition's end offset after the last entry.
    pub(crate) end_offset: u64,
    /// The greatest leader time of all entries, milliseconds since 1970; 0 if none has one.
    pub(crate) time_ms: i64,
    pub(crate) terms: Vec<TermStart>,
    pub(crate) vote: Option<Vote>,
    pub(crate) start: LogStart,
    /// The log index of the newest start that is on stable storage.
    pub(crate) durable_start: u64,
    pub(crate) tail: Tail,
    pub(crate) durable: Durable,
    /// The number of truncations and restarts so far. The sync of a write queued before one says nothing about entries
    /// appended after it.
    pub(crate) generation: u64,
    /// True if anything was written since the last durable mark.
    pub(crate) unmarked: bool,
    /// True if the maintenance thread was asked to create the next segment's file.
    pub(crate) next_prepared: bool,
}

impl State {
    pub(crate) fn active(&self) -> &Segment {
        &self.segments[self.segments.len() - 1]
    }

    /// Returns true if this is the file of a segment on the chain: not trimmed, truncated or replaced by a repair.
    pub(crate) fn has_file(&self, file: &Arc<SegmentFile>) -> bool {
        self.segments.iter().any(|segment| Arc::ptr_eq(&segment.file, file))
    }

    /// The first log index of the segment with this number, if it is on the chain.
    pub(crate) fn base_index_of(&self, number: u64) -> Option<u64> {
        self.segments.iter().rfind(|segment| segment.extent.number == number).map(|segment| segment.extent.base_index)
    }

    fn extent(&mut self) -> &mut SegmentExtent {
        let last = self.segments.len() - 1;
        &mut self.segments[last].extent
    }

    /// The term of the entry `index`, or of the last trimmed entry; `None` for any other index.
    pub(crate) fn term_of(&self, index: u64) -> Option<u64> {
        if index >= self.next_index || index + 1 < self.start.index {
            return None;
        }
        if index + 1 == self.start.index {
            return Some(self.start.term);
        }
        self.terms[..self.terms.partition_point(|start| start.index <= index)].last().map(|start| start.term)
    }

    fn mark(&self) -> DurableMark {
        let here = self.active().extent.number == self.durable.segment;
        DurableMark { through: self.durable.through, position: if here { self.durable.position } else { 0 } }
    }

    /// Adds an entry to the log in memory and appends its bytes on disk to `parts`.
    pub(crate) fn push(&mut self, frame: Frame, heads: &mut BytesMut, parts: &mut Vec<Bytes>) {
        assert_eq!(frame.index, self.next_index, "log indexes are dense");
        assert!(frame.kind.is_entry(), "a local frame is not an entry");
        assert!(self.terms.last().is_none_or(|start| start.term <= frame.term), "terms never go back");
        self.time_ms = self.time_ms.max(frame.leader_time_ms);
        let mark = self.mark();
        let time_ms = self.time_ms;
        let offset = self.end_offset;
        let position = self.extent().end;
        self.index.observe(IndexPoint { index: frame.index, offset, time_ms, position });
        let extent = self.extent();
        extent.end_checksum = frame.encode_for_disk(next_frame_context(extent, mark), heads, parts);
        extent.end += frame.disk_size();
        let end = FrameEnd { segment: extent.number, position: extent.end, checksum: extent.end_checksum, time_ms };
        if self.terms.last().is_none_or(|start| start.term != frame.term) {
            self.terms.push(TermStart { term: frame.term, index: frame.index });
        }
        self.next_index += 1;
        self.end_offset = frame.next_offset;
        self.tail.push(frame, end);
        self.unmarked = true;
    }

    /// Encodes the current vote as the next frame of the active segment. Empty if there is no vote.
    pub(crate) fn push_vote(&mut self) -> Bytes {
        self.vote.map_or_else(Bytes::new, |vote| self.push_local(FrameKind::Vote, vote.payload()))
    }

    /// Encodes the start of the log as the next frame of the active segment.
    pub(crate) fn push_start(&mut self) -> Bytes {
        self.push_local(FrameKind::Start, self.start.payload())
    }

    fn push_local(&mut self, kind: FrameKind, payload: [u8; 24]) -> Bytes {
        let next_index = self.next_index;
        let mark = self.mark();
        let extent = self.extent();
        let (bytes, checksum) = encode_local(kind, payload, next_index, next_frame_context(extent, mark));
        extent.end_checksum = checksum;
        extent.end += bytes.len() as u64;
        bytes
    }

    /// Starts a new segment at the end of the log, which seals the previous one.
    pub(crate) fn roll(&mut self) -> NewSegment {
        let previous = self.segments.last().map(|segment| PreviousSegment {
            number: segment.extent.number,
            end: segment.extent.end,
            checksum: segment.extent.end_checksum,
        });
        self.begin_segment(previous)
    }

    /// Discards the whole log and starts a new one at `start`. The vote stays, and segment numbers continue.
    pub(crate) fn restart(&mut self, start: LogStart) -> NewSegment {
        self.start = start;
        self.next_index = start.index;
        self.end_offset = start.offset;
        self.time_ms = 0;
        self.durable_start = start.index;
        self.segments.clear();
        self.terms.clear();
        self.tail.clear();
        self.generation += 1;
        // The new log is on stable storage only once its first segment is. A crash before that brings the old log back.
        self.durable.through = None;
        let begun = self.begin_segment(None);
        let last = self.segments.len() - 1;
        self.segments[last].checkpointed = true;
        begun
    }

    fn begin_segment(&mut self, previous: Option<PreviousSegment>) -> NewSegment {
        let number = self.next_number;
        let header = SegmentHeader {
            number,
            base_index: self.next_index,
            replica: self.replica,
            owner: self.owner,
            base_offset: self.end_offset,
            base_time_ms: self.time_ms,
            previous,
            vote: self.vote,
            start: self.start,
        };
        let (bytes, checksum) = header.encode();
        let file = SegmentFile::planned(&self.directory, number);
        file.created.get_or_init(std::time::Instant::now);
        let extent = extent_of(&header, checksum);
        self.segments.push(Segment { file: file.clone(), extent, checkpointed: false });
        self.index = SparseIndex::default();
        self.next_number += 1;
        self.next_prepared = false;
        NewSegment { file, header: bytes, base_index: header.base_index }
    }

    /// Truncates the log from `from` on. `keep` is the number of segments kept, `end` the end of the last kept entry,
    /// and `offset` the partition's end offset there. Returns the files of the dropped segments.
    pub(crate) fn truncate_from(
        &mut self,
        from: u64,
        keep: usize,
        end: FrameEnd,
        offset: u64,
    ) -> Vec<Arc<SegmentFile>> {
        let dropped = self.segments.split_off(keep).into_iter().map(|segment| segment.file).collect();
        let extent = self.extent();
        assert_eq!(end.segment, extent.number, "the last entry kept is in the last segment kept");
        extent.end = end.position;
        extent.end_checksum = end.checksum;
        self.index.truncate_from(from);
        self.tail.truncate_from(from);
        self.next_index = from;
        self.end_offset = offset;
        self.time_ms = end.time_ms;
        self.terms.truncate(self.terms.partition_point(|start| start.index < from));
        self.generation += 1;
        self.durable.through = self.durable.through.min(from.checked_sub(1));
        dropped
    }

    /// Moves the start of the log forward.
    pub(crate) fn trim(&mut self, index: u64, offset: u64) {
        let term = index.checked_sub(1).and_then(|before| self.term_of(before)).unwrap_or(0);
        self.start = LogStart { index, term, offset };
        self.forget_terms();
    }

    /// Forgets the terms that end before the start of the log.
    pub(crate) fn forget_terms(&mut self) {
        let start = self.start.index;
        let first = self.terms.partition_point(|term| term.index <= start).saturating_sub(1);
        self.terms.drain(..first);
    }

    /// The segment at which recovery would start if all earlier ones were removed: the last one at or before the start
    /// of the log that has a checkpoint. Both the start and the segment must be on stable storage, since a crash before
    /// that would need the older segments.
    pub(crate) fn trim_base(&self) -> Option<Segment> {
        let start = self.durable_start;
        let durable = self.durable.segment;
        let could_be = |segment: &&Segment| {
            segment.checkpointed && segment.extent.base_index <= start && segment.extent.number <= durable
        };
        self.segments.iter().rfind(could_be).cloned()
    }

    /// Returns true if there are segments before the [`State::trim_base`].
    pub(crate) fn has_trimmed_segments(&self) -> bool {
        self.trim_base().is_some_and(|base| base.extent.number > self.segments[0].extent.number)
    }

    /// Removes the segments before this one from the chain and returns their numbers.
    pub(crate) fn take_before(&mut self, number: u64) -> Vec<u64> {
        let first = self.segments.iter().position(|segment| segment.extent.number == number).unwrap_or(0);
        self.segments.drain(..first).map(|segment| segment.extent.number).collect()
    }

    /// Removes the oldest segments from the chain whose entries were all trimmed and whose files are gone.
    pub(crate) fn forget_trimmed(&mut self, there: &BTreeSet<u64>) {
        let start = self.start.index;
        let pairs = self.segments.windows(2);
        let is_gone = |pair: &&[Segment]| pair[1].extent.base_index <= start && !there.contains(&pair[0].extent.number);
        let gone = pairs.take_while(is_gone).count();
        self.segments.drain(..gone);
    }

    /// Records that the checkpoint of a segment is missing or damaged.
    pub(crate) fn forget_checkpoint(&mut self, number: u64) {
        if let Some(segment) = self.segments.iter_mut().find(|segment| segment.extent.number == number) {
            segment.checkpointed = false;
        }
    }

    /// The checkpoint for the segment that begins at `base_index`; `None` if there is no such segment.
    pub(crate) fn checkpoint(&self, base_index: u64, state: Bytes) -> Option<Checkpoint> {
        let at = self.segments.iter().rposition(|segment| segment.extent.base_index == base_index)?;
        let segment = self.segments[at].extent;
        Some(Checkpoint {
            segment: segment.number,
            segment_checksum: segment.head_checksum,
            terms: self.terms.iter().filter(|start| start.index < base_index).copied().collect(),
            segments: self.segments[..at].iter().map(|segment| segment.extent).collect(),
            state,
        })
    }

    /// Checks the invariants, in builds with debug assertions. Called after each change of the state.
    pub(crate) fn check(&self) {
        debug_assert!(!self.segments.is_empty(), "a log has a segment");
        let ordered =
            |a: &Segment, b: &Segment| a.extent.number < b.extent.number && a.extent.base_index <= b.extent.base_index;
        debug_assert!(self.segments.is_sorted_by(ordered));
        debug_assert!(self.durable.through.is_none_or(|through| through < self.next_index), "durable is in the log");
        debug_assert!(self.start.index <= self.next_index, "the log starts within itself");
        debug_assert!(self.terms.is_sorted_by(|a, b| a.term < b.term && a.index < b.index));
        debug_assert!(self.terms.last().is_none_or(|start| start.index < self.next_index));
        debug_assert!(self.tail.is_empty() || self.tail.end() == self.next_index, "the tail ends with the log");
    }
}

/// Returns the context for the next frame of a segment.
fn next_frame_context(extent: &SegmentExtent, mark: DurableMark) -> FrameContext {
    FrameContext { salt: extent.head_checksum, previous_checksum: extent.end_checksum, mark, checksum: None }
}

/// The extent of an empty segment.
pub(crate) fn extent_of(header: &SegmentHeader, checksum: u32) -> SegmentExtent {
    SegmentExtent {
        number: header.number,
        base_index: header.base_index,
        base_offset: header.base_offset,
        base_time_ms: header.base_time_ms,
        end: crate::SEGMENT_HEADER_SIZE as u64,
        head_checksum: checksum,
        end_checksum: checksum,
    }
}
