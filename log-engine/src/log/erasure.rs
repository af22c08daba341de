//! The check that trimmed entries are gone from the files of a log.

use std::{
    io,
    path::Path,
    sync::atomic::Ordering::{Acquire, Release},
    time::Duration,
};

use crate::{
    Log,
    format::FileKind,
    recover::Listing,
    write::{MaintenanceJob, remove_if_present},
};

impl Log {
    /// Returns true if no file in the log's directory has an entry before `index`. That includes segments that have
    /// left the chain but not the disk, recycled files, and the temporary files of repairs. Otherwise repeats the
    /// removals that have failed or were deferred, so the caller should ask again. It trims nothing, and does not cover
    /// the journal: see [`LogEngine::erase_journal`](crate::LogEngine::erase_journal). Blocks.
    ///
    /// # Errors
    /// If the directory cannot be read or changed.
    pub fn erase_before(&self, index: u64) -> io::Result<bool> {
        let log = self.shared();
        let state = log.lock();
        let first = state.segments[0].extent;
        // A segment that is followed by one with the same first index may have truncated entries.
        let is_trimmed = first.base_index >= index
            && state.segments.get(1).is_none_or(|second| second.extent.base_index > index)
            && first.number <= state.durable.segment;
        let can_trim = state.durable_start >= index;
        drop(state);
        if !is_trimmed {
            if can_trim {
                self.remove_trimmed();
            }
            return Ok(false);
        }
        if log.erased_below.load(Acquire) >= first.number {
            return Ok(true);
        }
        // A repair that began before the trim may still write a copy of its segment.
        let (Some(_no_repair), Some(_work)) = (log.try_repairing(), log.work()) else { return Ok(false) };
        let vfs = &*log.vfs;
        let directory = &*log.directory;
        let listing = Listing::read(vfs, directory)?;
        let numbers: Vec<u64> = listing.segments.range(..first.number).copied().collect();
        if !numbers.is_empty() {
            log.maintenance.push(MaintenanceJob::Remove { log: log.clone(), numbers });
            return Ok(false);
        }
        log.recycling.lock().discard(log, Duration::ZERO)?;
        let mut copies = listing.unfinished.iter().filter(|path| is_segment_copy(path));
        copies.try_for_each(|path| remove_if_present(vfs, path))?;
        // The maintenance thread may not have synced its removals yet.
        vfs.sync_directory(directory)?;
        log.erased_below.fetch_max(first.number, Release);
        Ok(true)
    }
}

/// Returns true if this temporary file would have become a segment.
fn is_segment_copy(path: &Path) -> bool {
    matches!(path.file_stem().and_then(|name| FileKind::of(name.to_str()?)), Some((FileKind::Segment, _)))
}
