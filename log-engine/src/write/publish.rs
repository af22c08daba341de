//! Atomic writes of small files: after a crash, a file is either complete or absent.

use std::{
    io::{self, IoSlice},
    path::{Path, PathBuf},
};

use bytes::{Bytes, BytesMut};

use crate::{
    FailureKind, SegmentExtent, Vfs, VfsFile,
    format::{FileKind, UNFINISHED_SUFFIX},
    recover::read_checkpoint,
    shared::Shared,
    vfs::read_exact_at,
};

/// The temporary name of a file that is still being written.
pub(crate) fn unfinished(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(UNFINISHED_SUFFIX);
    name.into()
}

/// Removes a file, unless it does not exist.
pub(crate) fn remove_if_present(vfs: &dyn Vfs, path: &Path) -> io::Result<()> {
    match vfs.remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Writes a segment's side file as a whole: see [`replace_file`].
pub(crate) fn publish(vfs: &dyn Vfs, directory: &Path, kind: FileKind, number: u64, bytes: &[u8]) -> io::Result<()> {
    replace_file(vfs, directory, &kind.path(directory, number), bytes)
}

/// Writes and syncs a file under a temporary name, renames it and syncs the directory. Replaces an existing file.
pub(crate) fn replace_file(vfs: &dyn Vfs, directory: &Path, path: &Path, bytes: &[u8]) -> io::Result<()> {
    replace_file_by(vfs, directory, path, |file| file.write_all_at(&[IoSlice::new(bytes)], 0))
}

/// Like [`replace_file`], for a file that is written piece by piece.
pub(crate) fn replace_file_by(
    vfs: &dyn Vfs,
    directory: &Path,
    path: &Path,
    write: impl FnOnce(&dyn VfsFile) -> io::Result<()>,
) -> io::Result<()> {
    let new = unfinished(path);
    // A crash or a failure may have left the temporary file of an earlier attempt.
    remove_if_present(vfs, &new)?;
    let file = vfs.create(&new)?;
    write(&*file)?;
    file.sync_data()?;
    vfs.rename(&new, path)?;
    vfs.sync_directory(directory)
}

/// Reads a whole file; `None` if it is not there.
///
/// # Errors
/// Any error from the file system, or if the file is longer than `size_max` bytes.
pub(crate) fn read_small_file(vfs: &dyn Vfs, path: &Path, size_max: usize) -> io::Result<Option<Bytes>> {
    let file = match vfs.open_read_only(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        other => other?,
    };
    let size = file.size()?;
    if size > size_max as u64 {
        return Err(FailureKind::Corrupt.with(format!("the file has {size} bytes, the limit is {size_max}")).into());
    }
    let mut bytes = BytesMut::zeroed(size as usize);
    read_exact_at(&*file, &mut bytes, 0)?;
    Ok(Some(bytes.freeze()))
}

/// The caller's state from a segment's checkpoint; `None` if that is missing or damaged. Fails if it is unreadable.
pub(crate) fn checkpoint_state(log: &Shared, extent: &SegmentExtent) -> io::Result<Option<Bytes>> {
    match read_checkpoint(&*log.vfs, &log.directory, extent.number, extent.head_checksum) {
        Ok(checkpoint) => Ok(checkpoint.map(|checkpoint| checkpoint.state)),
        Err(reason) => {
            tracing::warn!(directory = %log.directory.display(), segment = extent.number, %reason, "ignoring an unusable checkpoint");
            if FailureKind::of(&reason) == FailureKind::Corrupt { Ok(None) } else { Err(reason) }
        }
    }
}
