//! The result of an inspection, as plain values. Formatting is up to the caller.

use std::{ops::Range, path::PathBuf};

use quorate_record::BatchHeader;

use crate::{FrameHeader, FrameKind, LogStart, SegmentHeader, TermStart, Vote};

/// Options for inspecting a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InspectOptions {
    /// If true, also reads and verifies the payloads of sealed segments, which requires reading the whole log.
    /// Otherwise only the payloads of the active segment are verified.
    pub verify: bool,
}

/// The state of a log, as read from its files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inspection {
    /// Its directory.
    pub directory: PathBuf,
    /// The replica; `None` if no segment header can be read.
    pub replica: Option<u64>,
    /// The id of the replica's cluster.
    pub owner: Option<u128>,
    /// The last vote.
    pub vote: Option<Vote>,
    /// The start of the log.
    pub start: LogStart,
    /// One past the last log index.
    pub next_index: u64,
    /// The partition's end offset after the last entry.
    pub end_offset: u64,
    /// The first entry of each term, ascending, as far as the files record it.
    pub terms: Vec<TermStart>,
    /// The greatest log index that any frame marks as durable.
    pub durable_through: Option<u64>,
    /// Files of the log.
    pub file_count: u64,
    /// Their bytes.
    pub bytes: u64,
    /// The frames of the segments on the chain.
    pub frames: FrameCounts,
    /// The segments by number: those on the chain, missing ones, and files off the chain.
    pub segments: Vec<SegmentInspection>,
    /// Files that do not belong to the log. The next open removes them.
    pub leftover: Vec<PathBuf>,
    /// The state of the end of the log.
    pub tail: Tail,
    /// Damaged ranges, at most [`Inspection::DAMAGE_MAX`].
    pub damage: Vec<Damage>,
    /// The number of damaged ranges omitted from the report.
    pub damage_left_out: u64,
    /// True if the log was written to during the inspection. Missing files then do not count as damage.
    pub in_motion: bool,
    /// The predicted outcome of the next open; `None` if the log is in use.
    pub next_open: Option<NextOpen>,
}

impl Inspection {
    /// The maximum number of damaged ranges in a report.
    pub const DAMAGE_MAX: usize = 1_000;

    /// Returns true if the log has no damage and would open. A torn tail is normal after a crash and does not count as
    /// damage.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        self.damage.is_empty() && !matches!(self.next_open, Some(NextOpen::Refused(_)))
    }
}

/// The number of frames of each kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FrameCounts {
    by_kind: [u64; Self::KINDS.len()],
    /// Batches that were rejected.
    pub rejected: u64,
}

impl FrameCounts {
    const KINDS: [FrameKind; 19] = [
        FrameKind::Batch,
        FrameKind::Membership,
        FrameKind::Blank,
        FrameKind::Trim,
        FrameKind::ProducerExpiry,
        FrameKind::Vote,
        FrameKind::Command,
        FrameKind::Start,
        FrameKind::KafkaBatch,
        FrameKind::KeyedBatch,
        FrameKind::Survivors,
        FrameKind::Compaction,
        FrameKind::TransactionalBatch,
        FrameKind::KafkaTransactionalBatch,
        FrameKind::Marker,
        FrameKind::Aborts,
        FrameKind::Archived,
        FrameKind::MirroredBatch,
        FrameKind::Skip,
    ];

    pub(super) fn count(&mut self, header: &FrameHeader) {
        for (count, kind) in self.by_kind.iter_mut().zip(Self::KINDS) {
            *count += u64::from(kind == header.kind);
        }
        self.rejected += u64::from(header.rejected);
    }

    pub(super) fn add(&mut self, other: &Self) {
        for (count, more) in self.by_kind.iter_mut().zip(other.by_kind) {
            *count += more;
        }
        self.rejected += other.rejected;
    }

    /// Each kind and its number of frames.
    pub fn iter(&self) -> impl Iterator<Item = (FrameKind, u64)> {
        Self::KINDS.into_iter().zip(self.by_kind)
    }

    /// Frames of one kind.
    #[must_use]
    pub fn of(&self, kind: FrameKind) -> u64 {
        self.iter().filter(|(other, _)| *other == kind).map(|(_, count)| count).sum()
    }

    /// Frames that occupy a log index.
    #[must_use]
    pub fn entries(&self) -> u64 {
        self.iter().filter(|(kind, _)| kind.is_entry()).map(|(_, count)| count).sum()
    }
}

