//! Reads that leave out markers, skips and, for readers of committed records, open and aborted transactions.

use std::{collections::HashMap, ops::Range};

use quorate_archive::Seek;
use quorate_log_engine::Frame;
use quorate_partition_state::transactions::{Aborted, decode_aborts};

use super::fetch::{epoch_of, release_surplus};
use crate::{
    cold_reads::FetchError,
    partition::{CompactedRange, Fetched, PartitionReplica, machine::Committed},
};

/// The offsets of aborted transactions, by number.
#[derive(Default)]
pub(in crate::partition) struct AbortedRanges(HashMap<u64, Range<u64>>);

impl AbortedRanges {
    /// Adds those of `all`, which is ordered by marker, that overlap the offsets that were read.
    fn add(&mut self, all: &[Aborted], read: &Range<u64>) {
        let later = &all[all.partition_point(|aborted| aborted.offsets.end <= read.start)..];
        for Aborted { number, offsets } in later.iter().filter(|aborted| aborted.offsets.start < read.end) {
            // A late batch reopens its number if the producer table has forgotten it. It is then aborted again.
            self.0.entry(*number).or_insert_with(|| offsets.clone()).end = offsets.end;
        }
    }

    pub(in crate::partition) fn contain(&self, frame: &Frame) -> bool {
        let number = frame.expected_end_offset.filter(|_| frame.kind.is_transactional());
        number.and_then(|number| self.0.get(&number)).is_some_and(|offsets| offsets.contains(&(frame.next_offset - 1)))
    }
}

/// The offsets of the batches from the first to the last transactional one.
fn transactional_offsets(frames: &[Frame]) -> Option<Range<u64>> {
    let mut transactional = frames.iter().filter(|frame| frame.kind.is_transactional());
    let first = transactional.next()?;
    Some(first.stamp?.base_offset..transactional.next_back().unwrap_or(first).next_offset)
}

impl Fetched {
    /// Leaves out markers, skips and the batches that are `hidden`, and reports the gaps.
    fn without(mut self, hidden: impl Fn(&Frame) -> bool) -> Self {
        let Some(end) = self.frames.last().map(|last| last.next_offset) else { return self };
        let count = self.frames.len();
        let read_bytes = self.frames.iter().map(|frame| frame.payload.len()).sum();
        self.frames.retain(|frame| !frame.kind.is_gap() && !hidden(frame));
        if self.frames.len() < count {
            self.compacted.get_or_insert(CompactedRange { end, clean_to: 0, dropped_to: 0 });
            release_surplus(self.frames.iter_mut().map(|frame| &mut frame.payload), read_bytes);
        }
        self
    }
}

impl PartitionReplica {
    /// The last stable offset: the first offset of the oldest open transaction, or else the high watermark.
    #[must_use]
    pub fn stable_end(&self) -> u64 {
        self.machine.inspect(|committed| committed.stable_end())
    }

