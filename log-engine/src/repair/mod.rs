//! Repair of a sealed segment with entries from other replicas.
//!
//! The repaired segment looks the same to the rest of the log: same header checksum, same positions of all intact
//! frames, same length and same seal. So neither the next segment nor any checkpoint has to change.
//!
//! *A gap* ([`gap`]) is the lost range between two intact frames. Its entries are fetched and encoded again. Their
//! terms, offsets and total size are known from the rest of the log; entries that do not match are rejected before any
//! file changes. The remaining bytes of the gap were local frames, which have a fixed size. The last frame of a gap
//! must have the checksum that the next frame references. Reserved bytes in its header force that checksum
//! ([`crate::format`]).
//!
//! **Invariant: local frames of a sealed segment do not matter.** Each segment header repeats the vote and the start of
//! the log, and only frames after the newest header are newer. The newest segment is never repaired, and recovery reads
//! its header last. So lost local frames are replaced by log starts at index 0, which all later headers and frames
//! override. A rebuilt segment header has no vote. (Votes cannot replace lost local frames: a later header without a
//! vote would not override them.)
//!
//! **Invariant: durable marks of a sealed segment do not matter.** They only distinguish a torn tail from damage, in
//! the newest segment. Rebuilt frames have none.
//!
//! *The start of the log* may be within the segment. No replica has the entries before it, and none reads them. Their
//! part of a gap stays lost.
//!
//! *Order*: the new file is written next to the old one and synced. Then it is read again and verified. Then it
//! replaces the old one ([`install`]). Memory is bounded by a few chunks of 1 MiB and by what one `fetch` returns.

mod damaged_file;
mod error;
mod gap;
mod install;
mod rebuild;
mod sink;
mod target;
mod verify;

pub use error::RepairError;
pub(crate) use install::Install;
pub(crate) use target::Target;

use std::{
    io,
    ops::Range,
    path::Path,
    sync::{Arc, mpsc::sync_channel},
};

use damaged_file::DamagedFile;
use error::at;
use rebuild::{Fetch, Rebuild};

use crate::{
    IndexFile, Log,
    shared::Shared,
    write::{MaintenanceJob, unfinished},
};

/// A segment with known damage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamagedSegment {
    /// Its number.
    pub number: u64,
    /// The log indexes of the lost entries, one range for each known hole, in the order found. A range is empty if only
    /// local frames are lost.
    pub holes: Vec<Range<u64>>,
    /// True if it can be repaired: it is sealed and on stable storage. For the active segment, call [`Log::seal`]
    /// first.
    pub finished: bool,
}

/// The result of a repair.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RepairReport {
    /// Entries restored.
    pub entries: u64,
    /// Bytes rebuilt: of entries, local frames and the segment's header.
    pub bytes: u64,
}

impl Log {
    /// The segments with known damage, oldest first. See [`Log::holes`].
    #[must_use]
    pub fn damaged_segments(&self) -> Vec<DamagedSegment> {
        let state = self.shared().lock();
        let holes = self.shared().holes();
        let damaged = |segment: &crate::state::Segment| {
            let of_it = holes.iter().filter(|hole| hole.path == segment.file.path);
            let holes: Vec<_> = of_it.map(|hole| hole.indexes.clone()).collect();
            let number = segment.extent.number;
            let finished = target::is_finished(&state, number);
            (!holes.is_empty()).then_some(DamagedSegment { number, holes, finished })
        };
        state.segments.iter().filter_map(damaged).collect()
    }

    /// Repairs all damage in a sealed segment. Blocks; a log runs one repair at a time.
    ///
    /// `fetch` gets a range of log indexes and returns its first entries, at least one. Each entry needs its term,
    /// times, expected end offset and payload, and an accepted batch its stamp; the next offset is ignored. `fetch` may
    /// be asked for the same entries twice. It also decides how fast the repair runs.
    ///
    /// If the segment turns out to be intact, it stays as it is and its holes are forgotten: a disk may recover.
    ///
    /// # Errors
    /// See [`RepairError`].
    pub fn repair(&self, segment: u64, fetch: &mut Fetch<'_>) -> Result<RepairReport, RepairError> {
        let log = self.shared();
        let _one = log.repairing();
        if let Some(failure) = log.failure() {
            return Err(RepairError::Failed(failure.clone()));
        }
        let target = Target::find(log, segment)?;
        let path = unfinished(&target.file.path);
        let result = repair(log, &target, &path, fetch);
        match &result {
            Ok(RepairReport { entries, bytes }) => {
                tracing::info!(path = %target.file.path.display(), entries, bytes, "repaired a segment");
            }
            Err(error) => {
                // Usually there is no such file. If it cannot be removed, the next open removes it. Once the log is
                // closed, a file of that name may belong to another open log.
                if let Some(_work) = log.work() {
                    log.vfs.remove_file(&path).ok();
                }
                // If the log was trimmed or truncated during the repair, that explains the error.
                if !matches!(error, RepairError::Io { .. }) && !target.is_current(&log.lock()) {
                    return Err(target.outdated());
                }
            }
        }
        result
    }
}

fn repair(log: &Arc<Shared>, target: &Target, path: &Path, fetch: &mut Fetch<'_>) -> Result<RepairReport, RepairError> {
    let file = &target.file;
    let handle = match log.vfs.open_read_only(&file.path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        opened => Some(opened.map_err(at(&file.path))?),
    };
    let source = DamagedFile { handle, size: target.extent.end };
    let mut rebuild =
        Rebuild { log, target, source: &source, path, fetch, sink: None, report: RepairReport::default() };
    rebuild.run()?;
    let Rebuild { sink, report, .. } = rebuild;
    let Some(sink) = sink else {
        verify::verify(log, target, &source)?;
        // An earlier repair may have failed at this sync.
        log.vfs.sync_directory(&log.directory).map_err(at(&log.directory))?;
        log.forget_holes_of(&file.path);
        return Ok(report);
    };
    let work = log.work().ok_or_else(|| target.outdated())?;
    let rebuilt = sink.finish().map_err(at(path))?;
    drop(work);
    let index = verify::verify(log, target, &*rebuilt)?;
    let index = IndexFile { segment: file.number, segment_checksum: target.extent.head_checksum, index };
    let (done, finished) = sync_channel(1);
    let install = Install { log: log.clone(), target: target.clone(), index, done };
    if !log.maintenance.push_waiting(MaintenanceJob::Install(Box::new(install))) {
        return Err(target.outdated());
    }
    finished.recv().unwrap_or_else(|_| Err(target.outdated()))?;
    Ok(report)
}
