//! Journal recovery at startup: replays the journal into the segments. No log may be open.

use std::{
    ffi::OsStr,
    io,
    os::unix::ffi::OsStrExt,
    path::{Path, PathBuf},
    sync::Arc,
};

use super::{
    ADVICE, JournalOptions, Logs, file_path,
    format::{Current, PieceHead},
    read_current,
    reading::JournalFile,
    remove_files,
    replay::{JournaledWrite, ReplayOutcome, replay},
    unreplayed, unusable, write_current,
};
use crate::{FailureKind, Vfs};

/// A summary of the journal replay at startup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JournalRecovery {
    /// The number of logs whose newest segment was written to.
    pub logs: usize,
    /// The number of bytes replayed.
    pub bytes: u64,
}

/// Replays the journal into the segments and marks it empty. An engine with a journal does this automatically. Without
/// one, call this before any log is opened. Does nothing if there never was a journal. Blocks.
///
/// # Errors
/// If the file system fails, if the disk of the logs is not mounted, or if the journal is damaged, or missing despite
/// `must_exist`. The journal is then left unchanged.
pub fn recover_journal(options: &JournalOptions) -> io::Result<JournalRecovery> {
    let vfs = &*options.vfs;
    let directory = &*options.directory;
    let found = if vfs.directory_exists(directory) { read_current(vfs, directory)? } else { None };
    let Some(current) = found else {
        return match options.must_exist {
            true => Err(unusable(directory, &FailureKind::Missing.with("the journal is missing"), ADVICE)),
            false => Ok(JournalRecovery::default()),
        };
    };
    let mut logs = collect_all(vfs, directory, current)?;
    let has_writes = !logs.is_empty() || unreplayed::exists(vfs, directory)?;
    // The journal's paths are relative to the directory that holds it.
    let root = directory.parent().unwrap_or(directory);
    let replay_all = || {
        for (log, kept) in unreplayed::read(vfs, directory, root)? {
            // If the journal also has writes of a log marked incomplete, they are the same ones: the previous startup
            // was interrupted.
            logs.entry(log).or_insert(kept);
        }
        let logs = Vec::from_iter(logs);
        replay(vfs, root, &logs).map(|outcome| (logs, outcome))
    };
    let replayed = if has_writes { options.while_mounted(replay_all)? } else { replay_all() };
    let (logs, ReplayOutcome { recovery, refused }) = replayed?;
    let refused: Vec<_> = refused.into_iter().map(|at| &logs[at]).map(|(log, writes)| (&**log, &**writes)).collect();
    unreplayed::keep(vfs, directory, &refused)?;
    if current.files > 0 {
        write_current(vfs, directory, Current { files: 0, ..current })?;
        tracing::info!(logs = recovery.logs, bytes = recovery.bytes, "replayed the journal into the logs");
    }
    remove_files(vfs, directory)?;
    Ok(recovery)
}

/// Returns the location of each log's writes in all active files.
pub(super) fn collect_all(vfs: &dyn Vfs, directory: &Path, current: Current) -> io::Result<Logs> {
    let mut logs = Logs::new();
    for number in 0..current.files {
        let path = file_path(directory, current.generation, number);
        let file = JournalFile::open(vfs, path.clone(), ADVICE)?;
        let file = file.ok_or_else(|| unusable(&path, &FailureKind::Missing.with("it is missing"), ADVICE))?;
        collect(file, &mut logs)?;
    }
    Ok(logs)
}

/// Records the location of each log's writes, by the log's path in the journal.
pub(super) fn collect(file: JournalFile, logs: &mut Logs) -> io::Result<()> {
    let file = Arc::new(file);
    for round in file.needed_rounds()? {
        let bytes = file.read(round.body, round.bytes as usize)?;
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let (head, log, _) = PieceHead::split(&mut rest).ok_or_else(|| file.damaged("a round is malformed"))?;
            let end = round.body + (bytes.len() - rest.len()) as u64;
            let kept = JournaledWrite {
                file: file.clone(),
                at: end - u64::from(head.bytes),
                bytes: head.bytes,
                segment: head.segment,
                position: head.position,
            };
            let log = Path::new(OsStr::from_bytes(log));
            match logs.get_mut(log) {
                Some(known) => known.push(kept),
                None => drop(logs.insert(PathBuf::from(log), vec![kept])),
            }
        }
    }
    Ok(())
}
