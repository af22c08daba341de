//! Segment roll: starts a new segment.
//!
//! The new header seals everything before it. So the previous segment is synced first. The header itself is synced
//! before anything else is written to the segment: a segment with frames but without an intact header is therefore
//! damaged, not half-created. Creating the file and syncing its directory is slow, so the maintenance thread does it
//! ahead of time. A roll without a truncation then costs the log two syncs, and does not delay the thread's other logs.
//! [Recycling](super::recycling) adds two more.

use std::{
    io::{self, IoSlice},
    path::Path,
    sync::Arc,
};

use bytes::Bytes;

use super::{
    counters::Counters,
    dirty::{guarded, zeros_to_step},
    job::Mark,
    maintenance::MaintenanceJob,
    publish::publish,
};
use crate::{
    Checkpoint, IndexFile, Shortage, Vfs, VfsFile,
    format::FileKind,
    segment_file::SegmentFile,
    shared::{Prepared, Shared},
};

/// A segment to start.
pub(crate) struct Roll {
    pub(crate) log: Arc<Shared>,
    pub(crate) file: Arc<SegmentFile>,
    pub(crate) header: Bytes,
    pub(crate) mark: Mark,
    /// Segments that accept no more writes.
    pub(crate) finished: Vec<Arc<SegmentFile>>,
    /// Truncated segments. Their files are removed once the new segment is on stable storage.
    pub(crate) dropped: Vec<Arc<SegmentFile>>,
    /// The index of the previous segment.
    pub(crate) index: Option<IndexFile>,
    /// The checkpoint of a restarted log. Without it, the segment could not be recovered.
    pub(crate) checkpoint: Option<Checkpoint>,
}

impl Roll {
    /// Starts the segment, unless the log is poisoned. If the process has reached its open file limit, returns the roll
    /// itself: the caller runs it again before any other job of this log.
    pub(super) fn run(self: Box<Self>, counters: &Counters) -> Option<Box<Self>> {
        let Self { log, file, finished, .. } = &*self;
        log.recycling.lock().truncate_active(log).ok()?;
        // The header implies that all earlier bytes are durable. Some of them may be durable only in the journal, and
        // replay restores only the newest segment.
        finished.iter().try_for_each(|before| guarded(log, before, || before.settle())).ok()?;
        let mut is_stalled = false;
        let begin = || {
            let begun = self.begin(counters);
            is_stalled = begun.as_ref().is_err_and(|error| Shortage::of(error) == Some(Shortage::Files));
            if is_stalled { Ok(()) } else { begun }
        };
        guarded(log, file, begin).ok()?;
        if is_stalled {
            // Close the cached read handles. Reads open their segments again.
            log.open_segments.forget_all();
            return Some(self);
        }
        self.finish();
        None
    }

    /// Creates the files and makes the header durable. Can be repeated after a shortage of file descriptors.
    fn begin(&self, counters: &Counters) -> io::Result<()> {
        let Self { log, file, header, checkpoint, .. } = self;
        if let Some(checkpoint) = checkpoint {
            let bytes = checkpoint.encode().ok_or_else(|| io::Error::other("the checkpoint is too large"))?;
            publish(&*log.vfs, &log.directory, FileKind::Checkpoint, file.number, &bytes)?;
        }
        if !log.recycling.lock().begin(log, file, header, counters)? {
            let Prepared { handle, written_to } = take_or_create(log, file.number)?;
            handle.write_all_at(&[IoSlice::new(header)], 0)?;
            counters.count_sync();
            handle.sync_data()?;
            file.begin(handle, written_to);
        }
        counters.count_bytes(header.len() as u64);
        Ok(())
    }

    fn finish(self) {
        let Self { log, file, header, mark, finished, dropped, index, .. } = self;
        finished.iter().for_each(|file| log.recycling.lock().note_sealed(&log, file));
        finished.iter().for_each(|file| log.evict_synced(file));
        finished.iter().chain(&dropped).for_each(|file| file.finish());
        log.synced(mark.generation, mark.through, file.number, header.len() as u64);
        if !dropped.is_empty() {
            let numbers = dropped.iter().map(|file| file.number).collect();
            log.maintenance.push(MaintenanceJob::Remove { log: log.clone(), numbers });
        }
        if let Some(index) = index {
            log.maintenance.push(MaintenanceJob::Index { log: log.clone(), index });
        }
    }
}

/// The file created ahead for this segment, or a new one.
fn take_or_create(log: &Shared, number: u64) -> io::Result<Prepared> {
    let ready = log.prepare().ready.filter(|(ready, _)| *ready == number);
    match ready {
        Some((_, written_to)) => {
            Ok(Prepared { handle: log.vfs.open(&FileKind::Segment.path(&log.directory, number))?, written_to })
        }
        None => create(&*log.vfs, &log.directory, number, 0),
    }
}

/// Creates a segment's file and makes it durable together with its name. Fills it with zeros up to the first growth
/// step, at most up to `limit`.
pub(super) fn create(vfs: &dyn Vfs, directory: &Path, number: u64, limit: u64) -> io::Result<Prepared> {
    let path = FileKind::Segment.path(directory, number);
    let handle = vfs.create(&path)?;
    let zeros = zeros_to_step(0, limit);
    let write = || {
        if !zeros.is_empty() {
            handle.write_all_at(&[IoSlice::new(zeros)], 0)?;
            handle.sync_data()?;
        }
        vfs.sync_directory(directory)
    };
    if let Err(error) = write() {
        if Shortage::of(&error).is_some() {
            // Remove the file: the next attempt creates it under the same name.
            vfs.remove_file(&path).ok();
        }
        return Err(error);
    }
    Ok(Prepared { handle, written_to: zeros.len() as u64 })
}

/// Creates the first segment of a new log, on the caller's thread.
pub(crate) fn create_first(vfs: &dyn Vfs, directory: &Path, header: &Bytes) -> io::Result<Arc<dyn VfsFile>> {
    let Prepared { handle, .. } = create(vfs, directory, 0, 0)?;
    handle.write_all_at(&[IoSlice::new(header)], 0)?;
    handle.sync_data()?;
    Ok(handle)
}
