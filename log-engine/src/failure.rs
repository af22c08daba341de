//! The causes of storage errors. Decisions depend on these, and never on the text of an error.

use std::io;

use rustix::io::Errno;

use crate::Shortage;

/// File systems report damage to their own structures with the last two.
const OF_DEVICE: &[Errno] = &[
    Errno::IO,
    Errno::BADMSG,
    #[cfg(target_os = "linux")]
    Errno::UCLEAN,
];

/// The cause of a storage error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FailureKind {
    /// Bytes were read, and are wrong or contradict the other files of their log. With any other cause, the data may be
    /// intact.
    Corrupt,
    /// A file or a directory does not exist. Its disk may not be mounted.
    Missing,
    /// The data belongs to another replica or cluster.
    OtherOwner,
    /// The data has the format of another build.
    OtherFormat,
    /// A resource is exhausted.
    Shortage(Shortage),
    /// The device has failed to read, write or sync.
    Device,
    /// Any other cause, such as a missing permission.
    Other,
}

/// A storage error with its cause. It keeps the cause inside an [`io::Error`], too.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct StorageFailure {
    /// The cause.
    pub kind: FailureKind,
    /// The description for operators.
    pub message: String,
}

impl FailureKind {
    /// Returns the cause of an I/O error.
    #[must_use]
    pub fn of(error: &io::Error) -> Self {
        if let Some(failure) = error.get_ref().and_then(|inner| inner.downcast_ref::<StorageFailure>()) {
            return failure.kind;
        }
        match error.kind() {
            io::ErrorKind::NotFound => Self::Missing,
            io::ErrorKind::Unsupported => Self::OtherFormat,
            _ if Errno::from_io_error(error).is_some_and(|code| OF_DEVICE.contains(&code)) => Self::Device,
            _ => Shortage::of(error).map_or(Self::Other, Self::Shortage),
        }
    }

    /// Returns the exhausted resource, if that is the cause.
    #[must_use]
    pub fn shortage(self) -> Option<Shortage> {
        if let Self::Shortage(shortage) = self { Some(shortage) } else { None }
    }

    /// Returns an error with this cause.
    pub fn with(self, message: impl Into<String>) -> StorageFailure {
        StorageFailure { kind: self, message: message.into() }
    }
}

impl From<StorageFailure> for io::Error {
    fn from(failure: StorageFailure) -> Self {
        Self::new(io::ErrorKind::InvalidData, failure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_does_not_depend_on_the_text() {
        let text = "it is damaged: No space left on device (os error 5)";
        for (error, kind) in [
            (io::Error::new(io::ErrorKind::InvalidData, text), FailureKind::Other),
            (FailureKind::Missing.with(text).into(), FailureKind::Missing),
            (FailureKind::Corrupt.with("").into(), FailureKind::Corrupt),
            (Errno::IO.into(), FailureKind::Device),
            (Errno::BADMSG.into(), FailureKind::Device),
            (Errno::NOENT.into(), FailureKind::Missing),
            (Errno::ACCESS.into(), FailureKind::Other),
            (Errno::DQUOT.into(), FailureKind::Shortage(Shortage::DiskSpace)),
        ] {
            assert_eq!(FailureKind::of(&error), kind, "{error:?}");
        }
    }
}
