//! A read-only view of a damaged file, in which unreadable or missing bytes read as zeros.

use std::{
    io::{self, IoSlice},
    sync::Arc,
};

use rustix::io::Errno;

use crate::VfsFile;

/// The unit in which the file is read near a bad sector: a page, and the sector size of most disks.
const PAGE_BYTES: u64 = 4_096;

/// A file, or a missing one, that always reads as `size` bytes. It cannot be written.
#[derive(Debug)]
pub(super) struct DamagedFile {
    pub(super) handle: Option<Arc<dyn VfsFile>>,
    pub(super) size: u64,
}

fn refused<T>() -> io::Result<T> {
    Err(io::Error::new(io::ErrorKind::ReadOnlyFilesystem, "a damaged file is read-only"))
}

impl DamagedFile {
    /// Returns true if the file exists and has the expected length.
    pub(super) fn is_whole(&self) -> io::Result<bool> {
        self.handle.as_ref().map_or(Ok(false), |handle| Ok(handle.size()? >= self.size))
    }
}

impl VfsFile for DamagedFile {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let wanted = self.size.saturating_sub(position).min(buffer.len() as u64) as usize;
        let buffer = &mut buffer[..wanted];
        let read = |buffer: &mut [u8]| self.handle.as_ref().map_or(Ok(0), |handle| handle.read_at(buffer, position));
        let unreadable = |error: &io::Error| error.raw_os_error() == Some(Errno::IO.raw_os_error());
        match read(buffer) {
            Ok(0) => {
                buffer.fill(0);
                Ok(wanted)
            }
            Err(error) if unreadable(&error) => {
                // One bad sector fails the whole read, so read page by page.
                let page = &mut buffer[..wanted.min((PAGE_BYTES - position % PAGE_BYTES) as usize)];
                match read(page) {
                    Err(error) if unreadable(&error) => {
                        page.fill(0);
                        Ok(page.len())
                    }
                    other => other,
                }
            }
            other => other,
        }
    }

    fn size(&self) -> io::Result<u64> {
        Ok(self.size)
    }

    fn write_all_at(&self, _: &[IoSlice<'_>], _: u64) -> io::Result<()> {
        refused()
    }

    fn sync_data(&self) -> io::Result<()> {
        refused()
    }

    fn truncate(&self, _: u64) -> io::Result<()> {
        refused()
    }
}