/// A segment, whose file may be missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentInspection {
    /// Its number.
    pub number: u64,
    /// Its path.
    pub path: PathBuf,
    /// Its role in the log.
    pub state: SegmentState,
    /// Bytes of the file.
    pub file_bytes: u64,
    /// Its header, if that is intact.
    pub header: Option<SegmentHeader>,
    /// Its part of the log, if that is known.
    pub span: Option<SegmentSpan>,
    /// Its frames with intact headers.
    pub frames: FrameCounts,
    /// Zeros at the end of the file, written ahead.
    pub zero_bytes: u64,
    /// In the active segment: bytes after the last intact frame, except the zeros written ahead. In a recycled file,
    /// only those in the same block.
    pub torn_bytes: u64,
    /// Other bytes after the end: truncated frames, or the old contents of a recycled file.
    pub stale_bytes: u64,
    /// The number of points in its sparse index.
    pub index: SideFile<usize>,
    /// Its checkpoint: the state before its first entry.
    pub checkpoint: SideFile<CheckpointSummary>,
}

/// The role of a segment in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SegmentState {
    /// The newest segment, to which the log writes.
    Active,
    /// On the chain and no longer written to.
    Sealed,
    /// On the chain, but completely before the start of the log. It will be removed.
    Trimmed,
    /// On the chain, but its file is missing.
    Missing,
    /// Not on the chain: truncated, trimmed, or cut off by damage to a later header.
    OffChain,
    /// All zeros: created ahead for the next roll, or left by a crash.
    Unfinished,
    /// Not on the chain, and its header is unreadable.
    Unreadable,
}

/// The part of the log that a segment holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentSpan {
    /// The first log index it may hold.
    pub base_index: u64,
    /// One past its last log index.
    pub end_index: u64,
    /// The partition's end offset before its first entry.
    pub base_offset: u64,
    /// The partition's end offset after its last entry.
    pub end_offset: u64,
    /// The greatest leader time before its first entry, milliseconds since 1970; 0 if none.
    pub base_time_ms: i64,
    /// The greatest leader time up to its last entry, milliseconds since 1970.
    pub time_ms: i64,
    /// The byte position after its last frame.
    pub end_position: u64,
}

/// The file of an index or a checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SideFile<T> {
    /// There is no such file.
    Absent,
    /// It is intact and belongs to the segment.
    Sound(T),
    /// The file is damaged, for this reason.
    Damaged(String),
    /// The file exists, but its segment cannot be read.
    Unclaimed,
}

/// A summary of a checkpoint's contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckpointSummary {
    /// Bytes of the caller's state.
    pub state_bytes: usize,
    /// Terms that began before its segment.
    pub terms: usize,
    /// Segments before its own.
    pub segments: usize,
}

/// The state of the end of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Tail {
    /// The log ends with an intact frame.
    Clean,
    /// The log ends with invalid bytes that no durable mark covers. A crash leaves such a torn tail, and the next open
    /// truncates it.
    Torn {
        /// The byte position in the active segment.
        position: u64,
        /// Bytes from there on that are not zero.
        bytes: u64,
        /// A description of the problem.
        reason: String,
    },
    /// Bytes that were on stable storage are damaged, so the next open fails. This describes the first such damage in
    /// the active segment.
    Corrupt {
        /// The byte position in the active segment.
        position: u64,
        /// A description of the problem.
        reason: String,
    },
    /// The log ends with a frame that was being written during the inspection.
    InMotion,
}

/// A damaged range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The file.
    pub path: PathBuf,
    /// The byte position.
    pub position: u64,
    /// The log indexes of the lost entries. May be empty.
    pub indexes: Range<u64>,
    /// A description of the problem.
    pub reason: String,
}

/// The predicted outcome of the next open, assuming that the caller passes everything on stable storage as settled. The
/// open starts at the newest checkpoint. Damage to earlier segments does not stop it, but reads and the scrubber will
/// find it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NextOpen {
    /// The open succeeds.
    Opens {
        /// The first log index that is scanned.
        scanned_from: u64,
        /// Bytes of a torn tail that are cut off.
        torn_bytes: u64,
    },
    /// The open fails with this error.
    Refused(String),
}

/// A frame with an intact header.
#[derive(Clone, Debug)]
pub struct InspectedFrame {
    /// The number of its segment.
    pub segment: u64,
    /// True if that segment is on the chain.
    pub on_chain: bool,
    /// Its byte position.
    pub position: u64,
    /// Its size in bytes, with padding.
    pub bytes: u64,
    /// Its header.
    pub header: FrameHeader,
    /// The header of its batch, if it holds one.
    pub batch: Option<BatchHeader>,
    /// The partition's end offset before and after it. After damage, only valid for accepted batches.
    pub offsets: Range<u64>,
}
