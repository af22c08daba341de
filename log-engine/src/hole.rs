//! Damage in the sealed segments of a log.

use std::{fmt, ops::Range, path::PathBuf};

use crate::FailureKind;

/// Entries that were on stable storage and are no longer readable. The entries before and after them are readable.
///
/// The end of a log with holes is intact, so the log accepts appends and votes as usual. However, a read must not skip
/// a hole.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hole {
    /// The log indexes of the entries.
    pub indexes: Range<u64>,
    /// The segment file.
    pub path: PathBuf,
    /// The cause.
    pub kind: FailureKind,
    /// A description of the problem.
    pub reason: String,
}

impl Hole {
    /// Returns true if a log that starts at this log index needs none of these entries.
    pub(crate) fn lies_before(&self, start_index: u64) -> bool {
        // The range is empty if only a local frame is damaged. At the start index itself, such a hole still counts.
        self.indexes.start < start_index && self.indexes.end <= start_index
    }
}

impl fmt::Display for Hole {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Range { start, end } = self.indexes;
        write!(
            formatter,
            "{}: log indexes {start} to {} cannot be read: {}",
            self.path.display(),
            end.saturating_sub(1),
            self.reason
        )
    }
}
