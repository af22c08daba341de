//! The logs of which a journal file has bytes. A round that is no longer needed stays in the file until its region is
//! reused, which may take days. This summary decides whether the file must be replaced to erase an entry.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// A summary of all rounds in one journal file, whether they are needed or not.
#[derive(Debug, Default)]
pub(crate) struct Contents {
    /// A lower bound for the log indexes of each log, by directory.
    first_indexes: BTreeMap<PathBuf, u64>,
    /// True if the file has bytes of a log that was removed. Such logs are not listed, which bounds the list.
    has_removed_logs: bool,
}

impl Contents {
    /// Records that the file may have entries of a log from this index on.
    pub(super) fn add(&mut self, log: &Path, index: u64) {
        match self.first_indexes.get_mut(log) {
            Some(first) => *first = index.min(*first),
            None => _ = self.first_indexes.insert(log.to_owned(), index),
        }
    }

    /// Records that a log has discarded entries. Their records may have been written again at lower indexes.
    pub(crate) fn note_truncation(&mut self, log: &Path) {
        self.first_indexes.get_mut(log).into_iter().for_each(|first| *first = 0);
    }

    pub(crate) fn note_removal(&mut self, log: &Path) {
        self.has_removed_logs |= self.first_indexes.remove(log).is_some();
    }

    /// Returns true if the file may have an entry before `index` of one of these logs, or any entry of a removed log.
    pub(crate) fn has_before(&self, logs: &[PathBuf], index: u64) -> bool {
        self.has_removed_logs || logs.iter().filter_map(|log| self.first_indexes.get(log)).any(|first| *first < index)
    }
}
