//! The file system abstraction, through which tests inject faults.

mod pinned;
mod real;
mod reclaim;

pub use pinned::{DirectoryId, PinnedDirectory};
pub use real::{RealVfs, create_directory};
pub(crate) use reclaim::TRUNCATION_STEP;

use std::{
    fmt::Debug,
    io::{self, IoSlice},
    ops::Range,
    path::Path,
    sync::Arc,
};

/// A file system. All calls block.
pub trait Vfs: Debug + Send + Sync {
    /// Creates a file for reading and writing; fails if it exists.
    ///
    /// # Errors
    /// Any error from the file system.
    fn create(&self, path: &Path) -> io::Result<Arc<dyn VfsFile>>;

    /// Opens an existing file for reading and writing.
    ///
    /// # Errors
    /// Any error from the file system.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn VfsFile>>;

    /// Opens an existing file for reading.
    ///
    /// # Errors
    /// Any error from the file system.
    fn open_read_only(&self, path: &Path) -> io::Result<Arc<dyn VfsFile>>;

    /// Renames a file within its directory. Replaces an existing file.
    ///
    /// # Errors
    /// Any error from the file system.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// The names of the files in a directory, in no order.
    ///
    /// # Errors
    /// Any error from the file system.
    fn list(&self, directory: &Path) -> io::Result<Vec<String>>;

    /// Creates a directory and its missing parents, durably. If the directory exists, makes that durable too: a process
    /// may have crashed right after creating it.
    ///
    /// # Errors
    /// Any error from the file system.
    fn create_directory(&self, directory: &Path) -> io::Result<()>;

    /// Makes creations, renames and removals in a directory durable.
    ///
    /// # Errors
    /// Any error from the file system.
    fn sync_directory(&self, directory: &Path) -> io::Result<()>;

    /// Removes a file. If it is a segment, its open handles may lose access to the contents.
    ///
    /// # Errors
    /// Any error from the file system.
    fn remove_file(&self, path: &Path) -> io::Result<()>;

    /// Removes the directory of a log, with the log's files. A directory that also contains other files may be kept.
    ///
    /// # Errors
    /// Any error from the file system.
    fn remove_directory(&self, directory: &Path) -> io::Result<()>;

    /// Bytes that an unprivileged process can still write to the file system of this directory.
    ///
    /// # Errors
    /// Any error from the file system.
    fn available_bytes(&self, directory: &Path) -> io::Result<u64>;

    /// Returns true if a directory exists.
    fn directory_exists(&self, directory: &Path) -> bool;

    /// Returns true if only the operating system interprets paths, so that any path to a file can stand for another.
    fn is_native(&self) -> bool {
        false
    }
}

/// An open file. Positions and sizes are bytes.
pub trait VfsFile: Debug + Send + Sync {
    /// Writes all slices one after the other from `position` on.
    ///
    /// # Errors
    /// Any error from the file system. Some of the bytes may have been written.
    fn write_all_at(&self, slices: &[IoSlice<'_>], position: u64) -> io::Result<()>;

    /// Reads up to `buffer.len()` bytes; 0 at the end of the file.
    ///
    /// # Errors
    /// Any error from the file system.
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize>;

    /// Brings all written bytes, and the size if it changed, to stable storage.
    ///
    /// # Errors
    /// Any error from the file system. After an error, any byte written since the last success may be lost. Do not call
    /// it again and trust a later success.
    fn sync_data(&self) -> io::Result<()>;

    /// Advises the kernel that these bytes are unlikely to be read again soon. It may evict the synced ones from the
    /// page cache, and a few before the range. Does nothing on systems without such a call.
    fn will_not_need(&self, _bytes: Range<u64>) {}

    /// Returns true if the file may have more than one name.
    fn has_hard_links(&self) -> bool {
        false
    }

    /// The file's size.
    ///
    /// # Errors
    /// Any error from the file system.
    fn size(&self) -> io::Result<u64>;

    /// Cuts the file to `size`.
    ///
    /// # Errors
    /// Any error from the file system.
    fn truncate(&self, size: u64) -> io::Result<()>;
}

/// Reads exactly `buffer.len()` bytes.
///
/// # Errors
/// `UnexpectedEof` if the file ends before.
pub(crate) fn read_exact_at(file: &dyn VfsFile, buffer: &mut [u8], position: u64) -> io::Result<()> {
    let size = buffer.len();
    read_at_least(file, buffer, position, size).map(|_| ())
}

/// Fills the buffer up to the end of the file. Returns the number of bytes read.
///
/// # Errors
/// `UnexpectedEof` if that is less than `least`.
pub(crate) fn read_at_least(file: &dyn VfsFile, buffer: &mut [u8], position: u64, least: usize) -> io::Result<usize> {
    let mut done = 0;
    while done < buffer.len() {
        match file.read_at(&mut buffer[done..], position + done as u64)? {
            0 if done < least => return Err(io::ErrorKind::UnexpectedEof.into()),
            0 => break,
            count => done += count,
        }
    }
    Ok(done)
}
