//! Writes that could not be replayed at startup. They are kept in the file `refused`, next to `current`, and retried
//! later.
//!
//! The file has the format of a journal file. It ends with an empty round, so that damage to its last bytes is not
//! mistaken for a torn write. Its logs are marked as incomplete and cannot be opened. If a log has no marker, either
//! its replay has succeeded or an operator has removed the marker. Such a log may have been appended to since, so the
//! old writes must not be applied to it.

use std::{
    io::{self, IoSlice},
    os::unix::ffi::OsStrExt,
    path::Path,
};

use quorate_record::crc32c;

use super::{
    JournalOptions, Logs, at,
    format::{PAGE, PieceHead, RoundHead, encode_file_head},
    random,
    reading::JournalFile,
    recover::collect,
    replay::{JournaledWrite, replay},
    why_incomplete,
};
use crate::{
    Vfs, VfsFile,
    write::{remove_if_present, replace_file_by, unfinished},
};

const REFUSED: &str = "refused";
const ADVICE: &str = "this file holds the last entries of some logs: move it back, or remove it, in which case those \
     logs cannot be opened";

/// The size at which the collected pieces are written as a round.
const ROUND_BYTES: usize = 1 << 20;

/// Returns true if some logs still have writes that could not be replayed.
pub(super) fn exists(vfs: &dyn Vfs, directory: &Path) -> io::Result<bool> {
    Ok(JournalFile::open(vfs, directory.join(REFUSED), ADVICE)?.is_some())
}

/// Reads the writes saved by earlier startups, for all logs that still need them. Log paths are relative to `root`.
pub(super) fn read(vfs: &dyn Vfs, directory: &Path, root: &Path) -> io::Result<Logs> {
    let mut logs = read_all(vfs, directory)?;
    logs.retain(|log, _| is_marked(vfs, &root.join(log)));
    Ok(logs)
}

fn read_all(vfs: &dyn Vfs, directory: &Path) -> io::Result<Logs> {
    let mut logs = Logs::new();
    if let Some(file) = JournalFile::open(vfs, directory.join(REFUSED), ADVICE)? {
        // Damage here affects only the marked logs, so it must not count as corruption of the node's journal.
        collect(file, &mut logs).map_err(|error| io::Error::new(error.kind(), error.to_string()))?;
    }
    Ok(logs)
}

/// Treats an unreadable marker as present.
fn is_marked(vfs: &dyn Vfs, log: &Path) -> bool {
    !matches!(why_incomplete(vfs, log), Ok(None))
}

/// Replays the saved writes again. Other logs may be open, because a marked one cannot be.
pub(crate) fn retry_replay(options: &JournalOptions) -> io::Result<()> {
    let root = options.directory.parent().unwrap_or(&options.directory);
    let mut logs = Vec::from_iter(read_all(&*options.vfs, &options.directory)?);
    // A marker that cannot be read may not exist.
    logs.retain(|(log, _)| matches!(why_incomplete(&*options.vfs, &root.join(log)), Ok(Some(_))));
    replay(&*options.vfs, root, &logs)?;
    discard_obsolete(options)
}

/// Discards the writes of logs that were removed or have lost their marker, as the next startup would.
pub(crate) fn discard_obsolete(options: &JournalOptions) -> io::Result<()> {
    let vfs = &*options.vfs;
    let directory = &*options.directory;
    let root = directory.parent().unwrap_or(directory);
    let logs = read_all(vfs, directory)?;
    if logs.is_empty() {
        return Ok(());
    }
    let needed: Vec<_> = options.while_mounted(|| {
        let marked = logs.iter().filter(|(log, _)| is_marked(vfs, &root.join(log)));
        marked.map(|(log, kept)| (&**log, &**kept)).collect()
    })?;
    if needed.len() == logs.len() {
        return Ok(());
    }
    keep(vfs, directory, &needed)
}

/// Replaces the writes saved by earlier startups.
pub(super) fn keep(vfs: &dyn Vfs, directory: &Path, refused: &[(&Path, &[JournaledWrite])]) -> io::Result<()> {
    let path = directory.join(REFUSED);
    if refused.is_empty() {
        // An interrupted attempt may have left a copy of the writes.
        remove_if_present(vfs, &unfinished(&path)).map_err(at(&path))?;
        return match vfs.remove_file(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other.and_then(|()| vfs.sync_directory(directory)).map_err(at(&path)),
        };
    }
    let write = |file: &dyn VfsFile| {
        let salt = random();
        let mut head = encode_file_head(salt).to_vec();
        head.resize(PAGE as usize, 0);
        file.write_all_at(&[IoSlice::new(&head)], 0)?;
        let mut rounds = Rounds { file, salt, position: PAGE, number: 1, pieces: Vec::new() };
        for (log, kept) in refused {
            kept.iter().try_for_each(|kept| rounds.push(log, kept))?;
        }
        rounds.write()?;
        // The final, empty round.
        rounds.write()
    };
    replace_file_by(vfs, directory, &path, write).map_err(at(&path))
}

struct Rounds<'a> {
    file: &'a dyn VfsFile,
    salt: u64,
    position: u64,
    number: u64,
    /// The pieces of the next round.
    pieces: Vec<u8>,
}

impl Rounds<'_> {
    fn push(&mut self, log: &Path, kept: &JournaledWrite) -> io::Result<()> {
        let path = log.as_os_str().as_bytes();
        let bytes = kept.read()?;
        let JournaledWrite { segment, position, .. } = *kept;
        let head = PieceHead { segment, position, path_bytes: path.len() as u32, bytes: kept.bytes };
        [&head.encode()[..], path, &bytes[..]].iter().for_each(|part| self.pieces.extend_from_slice(part));
        if self.pieces.len() < ROUND_BYTES { Ok(()) } else { self.write() }
    }

    fn write(&mut self) -> io::Result<()> {
        let bytes = self.pieces.len() as u32;
        let checksum = crc32c(&self.pieces);
        let round = RoundHead { salt: self.salt, number: self.number, needed_from: 1, bytes, checksum };
        let mut whole = [&round.encode()[..], &self.pieces[..]].concat();
        whole.resize(round.size() as usize, 0);
        self.file.write_all_at(&[IoSlice::new(&whole)], self.position)?;
        self.position += round.size();
        self.number += 1;
        self.pieces.clear();
        Ok(())
    }
}
