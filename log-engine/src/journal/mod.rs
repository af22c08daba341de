//! The journal: one `fdatasync` serves all logs of a writer thread.
//!
//! Small writes go to their segments and, a second time, into the journal, which is synced. The segments are synced later, in the
//! background. A start puts back into the segments what a crash has taken from them, before any log is opened. So a log recovers as
//! it does without a journal. `docs/internals/journal.md` has the invariants and what each crash leaves.
//!
//! Each writer thread has a journal file of its own ([`Journal`]). The file `current` names the files in force. It is replaced by a
//! rename, so all of them come into force and go at once.

mod format;
mod replay;
mod reading;
mod recover;
mod unreplayed;
mod recent_logs;
mod rounds;
mod background_sync;

pub use recover::{JournalRecovery, recover_journal};
pub(crate) use rounds::{Journal, Piece};
pub(crate) use background_sync::Standing;

use std::{
    collections::BTreeMap,
    hash::{BuildHasher, Hasher, RandomState},
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use crate::{
    Shortage, Vfs,
    write::{read_small_file, replace_file},
};
use format::{Current, HEAD_SIZE};
use replay::Kept;

/// The name of the file that tells which journal files are in force.
const CURRENT: &str = "current";
/// A file in the directory of a log whose last entries could not be put back, with the reason. No open accepts that log.
const INCOMPLETE: &str = "incomplete";
/// The most bytes of such a reason.
const REASON_MAX: usize = 4096;
/// How the names of journal files end.
const SUFFIX: &str = ".journal";

/// Where journals have the bytes of each log, by its path.
type Logs = BTreeMap<PathBuf, Vec<Kept>>;

/// Where an engine keeps its journal, and how large it is.
#[derive(Clone, Debug)]
pub struct JournalOptions {
    /// The file system of the journal. Only logs that were opened with the same one use the journal.
    pub vfs: Arc<dyn Vfs>,
    /// The journal's own directory. Only logs below its parent directory use the journal.
    pub directory: PathBuf,
    /// Whether there was a journal that [`LogEngine::close_journal`](crate::LogEngine::close_journal) has not ended. If so, a
    /// missing one is an error.
    pub must_exist: bool,
    /// The directory of a log that is there whenever the journal holds anything. If it is missing then, the disk of the logs is not
    /// mounted, and other missing logs do not count as removed.
    pub landmark: Option<PathBuf>,
    /// The regions of each journal file, at least two. One is filled while the segments of the others are synced.
    pub regions: usize,
    /// Bytes of a region, a multiple of 4,096.
    pub region_bytes: u64,
    /// While there is more to write, a round begins this long after the one before, at the earliest. It then serves more logs. One
    /// or two logs that write alone do not wait.
    pub round_interval: Duration,
    /// What is in the journal for longer than this, or twice as long at most, is synced in its segments, even if the region is not
    /// full. So a start never needs rounds of long ago.
    pub settle_interval: Duration,
    /// While a segment cannot be synced, the journal keeps its bytes. It looks this often whether the log was removed meanwhile.
    pub recheck_interval: Duration,
}

impl JournalOptions {
    /// Four regions of 16 MiB for each writer thread, a round each millisecond, and segments that are synced after a minute.
    #[must_use]
    pub fn new(vfs: Arc<dyn Vfs>, directory: PathBuf, must_exist: bool) -> Self {
        Self {
            vfs,
            directory,
            must_exist,
            landmark: None,
            regions: 4,
            region_bytes: 16 << 20,
            round_interval: Duration::from_millis(1),
            settle_interval: Duration::from_secs(60),
            recheck_interval: Duration::from_secs(10),
        }
    }

    /// Makes sure that missing logs were removed, and that their disk is there.
    fn check_mounted(&self) -> io::Result<()> {
        let Some(landmark) = &self.landmark else { return Ok(()) };
        self.vfs.list(landmark).map(drop).map_err(|error| {
            let text = format!(
                "{}: {error}: is its disk mounted? The journal has the last entries of the logs there, and keeps them",
                landmark.display()
            );
            io::Error::new(error.kind(), text)
        })
    }
}

/// The journal files of an engine.
#[derive(Debug)]
pub(crate) struct Journals {
    vfs: Arc<dyn Vfs>,
    directory: PathBuf,
    generation: u64,
}

impl Journals {
    /// Puts back what an earlier journal holds, then begins a new one with this many files.
    pub(crate) fn begin(options: &JournalOptions, files: usize) -> io::Result<(Self, Vec<Journal>)> {
        let JournalOptions { vfs, directory, .. } = options;
        recover_journal(options)?;
        vfs.create_directory(directory).map_err(at(directory))?;
        // A crash may have left files that never came into force.
        remove_files(&**vfs, directory)?;
        let generation = read_current(&**vfs, directory)?.map_or(0, |current| current.generation) + 1;
        let create = |number| Journal::create(options, file_path(directory, generation, number), random());
        let journals = (0..files as u32).map(create).collect::<io::Result<Vec<_>>>()?;
        // The names must be durable before the files are in force.
        vfs.sync_directory(directory).map_err(at(directory))?;
        write_current(&**vfs, directory, Current { generation, files: files as u32 })?;
        Ok((Self { vfs: vfs.clone(), directory: directory.clone(), generation }, journals))
    }

    /// Declares the journal empty. All segments must be synced. Fails if a log still lacks what a start could not put back.
    pub(crate) fn end(&self) -> io::Result<()> {
        write_current(&*self.vfs, &self.directory, Current { generation: self.generation, files: 0 })?;
        remove_files(&*self.vfs, &self.directory)?;
        match unreplayed::is_there(&*self.vfs, &self.directory)? {
            true => Err(io::Error::other("some logs could not take back their last entries, which the journal keeps")),
            false => Ok(()),
        }
    }
}

fn file_path(directory: &Path, generation: u64, number: u32) -> PathBuf {
    directory.join(format!("{generation:020}-{number}{SUFFIX}"))
}

/// A number that no producer can foresee.
fn random() -> u64 {
    RandomState::new().build_hasher().finish()
}

/// Which files are in force; `None` if there never was a journal.
fn read_current(vfs: &dyn Vfs, directory: &Path) -> io::Result<Option<Current>> {
    let path = directory.join(CURRENT);
    let Some(bytes) = read_small_file(vfs, &path, HEAD_SIZE).map_err(at(&path))? else { return Ok(None) };
    Current::decode(&bytes).map(Some).map_err(|reason| damaged(&path, &reason, ADVICE))
}

/// Whether the journal in `directory` may hold bytes that the logs lack: their node runs, or was not stopped cleanly, or a log could
/// not take them back. A journal that cannot be read counts, too.
#[must_use]
pub fn journal_is_needed(vfs: &dyn Vfs, directory: &Path) -> bool {
    let is_needed = || -> io::Result<bool> {
        let is_in_force = read_current(vfs, directory)?.is_some_and(|current| current.files > 0);
        Ok(is_in_force || unreplayed::is_there(vfs, directory)?)
    };
    vfs.directory_exists(directory) && is_needed().unwrap_or(true)
}

/// Why the log in `directory` lacks its last entries; `None` if it does not.
pub(crate) fn why_incomplete(vfs: &dyn Vfs, directory: &Path) -> io::Result<Option<String>> {
    let reason = read_small_file(vfs, &directory.join(INCOMPLETE), REASON_MAX)?;
    Ok(reason.map(|reason| String::from_utf8_lossy(&reason).into_owned()))
}

fn write_current(vfs: &dyn Vfs, directory: &Path, current: Current) -> io::Result<()> {
    let path = directory.join(CURRENT);
    replace_file(vfs, directory, &path, &current.encode()).map_err(at(&path))
}

/// Removes all journal files. None may be in force.
fn remove_files(vfs: &dyn Vfs, directory: &Path) -> io::Result<()> {
    let names = vfs.list(directory).map_err(at(directory))?;
    let mut paths = names.iter().filter(|name| name.ends_with(SUFFIX)).map(|name| directory.join(name));
    paths.try_for_each(|path| vfs.remove_file(&path).map_err(at(&path)))
}

/// Names the file in an error, and tells what to do if something was lacking.
fn at(path: &Path) -> impl FnOnce(io::Error) -> io::Error {
    move |error| {
        let advice = match Shortage::of(&error) {
            Some(Shortage::Room) => "; make room, then start again",
            Some(Shortage::Files) => "; raise the limit of open files, then start again",
            None => "",
        };
        io::Error::new(error.kind(), format!("{}: {error}{advice}", path.display()))
    }
}

/// What a damaged or missing journal means, and what to do.
const ADVICE: &str =
    "this journal may hold the last entries of any replica on this node: put the file back, or replace the node";

/// The error for a journal that cannot be trusted.
fn damaged(path: &Path, reason: &str, advice: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("{}: {reason}; {advice}", path.display()))
}
