//! Errors from repairing a segment.

use std::{io, ops::Range, path::PathBuf};

use crate::{LogFailure, ReadError};

/// An error repairing a segment. The segment is then unchanged, with one exception: if [`RepairError::Io`] names the
/// log's directory, its sync failed, and a crash may leave either the old or the repaired file.
#[derive(Debug, thiserror::Error)]
pub enum RepairError {
    /// The segment is not on the chain, is the active one, or is not completely on stable storage. To repair the active
    /// one, call [`crate::Log::seal`] first.
    #[error("segment {segment} is not a sealed segment of the log")]
    NotFinished {
        /// Its number.
        segment: u64,
    },
    /// During the repair, the segment was trimmed or truncated, at least in part, or the log was closed.
    #[error("segment {segment} was trimmed or truncated, or its log was closed, during the repair")]
    Outdated {
        /// Its number.
        segment: u64,
    },
    /// The caller's `fetch` failed.
    #[error("log indexes {indexes:?} could not be fetched: {source}")]
    Fetch {
        /// The log indexes requested.
        indexes: Range<u64>,
        /// The error of `fetch`.
        source: io::Error,
    },
    /// A fetched entry is not the lost one.
    #[error("the entry fetched for log index {index} was rejected: {reason}")]
    Refused {
        /// The log index asked for.
        index: u64,
        /// A description of the problem.
        reason: String,
    },
    /// The fetched entries do not fill the gap exactly, even with local frames added.
    #[error("{path}: log indexes {indexes:?} do not fit into bytes {positions:?}: {reason}", path = path.display())]
    Misfit {
        /// The segment file.
        path: PathBuf,
        /// The lost bytes.
        positions: Range<u64>,
        /// The log indexes of the lost entries.
        indexes: Range<u64>,
        /// A description of the mismatch.
        reason: String,
    },
    /// The intact part of the segment, or the repaired file when it was verified, contradicts the rest of the log.
    #[error("{path}: the segment is inconsistent with the rest of the log: {reason}", path = path.display())]
    Unfit {
        /// The file.
        path: PathBuf,
        /// A description of the mismatch.
        reason: String,
    },
    /// The log is poisoned.
    #[error(transparent)]
    Failed(LogFailure),
    /// The file system failed.
    #[error("{path}: {source}", path = path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The file system's error.
        source: io::Error,
    },
}

pub(super) fn at(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> RepairError {
    let path = path.into();
    move |source| RepairError::Io { path, source }
}

/// Converts a read error that is not damage to repair.
pub(super) fn unread(path: &std::path::Path, error: ReadError) -> RepairError {
    match error {
        ReadError::Io { path, source } => RepairError::Io { path, source },
        error => RepairError::Unfit { path: path.to_owned(), reason: error.to_string() },
    }
}
