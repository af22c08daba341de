//! The newest frames of one log. The [`TailCache`] decides for how long they stay.

use std::collections::VecDeque;

use super::TailCache;
use crate::Frame;

/// The capacity that a log keeps while it has any frame.
const IDLE_CAPACITY: usize = 32;

/// The end position of a frame on disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FrameEnd {
    /// The number of its segment.
    pub(crate) segment: u64,
    /// The byte position after it.
    pub(crate) position: u64,
    /// The checksum of its header.
    pub(crate) checksum: u32,
    /// The greatest leader time in the log up to this frame, milliseconds since 1970.
    pub(crate) time_ms: i64,
}

#[derive(Debug)]
struct Cached {
    frame: Frame,
    end: FrameEnd,
    /// Its position in the cache.
    position: u64,
}

/// The newest frames of one log, without gaps in log index.
#[derive(Debug)]
pub(crate) struct Tail {
    cache: TailCache,
    frames: VecDeque<Cached>,
    /// The log index of the first frame.
    first: u64,
    /// The position in the cache after which it visits this log.
    visited_after: u64,
}

impl Tail {
    pub(crate) fn new(cache: TailCache) -> Self {
        Self { cache, frames: VecDeque::new(), first: 0, visited_after: 0 }
    }

    /// One past the last log index held.
    pub(crate) fn end(&self) -> u64 {
        self.first + self.frames.len() as u64
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    /// The first log index held.
    pub(crate) fn first(&self) -> Option<u64> {
        (!self.frames.is_empty()).then_some(self.first)
    }

    /// The frame of this log index, if it is held.
    pub(crate) fn get(&self, index: u64) -> Option<(&Frame, &FrameEnd)> {
        let cached = self.frames.get(usize::try_from(index.checked_sub(self.first)?).ok()?)?;
        Some((&cached.frame, &cached.end))
    }

    /// The log index of the first cached frame that ends after `offset`. `None` if an earlier frame, not cached, could
    /// hold `offset`.
    pub(crate) fn find_offset(&self, offset: u64) -> Option<u64> {
        let at = self.frames.partition_point(|cached| cached.frame.next_offset <= offset);
        let found = &self.frames.get(at)?.frame;
        // Only an accepted batch moves the end offset, so this frame is one, and its stamp has its first offset.
        let holds = found.stamp.is_some_and(|stamp| stamp.base_offset <= offset);
        (at > 0 || self.first == 0 || holds).then_some(found.index)
    }

    /// The log index of the first cached frame with this leader time or a later one. `None` if an earlier frame, not
    /// cached, could match.
    pub(crate) fn find_time(&self, time_ms: i64) -> Option<u64> {
        let at = self.frames.partition_point(|cached| cached.end.time_ms < time_ms);
        let found = &self.frames.get(at)?.frame;
        (at > 0 || self.first == 0).then_some(found.index)
    }

    pub(crate) fn push(&mut self, frame: Frame, end: FrameEnd) {
        if self.frames.is_empty() {
            self.first = frame.index;
        }
        assert_eq!(frame.index, self.end(), "the tail is dense in log index");
        let position = self.cache.add(frame.payload.len() + size_of::<Cached>());
        self.frames.push_back(Cached { frame, end, position });
    }

    /// Drops the frames that have expired, but none after `evictable_through`.
    pub(crate) fn shrink(&mut self, evictable_through: Option<u64>) {
        let expired_through = self.cache.expired_through();
        while evictable_through.is_some_and(|last| self.first <= last)
            && self.frames.pop_front_if(|oldest| oldest.position <= expired_through).is_some()
        {
            self.first += 1;
        }
        // Give memory back after a burst, so that an idle log keeps little.
        if self.frames.is_empty() {
            self.frames = VecDeque::new();
        } else if self.frames.capacity() > IDLE_CAPACITY && self.frames.len() < self.frames.capacity() / 4 {
            self.frames.shrink_to((2 * self.frames.len()).max(IDLE_CAPACITY));
        }
    }

    /// Returns the position after which the cache must visit this log to drop its newest frame, unless it does already.
    pub(crate) fn next_visit(&mut self) -> Option<u64> {
        let visit = self.cache.visit_after(self.frames.back()?.position);
        (std::mem::replace(&mut self.visited_after, visit) != visit).then_some(visit)
    }

    /// Cached frames from this log index on, below `end_index`, of at most `bytes_max` bytes; the first is returned
    /// whatever its size.
    pub(crate) fn read(&self, first: u64, end_index: u64, bytes_max: usize) -> Vec<Frame> {
        let mut bytes = 0;
        let frames = (first..end_index).map_while(|index| self.get(index)).map(|(frame, _)| frame);
        let wanted = frames.take_while(|frame| {
            let fits = bytes == 0 || bytes + frame.wire_size() <= bytes_max;
            bytes += frame.wire_size();
            fits
        });
        wanted.cloned().collect()
    }

    /// Like [`Tail::read`], from the first cached frame on that has this leader time or a later one.
    pub(crate) fn read_time(&self, time_ms: i64, first: u64, end_index: u64, bytes_max: usize) -> Vec<Frame> {
        let is_wanted = |frame: &Frame| frame.index >= first && frame.leader_time_ms >= time_ms;
        let found = self.frames.iter().map(|cached| &cached.frame).find(|frame| is_wanted(frame));
        found.map_or_else(Vec::new, |frame| self.read(frame.index, end_index, bytes_max))
    }

    /// Forgets all frames.
    pub(crate) fn clear(&mut self) {
        self.frames.clear();
    }

    /// Forgets the frames from this log index on.
    pub(crate) fn truncate_from(&mut self, index: u64) {
        self.frames.truncate(usize::try_from(index.saturating_sub(self.first)).unwrap_or(usize::MAX));
    }
}
