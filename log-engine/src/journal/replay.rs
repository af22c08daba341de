//! Writing the journal's bytes back to the logs, at a start.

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

/// For each so many logs, one more thread helps. Each waits for the disk most of the time.
const LOGS_PER_HELPER: usize = 16;
/// The most threads that help.
const HELPERS_MAX: usize = 7;

/// Where the journal has some bytes of a segment.
pub(super) struct Kept {
    pub(super) file: Arc<JournalFile>,
    pub(super) at: u64,
    pub(super) bytes: u32,
    pub(super) segment: u64,
    pub(super) position: u64,
}

impl Kept {
    pub(super) fn read(&self) -> io::Result<Vec<u8>> {
        self.file.read(self.at, self.bytes as usize)
    }
}

/// What was done with the bytes of all logs.
#[derive(Default)]
pub(super) struct PutBack {
    pub(super) recovery: JournalRecovery,
    /// The logs that could not take theirs, by their places in the list.
    pub(super) refused: Vec<usize>,
}

/// Why the bytes of a log could not be put back.
enum Refusal {
    /// A later start may succeed, perhaps by another build. The journal stays in force.
    Start(io::Error),
    /// The log's files are damaged, or cannot be used just now. Its bytes are kept for later starts.
    Log(io::Error),
}

/// Tells what an error with a log's file or directory means.
fn refusal(path: &Path) -> impl FnOnce(io::Error) -> Refusal {
    move |error| match Shortage::of(&error) {
        Some(_) => Refusal::Start(at(path)(error)),
        None => Refusal::Log(at(path)(error)),
    }
}

/// Puts back the bytes of these logs, whose paths are relative to `root`. A log that cannot take them is marked as incomplete.
pub(super) fn put_back(vfs: &dyn Vfs, root: &Path, logs: &[(PathBuf, Vec<Kept>)]) -> io::Result<PutBack> {
    let next = AtomicUsize::new(0);
    let work = || -> io::Result<PutBack> {
        let mut done = PutBack::default();
        loop {
            let number = next.fetch_add(1, Relaxed);
            let Some((log, kept)) = logs.get(number) else { return Ok(done) };
            // After an error, the other threads need not go on.
            match put_back_or_mark(vfs, &root.join(log), kept).inspect_err(|_| next.store(logs.len(), Relaxed))? {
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
        // Without a thread that the system refuses, the start only takes longer.
        let helpers: Vec<_> =
            (0..(logs.len() / LOGS_PER_HELPER).min(HELPERS_MAX)).filter_map(|at| help(at).ok()).collect();
        let mine = work();
        let theirs = helpers.into_iter().map(|helper| helper.join().unwrap_or_else(|panic| resume_unwind(panic)));
        theirs.fold(mine, |all, more| {
            let (mut all, more) = (all?, more?);
            all.recovery.logs += more.recovery.logs;
            all.recovery.bytes += more.recovery.bytes;
            all.refused.extend(more.refused);
            Ok(all)
        })
    })
}

/// Returns the number of bytes written, or `None` if the log could not take them.
fn put_back_or_mark(vfs: &dyn Vfs, directory: &Path, kept: &[Kept]) -> io::Result<Option<u64>> {
    let mark = directory.join(INCOMPLETE);
    match put_back_log(vfs, directory, kept) {
        Ok(bytes) => {
            // An earlier start may have marked the log. A marked log is not opened, so nothing was written to it since.
            match vfs.remove_file(&mark) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                other => other.and_then(|()| vfs.sync_directory(directory)).map_err(at(&mark))?,
            }
            Ok(Some(bytes))
        }
        Err(Refusal::Start(error)) => Err(error),
        // One bad place must not keep all other logs from opening.
        Err(Refusal::Log(error)) => {
            tracing::error!(directory = %directory.display(), %error, "a log cannot take back its last entries: the journal keeps them for the next start");
            let reason: String = error.to_string().chars().take(REASON_MAX / 4).collect();
            replace_file(vfs, directory, &mark, reason.as_bytes()).map_err(at(&mark))?;
            Ok(None)
        }
    }
}

/// The error for a log of another build. The journal stays in force, so that the other build finds everything.
fn unsupported(segment: &Path, format: u8) -> Refusal {
    let error = OpenError::Format { path: segment.to_owned(), found: format, supported: FORMAT };
    Refusal::Start(io::Error::new(io::ErrorKind::Unsupported, error))
}

/// Writes a log's bytes to their places in its newest segment and syncs it. All older segments were synced before the newest one
/// began, and a repair may have changed them since. Returns the number of bytes written.
fn put_back_log(vfs: &dyn Vfs, directory: &Path, kept: &[Kept]) -> Result<u64, Refusal> {
    let Some(Newest { number, salt, path, file }) = newest_segment(vfs, directory)? else { return Ok(0) };
    let mut written = 0;
    for kept in kept.iter().filter(|kept| kept.segment == number) {
        let bytes = kept.read().map_err(Refusal::Start)?;
        if let Some(format) = FrameHeader::foreign(&bytes, salt) {
            return Err(unsupported(&path, format));
        }
        // Each piece begins with a frame. If that is not one of this segment, another log had this directory before.
        if FrameHeader::decode(&bytes, salt, u64::MAX).is_err() {
            continue;
        }
        // Do not compare first. After a failed write-back, the page cache may hold bytes that the disk lacks.
        file.write_all_at(&[IoSlice::new(&bytes)], kept.position).map_err(refusal(&path))?;
        written += bytes.len() as u64;
    }
    if written > 0 {
        file.sync_data().map_err(refusal(&path))?;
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

/// Returns `None` if the log is gone or the header is damaged: the open of the log then refuses it.
fn newest_segment(vfs: &dyn Vfs, directory: &Path) -> Result<Option<Newest>, Refusal> {
    let listing = match Listing::read(vfs, directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        other => other.map_err(refusal(directory))?,
    };
    for number in listing.segments.into_iter().rev() {
        let path = FileKind::Segment.path(directory, number);
        let file = vfs.open(&path).map_err(refusal(&path))?;
        let header = file.size().and_then(|size| decode_header(&*file, size)).map_err(refusal(&path))?;
        // A file without a header was created ahead of its time.
        match header {
            Some(Ok((_, salt))) => return Ok(Some(Newest { number, salt, path, file })),
            Some(Err(SegmentHeaderError::Format(format))) => return Err(unsupported(&path, format)),
            Some(Err(_)) => return Ok(None),
            None => {}
        }
    }
    Ok(None)
}
