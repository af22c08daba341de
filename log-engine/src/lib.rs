//! The storage engine: a durable, checksummed, segmented log for one replica on one disk, with a synchronous API.
//!
//! A [`Log`] is a chain of segment files. A segment consists of a header followed by frames. Each frame holds one log
//! entry or one vote, and the checksum of the previous frame. Appends return immediately. The writer threads of the
//! node's [`LogEngine`] write and sync them, and then invoke a callback. Appends that queue up during one `fdatasync`
//! share the next.
//!
//! *Architecture invariant:* the frames of a segment are never overwritten. A truncation starts a new segment, whose
//! header records where its predecessor ends; recovery ignores the stale frames after that position. A repair
//! ([`Log::repair`]) writes a new file next to the damaged segment, verifies it and then replaces the segment.
//!
//! This crate contains no Raft, networking or async code. The caller interprets the entries (offsets, producers,
//! membership).

mod background;
mod engine;
mod error;
mod failure;
mod format;
mod frame;
mod hole;
mod inspect;
mod journal;
mod log;
mod open_logs;
mod read;
mod recover;
mod repair;
mod scrub;
mod segment_file;
mod shared;
mod shortage;
mod state;
mod vfs;
mod write;

pub use background::{BackgroundBudget, BackgroundWork};
pub use engine::{EngineOptions, EngineStats, LogEngine};
pub use error::{LogFailure, OpenError, ReadError};
pub use failure::{FailureKind, StorageFailure};
pub use format::{
    Checkpoint, CheckpointError, FORMAT, FRAME_HEADER_SIZE, FrameError, FrameHeader, FrameKind, IndexFile,
    IndexFileError, IndexPoint, LogStart, PreviousSegment, SEGMENT_HEADER_SIZE, SegmentExtent, SegmentHeader,
    SegmentHeaderError, SparseIndex, TermStart, Vote,
};
pub use frame::{Frame, Stamp};
pub use hole::Hole;
pub use inspect::{
    CheckpointSummary, Damage, FrameCounts, InspectOptions, InspectedFrame, Inspection, NextOpen, SegmentInspection,
    SegmentSpan, SegmentState, SideFile, Tail, inspect,
};
pub use journal::{JournalOptions, JournalRecovery, journal_is_needed, recover_journal};
pub use log::{Log, LogOptions, ReadPlan, ReadStart, SegmentInfo};
pub use read::{ColdRead, RecordTime, TimeLookup, TimeLookupStep, TimedRecord, record_timestamps};
pub use recover::{Opened, RecoveredEntry, Recovery};
pub use repair::{DamagedSegment, RepairError, RepairReport};
pub use scrub::{ScrubOptions, ScrubReport};
pub use shortage::Shortage;
pub use vfs::{DirectoryId, PinnedDirectory, RealVfs, Vfs, VfsFile, create_directory};
pub use write::{Completion, SYNC_TIME_BOUNDS_US, SyncTimes, WriterStats};

use read::TailCache;
use write::LogWriters;
