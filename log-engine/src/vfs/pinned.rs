//! A directory that is identified by an open handle, because a mount or a rename can give its path another meaning.

use std::{
    fs::{self, File, Metadata},
    io::{self, ErrorKind},
    os::{fd::AsRawFd, unix::fs::MetadataExt},
    path::{Path, PathBuf},
};

/// An open directory, and the path by which it was opened.
#[derive(Debug)]
pub struct PinnedDirectory {
    path: PathBuf,
    stable_path: PathBuf,
    id: DirectoryId,
    handle: File,
}

/// The device and the inode of a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirectoryId(u64, u64);

impl From<Metadata> for DirectoryId {
    fn from(found: Metadata) -> Self {
        Self(found.dev(), found.ino())
    }
}

impl PinnedDirectory {
    /// Opens an existing directory. Blocks.
    ///
    /// # Errors
    /// Any error from the file system.
    pub fn open(path: &Path) -> io::Result<Self> {
        let handle = File::open(path)?;
        let id = DirectoryId::from(handle.metadata()?);
        let link = PathBuf::from(format!("/proc/self/fd/{}", handle.as_raw_fd()));
        let has_link = fs::metadata(&link).is_ok_and(|found| DirectoryId::from(found) == id);
        Ok(Self { path: path.to_owned(), stable_path: if has_link { link } else { path.to_owned() }, id, handle })
    }

    /// Returns the path by which it was opened, for messages.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the path to use for its files. On Linux, it leads to this directory as long as this value exists.
    /// Elsewhere it is the original path, which is safe to use only right after [`check`](Self::check).
    #[must_use]
    pub fn stable_path(&self) -> &Path {
        &self.stable_path
    }

    /// Returns its identity. Blocks.
    ///
    /// # Errors
    /// Any error from the file system.
    pub fn id(&self) -> io::Result<DirectoryId> {
        self.handle.metadata().map(DirectoryId::from)
    }

    /// Checks that the original path still leads to this directory, and returns the stable path. Blocks.
    ///
    /// # Errors
    /// If it leads to another directory, or to none. Other errors prove neither, and are left to the next operation.
    pub fn check(&self) -> io::Result<&Path> {
        let is_replaced = match fs::metadata(&self.path) {
            // The open handle keeps the numbers from being reused.
            Ok(found) => self.id != DirectoryId::from(found),
            Err(error) => matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
        };
        if is_replaced {
            let message = format!("{} is no longer the directory that this node opened", self.path.display());
            return Err(io::Error::new(ErrorKind::CrossesDevices, message));
        }
        Ok(&self.stable_path)
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn a_directory_is_not_mistaken_for_another_at_its_path() {
        let root = tempfile::tempdir().unwrap();
        let [path, moved] = ["data", "moved"].map(|name| root.path().join(name));
        fs::create_dir(&path).unwrap();
        let pinned = PinnedDirectory::open(&path).unwrap();
        let checked = pinned.check().unwrap();
        fs::rename(&path, &moved).unwrap();
        assert!(pinned.check().is_err());
        fs::create_dir(&path).unwrap();
        assert!(pinned.check().is_err());
        fs::write(checked.join("file"), "").unwrap();
        assert_eq!(moved.join("file").exists(), cfg!(target_os = "linux"));
    }
}
