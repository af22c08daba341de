//! The maintenance thread of a node, which performs all file writes and removals other than appends. A log waits for it
//! only while it works on that log's next or [recycled](super::recycling) file. A failed job is retried later or is not
//! needed. The log is poisoned only if its stale tail cannot be truncated, or if a new segment file cannot be created
//! for a reason other than a shortage.

use std::{
    collections::BTreeMap,
    io,
    sync::{
        Arc, Weak,
        mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel},
    },
    time::{Duration, Instant},
};

use super::{
    publish::{checkpoint_state, publish, remove_if_present},
    roll,
};
use crate::{Checkpoint, IndexFile, Shortage, format::FileKind, repair::Install, shared::Shared};

/// The capacity of the queue. Further jobs are dropped. That costs only time: a missing index is rebuilt when needed,
/// recovery starts at an older checkpoint, and the next trim removes the files.
const JOBS_MAX: usize = 1_024;
/// The interval at which recycled files are checked for bytes that have reached their lifetime.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(1);

/// The logs that may have recycled files, by [`Shared::id`].
type RecyclingLogs = BTreeMap<u64, Weak<Shared>>;

pub(crate) enum MaintenanceJob {
    /// Create the file of a log's next segment.
    Prepare { log: Arc<Shared>, number: u64 },
    /// Write the index of a sealed segment.
    Index { log: Arc<Shared>, index: IndexFile },
    /// Write a checkpoint, then remove segments that recovery no longer needs.
    Checkpoint { log: Arc<Shared>, checkpoint: Checkpoint },
    /// Remove the segments before the start of the log.
    Trim { log: Arc<Shared> },
    /// Remove the files of segments that are no longer on the chain.
    Remove { log: Arc<Shared>, numbers: Vec<u64> },
    /// Replace a damaged segment by the repaired one.
    Install(Box<Install>),
    /// Completes when all earlier jobs are done.
    Barrier(SyncSender<()>),
    /// Stop the thread.
    Stop,
}

/// The thread's queue.
#[derive(Clone)]
pub(crate) struct MaintenanceQueue(SyncSender<MaintenanceJob>);

impl std::fmt::Debug for MaintenanceQueue {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("MaintenanceQueue")
    }
}

impl MaintenanceQueue {
    pub(crate) fn push(&self, job: MaintenanceJob) {
        // A push fails if the thread has exited, which only happens when the node stops.
        if let Err(TrySendError::Full(_)) = self.0.try_send(job) {
            tracing::warn!("log maintenance is falling behind: an index, a checkpoint or a trim is deferred");
        }
    }

    /// Queues a job that the caller waits for; blocks while the queue is full. Returns false if the thread has exited.
    pub(crate) fn push_waiting(&self, job: MaintenanceJob) -> bool {
        self.0.send(job).is_ok()
    }

    /// Waits until all earlier jobs are done, at most for `timeout`. Returns whether they are.
    pub(crate) fn wait(&self, timeout: Duration) -> bool {
        let (done, finished) = sync_channel(1);
        self.0.send(MaintenanceJob::Barrier(done)).is_ok() && finished.recv_timeout(timeout).is_ok()
    }
}

/// The thread. Dropping this stops it after the jobs queued so far.
#[derive(Debug)]
pub(crate) struct Maintenance(MaintenanceQueue);

impl Maintenance {
    pub(crate) fn start() -> io::Result<Self> {
        let (sender, jobs) = sync_channel(JOBS_MAX);
        std::thread::Builder::new().name("log-maintenance".into()).spawn(move || run(&jobs))?;
        Ok(Self(MaintenanceQueue(sender)))
    }

    pub(crate) fn queue(&self) -> MaintenanceQueue {
        self.0.clone()
    }
}

impl Drop for Maintenance {
    fn drop(&mut self) {
        self.0.push(MaintenanceJob::Stop);
    }
}

fn run(jobs: &Receiver<MaintenanceJob>) {
    let mut recycling = RecyclingLogs::new();
    let mut checked = Instant::now();
    loop {
        if checked.elapsed() >= EXPIRY_INTERVAL {
            recycling.retain(|_, log| log.upgrade().is_some_and(|log| expire(&log)));
            checked = Instant::now();
        }
        let job = match jobs.recv_timeout(if recycling.is_empty() { Duration::MAX } else { EXPIRY_INTERVAL }) {
            Ok(job) => job,
            Err(RecvTimeoutError::Timeout) => continue,
            Err(RecvTimeoutError::Disconnected) => return,
        };
        let (log, what, result) = match job {
            MaintenanceJob::Stop => return,
            MaintenanceJob::Barrier(done) => {
                // The waiting caller may have timed out.
                done.send(()).ok();
                continue;
            }
            MaintenanceJob::Install(install) => {
                install.run();
                continue;
            }
            MaintenanceJob::Prepare { log, number } => {
                let result = prepare(&log, number);
                (log, "prepare the next segment", result)
            }
            MaintenanceJob::Index { log, index } => {
                let result = write_index(&log, &index);
                (log, "write an index", result)
            }
            MaintenanceJob::Checkpoint { log, checkpoint } => {
                let result = write_checkpoint(&log, &checkpoint).and_then(|()| trim(&log, &mut recycling));
                (log, "write a checkpoint", result)
            }
            MaintenanceJob::Trim { log } => {
                let result = trim(&log, &mut recycling);
                (log, "remove trimmed segments", result)
            }
            MaintenanceJob::Remove { log, numbers } => {
                let result = remove(&log, &numbers, false);
                (log, "remove segments", result)
            }
        };
        if let Err(error) = result {
            tracing::warn!(directory = %log.directory.display(), %error, "could not {what}; it will be retried later if it is still needed");
        }
    }
}

