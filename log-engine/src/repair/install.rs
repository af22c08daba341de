//! Replaces a damaged segment with the repaired file.
//!
//! This runs on the maintenance thread, the only one that removes segments and writes indexes while a log is open. So
//! no segment disappears during an installation.
//!
//! First the old index is removed, durably: its positions may not match the repaired frames. Then the new file is
//! renamed over the old one, so a crash leaves one or the other, complete. In memory, the segment gets a new
//! [`SegmentFile`]: readers of the old file notice that it is outdated.

use std::{
    io,
    sync::{Arc, mpsc::SyncSender},
};

use super::{RepairError, Target, error::at};
use crate::{
    IndexFile,
    format::FileKind,
    segment_file::SegmentFile,
    shared::Shared,
    write::{publish, unfinished},
};

/// A segment that was rebuilt, synced and verified, in a file with a temporary name.
#[derive(Debug)]
pub(crate) struct Install {
    pub(super) log: Arc<Shared>,
    pub(super) target: Target,
    pub(super) index: IndexFile,
    pub(super) done: SyncSender<Result<(), RepairError>>,
}

impl Install {
    pub(crate) fn run(self) {
        let result = self.install();
        // The waiting caller may be gone.
        self.done.send(result).ok();
    }

    fn install(&self) -> Result<(), RepairError> {
        let Self { log, target, index, .. } = self;
        let vfs = &*log.vfs;
        let directory = &*log.directory;
        let file = &target.file;
        let Some(_work) = log.work().filter(|_| target.is_current(&log.lock())) else {
            return Err(target.outdated());
        };
        let index_path = FileKind::Index.path(directory, file.number);
        match vfs.remove_file(&index_path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            result => {
                result.map_err(at(index_path))?;
                vfs.sync_directory(directory).map_err(at(directory))?;
            }
        }
        vfs.rename(&unfinished(&file.path), &file.path).map_err(at(&file.path))?;
        let mut state = log.lock();
        if let Some(segment) = state.segments.iter_mut().find(|segment| Arc::ptr_eq(&segment.file, file)) {
            segment.file = SegmentFile::planned(directory, file.number);
        }
        drop(state);
        log.open_segments.forget(log.id, file.number);
        vfs.sync_directory(directory).map_err(at(directory))?;
        log.forget_holes_of(&file.path);
        if let Some(bytes) = index.encode()
            && let Err(error) = publish(vfs, directory, FileKind::Index, index.segment, &bytes)
        {
            tracing::warn!(directory = %directory.display(), %error, "could not write an index; it will be rebuilt when needed");
        }
        Ok(())
    }
}
