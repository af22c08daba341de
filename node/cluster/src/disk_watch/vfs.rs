//! The file system of the logs and the journal, as observed by a [`DiskWatch`]. Removals are not observed: for large
//! files, they are slow on a healthy disk.

use std::{
    io::{self, IoSlice},
    ops::Range,
    path::Path,
    sync::Arc,
};

use quorate_log_engine::{Vfs, VfsFile};

use super::DiskWatch;

#[derive(Debug)]
struct WatchedVfs {
    inner: Arc<dyn Vfs>,
    watch: Arc<DiskWatch>,
}

#[derive(Debug)]
struct WatchedFile {
    inner: Arc<dyn VfsFile>,
    path: Arc<Path>,
    watch: Arc<DiskWatch>,
}

impl DiskWatch {
    /// Returns a file system that behaves like `inner`, and is observed.
    pub fn vfs(self: &Arc<Self>, inner: Arc<dyn Vfs>) -> Arc<dyn Vfs> {
        Arc::new(WatchedVfs { inner, watch: self.clone() })
    }
}

impl WatchedVfs {
    fn file(&self, path: &Path, open: impl FnOnce() -> io::Result<Arc<dyn VfsFile>>) -> io::Result<Arc<dyn VfsFile>> {
        let path: Arc<Path> = path.into();
        let inner = self.watch.run("open", path.clone(), open)?;
        Ok(Arc::new(WatchedFile { inner, path, watch: self.watch.clone() }))
    }
}

impl Vfs for WatchedVfs {
    fn create(&self, path: &Path) -> io::Result<Arc<dyn VfsFile>> {
        self.file(path, || self.inner.create(path))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn VfsFile>> {
        self.file(path, || self.inner.open(path))
    }

    fn open_read_only(&self, path: &Path) -> io::Result<Arc<dyn VfsFile>> {
        self.file(path, || self.inner.open_read_only(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.watch.run("rename", to.into(), || self.inner.rename(from, to))
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        self.inner.list(directory)
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        self.watch.run("create", directory.into(), || self.inner.create_directory(directory))
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        self.watch.run("sync", directory.into(), || self.inner.sync_directory(directory))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.inner.remove_file(path)
    }

    fn remove_directory(&self, directory: &Path) -> io::Result<()> {
        self.inner.remove_directory(directory)
    }

    fn available_bytes(&self, directory: &Path) -> io::Result<u64> {
        self.inner.available_bytes(directory)
    }

    fn directory_exists(&self, directory: &Path) -> bool {
        self.inner.directory_exists(directory)
    }
}

impl VfsFile for WatchedFile {
    fn write_all_at(&self, slices: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        self.watch.run("write", self.path.clone(), || self.inner.write_all_at(slices, position))
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.watch.run("read", self.path.clone(), || self.inner.read_at(buffer, position))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.watch.sync(self.path.clone(), || self.inner.sync_data())
    }

    fn will_not_need(&self, bytes: Range<u64>) {
        self.inner.will_not_need(bytes);
    }

    fn has_hard_links(&self) -> bool {
        self.inner.has_hard_links()
    }

    fn size(&self) -> io::Result<u64> {
        self.inner.size()
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        self.inner.truncate(size)
    }
}