/// Returns true if the log has to be checked again. If it is closed or poisoned, its next open removes the bytes.
fn expire(log: &Shared) -> bool {
    log.work().is_some_and(|_work| log.recycling.lock().expire(log).unwrap_or_else(|_| log.failure().is_none()))
}

fn prepare(log: &Shared, number: u64) -> io::Result<()> {
    let mut preparation = log.prepare();
    if preparation.closed || log.failure().is_some() {
        return Ok(());
    }
    let mut state = log.lock();
    // Create no file before its predecessor exists. After a crash it would look as if the predecessor was lost.
    if state.next_number != number || state.active().file.writing().is_none() {
        state.next_prepared = false;
        return Ok(());
    }
    drop(state);
    match roll::create(&*log.vfs, &log.directory, number, log.segment_bytes()) {
        Ok(prepared) => preparation.ready = Some((number, prepared.written_to)),
        // The writer thread has created the file first.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        // A failed sync cannot be repeated: the kernel may have dropped the data.
        Err(error) if Shortage::of(&error).is_none() => {
            log.poison(&format!("{}: {error}", log.directory.display()), false);
        }
        // Out of disk space or file descriptors: the roll will create the file itself.
        Err(error) => return Err(error),
    }
    Ok(())
}

fn write_index(log: &Shared, index: &IndexFile) -> io::Result<()> {
    match (index.encode(), log.work()) {
        (Some(bytes), Some(_work)) => publish(&*log.vfs, &log.directory, FileKind::Index, index.segment, &bytes),
        _ => Ok(()),
    }
}

fn write_checkpoint(log: &Shared, checkpoint: &Checkpoint) -> io::Result<()> {
    let Some(_work) = log.work() else { return Ok(()) };
    let Some(bytes) = checkpoint.encode() else {
        return Err(io::Error::other("the checkpoint is too large"));
    };
    publish(&*log.vfs, &log.directory, FileKind::Checkpoint, checkpoint.segment, &bytes)?;
    let mut state = log.lock();
    let same = |extent: crate::SegmentExtent| extent.head_checksum == checkpoint.segment_checksum;
    if let Some(segment) = state.segments.iter_mut().find(|segment| same(segment.extent)) {
        segment.checkpointed = true;
    }
    Ok(())
}

/// Removes segments that recovery no longer needs. The start of the log is durable by now: see `Log::trim_prefix`.
fn trim(log: &Arc<Shared>, recycling: &mut RecyclingLogs) -> io::Result<()> {
    if log.is_closed() {
        return Ok(());
    }
    // Before older segments are removed, make sure that the checkpoint at which recovery will start is intact.
    loop {
        let Some(base) = log.lock().trim_base() else { return Ok(()) };
        if matches!(checkpoint_state(log, &base.extent), Ok(Some(_))) {
            // The new start may be buffered, and `inspect` does not read the journal. A full disk must not prevent the
            // trim.
            let active = log.lock().active().file.clone();
            active.writable().and_then(|file| file.flush()).ok();
            let trimmed = log.lock().take_before(base.extent.number);
            recycling.insert(log.id, Arc::downgrade(log));
            return remove(log, &trimmed, true);
        }
        log.lock().forget_checkpoint(base.extent.number);
    }
}

/// Removes segments, oldest first, so that a crash in between leaves an unbroken chain of newer ones.
fn remove(log: &Shared, numbers: &[u64], may_recycle: bool) -> io::Result<()> {
    if numbers.is_empty() {
        return Ok(());
    }
    let Some(_work) = log.work() else { return Ok(()) };
    for number in numbers {
        log.open_segments.forget(log.id, *number);
        for kind in [FileKind::Checkpoint, FileKind::Index, FileKind::Segment] {
            if may_recycle && kind == FileKind::Segment {
                log.recycling.lock().offer(log, *number)?;
            }
            remove_if_present(&*log.vfs, &kind.path(&log.directory, *number))?;
        }
    }
    log.vfs.sync_directory(&log.directory)
}
