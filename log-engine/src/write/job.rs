//! The jobs that a log submits to its writer thread.

use std::sync::Arc;

use bytes::Bytes;

use super::roll::Roll;
use crate::{LogFailure, journal::Journal, segment_file::SegmentFile, shared::Shared};

/// Called once, by a thread of the engine, when the bytes are on stable storage or when that has failed. Must not
/// block.
pub type Completion = Box<dyn FnOnce(Result<(), LogFailure>) + Send>;

pub(crate) enum Job {
    /// Write bytes at the end of a segment.
    Write(WriteJob),
    /// Start a new segment.
    Roll(Box<Roll>),
    /// Completes when all earlier jobs of this log are done.
    Barrier { log: u64, done: Box<dyn FnOnce() + Send> },
    /// Sync the writes of a closed log that are durable only in the journal.
    Close(Arc<Shared>),
    /// The sync or the roll for which this log was waiting has ended.
    Resume(u64),
    /// A roll must be repeated, because the process has reached its open file limit.
    Stalled(Box<Roll>),
    /// Another thread has committed a round, and returns the journal.
    Committed(Box<Journal>),
    /// Replace the journal file of this thread with an empty one.
    ReplaceJournal,
    /// Close the journal of this thread. The callback receives true if all segments were synced.
    EndJournal(Box<dyn FnOnce(bool) + Send>),
    /// Stop the thread.
    Stop,
}

pub(crate) struct WriteJob {
    pub(crate) log: Arc<Shared>,
    pub(crate) file: Arc<SegmentFile>,
    pub(crate) position: u64,
    pub(crate) parts: Vec<Bytes>,
    pub(crate) mark: Mark,
    pub(crate) done: Option<Completion>,
}

/// The entry up to which the log is durable once a job is done.
#[derive(Clone, Copy)]
pub(crate) struct Mark {
    pub(crate) generation: u64,
    pub(crate) through: Option<u64>,
}
