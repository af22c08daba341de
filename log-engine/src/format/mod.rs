//! The disk format, version 1.
//!
//! A replica's log is a directory of files named by a segment's number in 20 digits:
//!
//! | file | contents | created |
//! |---|---|---|
//! | `N.log` | a segment: its header ([`SegmentHeader`]), then frames ([`FrameHeader`]), then zeros or stale bytes | at the roll to it |
//! | `N.index` | the sparse index of a sealed segment ([`SparseIndex`]) | after the roll away from it |
//! | `N.checkpoint` | the caller's state before the segment's first entry ([`Checkpoint`]) | after the roll to it |
//! | `….new` | an incomplete file: an index, a checkpoint, a repaired segment or a spare | renamed when complete |
//!
//! The segments are the log. Indexes and checkpoints only save time and can be rebuilt, with one exception: after a
//! trim, a checkpoint is all that is left of the trimmed entries. Integers are little-endian, but the record batch
//! inside a frame is Kafka's and big-endian. Every structure contains its format version and ends with a CRC-32C.
//!
//! *The next segment's header seals a segment*: it records the byte position where the segment ends, and the checksum
//! of its last frame header. That header is written only after the sealed bytes are durable. Bytes after the end are
//! stale or zero.
//!
//! *Local frames* ([`Vote`], [`LogStart`]) are stored between the entries and have no log index. Each segment header
//! repeats the newest of both, so that older segments can be removed.
//!
//! *Frame checksums are salted* with the checksum of the segment's header. So neither a frame of another segment nor a
//! frame inside a record's value can be mistaken for a frame of this segment.
//!
//! *A recycled file* has frames of a trimmed segment after its own, and then ends with `RECYCLED`. Only the newest
//! segment can. Recovery truncates them like a torn write, so the trailer affects only what is reported.
//!
//! *A repaired segment* ([`crate::RepairReport`]) looks unchanged to its readers: same header checksum, seal and
//! length. Lost local frames are replaced by log starts. To get the required checksums, a rebuilt frame header uses 4
//! reserved bytes, and a rebuilt segment header, which has no vote, uses 4 bytes of the vote's term.
//!
//! Builds read every released version from 1 on; the fixture of each is in `tests/fixtures/`. Version 0 was never
//! released and is rejected.

mod bytes_at;
mod checkpoint;
mod correction;
mod frame_error;
mod frame_header;
mod index_file;
mod local;
mod segment_header;

pub use checkpoint::{Checkpoint, CheckpointError, SegmentExtent, TermStart};
pub use frame_error::FrameError;
pub use frame_header::{FRAME_HEADER_SIZE, FrameHeader, FrameKind};
pub use index_file::{IndexFile, IndexFileError, IndexPoint, SparseIndex};
pub use local::{LogStart, Vote};
pub use segment_header::{PreviousSegment, SEGMENT_HEADER_SIZE, SegmentHeader, SegmentHeaderError};

pub(crate) use bytes_at::{u32_at, u64_at};
pub(crate) use frame_header::{BATCH_FRAME_SIZE_MIN, DurableMark, FrameContext};
pub(crate) use local::{LOCAL_FRAME_SIZE, encode_local};

/// The disk and wire format this build writes.
pub const FORMAT: u8 = 1;

/// Frames start at multiples of this many bytes within a segment.
pub(crate) const ALIGNMENT: u64 = 8;

/// The block size of common file systems.
pub(crate) const BLOCK_BYTES: u64 = 4096;

/// The last bytes of a file that has a stale tail.
pub(crate) const RECYCLED_TRAILER: [u8; 8] = *b"RECYCLED";

/// No valid number, index, offset or position exceeds this, so the sum of two cannot overflow.
pub(crate) const VALUE_MAX: u64 = u64::MAX >> 1;

/// The value for "none" in 64-bit fields.
const NONE: u64 = u64::MAX;

/// The kinds of files that a segment has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileKind {
    Segment,
    Index,
    Checkpoint,
}

impl FileKind {
    fn extension(self) -> &'static str {
        match self {
            Self::Segment => "log",
            Self::Index => "index",
            Self::Checkpoint => "checkpoint",
        }
    }

    /// The path of a segment's file of this kind.
    pub(crate) fn path(self, directory: &std::path::Path, number: u64) -> std::path::PathBuf {
        directory.join(format!("{number:020}.{}", self.extension()))
    }

    /// The kind and number in a file name; `None` if it is not a file of the engine.
    pub(crate) fn of(file_name: &str) -> Option<(Self, u64)> {
        let (digits, extension) = file_name.split_once('.')?;
        let is_number = digits.len() == 20 && digits.bytes().all(|byte| byte.is_ascii_digit());
        let number = digits.parse().ok().filter(|_| is_number)?;
        let kinds = [Self::Segment, Self::Index, Self::Checkpoint];
        kinds.into_iter().find(|kind| kind.extension() == extension).map(|kind| (kind, number))
    }
}

/// The suffix of a file that is not complete yet.
pub(crate) const UNFINISHED_SUFFIX: &str = ".new";

/// A marker file in the directory of a log whose last entries could not be replayed from the journal. It contains the
/// reason. A marked log cannot be opened.
pub(crate) const INCOMPLETE: &str = "incomplete";

/// Returns true if the engine creates files of this name in the directory of a log. It never removes any others.
pub(crate) fn is_log_file(name: &str) -> bool {
    let finished = name.strip_suffix(UNFINISHED_SUFFIX).unwrap_or(name);
    finished == INCOMPLETE || FileKind::of(finished).is_some()
}
