//! The journal: one `fdatasync` serves all logs of a writer thread.
//!
//! Small writes go to their segments and also to the journal, and only the journal is synced immediately. The segments
//! are synced later, in the background. At startup, before any log is opened, the journal is replayed into the segments
//! to restore writes lost in a crash. Each log then recovers as it does without a journal. `docs/internals/journal.md`
//! lists the state after each possible crash.
//!
//! Each writer thread has its own journal file ([`Journal`]). The file `current` identifies the active files. It is
//! replaced by a rename, so all of them are activated and deactivated atomically.

mod admission;
mod background_sync;
mod contents;
mod format;
mod reading;
mod recent_logs;
mod recover;
mod replay;
mod rounds;
mod sizes;
mod unreplayed;

pub(crate) use admission::Admission;
pub(crate) use background_sync::JournalStatus;
pub use recover::{JournalRecovery, recover_journal};
pub(crate) use rounds::{Journal, Piece};
pub(crate) use sizes::WriteSizes;
pub(crate) use unreplayed::{discard_obsolete, retry_replay};

use std::{
    collections::BTreeMap,
    hash::{BuildHasher, Hasher, RandomState},
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use crate::{
    FailureKind, Shortage, StorageFailure, Vfs,
    format::{INCOMPLETE, UNFINISHED_SUFFIX},
    shared::Shared,
    write::{read_small_file, replace_file},
};
use format::{Current, HEAD_SIZE};
use replay::JournaledWrite;

/// The name of the file that identifies the active journal files.
const CURRENT: &str = "current";
/// The maximum size of the reason in an [`INCOMPLETE`] file, in bytes.
const REASON_MAX: usize = 4096;
/// The suffix of journal file names.
const SUFFIX: &str = ".journal";

/// The journaled writes of each log, by the log's path.
type Logs = BTreeMap<PathBuf, Vec<JournaledWrite>>;

/// The location, size and timing of an engine's journal.
#[derive(Clone, Debug)]
pub struct JournalOptions {
    /// The file system of the journal. Only logs that were opened with the same one use the journal.
    pub vfs: Arc<dyn Vfs>,
    /// The journal's own directory. Only logs below its parent directory use the journal.
    pub directory: PathBuf,
    /// True if a journal was in use and [`LogEngine::close_journal`](crate::LogEngine::close_journal) has not closed
    /// it. A missing journal is then an error.
    pub must_exist: bool,
    /// The directory of a log that always exists while the journal is not empty. If it is missing, the disk of the logs
    /// is not mounted, and other missing logs are not treated as removed.
    pub landmark: Option<PathBuf>,
    /// The regions of each journal file, at least two. One is filled while the segments of the others are synced.
    pub regions: usize,
    /// Bytes of a region, a multiple of 4,096.
    pub region_bytes: u64,
    /// Smaller writes always use the journal. Those of up to eight times this size use it if the disk syncs slowly.
    pub small_write_bytes: u64,
    /// The minimum time between the starts of two rounds, so that each round serves more logs. It does not apply while
    /// only one or two logs are writing. If syncs take at least this long, the next round is written during each of
    /// them.
    pub round_interval: Duration,
    /// Writes that have been in the journal for this long (at most twice as long) are synced in their segments even if
    /// the region is not full, so that startup never depends on old rounds.
    pub settle_interval: Duration,
    /// The journal keeps the writes of a segment that cannot be synced. This is the interval at which it checks whether
    /// that log has been removed.
    pub recheck_interval: Duration,
}

impl JournalOptions {
    /// Four regions of 16 MiB for each writer thread, a round each millisecond, and segments that are synced after a
    /// minute.
    #[must_use]
    pub fn new(vfs: Arc<dyn Vfs>, directory: PathBuf, must_exist: bool) -> Self {
        Self {
            vfs,
            directory,
            must_exist,
            landmark: None,
            regions: 4,
            region_bytes: 16 << 20,
            small_write_bytes: WriteSizes::default().small_below,
            round_interval: Duration::from_millis(1),
            settle_interval: Duration::from_secs(60),
            recheck_interval: Duration::from_secs(10),
        }
    }

    /// Runs an action that treats missing logs as removed. Fails unless the disk of the logs is mounted both before and
    /// after it, because the disk may be unmounted or mounted while it runs.
    fn while_mounted<T>(&self, action: impl FnOnce() -> T) -> io::Result<T> {
        self.check_mounted()?;
        let result = action();
        self.check_mounted()?;
        Ok(result)
    }

    fn check_mounted(&self) -> io::Result<()> {
        let Some(landmark) = &self.landmark else { return Ok(()) };
        self.vfs.list(landmark).map(drop).map_err(|error| {
            let text = format!(
                "{}: {error}: is its disk mounted? The last entries of the logs on it are kept in the journal",
                landmark.display()
            );
            io::Error::new(error.kind(), text)
        })
    }
}

/// The journal files of an engine.
#[derive(Debug)]
pub(crate) struct Journals {
    options: JournalOptions,
    current: Current,
}

impl Journals {
    /// Replays the previous journal, then starts a new one with this many files.
    pub(crate) fn begin(options: &JournalOptions, files: usize) -> io::Result<(Self, Vec<Journal>)> {
        let JournalOptions { vfs, directory, .. } = options;
        recover_journal(options)?;
        vfs.create_directory(directory).map_err(at(directory))?;
        // A crash may have left files that were never activated.
        remove_files(&**vfs, directory)?;
        let generation = read_current(&**vfs, directory)?.map_or(0, |current| current.generation) + 1;
        let create = |number| Journal::create(options, file_path(directory, generation, number), random());
        let journals = (0..files as u32).map(create).collect::<io::Result<Vec<_>>>()?;
        // The directory entries must be durable before the files are activated.
        vfs.sync_directory(directory).map_err(at(directory))?;
        let current = Current { generation, files: files as u32 };
        write_current(&**vfs, directory, current)?;
        Ok((Self { options: options.clone(), current }, journals))
    }

    /// Replays the journal into those of these logs that were closed after a failed sync. Their rounds are intact,
    /// because a region is not reused while one of its segments is unsettled.
    pub(crate) fn replay_failed(&self, logs: impl Iterator<Item = Arc<Shared>>) -> io::Result<()> {
        let failed: Vec<_> = logs.filter_map(|log| Some((log.unsettled()?, log))).collect();
        if failed.is_empty() {
            return Ok(());
        }
        let JournalOptions { vfs, directory, .. } = &self.options;
        let writes = recover::collect_all(&**vfs, directory, self.current)?;
        let root = directory.parent().unwrap_or(directory);
        let mut result = Ok(());
        for (file, log) in failed {
            let writes = writes.get(log.directory.strip_prefix(root).map_err(io::Error::other)?);
            let replay = || replay::replay_closed(&**vfs, &log.directory, writes.map_or(&[], Vec::as_slice));
            match self.options.while_mounted(replay)? {
                Ok(_) => file.finish(),
                Err(error) => result = Err(error),
            }
        }
        result
    }

    /// Marks the journal empty. All segments must be synced. Fails if a log still lacks entries that could not be
    /// replayed.
    pub(crate) fn end(&self) -> io::Result<()> {
        let JournalOptions { vfs, directory, .. } = &self.options;
        write_current(&**vfs, directory, Current { files: 0, ..self.current })?;
        remove_files(&**vfs, directory)?;
        match unreplayed::exists(&**vfs, directory)? {
            true => {
                Err(io::Error::other("the last entries of some logs could not be replayed and remain in the journal"))
            }
            false => Ok(()),
        }
    }
}

fn file_path(directory: &Path, generation: u64, number: u32) -> PathBuf {
    directory.join(format!("{generation:020}-{number}{SUFFIX}"))
}

/// Returns true for the names that [`file_path`] generates, and for the temporary names of their replacements.
fn is_journal_file(name: &str) -> bool {
    let name = name.strip_suffix(UNFINISHED_SUFFIX).unwrap_or(name);
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let parts = name.strip_suffix(SUFFIX).and_then(|stem| stem.split_once('-'));
    parts.is_some_and(|(generation, number)| generation.len() == 20 && is_number(generation) && is_number(number))
}

/// Returns a number that no producer can predict.
fn random() -> u64 {
    RandomState::new().build_hasher().finish()
}

/// Reads the file that identifies the active journal files; `None` if there never was a journal.
fn read_current(vfs: &dyn Vfs, directory: &Path) -> io::Result<Option<Current>> {
    let path = directory.join(CURRENT);
    let Some(bytes) = read_small_file(vfs, &path, HEAD_SIZE).map_err(at(&path))? else { return Ok(None) };
    Current::decode(&bytes).map(Some).map_err(|failure| unusable(&path, &failure, ADVICE))
}

/// Returns true if the journal in `directory` may hold writes that the logs lack: the node is running, it was not shut
/// down cleanly, or replay failed for a log. Also returns true if the journal is unreadable.
#[must_use]
pub fn journal_is_needed(vfs: &dyn Vfs, directory: &Path) -> bool {
    let is_needed = || -> io::Result<bool> {
        let is_in_force = read_current(vfs, directory)?.is_some_and(|current| current.files > 0);
        Ok(is_in_force || unreplayed::exists(vfs, directory)?)
    };
    vfs.directory_exists(directory) && is_needed().unwrap_or(true)
}

/// Returns the reason the log in `directory` lacks its last entries; `None` if it is complete.
pub(crate) fn why_incomplete(vfs: &dyn Vfs, directory: &Path) -> io::Result<Option<String>> {
    let reason = read_small_file(vfs, &directory.join(INCOMPLETE), REASON_MAX)?;
    Ok(reason.map(|reason| String::from_utf8_lossy(&reason).into_owned()))
}

fn write_current(vfs: &dyn Vfs, directory: &Path, current: Current) -> io::Result<()> {
    let path = directory.join(CURRENT);
    replace_file(vfs, directory, &path, &current.encode()).map_err(at(&path))
}

/// Removes all journal files. None may be active.
fn remove_files(vfs: &dyn Vfs, directory: &Path) -> io::Result<()> {
    let names = vfs.list(directory).map_err(at(directory))?;
    let mut paths = names.iter().filter(|name| is_journal_file(name)).map(|name| directory.join(name));
    paths.try_for_each(|path| vfs.remove_file(&path).map_err(at(&path)))
}

/// Adds the path to an error, and advice if the cause is a shortage.
fn at(path: &Path) -> impl FnOnce(io::Error) -> io::Error {
    move |error| {
        let advice = match Shortage::of(&error) {
            Some(Shortage::DiskSpace) => "; free disk space, then restart the node",
            Some(Shortage::Files) => "; raise the open file limit, then restart the node",
            None => "",
        };
        io::Error::new(error.kind(), FailureKind::of(&error).with(format!("{}: {error}{advice}", path.display())))
    }
}

/// The advice for a damaged or missing journal.
const ADVICE: &str = "this journal may hold the last entries of any replica on this node: mount its disk, move the \
     file back, or replace the node";

/// The error for a journal that cannot be trusted.
fn unusable(path: &Path, failure: &StorageFailure, advice: &str) -> io::Error {
    failure.kind.with(format!("{}: {failure}; {advice}", path.display())).into()
}
