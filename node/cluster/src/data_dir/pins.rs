//! Ties a node to the directories that it opened. Once a path leads to another directory, as after a late mount, every
//! further operation by path fails, and the node stops.

use std::{
    io,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    time::Duration,
};

use quorate_log_engine::{PinnedDirectory, Vfs, VfsFile};

use super::{DataDirError, JOURNAL, KEY_INDEX, REPLICAS, STORE};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The open handles of a data directory and of its subdirectories.
#[derive(Debug)]
pub struct Pins {
    root: Arc<PinnedDirectory>,
    parts: [Part; 4],
    /// The first error of a check.
    replaced: OnceLock<String>,
}

#[derive(Debug)]
struct Part {
    path: PathBuf,
    /// Set as soon as the directory exists.
    pinned: OnceLock<PinnedDirectory>,
}

impl Part {
    fn pin(&self) -> Option<&PinnedDirectory> {
        self.pinned.get().or_else(|| {
            let opened = PinnedDirectory::open(&self.path).ok()?;
            Some(self.pinned.get_or_init(|| opened))
        })
    }
}

impl Pins {
    pub(super) fn new(root: PinnedDirectory) -> Self {
        let part = |name| Part { path: root.path().join(name), pinned: OnceLock::new() };
        Self { parts: [STORE, REPLICAS, JOURNAL, KEY_INDEX].map(part), root: Arc::new(root), replaced: OnceLock::new() }
    }

    /// Returns the data directory itself.
    pub fn root(&self) -> &Arc<PinnedDirectory> {
        &self.root
    }

    /// Checks the directories that contain `path`, and returns a path that leads through their handles. Blocks.
    pub(super) fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        let part = self.parts.iter().find(|part| path.starts_with(&part.path)).and_then(Part::pin);
        // The root is checked after the part was pinned, which proves that the part is its own.
        if let Some(error) = [&*self.root].into_iter().chain(part).find_map(|pinned| pinned.check().err()) {
            self.replaced.get_or_init(|| error.to_string());
        }
        if let Some(message) = self.replaced.get() {
            return Err(io::Error::new(io::ErrorKind::CrossesDevices, message.clone()));
        }
        let base = part.unwrap_or(&self.root);
        Ok(path.strip_prefix(base.path()).map_or_else(|_| path.to_owned(), |rest| base.stable_path().join(rest)))
    }

    /// Checks all directories. Blocks.
    ///
    /// # Errors
    /// If the path of one has ever led to another directory.
    pub fn check(&self) -> Result<(), DataDirError> {
        let checked = self.parts.iter().try_for_each(|part| self.resolve(&part.path).map(drop));
        checked.map_err(|source| DataDirError::Io { path: self.root.path().to_owned(), source })
    }

    /// Waits until [`check`](Self::check) fails.
    pub async fn until_replaced(self: Arc<Self>) -> DataDirError {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let pins = self.clone();
            if let Ok(Err(error)) = tokio::task::spawn_blocking(move || pins.check()).await {
                return error;
            }
        }
    }

    /// Returns a file system that behaves like `inner`, but never uses a directory that has taken the place of one of
    /// these.
    pub fn vfs(self: &Arc<Self>, inner: Arc<dyn Vfs>) -> Arc<dyn Vfs> {
        Arc::new(PinnedVfs { inner, pins: self.clone() })
    }
}

#[derive(Debug)]
struct PinnedVfs {
    inner: Arc<dyn Vfs>,
    pins: Arc<Pins>,
}

impl PinnedVfs {
    fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        let stable = self.pins.resolve(path)?;
        Ok(if self.inner.is_native() { stable } else { path.to_owned() })
    }
}

impl Vfs for PinnedVfs {
    fn create(&self, path: &Path) -> io::Result<Arc<dyn VfsFile>> {
        self.inner.create(&self.resolve(path)?)
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn VfsFile>> {
        self.inner.open(&self.resolve(path)?)
    }

    fn open_read_only(&self, path: &Path) -> io::Result<Arc<dyn VfsFile>> {
        self.inner.open_read_only(&self.resolve(path)?)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.inner.rename(&self.resolve(from)?, &self.resolve(to)?)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        self.inner.list(&self.resolve(directory)?)
    }

    /// Uses the original path, whose parents must be synced. At worst, a race leaves an empty directory on another
    /// disk.
    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        self.resolve(directory)?;
        self.inner.create_directory(directory)?;
        self.resolve(directory).map(drop)
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        self.inner.sync_directory(&self.resolve(directory)?)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.inner.remove_file(&self.resolve(path)?)
    }

    fn remove_directory(&self, directory: &Path) -> io::Result<()> {
        self.inner.remove_directory(&self.resolve(directory)?)
    }

    fn available_bytes(&self, directory: &Path) -> io::Result<u64> {
        self.inner.available_bytes(&self.resolve(directory)?)
    }

    /// After a replacement it returns true, so that the caller fails in its next call instead of taking a log for lost.
    fn directory_exists(&self, directory: &Path) -> bool {
        self.resolve(directory).map_or(true, |directory| self.inner.directory_exists(&directory))
    }
}
