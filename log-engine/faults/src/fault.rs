//! The faults that can be injected into a disk.

use std::{io, time::Duration};

use crate::filter::{Kinds, OperationKind};

/// The longest delay of one operation by one fault.
pub const DELAY_MAX: Duration = Duration::from_secs(10);

/// A fault that strikes an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The operation fails, as with EIO, and has no effect. After a failed sync, the file's unsynced pages look clean
    /// but never reach the disk: later syncs skip them, and the next power cut loses them. A directory's unsynced
    /// changes wait for its next sync.
    Broken,
    /// Like [`Fault::Broken`], but with an error of the kind `StorageFull`. For a disk that fills up and gets room
    /// again, see [`Disk::set_capacity`](crate::Disk::set_capacity).
    Full,
    /// For writes: writes some of the first bytes, possibly none but never all, then fails as [`Fault::Broken`] does.
    PartialWrite,
    /// For reads: returns at least one byte, but fewer than it could.
    ShortRead,
    /// For reads: flips one bit in the returned bytes. The disk itself is intact, so the next read is right.
    FlipInRead,
    /// For reads: flips one bit in the returned bytes and on the disk, for good.
    FlipOnDisk,
    /// For syncs: returns success but makes nothing durable.
    IgnoredSync,
    /// Delays the operation by a random time between `min` and `max`, at most [`DELAY_MAX`]; the thread really sleeps.
    /// Then other faults may still strike it.
    Slow {
        /// The shortest delay.
        min: Duration,
        /// The longest delay.
        max: Duration,
    },
}

impl Fault {
    /// The operations that this fault can strike.
    pub(crate) fn kinds(self) -> Kinds {
        match self {
            Self::Broken | Self::Full | Self::Slow { .. } => Kinds::of(&OperationKind::ALL),
            Self::PartialWrite => Kinds::of(&[OperationKind::Write]),
            Self::ShortRead | Self::FlipInRead | Self::FlipOnDisk => Kinds::of(&[OperationKind::Read]),
            Self::IgnoredSync => Kinds::of(&[OperationKind::SyncFile, OperationKind::SyncDirectory]),
        }
    }

    /// The operation's error, if this fault makes it fail.
    pub(crate) fn error(self) -> Option<io::Error> {
        match self {
            Self::Broken | Self::PartialWrite => Some(io::Error::other("the disk is broken")),
            Self::Full => Some(full()),
            Self::ShortRead | Self::FlipInRead | Self::FlipOnDisk | Self::IgnoredSync | Self::Slow { .. } => None,
        }
    }
}

pub(crate) fn full() -> io::Error {
    io::Error::new(io::ErrorKind::StorageFull, "the disk is full")
}