    /// As [`read_sparse`](Self::read_sparse), without markers.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    pub async fn read_uncommitted(&self, offset: u64, bytes_max: usize) -> Result<Fetched, FetchError> {
        Ok(self.read_sparse(offset, bytes_max).await?.without(|_| false))
    }

    /// As [`read_sparse`](Self::read_sparse), up to the last stable offset, without markers and aborted transactions.
    ///
    /// # Errors
    /// As [`read`](Self::read), also if a page of the index of aborted transactions cannot be read.
    pub async fn read_committed(&self, offset: u64, bytes_max: usize) -> Result<Fetched, FetchError> {
        let mut attempts = self.attempts();
        loop {
            let read = self.read_committed_at(&attempts.committed, offset, bytes_max).await;
            if !attempts.should_retry(&read) {
                return read;
            }
        }
    }

    #[cfg(feature = "planted-bugs")]
    fn planted_held_from(&self, held_from: u64) -> u64 {
        if quorate_planted_bugs::PlantedBug::LsoFromTracker.is_planted() {
            return self
                .machine
                .tracker()
                .state()
                .transactions()
                .open()
                .first()
                .map_or(u64::MAX, |open| open.first_offset);
        }
        held_from.saturating_add(quorate_planted_bugs::PlantedBug::LsoOffByOne.is_planted().into())
    }

    /// The last stable offset and the aborted transactions come from the same applied state as the batches.
    async fn read_committed_at(
        &self,
        committed: &Committed,
        offset: u64,
        bytes_max: usize,
    ) -> Result<Fetched, FetchError> {
        let held_from = committed.held_from().unwrap_or(u64::MAX);
        #[cfg(feature = "planted-bugs")]
        let held_from = self.planted_held_from(held_from);
        if offset >= held_from {
            return Ok(Fetched::default());
        }
        let mut fetched = self.read_at(committed, offset, bytes_max).await?;
        let visible = fetched.frames.partition_point(|frame| frame.next_offset <= held_from);
        fetched.end_epoch = epoch_of(fetched.frames.get(visible.saturating_sub(1))).or(fetched.end_epoch);
        fetched.frames.truncate(visible);
        if let Some(range) = &mut fetched.compacted {
            range.end = range.end.min(held_from);
        }
        let aborted = self.aborted_among(committed, &fetched.frames, offset).await?;
        #[cfg(feature = "planted-bugs")]
        if quorate_planted_bugs::PlantedBug::FillerSkipsUnread.is_planted() {
            let mut fetched = fetched.without(|frame| aborted.contain(frame));
            fetched.compacted.iter_mut().for_each(|range| range.end = committed.stable_end());
            return Ok(fetched);
        }
        Ok(fetched.without(|frame| aborted.contain(frame)))
    }

    /// Returns the aborted transactions that overlap batches which were read at `offset`.
    pub(in crate::partition) async fn aborted_among(
        &self,
        committed: &Committed,
        frames: &[Frame],
        offset: u64,
    ) -> Result<AbortedRanges, FetchError> {
        let transactions = &committed.transactions;
        let mut aborted = AbortedRanges::default();
        if let Some(read) = transactional_offsets(frames) {
            let later =
                &transactions.pages[transactions.pages.partition_point(|page| page.offsets.end <= read.start)..];
            for page in later.iter().filter(|page| page.offsets.start < read.end) {
                let read_page = self.tiered_frames(Seek::Index(page.index), page.index + 1, 0).await?;
                let frame =
                    read_page.first().filter(|frame| frame.index == page.index).ok_or(FetchError::Missing(offset))?;
                let listed = decode_aborts(&frame.payload).map_err(|error| FetchError::BrokenOff(error.to_string()))?;
                aborted.add(&listed, &read);
            }
            aborted.add(&transactions.aborted, &read);
        }
        Ok(aborted)
    }
}

impl Committed {
    /// Returns true if no open or aborted transaction spans an offset, so that its record is committed whichever batch
    /// has it.
    pub(in crate::partition) fn is_surely_committed(&self, offset: u64) -> bool {
        let pages = self.transactions.pages.iter();
        let aborted = self.transactions.aborted.iter();
        let mut spans = pages.map(|page| &page.offsets).chain(aborted.map(|aborted| &aborted.offsets));
        offset < self.stable_end() && !spans.any(|span| span.contains(&offset))
    }

    /// Returns true if a batch belongs to an open transaction.
    pub(in crate::partition) fn is_open(&self, frame: &Frame) -> bool {
        let mut earlier = self.transactions.open().iter().filter(|open| open.first_offset < frame.next_offset);
        frame.kind.is_transactional() && earlier.any(|open| Some(open.number) == frame.expected_end_offset)
    }

    /// Keeps the first batches that a reader of committed records gets without a gap, as far as that is known without
    /// reading a page.
    pub(in crate::partition) fn cut_at_hidden(&self, frames: &mut Vec<Frame>) {
        let mut aborted = AbortedRanges::default();
        let mut end = self.held_from().unwrap_or(u64::MAX);
        if let Some(read) = transactional_offsets(frames) {
            aborted.add(&self.transactions.aborted, &read);
            if self.transactions.pages.last().is_some_and(|page| page.offsets.end > read.start) {
                end = end.min(read.start);
            }
        }
        let is_shown = |frame: &&Frame| frame.next_offset <= end && !frame.kind.is_gap() && !aborted.contain(frame);
        frames.truncate(frames.iter().take_while(is_shown).count());
    }
}
