//! Frees the blocks of deleted segments gradually. Freeing a whole segment at once can block all syncs of the file
//! system for a tenth of a second, especially if it is mounted with `discard`.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{
        LazyLock,
        mpsc::{SyncSender, sync_channel},
    },
    thread,
    time::Instant,
};

use crate::format::is_log_file;

/// The bytes that one truncation frees.
pub(crate) const TRUNCATION_STEP: u64 = 2 << 20;
/// Each queued file holds a descriptor. Further ones are freed at once, so that no deletion waits for those of other
/// logs.
const QUEUED_MAX: usize = 64;

/// Deleted files, with their directories. If the thread cannot start, each is closed, which frees it at once.
static QUEUE: LazyLock<SyncSender<(File, PathBuf)>> = LazyLock::new(|| {
    let (sender, files) = sync_channel::<(File, PathBuf)>(QUEUED_MAX);
    let run = move || files.into_iter().for_each(|(file, directory)| _ = shrink(&file, &directory));
    _ = thread::Builder::new().name("log-reclaim".into()).spawn(run);
    sender
});

/// Deletes a file. Its name is gone on return, and its disk space is free soon after. A reader that has it open sees it
/// shrink.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    // The key index and the journal may still read their files after deleting them.
    let is_of_log = path.file_name().and_then(|name| name.to_str()).is_some_and(is_log_file);
    let is_large =
        is_of_log && path.symlink_metadata().is_ok_and(|found| found.is_file() && found.len() > 2 * TRUNCATION_STEP);
    let file = is_large.then(|| File::options().write(true).open(path).ok()).flatten();
    fs::remove_file(path)?;
    if let Some(deleted) = file.zip(path.parent().map(Path::to_owned)) {
        _ = QUEUE.try_send(deleted);
    }
    Ok(())
}

fn shrink(file: &File, directory: &Path) -> io::Result<()> {
    let metadata = file.metadata()?;
    // A hard link may be someone's backup.
    if metadata.nlink() > 0 {
        return Ok(());
    }
    // A crash must not restore the name of a truncated file. The directory may have been deleted too.
    File::open(if directory.try_exists()? { directory } else { directory.parent().unwrap_or(directory) })?
        .sync_all()?;
    for step in (0..metadata.len().div_ceil(TRUNCATION_STEP)).rev() {
        let began = Instant::now();
        file.set_len(step * TRUNCATION_STEP)?;
        thread::sleep(began.elapsed());
    }
    Ok(())
}
