//! Journal replay: writes the journaled bytes back to their segments, at startup or after a failed sync.

use std::{
    io::{self, IoSlice},
    panic::resume_unwind,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    thread,
};

use super::{INCOMPLETE, JournalRecovery, REASON_MAX, at, reading::JournalFile};
use crate::{
    FrameHeader, OpenError, SegmentHeaderError, Shortage, Vfs, VfsFile,
    format::{FORMAT, FileKind},
    recover::{Listing, decode_header},
    write::replace_file,
};

/// One helper thread is added per this many logs. The threads mostly wait for the disk.
const LOGS_PER_HELPER: usize = 16;
/// The maximum number of helper threads.
const HELPERS_MAX: usize = 7;

/// The location of a write in the journal and in its segment.
pub(super) struct JournaledWrite {
    pub(super) file: Arc<JournalFile>,
    pub(super) at: u64,
    pub(super) bytes: u32,
    pub(super) segment: u64,
    pub(super) position: u64,
}

impl JournaledWrite {
    pub(super) fn read(&self) -> io::Result<Vec<u8>> {
        self.file.read(self.at, self.bytes as usize)
    }
}

/// The outcome of the replay for all logs.
#[derive(Default)]
pub(super) struct ReplayOutcome {
    pub(super) recovery: JournalRecovery,
    /// The logs whose replay failed, as indexes into the list.
    pub(super) refused: Vec<usize>,
}

/// An error replaying the writes of one log.
enum ReplayError {
    /// Startup fails and the journal stays active. A later startup may succeed, possibly with another build.
    Fatal(io::Error),
    /// The log's files are damaged or temporarily unusable. Its writes are kept for later startups.
    Log(io::Error),
}

/// Classifies an error from a log's file or directory.
fn replay_error(path: &Path) -> impl FnOnce(io::Error) -> ReplayError {
    move |error| match Shortage::of(&error) {
        Some(_) => ReplayError::Fatal(at(path)(error)),
        None => ReplayError::Log(at(path)(error)),
    }
}

/// Replays the writes of these logs, whose paths are relative to `root`. A log whose replay fails is marked as
/// incomplete.
pub(super) fn replay(vfs: &dyn Vfs, root: &Path, logs: &[(PathBuf, Vec<JournaledWrite>)]) -> io::Result<ReplayOutcome> {
    let next = AtomicUsize::new(0);
    let work = || -> io::Result<ReplayOutcome> {
        let mut done = ReplayOutcome::default();
        loop {
            let number = next.fetch_add(1, Relaxed);
            let Some((log, kept)) = logs.get(number) else { return Ok(done) };
            // After an error, stop the other threads early.
            match replay_or_mark(vfs, &root.join(log), kept).inspect_err(|_| next.store(logs.len(), Relaxed))? {
                Some(bytes) => {
                    done.recovery.bytes += bytes;
                    done.recovery.logs += usize::from(bytes > 0);
                }
                None => done.refused.push(number),
            }
        }
    };
    thread::scope(|scope| {
        let help = |_| thread::Builder::new().name("log-journal".into()).spawn_scoped(scope, work);
        // If a thread cannot be spawned, startup only takes longer.
        let helpers: Vec<_> =
            (0..(logs.len() / LOGS_PER_HELPER).min(HELPERS_MAX)).filter_map(|at| help(at).ok()).collect();
        let mine = work();
        let theirs = helpers.into_iter().map(|helper| helper.join().unwrap_or_else(|panic| resume_unwind(panic)));
        theirs.fold(mine, |all, more| {
            let mut all = all?;
            let more = more?;
            all.recovery.logs += more.recovery.logs;
            all.recovery.bytes += more.recovery.bytes;
            all.refused.extend(more.refused);
            Ok(all)
        })
    })
}

/// Replays the writes of one closed log while the journal stays active.
pub(super) fn replay_closed(vfs: &dyn Vfs, directory: &Path, kept: &[JournaledWrite]) -> io::Result<u64> {
    replay_log(vfs, directory, kept).map_err(|(ReplayError::Fatal(error) | ReplayError::Log(error))| error)
}

