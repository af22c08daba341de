//! Errors from opening, writing and reading a log.

use std::{io, path::PathBuf, sync::Arc};

use crate::{FailureKind, FrameError, Shortage};

/// An error opening a log. When in doubt, the open fails and no file is changed.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The file system failed.
    #[error("{path}: {source}", path = path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The file system's error.
        source: io::Error,
    },
    /// The replica's log existed before but is missing.
    #[error("{path}: the log of this replica is missing: move its directory back, or rely on the other replicas", path = path.display())]
    Lost {
        /// The directory.
        path: PathBuf,
    },
    /// The journal has entries of the log that it could not write back.
    #[error("{path}: its last entries could not be replayed from the journal yet: {reason}", path = path.display())]
    Incomplete {
        /// The log's directory.
        path: PathBuf,
        /// The error of the last replay.
        reason: String,
    },
    /// A segment belongs to another replica or cluster.
    #[error("{path}: {reason}", path = path.display())]
    OtherOwner {
        /// The segment file.
        path: PathBuf,
        /// Its owner, and the expected one.
        reason: String,
    },
    /// A segment header is damaged, or it belongs to another segment.
    #[error("{path}: damaged segment header: {reason}", path = path.display())]
    SegmentHeader {
        /// The segment file.
        path: PathBuf,
        /// A description of the problem.
        reason: String,
    },
    /// A segment that a later one references as its predecessor is missing.
    #[error("{path}: segment {missing} is missing", path = path.display())]
    SegmentMissing {
        /// The log's directory.
        path: PathBuf,
        /// The number of the missing segment.
        missing: u64,
    },
    /// Bytes that had been on stable storage are damaged.
    #[error("{path}: damaged at byte {position} (log index {log_index}), which had been on stable storage: {reason}", path = path.display())]
    Corrupt {
        /// The segment file.
        path: PathBuf,
        /// The byte position of the damaged frame.
        position: u64,
        /// The log index expected there.
        log_index: u64,
        /// A description of the problem.
        reason: String,
    },
    /// The log ends before an entry known to have been on stable storage.
    #[error("{path}: the log ends at log index {found:?}, but it was on stable storage through {expected}", path = path.display())]
    TooShort {
        /// The log's directory.
        path: PathBuf,
        /// The last log index that must be there.
        expected: u64,
        /// The last log index found.
        found: Option<u64>,
    },
    /// Entries were trimmed, and the checkpoint that replaces them is missing or damaged.
    #[error("{path}: the entries before log index {index} were trimmed, and their checkpoint is missing or damaged; \
         rely on the other replicas", path = path.display())]
    NoCheckpoint {
        /// The log's directory.
        path: PathBuf,
        /// The first log index that the log still has.
        index: u64,
    },
    /// The caller found a contradiction in the log.
    #[error("{path}: {reason}", path = path.display())]
    Contradiction {
        /// The log's directory.
        path: PathBuf,
        /// The contradiction.
        reason: String,
    },
    /// The log has a disk format that this build does not support.
    #[error("{}: {}; use the build that wrote it", path.display(), unsupported(*found, *supported))]
    Format {
        /// The segment or checkpoint file.
        path: PathBuf,
        /// The format found. It equals `supported` if only the kind of an entry is unknown.
        found: u8,
        /// The format of this build.
        supported: u8,
    },
}

fn unsupported(found: u8, supported: u8) -> String {
    match found == supported {
        true => "an entry is of a kind that this build does not support".to_owned(),
        false => format!("disk format {found} is not supported (this build: {supported})"),
    }
}

/// A failed write or `fsync`. The log is poisoned: it accepts no further writes.
#[derive(Clone, Debug, thiserror::Error)]
#[error("a write failed, and the log accepts no further writes: {reason}; repair the disk or free disk space")]
pub struct LogFailure {
    /// The operation that failed and its error.
    pub reason: Arc<str>,
    /// True if the cause was a lack of disk space or file descriptors. The log can be reopened once they are available.
    pub storage_full: bool,
}

impl From<LogFailure> for io::Error {
    fn from(failure: LogFailure) -> Self {
        Self::other(failure)
    }
}

impl OpenError {
    /// Returns the cause.
    #[must_use]
    pub fn kind(&self) -> FailureKind {
        match self {
            Self::Io { source, .. } => FailureKind::of(source),
            Self::Lost { .. } => FailureKind::Missing,
            Self::Incomplete { .. } => FailureKind::Device,
            Self::OtherOwner { .. } => FailureKind::OtherOwner,
            Self::Format { .. } => FailureKind::OtherFormat,
            Self::SegmentHeader { .. }
            | Self::SegmentMissing { .. }
            | Self::Corrupt { .. }
            | Self::TooShort { .. }
            | Self::NoCheckpoint { .. }
            | Self::Contradiction { .. } => FailureKind::Corrupt,
        }
    }

    /// The shortage that made the open fail, if it was one. A later open may succeed.
    #[must_use]
    pub fn shortage(&self) -> Option<Shortage> {
        self.kind().shortage()
    }
}

/// An error reading entries.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The file system failed.
    #[error("{path}: {source}", path = path.display())]
    Io {
        /// The segment file.
        path: PathBuf,
        /// The file system's error.
        source: io::Error,
    },
    /// A frame that should be there is damaged.
    #[error("{path}: damaged frame at byte {position} (log index {index}): {source}", path = path.display())]
    Damaged {
        /// The segment file.
        path: PathBuf,
        /// The position of the frame.
        position: u64,
        /// The log index expected there.
        index: u64,
        /// A description of the problem.
        source: FrameError,
    },
    /// The segment was trimmed, truncated or replaced by a repair after the read was planned. This does not indicate
    /// damage: plan the read again.
    #[error("{path}: the segment was removed or replaced during the read", path = path.display())]
    Outdated {
        /// The segment file.
        path: PathBuf,
    },
    /// A segment file is shorter than expected or contains a different segment.
    #[error("{path}: {reason}", path = path.display())]
    Segment {
        /// The segment file.
        path: PathBuf,
        /// A description of the problem.
        reason: String,
    },
}

impl ReadError {
    /// Returns the cause.
    #[must_use]
    pub fn kind(&self) -> FailureKind {
        match self {
            // The file is shorter than its successor's header says.
            Self::Io { source, .. } if source.kind() == io::ErrorKind::UnexpectedEof => FailureKind::Corrupt,
            Self::Io { source, .. } => FailureKind::of(source),
            Self::Damaged { .. } | Self::Segment { .. } => FailureKind::Corrupt,
            Self::Outdated { .. } => FailureKind::Other,
        }
    }

    /// Returns true if the log has changed since the read was planned. If so, plan the read again.
    #[must_use]
    pub fn is_outdated(&self) -> bool {
        matches!(self, Self::Outdated { .. })
    }

    /// The shortage that made the read fail, if it was one. A later read may succeed.
    #[must_use]
    pub fn shortage(&self) -> Option<Shortage> {
        match self {
            Self::Io { source, .. } => Shortage::of(source),
            Self::Damaged { .. } | Self::Outdated { .. } | Self::Segment { .. } => None,
        }
    }
}

impl From<ReadError> for io::Error {
    fn from(error: ReadError) -> Self {
        Self::other(error)
    }
}
