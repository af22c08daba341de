//! The state of compaction in a partition, and the entries that change it. It is a pure function of the log prefix.
//!
//! The types here are stored in entries and checkpoints as bincode with fixed-width integers. Changing a field changes
//! the disk format.

use alloc::{sync::Arc, vec::Vec};
use core::ops::Range;

use bytes::Bytes;
use quorate_archive_format::StartMax;
use quorate_log_engine::LogStart;
use serde::{Deserialize, Serialize};

use crate::{
    decode::DecodeError,
    entries::{decode, encode},
};

/// The maximum number of runs. The cleaner chooses their size so that a partition has a few thousand at most.
const RUNS_MAX: usize = 16_384;
/// The maximum number of marks. Omitting one only keeps some tombstones for longer.
const MARKS_MAX: usize = 64;

/// A summary of the records in a run or in one of its entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contents {
    /// The offset after the last record; 0 if there is none.
    pub end: u64,
    /// The greatest leader time, milliseconds since 1970.
    pub leader_time_ms: i64,
    /// The greatest record timestamp.
    pub timestamp_ms: i64,
}

impl Contents {
    /// Adds later records.
    pub fn extend(&mut self, later: Self) {
        let earlier = if self.end == 0 { later } else { *self };
        *self = Self {
            end: later.end,
            leader_time_ms: earlier.leader_time_ms.max(later.leader_time_ms),
            timestamp_ms: earlier.timestamp_ms.max(later.timestamp_ms),
        };
    }
}

/// A row in the table of a run: one `Survivors` entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// Its log index.
    pub index: u64,
    /// The summary of its records.
    pub contents: Contents,
}

/// The copy of the live records in a range of offsets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// The offsets that it covers, including removed ones.
    pub offsets: Range<u64>,
    /// The log index of its first `Survivors` entry.
    pub first_index: u64,
    /// The log index of its [`Replace`], which has its table.
    pub table_index: u64,
    /// The size of its entries.
    pub bytes: u64,
    /// The number of its records.
    pub record_count: u64,
    /// The summary of its records.
    pub contents: Contents,
}

/// The payload of a `Compaction` entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// Every replica begins a new segment with this entry, so that all earlier entries can be purged.
    Seal,
    /// Asks this and any later leader for a pass over all earlier records.
    Request,
    /// Makes `Survivors` entries a run.
    Replace(Replace),
    /// Ends a pass.
    Complete(Complete),
}

/// Replaces whole runs, or the first original batches, with a new run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replace {
    /// The generation of the state from which the copy was made.
    pub generation: u64,
    /// The offsets that the new run covers.
    pub offsets: Range<u64>,
    /// Its `Survivors` entries, in order.
    pub table: Vec<Row>,
    /// Their size.
    pub bytes: u64,
    /// The number of their records.
    pub record_count: u64,
    /// One past the last expired tombstone that was left out; 0 if none was.
    pub dropped_to: u64,
}

/// The result of a pass that has copied every run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Complete {
    /// The generation after the last `Replace` of the pass.
    pub generation: u64,
    /// The offset below which each key now occurs at most once.
    pub clean_to: u64,
    /// The leader's clock, milliseconds since 1970.
    pub time_ms: i64,
    /// True if that is the cluster time. No tombstone expires by the time of a single clock.
    pub is_time_agreed: bool,
    /// The offset below which tombstones had expired. Earlier marks are not needed any more.
    pub expired_to: u64,
    /// The end offset when the pass began: its copies are behind the batches before this offset in the log.
    pub began_at: u64,
    /// True if tombstones remain below `clean_to` that have not expired yet.
    pub has_tombstones: bool,
    /// The last offset of the first batch that cannot be decoded. It may hold any key, so all later tombstones stay.
    pub undecodable_at: Option<u64>,
    /// The request that the pass has served.
    pub served: Option<Served>,
}

/// A request for which a pass is complete.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Served {
    /// The log index of the request.
    pub index: u64,
    /// The log index of the `Seal` of the pass. No later entry has a record that the pass has removed. Entries after
    /// the request may have one: an earlier pass may still have been copying.
    pub purge_index: u64,
}

