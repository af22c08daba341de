//! The operating system's file system.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, IoSlice},
    os::unix::fs::{FileExt, MetadataExt},
    path::Path,
    sync::Arc,
};

use super::{Vfs, VfsFile, reclaim};
use crate::{Shortage, format::is_log_file};

/// The maximum number of slices per `pwritev` (`IOV_MAX` on Linux).
#[cfg(target_os = "linux")]
const SLICES_PER_WRITE_MAX: usize = 1024;

/// The largest unit, in bytes, in which Linux caches file pages. Linux only drops units that lie completely within the
/// given range.
#[cfg(target_os = "linux")]
const FOLIO_BYTES_MAX: u64 = 2 << 20;

/// A [`Vfs`] implemented with system calls.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealVfs;

#[derive(Debug)]
struct RealFile(File);

/// Creates a directory and its missing parents. Calls `sync` for the parent of each directory created, before the next
/// level is created, and for the parent of the first one that existed.
///
/// # Errors
/// Any error from the file system.
pub fn create_directory(directory: &Path, sync: &mut dyn FnMut(&Path) -> io::Result<()>) -> io::Result<()> {
    let parent = directory.parent().filter(|parent| !parent.as_os_str().is_empty());
    if directory.is_dir() {
        // A process may have crashed right after creating this directory, so sync its parent. If the parent belongs to
        // another user, leave it.
        return match sync(parent.unwrap_or(Path::new("."))) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
            other => other,
        };
    }
    if let Some(parent) = parent {
        create_directory(parent, sync)?;
    }
    match fs::create_dir(directory) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    sync(parent.unwrap_or(Path::new(".")))
}

impl Vfs for RealVfs {
    fn create(&self, path: &Path) -> io::Result<Arc<dyn VfsFile>> {
        let file = OpenOptions::new().create_new(true).read(true).write(true).open(path)?;
        Ok(Arc::new(RealFile(file)))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn VfsFile>> {
        Ok(Arc::new(RealFile(OpenOptions::new().read(true).write(true).open(path)?)))
    }

    fn open_read_only(&self, path: &Path) -> io::Result<Arc<dyn VfsFile>> {
        Ok(Arc::new(RealFile(File::open(path)?)))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        fs::read_dir(directory)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        create_directory(directory, &mut |names| self.sync_directory(names))
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        // A failed open can be repeated, a failed sync cannot. So a sync must not return an error that stands for a
        // failed open.
        let not_synced = |error: io::Error| match Shortage::of(&error) {
            Some(Shortage::Files) => io::Error::other(error),
            _ => error,
        };
        File::open(directory)?.sync_all().map_err(not_synced)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        reclaim::remove(path)
    }

    fn remove_directory(&self, directory: &Path) -> io::Result<()> {
        for name in self.list(directory)?.iter().filter(|name| is_log_file(name)) {
            reclaim::remove(&directory.join(name))?;
        }
        let removed = if directory.is_symlink() {
            self.sync_directory(directory).and_then(|()| fs::remove_file(directory))
        } else {
            fs::remove_dir(directory)
        };
        match removed {
            Err(error) if matches!(error.kind(), io::ErrorKind::DirectoryNotEmpty | io::ErrorKind::ResourceBusy) => {
                let shown = directory.canonicalize().unwrap_or_else(|_| directory.to_owned());
                tracing::info!(directory = %shown.display(), "deleted a log, but kept its directory: it contains other \
                     files, or is a mount point");
                return self.sync_directory(directory);
            }
            removed => removed?,
        }
        directory.parent().map_or(Ok(()), |parent| self.sync_directory(parent))
    }

    fn available_bytes(&self, directory: &Path) -> io::Result<u64> {
        let status = rustix::fs::statvfs(directory)?;
        Ok(status.f_bavail.saturating_mul(status.f_frsize))
    }

    fn directory_exists(&self, directory: &Path) -> bool {
        directory.is_dir()
    }

    fn is_native(&self) -> bool {
        true
    }
}

impl VfsFile for RealFile {
    #[cfg(target_os = "linux")]
    fn write_all_at(&self, slices: &[IoSlice<'_>], mut position: u64) -> io::Result<()> {
        let mut owned: Vec<IoSlice<'_>> = slices.to_vec();
        let mut rest = owned.as_mut_slice();
        IoSlice::advance_slices(&mut rest, 0);
        while !rest.is_empty() {
            let count = rest.len().min(SLICES_PER_WRITE_MAX);
            let written = match rustix::io::pwritev(&self.0, &rest[..count], position) {
                Err(rustix::io::Errno::INTR) => continue,
                other => other?,
            };
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            position += written as u64;
            IoSlice::advance_slices(&mut rest, written);
        }
        Ok(())
    }

    #[cfg(not(target_os = "linux"))]
    fn write_all_at(&self, slices: &[IoSlice<'_>], mut position: u64) -> io::Result<()> {
        for slice in slices {
            self.0.write_all_at(slice, position)?;
            position += slice.len() as u64;
        }
        Ok(())
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        loop {
            match self.0.read_at(buffer, position) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                other => return other,
            }
        }
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    #[cfg(target_os = "linux")]
    fn will_not_need(&self, bytes: std::ops::Range<u64>) {
        // Start earlier: a unit that crossed the end of the previous range was not dropped then.
        let start = bytes.start.saturating_sub(FOLIO_BYTES_MAX);
        if let Some(size) = std::num::NonZeroU64::new(bytes.end.saturating_sub(start))
            && let Err(error) = rustix::fs::fadvise(&self.0, start, Some(size), rustix::fs::Advice::DontNeed)
        {
            tracing::debug!(%error, "fadvise");
        }
    }

    fn has_hard_links(&self) -> bool {
        !self.0.metadata().is_ok_and(|found| found.nlink() == 1)
    }

    fn size(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        self.0.set_len(size)
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn removing_a_log_follows_a_link_and_keeps_the_files_of_others() {
        let root = tempfile::tempdir().unwrap();
        let [plain, shared, target, link] = ["plain", "shared", "target", "link"].map(|name| root.path().join(name));
        for directory in [&plain, &shared, &target] {
            fs::create_dir(directory).unwrap();
            for name in ["00000000000000000007.log", "00000000000000000007.index.new", "incomplete"] {
                fs::write(directory.join(name), "").unwrap();
            }
        }
        std::os::unix::fs::symlink(&target, &link).unwrap();
        fs::create_dir(shared.join("lost+found")).unwrap();
        [&plain, &shared, &link].iter().for_each(|directory| RealVfs.remove_directory(directory).unwrap());
        assert!(!plain.exists() && !link.is_symlink() && RealVfs.list(&target).unwrap().is_empty());
        assert_eq!(RealVfs.list(&shared).unwrap(), ["lost+found"]);
    }
}
