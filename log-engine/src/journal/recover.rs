//! Reading the journal at a start: its bytes are put back into the segments. No log may be open.

use std::{
    ffi::OsStr,
    io,
    os::unix::ffi::OsStrExt,
    path::{Path, PathBuf},
    sync::Arc,
};

use super::{
    ADVICE, JournalOptions, Logs, damaged, file_path,
    format::{Current, PieceHead},
    replay::{Kept, PutBack, put_back},
    read_current,
    reading::JournalFile,
    unreplayed, remove_files, write_current,
};

/// What a start has put back from the journal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JournalRecovery {
    /// Logs into whose newest segments it wrote.
    pub logs: usize,
    /// Bytes written there.
    pub bytes: u64,
}

/// Puts back into the segments what only the journal may have, and declares it empty. An engine with a journal does so itself.
/// Without one, call this before any log is opened. Does nothing if there never was a journal. Blocks.
///
/// # Errors
/// When the file system fails, when the logs are not there, or when the journal is damaged, or missing although it `must_exist`. It
/// then stays as it was.
pub fn recover_journal(options: &JournalOptions) -> io::Result<JournalRecovery> {
    let (vfs, directory) = (&*options.vfs, &*options.directory);
    let found = if vfs.directory_exists(directory) { read_current(vfs, directory)? } else { None };
    let Some(current) = found else {
        return match options.must_exist {
            true => Err(damaged(directory, "the journal is missing", ADVICE)),
            false => Ok(JournalRecovery::default()),
        };
    };
    let mut logs = Logs::new();
    for number in 0..current.files {
        let path = file_path(directory, current.generation, number);
        let file = JournalFile::open(vfs, path.clone(), ADVICE)?;
        let file = file.ok_or_else(|| damaged(&path, "it is missing", ADVICE))?;
        collect(file, &mut logs)?;
    }
    if !logs.is_empty() || unreplayed::is_there(vfs, directory)? {
        options.check_mounted()?;
    }
    // The journal's paths are relative to the directory that holds it.
    let root = directory.parent().unwrap_or(directory);
    for (log, kept) in unreplayed::read(vfs, directory, root)? {
        // If the journal has bytes of a log that nobody opens, they are the same ones: the last start has not finished.
        logs.entry(log).or_insert(kept);
    }
    let logs = Vec::from_iter(logs);
    let PutBack { recovery, refused } = put_back(vfs, root, &logs)?;
    let refused: Vec<_> = refused.into_iter().map(|at| (&*logs[at].0, &*logs[at].1)).collect();
    unreplayed::keep(vfs, directory, &refused)?;
    if current.files > 0 {
        write_current(vfs, directory, Current { files: 0, ..current })?;
        tracing::info!(logs = recovery.logs, bytes = recovery.bytes, "the journal was put back into the logs");
    }
    remove_files(vfs, directory)?;
    Ok(recovery)
}

/// Notes for each log, by its path in the journal, where its bytes are.
pub(super) fn collect(file: JournalFile, logs: &mut Logs) -> io::Result<()> {
    let file = Arc::new(file);
    for round in file.needed_rounds()? {
        let bytes = file.read(round.body, round.bytes as usize)?;
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let (head, log, _) = PieceHead::split(&mut rest).ok_or_else(|| file.damaged("a round is malformed"))?;
            let end = round.body + (bytes.len() - rest.len()) as u64;
            let kept = Kept {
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