/// Returns the number of bytes written, or `None` if the replay failed for this log.
fn replay_or_mark(vfs: &dyn Vfs, directory: &Path, kept: &[JournaledWrite]) -> io::Result<Option<u64>> {
    let mark = directory.join(INCOMPLETE);
    match replay_log(vfs, directory, kept) {
        Ok(bytes) => {
            // An earlier startup may have marked the log. A marked log is not opened, so nothing was written to it
            // since.
            match vfs.remove_file(&mark) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                other => other.and_then(|()| vfs.sync_directory(directory)).map_err(at(&mark))?,
            }
            Ok(Some(bytes))
        }
        Err(ReplayError::Fatal(error)) => Err(error),
        // One damaged log must not prevent all others from opening.
        Err(ReplayError::Log(error)) => {
            tracing::error!(directory = %directory.display(), %error, "cannot replay the last entries of a log: the \
                 journal keeps them for the next attempt");
            let reason: String = error.to_string().chars().take(REASON_MAX / 4).collect();
            replace_file(vfs, directory, &mark, reason.as_bytes()).map_err(at(&mark))?;
            Ok(None)
        }
    }
}

/// Returns the error for a log written by another build. The journal stays active, so that the other build can replay
/// it.
fn unsupported(segment: &Path, format: u8) -> ReplayError {
    let error = OpenError::Format { path: segment.to_owned(), found: format, supported: FORMAT };
    ReplayError::Fatal(io::Error::new(io::ErrorKind::Unsupported, error))
}

/// Writes a log's bytes to their positions in its newest segment and syncs it. All older segments were synced before
/// the newest one began, and a repair may have changed them since. Returns the number of bytes written.
fn replay_log(vfs: &dyn Vfs, directory: &Path, kept: &[JournaledWrite]) -> Result<u64, ReplayError> {
    let Some(Newest { number, salt, path, file }) = newest_segment(vfs, directory)? else { return Ok(0) };
    let mut written = 0;
    for kept in kept.iter().filter(|kept| kept.segment == number) {
        let bytes = kept.read().map_err(ReplayError::Fatal)?;
        if let Some(format) = FrameHeader::foreign(&bytes, salt) {
            return Err(unsupported(&path, format));
        }
        // Each piece begins with a frame. If the frame does not belong to this segment, it is from an earlier log in
        // the same directory.
        if FrameHeader::decode(&bytes, salt, u64::MAX).is_err() {
            continue;
        }
        // Do not compare first. After a failed write-back, the page cache may hold bytes that the disk lacks.
        file.write_all_at(&[IoSlice::new(&bytes)], kept.position).map_err(replay_error(&path))?;
        written += bytes.len() as u64;
    }
    if written > 0 {
        file.sync_data().map_err(replay_error(&path))?;
    }
    Ok(written)
}

/// The newest segment with a header.
struct Newest {
    number: u64,
    /// The checksum of its header.
    salt: u32,
    path: PathBuf,
    file: Arc<dyn VfsFile>,
}

/// Returns `None` if the log was removed or the header is damaged. Opening the log then fails.
fn newest_segment(vfs: &dyn Vfs, directory: &Path) -> Result<Option<Newest>, ReplayError> {
    let listing = match Listing::read(vfs, directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        other => other.map_err(replay_error(directory))?,
    };
    for number in listing.segments.into_iter().rev() {
        let path = FileKind::Segment.path(directory, number);
        let file = vfs.open(&path).map_err(replay_error(&path))?;
        let header = file.size().and_then(|size| decode_header(&*file, size)).map_err(replay_error(&path))?;
        // A file without a header was preallocated for the next roll.
        match header {
            Some(Ok((_, salt))) => return Ok(Some(Newest { number, salt, path, file })),
            Some(Err(SegmentHeaderError::Format(format))) => return Err(unsupported(&path, format)),
            Some(Err(_)) => return Ok(None),
            None => {}
        }
    }
    Ok(None)
}
