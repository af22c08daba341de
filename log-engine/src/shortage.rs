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
    Room,
    /// A file descriptor, or the memory for one. Only for calls that open or create a file: from a write or a sync,
    /// these error codes mean something else.
    Files,
}

const ROOM: [Errno; 2] = [Errno::NOSPC, Errno::DQUOT];
const FILES: [Errno; 3] = [Errno::MFILE, Errno::NFILE, Errno::NOMEM];

impl Shortage {
    /// Returns the exhausted resource, if the error indicates one.
    #[must_use]
    pub fn of(error: &io::Error) -> Option<Self> {
        if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) {
            return Some(Self::Room);
        }
        let code = error.raw_os_error()?;
        FILES.iter().any(|lacking| lacking.raw_os_error() == code).then_some(Self::Files)
    }

    /// Like [`Shortage::of`], for an error that is only available as text. The text must contain the operating system's
    /// message.
    #[must_use]
    pub fn told_by(text: &str) -> Option<Self> {
        let tells = |code: &Errno| {
            let words = io::Error::from(*code).to_string();
            text.contains(words.split(" (os error").next().unwrap_or(&words))
        };
        match (ROOM.iter().any(tells), FILES.iter().any(tells)) {
            (true, _) => Some(Self::Room),
            (false, true) => Some(Self::Files),
            (false, false) => None,
        }
    }
}

impl From<Shortage> for io::Error {
    fn from(shortage: Shortage) -> Self {
        let code = match shortage {
            Shortage::Room => Errno::NOSPC,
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
        assert_eq!(ROOM.map(of), [Some(Shortage::Room); 2]);
        assert_eq!(FILES.map(of), [Some(Shortage::Files); 3]);
        assert_eq!([Errno::IO, Errno::ROFS, Errno::NOENT].map(of), [None; 3]);
        for shortage in [Shortage::Room, Shortage::Files] {
            assert_eq!(Shortage::of(&shortage.into()), Some(shortage));
            assert_eq!(Shortage::told_by(&format!("IO error: {}", io::Error::from(shortage))), Some(shortage));
        }
        assert_eq!(
            Shortage::told_by("IO error: No space left on device: While appending to file"),
            Some(Shortage::Room)
        );
        assert_eq!(Shortage::told_by("Corruption: bad block"), None);
    }
}