/// The time at which `clean_to` reached an offset. The tombstones below it expire from then on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// The offset.
    pub offset: u64,
    /// The cluster time, milliseconds since 1970.
    pub time_ms: i64,
}

/// A committed [`Step::Request`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// Its log index.
    pub index: u64,
    /// The end offset at that entry.
    pub end_offset: u64,
}

/// The position of a partition before an entry.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Position {
    pub(crate) index: u64,
    pub(crate) log_start_offset: u64,
    pub(crate) end_offset: u64,
}

/// The state of compaction after some prefix of the log.
///
/// Invariants: the runs tile the offsets from the log start to [`copied_to`](Self::copied_to), and
/// `dropped_to <= clean_to`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compaction {
    /// The number of accepted `Replace` and `Complete` entries.
    pub generation: u64,
    /// Ascending. The first ones may have been trimmed.
    runs: Arc<Vec<Run>>,
    /// The total size of all `Survivors` entries ever appended.
    pub survivor_bytes: u64,
    /// One past the last expired tombstone that was removed.
    pub dropped_to: u64,
    /// Ascending.
    pub marks: Vec<Mark>,
    /// The result of the last complete pass.
    pub last_pass: Option<Complete>,
    /// The last request, unless it has been served.
    pub pending: Option<Request>,
    /// The last request that has been served; zeros if none has.
    pub served: Served,
}

impl Step {
    /// Returns the payload of its entry.
    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    /// Decodes the payload of an entry.
    pub fn decode(payload: &[u8]) -> Result<Self, DecodeError> {
        decode(payload, "compaction entry")
    }

    /// Returns true if the entry with this payload begins a segment.
    pub fn seals(payload: &[u8]) -> bool {
        matches!(Self::decode(payload), Ok(Self::Seal))
    }
}

impl Compaction {
    pub(crate) fn encode(&self) -> Bytes {
        encode(self)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        const WHAT: &str = "compaction state";
        let state: Self = decode(bytes, WHAT)?;
        let tiles = state.runs.windows(2).all(|pair| pair[0].offsets.end == pair[1].offsets.start);
        if tiles && state.is_used() { Ok(state) } else { Err(DecodeError::Malformed(WHAT)) }
    }

    /// Returns true if an entry has changed this state. Builds without compaction can read all other partitions.
    pub fn is_used(&self) -> bool {
        self.generation > 0 || self.survivor_bytes > 0 || self.pending.is_some()
    }

    /// The offset below which each key occurs at most once.
    pub fn clean_to(&self) -> u64 {
        self.last_pass.map_or(0, |pass| pass.clean_to)
    }

    /// The offset below which records are read from runs, and from which on they are read from their original batches.
    pub fn copied_to(&self) -> u64 {
        self.runs.last().map_or(0, |run| run.offsets.end)
    }

    /// The runs from the one that covers `offset` on.
    pub fn runs_from(&self, offset: u64) -> &[Run] {
        &self.runs[self.runs.partition_point(|run| run.offsets.end <= offset)..]
    }

    /// The runs that have records at or after `offset`.
    pub fn runs_with_records(&self, offset: u64) -> impl Iterator<Item = &Run> {
        self.runs_from(offset).iter().filter(move |run| run.contents.end > offset)
    }

    /// Returns true if a run has a record at or after `offset`.
    pub fn has_records_from(&self, offset: u64) -> bool {
        self.runs_with_records(offset).next().is_some()
    }

    /// Returns the latest start of a log that has all entries from which retained records are read.
    pub fn start_max(&self, log_start_offset: u64) -> StartMax {
        let first_index = self.runs_with_records(log_start_offset).map(|run| run.first_index).min();
        #[cfg(feature = "planted-bugs")]
        let first_index = first_index.filter(|_| !quorate_planted_bugs::PlantedBug::PurgePassesRun.is_planted());
        StartMax { index: first_index.unwrap_or(u64::MAX), offset: log_start_offset.max(self.copied_to()) }
    }

    /// The offsets whose records would be read from entries before `start`. A replica lacks them from the installation
    /// of a snapshot until it has the entries that replace them.
    pub fn missing(&self, log_start_offset: u64, start: LogStart) -> Vec<Range<u64>> {
        let runs = self.runs_with_records(log_start_offset).filter(|run| run.first_index < start.index);
        let originals = log_start_offset.max(self.copied_to())..start.offset;
        runs.map(|run| run.offsets.clone()).chain((!originals.is_empty()).then_some(originals)).collect()
    }

