//! A dry run of opening a log.

use std::path::Path;

use bytes::Bytes;

use super::{
    chain::Listing,
    open::{at, examine},
    rewrite_tail::torn_bytes,
    scan::{RecoveredEntry, Recovery},
};
use crate::{LogOptions, OpenError, Vfs};

/// The result of a dry run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DryRun {
    /// Bytes of a torn tail that would be cut off.
    pub(crate) torn_bytes: u64,
    /// The first log index that would be scanned.
    pub(crate) scanned_from: u64,
}

/// Accepts every entry.
struct AcceptAll;

impl Recovery for AcceptAll {
    fn restore(&mut self, _: u64, _: Bytes) -> Result<(), String> {
        Ok(())
    }

    fn entry(&mut self, _: RecoveredEntry<'_>) -> Result<(), String> {
        Ok(())
    }
}

/// Does the first half of an open, which changes no file.
pub(crate) fn dry_run(vfs: &dyn Vfs, directory: &Path, options: &LogOptions) -> Result<DryRun, OpenError> {
    let listing = Listing::read(vfs, directory).map_err(at(directory))?;
    let found = examine(vfs, directory, options, &listing, &mut AcceptAll)?;
    let torn_bytes = match (found.segments.last(), found.scans.last()) {
        (Some(newest), Some(scan)) => torn_bytes(&*newest.handle, scan.end, newest.size).map_err(at(directory))?,
        _ => 0,
    };
    Ok(DryRun { torn_bytes, scanned_from: found.base_index })
}
