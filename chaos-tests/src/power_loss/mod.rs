//! A simulated disk that loses unsynced writes, so that killing the process loses as much as a power cut.
//!
//! Unsynced writes and truncations are kept in memory. Some sectors of some writes reach the disk immediately, so that
//! a kill tears those writes. A new file has a hidden name until its directory is synced, and a removed file stays on
//! the disk until then. While a marker file exists, every data sync blocks. After a failed sync, reads still see its
//! writes, but no later sync persists them.
//!
//! RocksDB is not covered: its store already buffers the write-ahead log in memory until it is flushed.

mod file;

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsString,
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use quorate_faulty_vfs::SplitMix64;
use quorate_log_engine::{RealVfs, Vfs, VfsFile};

use crate::node_faults::Watched;
use file::{Cached, Disk};

/// The file in the data directory that holds all syncs while it exists.
pub const HOLD_SYNC: &str = "hold-sync";

/// The prefix of a new file's name until its directory is synced.
const HIDDEN_PREFIX: &str = ".unsynced-";

/// A [`Vfs`] over the real one in which only synced data is durable.
///
/// Invariant: if a path is in both `created` and `removed`, the removal is older.
#[derive(Debug)]
pub struct PowerLossVfs {
    disk: Arc<Disk>,
    names: Mutex<Names>,
}

#[derive(Debug, Default)]
struct Names {
    /// All files used so far. All handles of a file share its unsynced bytes.
    files: BTreeMap<PathBuf, Arc<Cached>>,
    /// Files whose names are not durable yet.
    created: BTreeSet<PathBuf>,
    /// Files whose removal is not durable yet.
    removed: BTreeSet<PathBuf>,
}

impl PowerLossVfs {
    /// The disk of a node; syncs wait while `hold` exists.
    #[must_use]
    pub fn new(hold: PathBuf) -> Self {
        Self::with(Disk { hold, faults: None, tears: None })
    }

    /// The disk of a node on which syncs can also fail, and writes are torn as `seed` decides.
    #[must_use]
    pub fn torn(hold: PathBuf, faults: Arc<Watched>, seed: u64) -> Self {
        Self::with(Disk { hold, faults: Some(faults), tears: Some(Mutex::new(SplitMix64::new(seed))) })
    }

    fn with(disk: Disk) -> Self {
        Self { disk: Arc::new(disk), names: Mutex::default() }
    }

    fn names(&self) -> MutexGuard<'_, Names> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn hidden(path: &Path) -> PathBuf {
    let mut name = OsString::from(HIDDEN_PREFIX);
    name.push(path.file_name().unwrap_or_default());
    path.with_file_name(name)
}

impl Vfs for PowerLossVfs {
    fn create(&self, path: &Path) -> io::Result<Arc<dyn VfsFile>> {
        let mut names = self.names();
        if names.created.contains(path) || (path.exists() && !names.removed.contains(path)) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        // Removes a file that an earlier process had created and not synced.
        match fs::remove_file(hidden(path)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let file = Cached::new(RealVfs.create(&hidden(path))?, self.disk.clone())?;
        names.files.insert(path.to_owned(), file.clone());
        names.created.insert(path.to_owned());
        Ok(file)
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn VfsFile>> {
        let mut names = self.names();
        if let Some(file) = names.files.get(path) {
            return Ok(file.clone());
        }
        if names.removed.contains(path) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let file = Cached::new(RealVfs.open(path)?, self.disk.clone())?;
        names.files.insert(path.to_owned(), file.clone());
        Ok(file)
    }

    fn open_read_only(&self, path: &Path) -> io::Result<Arc<dyn VfsFile>> {
        self.open(path)
    }

    /// Supports only what the log engine does: renaming an unfinished or a trimmed file. After a power cut, a replaced
    /// file is back, and the renamed one, which nobody reads, is gone.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut names = self.names();
        if names.created.contains(to) {
            let reason = format!("{} is a new file, too", to.display());
            return Err(io::Error::new(io::ErrorKind::Unsupported, reason));
        }
        // Another thread may have synced the directory in the meantime.
        let is_new = names.created.remove(from);
        fs::rename(if is_new { hidden(from) } else { from.to_owned() }, hidden(to))?;
        names.created.insert(to.to_owned());
        if let Some(file) = names.files.remove(from) {
            names.files.insert(to.to_owned(), file);
        }
        Ok(())
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        let names = self.names();
        let mut listed: BTreeSet<String> = RealVfs.list(directory)?.into_iter().collect();
        listed.retain(|name| !name.starts_with(HIDDEN_PREFIX) && !names.removed.contains(&directory.join(name)));
        let created = names.created.iter().filter(|path| path.parent() == Some(directory));
        listed.extend(created.filter_map(|path| Some(path.file_name()?.to_string_lossy().into_owned())));
        Ok(listed.into_iter().collect())
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        RealVfs.create_directory(directory)
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        let mut names = self.names();
        for path in names.removed.extract_if(.., |path| path.parent() == Some(directory)) {
            fs::remove_file(path)?;
        }
        for path in names.created.extract_if(.., |path| path.parent() == Some(directory)) {
            fs::rename(hidden(&path), path)?;
        }
        drop(names);
        RealVfs.sync_directory(directory)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        let mut names = self.names();
        names.files.remove(path);
        if names.created.remove(path) {
            fs::remove_file(hidden(path))?;
            // The removed file may have replaced another one, which must disappear, too.
            if path.exists() {
                names.removed.insert(path.to_owned());
            }
            return Ok(());
        }
        if !path.exists() || !names.removed.insert(path.to_owned()) {
            return Err(io::ErrorKind::NotFound.into());
        }
        Ok(())
    }

    fn remove_directory(&self, directory: &Path) -> io::Result<()> {
        let mut names = self.names();
        let inside = |path: &PathBuf| path.starts_with(directory);
        names.files.retain(|path, _| !inside(path));
        names.created.retain(|path| !inside(path));
        names.removed.retain(|path| !inside(path));
        drop(names);
        // The hidden files of this file system go, too.
        fs::remove_dir_all(directory)?;
        directory.parent().map_or(Ok(()), |parent| RealVfs.sync_directory(parent))
    }

    fn available_bytes(&self, directory: &Path) -> io::Result<u64> {
        RealVfs.available_bytes(directory)
    }

    fn directory_exists(&self, directory: &Path) -> bool {
        RealVfs.directory_exists(directory)
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
