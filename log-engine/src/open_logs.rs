//! The registry of a node's open logs.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, Weak,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use crate::{LogWriters, Vfs, shared::Shared};
use parking_lot::Mutex;

/// Timeout for the queued writes of a log that is closed.
const QUEUED_WRITES_TIMEOUT: Duration = Duration::from_secs(30);

/// The registry of open logs, and the limit on their number.
#[derive(Debug)]
pub(crate) struct OpenLogs {
    logs: Mutex<Logs>,
    max: AtomicUsize,
}

/// Logs by directory, so that opening a log does not scan all others. After a log is closed and reopened, the old
/// instance may still be in use, for example by a repair.
#[derive(Debug, Default)]
struct Logs {
    by_directory: BTreeMap<PathBuf, Vec<Weak<Shared>>>,
    /// The number of logs, including dropped ones that have not been pruned yet.
    count: usize,
    /// The count at which dropped logs are pruned.
    forget_at: usize,
}

impl Logs {
    fn forget_gone(&mut self) {
        self.count = 0;
        self.by_directory.retain(|_, logs| {
            logs.retain(|log| log.strong_count() > 0);
            self.count += logs.len();
            !logs.is_empty()
        });
        self.forget_at = 64 + 2 * self.count;
    }
}

impl Default for OpenLogs {
    /// No limit.
    fn default() -> Self {
        Self { logs: Mutex::default(), max: AtomicUsize::new(usize::MAX) }
    }
}

impl OpenLogs {
    pub(crate) fn add(&self, log: &Arc<Shared>) {
        let mut logs = self.logs.lock();
        logs.by_directory.entry(log.directory.clone()).or_default().push(Arc::downgrade(log));
        logs.count += 1;
        if logs.count >= logs.forget_at {
            logs.forget_gone();
        }
    }

    pub(crate) fn all(&self) -> Vec<Weak<Shared>> {
        let mut logs = self.logs.lock();
        logs.forget_gone();
        logs.by_directory.values().flatten().cloned().collect()
    }

    /// Sets how many logs may be open while a new one is created.
    pub(crate) fn set_max(&self, logs: usize) {
        self.max.store(logs, Relaxed);
    }

    /// Returns true if the limit is reached: no new log is created then.
    pub(crate) fn is_full(&self) -> bool {
        let max = self.max.load(Relaxed);
        // The count includes closed logs, so count precisely only if the limit may have been reached.
        self.logs.lock().count >= max
            && self.all().iter().filter_map(Weak::upgrade).filter(|log| !log.is_closed()).count() >= max
    }

    /// Closes and returns the instances of the log in this directory. None of them begins a write afterwards, although
    /// a task may still hold it, such as a repair that waits for its peers.
    ///
    /// # Errors
    /// If their queued writes do not complete in time.
    pub(crate) fn close(
        &self,
        writers: &LogWriters,
        vfs: &Arc<dyn Vfs>,
        directory: &Path,
    ) -> io::Result<Vec<Arc<Shared>>> {
        let here = self.logs.lock().by_directory.get(directory).cloned().unwrap_or_default();
        let close = |log: Arc<Shared>| {
            log.close();
            // A write that has found the log open is queued once this lock is free.
            drop(log.lock());
            match writers.wait(&log, QUEUED_WRITES_TIMEOUT) {
                true => Ok(log),
                false => Err(io::Error::new(io::ErrorKind::TimedOut, "earlier writes to the log have not completed")),
            }
        };
        here.iter().filter_map(Weak::upgrade).filter(|log| Arc::ptr_eq(&log.vfs, vfs)).map(close).collect()
    }

    /// Like [`close`](Self::close), and syncs their segments, so that the log can be opened again.
    ///
    /// # Errors
    /// Also if a sync fails or has failed, and only the journal may have some bytes of the log. It must not be opened
    /// without them.
    pub(crate) fn close_predecessors(
        &self,
        writers: &LogWriters,
        vfs: &Arc<dyn Vfs>,
        directory: &Path,
    ) -> io::Result<()> {
        for log in self.close(writers, vfs, directory)? {
            log.settle()?;
            log.lock().active().file.finish();
        }
        Ok(())
    }
}
