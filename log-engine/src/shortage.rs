//! Temporary resource shortages: disk space and file descriptors.
//!
//! A shortage does not mean that the disk is faulty. The failed operation leaves nothing behind that the log cannot
//! clean up.

use std::io;

use rustix::io::Errno;

/// The resource that was exhausted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortage {
    /// Disk space or disk quota.
    DiskSpace,
    /// A file descriptor, or the memory for one. Only for calls that open or create a file: from a write or a sync,
    /// these error codes mean something else.
    Files,
}

const DISK_SPACE: [Errno; 2] = [Errno::NOSPC, Errno::DQUOT];
const FILES: [Errno; 3] = [Errno::MFILE, Errno::NFILE, Errno::NOMEM];

impl Shortage {
    /// Returns the exhausted resource, if the error indicates one.
    #[must_use]
    pub fn of(error: &io::Error) -> Option<Self> {
        if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) {
            return Some(Self::DiskSpace);
        }
        let code = error.raw_os_error()?;
        FILES.iter().any(|lacking| lacking.raw_os_error() == code).then_some(Self::Files)
    }

    /// Like [`Shortage::of`], for an error that is only available as text. The text must contain the operating system's
    /// message.
    #[must_use]
    pub fn from_message(text: &str) -> Option<Self> {
        let is_named = |code: &Errno| {
            let words = io::Error::from(*code).to_string();
            text.contains(words.split(" (os error").next().unwrap_or(&words))
        };
        match (DISK_SPACE.iter().any(is_named), FILES.iter().any(is_named)) {
            (true, _) => Some(Self::DiskSpace),
            (false, true) => Some(Self::Files),
            (false, false) => None,
        }
    }
}

impl From<Shortage> for io::Error {
    fn from(shortage: Shortage) -> Self {
        let code = match shortage {
            Shortage::DiskSpace => Errno::NOSPC,
            Shortage::Files => Errno::MFILE,
        };
        code.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_used_up_quota_is_a_full_disk_and_a_broken_disk_lacks_nothing() {
        let of = |code: Errno| Shortage::of(&code.into());
        assert_eq!(DISK_SPACE.map(of), [Some(Shortage::DiskSpace); 2]);
        assert_eq!(FILES.map(of), [Some(Shortage::Files); 3]);
        assert_eq!([Errno::IO, Errno::ROFS, Errno::NOENT].map(of), [None; 3]);
        for shortage in [Shortage::DiskSpace, Shortage::Files] {
            assert_eq!(Shortage::of(&shortage.into()), Some(shortage));
            assert_eq!(Shortage::from_message(&format!("IO error: {}", io::Error::from(shortage))), Some(shortage));
        }
        assert_eq!(
            Shortage::from_message("IO error: No space left on device: While appending to file"),
            Some(Shortage::DiskSpace)
        );
        assert_eq!(Shortage::from_message("Corruption: bad block"), None);
    }
}
