//! Reuse of the files of trimmed segments. Overwriting blocks needs neither allocation nor deallocation, and its syncs
//! commit no metadata.
//!
//! A trimmed file becomes a *spare* under a temporary name, which every open removes. A roll gives it a durable header
//! before it gives it the name of a segment. Its *stale tail*, the old bytes that are not yet overwritten, is truncated
//! before the next segment begins.

use std::{
    collections::VecDeque,
    io::{self, IoSlice},
    path::PathBuf,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, Instant},
};

use super::{
    counters::Counters,
    dirty::guarded,
    publish::{remove_if_present, unfinished},
};
use crate::{
    LogFailure, VfsFile,
    format::{BLOCK_BYTES, FileKind, RECYCLED_TRAILER},
    segment_file::SegmentFile,
    shared::Shared,
};

/// An open log keeps trimmed bytes for at most this long.
const LIFETIME: Duration = Duration::from_secs(60);
/// A log keeps as many spares as it has filled segments in this time, so it overwrites them within their lifetime.
const RECENT: Duration = Duration::from_secs(30);
const SPARES_MAX: usize = 32;

/// The files of one log that have trimmed bytes, each with the time of its trim. Locked while they change.
#[derive(Debug, Default)]
pub(crate) struct Recycling {
    /// The times at which the recently filled segments began, newest first.
    filled: VecDeque<Instant>,
    spares: VecDeque<(PathBuf, Instant)>,
    active: Option<(Arc<SegmentFile>, Instant)>,
}

impl Recycling {
    /// Keeps the file of a trimmed segment as a spare, if the log will need it soon.
    pub(super) fn offer(&mut self, log: &Shared, number: u64) -> io::Result<()> {
        self.filled.retain(|began| began.elapsed() < RECENT);
        let path = FileKind::Segment.path(&log.directory, number);
        let sizes = 2 * BLOCK_BYTES..=log.segment_bytes().saturating_mul(2);
        let is_usable =
            |file: Arc<dyn VfsFile>| !file.has_hard_links() && file.size().is_ok_and(|size| sizes.contains(&size));
        if !log.recycles.load(Relaxed)
            || self.spares.len() >= self.filled.len()
            || !log.vfs.open_read_only(&path).is_ok_and(is_usable)
        {
            return Ok(());
        }
        // A repair that began before the trim uses the same temporary name.
        let (spare, Some(_no_repair)) = (unfinished(&path), log.try_repairing()) else { return Ok(()) };
        // A rename may need disk space. The caller then removes the file.
        if log.vfs.rename(&path, &spare).is_ok() {
            // A crash must not restore the old name once the file has other contents.
            log.vfs.sync_directory(&log.directory).inspect_err(|_| _ = log.vfs.remove_file(&spare))?;
            self.spares.push_back((spare, Instant::now()));
        }
        Ok(())
    }

    pub(super) fn note_sealed(&mut self, log: &Shared, file: &SegmentFile) {
        if let Some(began) = file.created.get().filter(|_| file.end() >= log.segment_bytes() / 2) {
            self.filled.retain(|began| began.elapsed() < RECENT);
            self.filled.truncate(SPARES_MAX - 1);
            self.filled.push_front(*began);
        }
    }

    /// Starts a segment in a spare. Returns false if there is none. Can be repeated after a shortage of file
    /// descriptors.
    pub(super) fn begin(
        &mut self,
        log: &Shared,
        file: &Arc<SegmentFile>,
        header: &[u8],
        counters: &Counters,
    ) -> io::Result<bool> {
        let Some((path, trimmed)) = self.spares.front_mut() else { return Ok(false) };
        let handle = match log.vfs.open(path) {
            // An operator may have deleted it to free disk space.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.spares.pop_front();
                return Ok(false);
            }
            opened => opened?,
        };
        let size = handle.size()?;
        if *path != file.path {
            let mut block = header.to_vec();
            block.resize(BLOCK_BYTES as usize, 0);
            handle
                .write_all_at(&[IoSlice::new(&RECYCLED_TRAILER)], size.saturating_sub(RECYCLED_TRAILER.len() as u64))?;
            handle.write_all_at(&[IoSlice::new(&block)], 0)?;
            counters.count_sync();
            sync_header(&*handle)?;
            // The rename replaces a file that was created ahead.
            log.prepare().ready = None;
            log.vfs.rename(path, &file.path)?;
            path.clone_from(&file.path);
        }
        log.vfs.sync_directory(&log.directory)?;
        file.begin(handle, 0);
        file.writable()?.set_stale_end(size);
        tracing::debug!(path = %file.path.display(), size, "recycled a segment file");
        self.active = Some((file.clone(), *trimmed));
        self.spares.pop_front();
        Ok(true)
    }

    /// Durably removes the stale tail of the active segment.
    pub(super) fn truncate_active(&mut self, log: &Shared) -> Result<(), LogFailure> {
        if let Some((file, _)) = &self.active {
            guarded(log, file, || file.writable()?.truncate_stale().and_then(|()| file.sync()))?;
        }
        self.active = None;
        Ok(())
    }

    /// Removes the bytes that have reached their lifetime. Returns true if others remain.
    pub(super) fn expire(&mut self, log: &Shared) -> io::Result<bool> {
        self.discard(log, if log.recycles.load(Relaxed) { LIFETIME } else { Duration::ZERO })?;
        Ok(self.active.is_some() || !self.spares.is_empty())
    }

    /// Removes the bytes that were trimmed at least `age` ago.
    pub(crate) fn discard(&mut self, log: &Shared, age: Duration) -> io::Result<()> {
        while let Some((path, _)) = self.spares.front().filter(|(_, trimmed)| trimmed.elapsed() >= age) {
            remove_if_present(&*log.vfs, path)?;
            self.spares.pop_front();
        }
        if self.active.as_ref().is_some_and(|(_, trimmed)| trimmed.elapsed() >= age) {
            self.truncate_active(log)?;
        }
        Ok(())
    }
}

fn sync_header(spare: &dyn VfsFile) -> io::Result<()> {
    #[cfg(feature = "planted-bugs")]
    if quorate_planted_bugs::PlantedBug::RecycledHeaderUnsynced.is_planted() {
        return Ok(());
    }
    spare.sync_data()
}