    /// The offset below which tombstones have begun to age.
    pub fn marked_to(&self) -> u64 {
        self.marks.last().map_or(0, |mark| mark.offset)
    }

    /// The offset below which tombstones have expired, if they do so `retention_ms` after their mark.
    pub fn expired_to(&self, retention_ms: i64, now_ms: i64) -> u64 {
        let expired = self.marks.iter().take_while(|mark| mark.time_ms.saturating_add(retention_ms) <= now_ms);
        expired.last().map_or(0, |mark| mark.offset)
    }

    /// Returns the state after a `Survivors` entry with this many bytes.
    pub(crate) fn with_survivors(&self, bytes: u64) -> Self {
        Self { survivor_bytes: self.survivor_bytes + bytes, ..self.clone() }
    }

    /// Returns the state after a step, or `None` if the step is rejected.
    pub(crate) fn after(&self, step: &Step, at: Position) -> Option<Self> {
        let mut next = self.clone();
        match step {
            Step::Seal => {}
            Step::Request => next.pending = Some(Request { index: at.index, end_offset: at.end_offset }),
            Step::Replace(replace) => next.replace(replace, at)?,
            Step::Complete(complete) => next.complete(*complete, at)?,
        }
        Some(next)
    }

    fn replace(&mut self, replace: &Replace, at: Position) -> Option<()> {
        let Replace { generation, ref offsets, ref table, bytes, record_count, dropped_to } = *replace;
        let splits_a_run = |offset| self.runs_from(offset).first().is_some_and(|run| run.offsets.start < offset);
        let mut contents = Contents::default();
        table.iter().for_each(|row| contents.extend(row.contents));
        let is_valid = generation == self.generation
            && offsets.start <= self.copied_to().max(at.log_start_offset)
            && (offsets.start + 1..=at.end_offset).contains(&offsets.end)
            && !splits_a_run(offsets.start)
            && !splits_a_run(offsets.end)
            && table.is_sorted_by(|row, next| row.index < next.index && row.contents.end < next.contents.end)
            && table.last().is_none_or(|last| last.index < at.index && last.contents.end <= offsets.end)
            && dropped_to <= self.clean_to();
        let first_index = table.first().map_or(at.index, |row| row.index);
        let run = Run { offsets: offsets.clone(), first_index, table_index: at.index, bytes, record_count, contents };
        let before = self.runs.iter().take_while(|other| other.offsets.end <= offsets.start);
        let mut runs: Vec<Run> = before.chain([&run]).chain(self.runs_from(offsets.end)).cloned().collect();
        runs.retain(|run| run.offsets.end > at.log_start_offset);
        (is_valid && runs.len() <= RUNS_MAX).then(|| {
            self.generation = generation + 1;
            self.runs = Arc::new(runs);
            self.dropped_to = self.dropped_to.max(dropped_to);
        })
    }

    fn complete(&mut self, complete: Complete, at: Position) -> Option<()> {
        let Complete { generation, clean_to, time_ms, is_time_agreed, expired_to, served, .. } = complete;
        let copied_to = self.copied_to().max(at.log_start_offset);
        if generation != self.generation || !(self.clean_to()..=copied_to).contains(&clean_to) {
            return None;
        }
        self.marks.retain(|mark| mark.offset >= expired_to);
        if is_time_agreed && clean_to > self.marked_to() {
            self.marks.push(Mark { offset: clean_to, time_ms });
        }
        if self.marks.len() > MARKS_MAX {
            // This keeps the marks evenly spread over time.
            let span = |at: &usize| self.marks[at + 1].time_ms.abs_diff(self.marks[at - 1].time_ms);
            let closest = (1..MARKS_MAX).min_by_key(span).unwrap_or(0);
            self.marks.remove(closest);
        }
        self.served = served.unwrap_or(self.served);
        self.pending = self.pending.filter(|request| request.index > self.served.index);
        self.generation = generation + 1;
        self.last_pass = Some(complete);
        Some(())
    }
}

#[cfg(test)]
mod tests;
