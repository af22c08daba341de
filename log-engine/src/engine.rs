//! The resources shared by all logs of a node: the writer threads, the maintenance thread, the caches and the scrubber.

use std::{
    io,
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering::Acquire},
    time::Duration,
};

use parking_lot::Mutex;

use crate::{
    BackgroundBudget, JournalOptions, LogWriters, ScrubOptions, TailCache, Vfs, WriterStats,
    journal::{Journals, discard_obsolete, retry_replay},
    open_logs::OpenLogs,
    read::OpenSegments,
    scrub::{ScrubCounters, Scrubber},
    shared::Common,
    write::Maintenance,
};

/// The configuration and resource limits of an engine.
#[derive(Clone, Debug)]
pub struct EngineOptions {
    /// Threads that write and sync, at least one. Each log is assigned to one of them.
    pub writer_threads: usize,
    /// Bytes of recent entries kept in memory, for all logs together.
    pub tail_cache_bytes: usize,
    /// Sealed segments kept open for reading, for all logs together. Each has an index of at most 32 KiB.
    pub open_segments_max: usize,
    /// Background rereading of sealed segments; `None` turns it off.
    pub scrub: Option<ScrubOptions>,
    /// The journal, which lets one sync serve many logs. With `None`, each log syncs its own file. If a journal was
    /// used before, call [`recover_journal`](crate::recover_journal) before opening any log without one.
    pub journal: Option<JournalOptions>,
}

impl Default for EngineOptions {
    /// Two threads, 64 MiB, 256 segments, no scrubber, no journal.
    fn default() -> Self {
        Self { writer_threads: 2, tail_cache_bytes: 64 << 20, open_segments_max: 256, scrub: None, journal: None }
    }
}

/// Counters since the start of an engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EngineStats {
    /// The counters of the writer threads.
    pub writers: WriterStats,
    /// Sealed segments that are open for reading now.
    pub open_segments: usize,
    /// Passes of the scrubber over all logs.
    pub scrub_passes: u64,
    /// Bytes the scrubber has read.
    pub scrub_bytes: u64,
    /// Damaged ranges the scrubber has found. A range that stays damaged is counted again in every pass.
    pub scrub_damages: u64,
}

/// The threads and caches shared by all logs of a node. Each open log keeps the engine alive.
#[derive(Debug)]
pub struct LogEngine {
    writers: Arc<LogWriters>,
    background: Arc<BackgroundBudget>,
    common: Common,
    logs: Arc<OpenLogs>,
    scrubbed: Arc<ScrubCounters>,
    journals: Option<Journals>,
    /// Locked while the file with the writes that could not be replayed is rewritten.
    unreplayed: Mutex<()>,
    _maintenance: Maintenance,
    _scrubber: Option<Scrubber>,
}

impl LogEngine {
    /// Starts the threads. With a journal, first replays the previous journal into the logs, so no log may be open.
    ///
    /// # Errors
    /// If a thread cannot be spawned, or if the journal cannot be read or created.
    pub fn start(options: EngineOptions) -> io::Result<Arc<Self>> {
        let threads = options.writer_threads.max(1);
        let (journals, of_threads) = match &options.journal {
            Some(journal) => Journals::begin(journal, threads).map(|(all, each)| (Some(all), each))?,
            None => (None, Vec::new()),
        };
        let maintenance = Maintenance::start()?;
        let logs = Arc::<OpenLogs>::default();
        let scrubbed = Arc::<ScrubCounters>::default();
        let background = Arc::<BackgroundBudget>::default();
        let scrubber = match options.scrub {
            Some(scrub) => Some(Scrubber::start(scrub, logs.clone(), scrubbed.clone(), background.clone())?),
            None => None,
        };
        Ok(Arc::new(Self {
            writers: LogWriters::start(threads, of_threads)?,
            background,
            common: Common {
                open_segments: Arc::new(OpenSegments::new(options.open_segments_max)),
                maintenance: maintenance.queue(),
                cache: TailCache::new(options.tail_cache_bytes),
                troubles: Arc::default(),
            },
            logs,
            scrubbed,
            journals,
            unreplayed: Mutex::default(),
            _maintenance: maintenance,
            _scrubber: scrubber,
        }))
    }

    /// Syncs all segments and marks the journal empty, so that a build without journal support can open the logs. Later
    /// writes sync their own files. Without a journal, does nothing and returns false. Blocks.
    ///
    /// # Errors
    /// If a segment could not be synced, if the file system fails, or if a log still lacks entries that could not be
    /// replayed at startup. The next startup then needs the journal.
    pub fn close_journal(&self) -> io::Result<bool> {
        let Some(journals) = &self.journals else { return Ok(false) };
        if !self.writers.end_journals() {
            return Err(io::Error::other("a segment could not be synced; the next startup needs the journal"));
        }
        journals.end().map(|()| true)
    }

    /// Returns true if the journal has no entry before `index` of the logs in these directories, and no entry of a
    /// removed log. Otherwise starts replacing the files that have one, so the caller should ask again. Concurrent
    /// requests share a replacement. Writes that could not be replayed stay as long as their log is marked incomplete.
    ///
    /// `journal` is needed even if the engine runs without one, because an earlier startup may have left such writes.
    /// Blocks.
    ///
    /// # Errors
    /// If the file with those writes cannot be read or replaced, or if the disk of the logs is not mounted.
    pub fn erase_journal(&self, journal: &JournalOptions, logs: &[PathBuf], index: u64) -> io::Result<bool> {
        #[cfg(feature = "planted-bugs")]
        if quorate_planted_bugs::PlantedBug::JournalNotReplaced.is_planted() {
            return Ok(true);
        }
        let _one = self.unreplayed.lock();
        discard_obsolete(journal)?;
        Ok(self.writers.erase_journals(logs, index))
    }

    /// Replays the journal into the closed logs whose syncs have failed, so that they can be opened again. Blocks.
    ///
    /// # Errors
    /// If the file system fails, the disk of the logs is not mounted, or a concurrent write makes the journal look
    /// incomplete. The call can be repeated.
    pub fn replay_failed_logs(&self) -> io::Result<()> {
        let logs = self.logs.all().into_iter().filter_map(|log| log.upgrade());
        self.journals.as_ref().map_or(Ok(()), |journals| journals.replay_failed(logs))
    }

    /// Replays the writes that could not be replayed at startup, so that their logs can be opened. Blocks.
    ///
    /// # Errors
    /// If the file with those writes cannot be read or replaced. A log that still fails remains marked as incomplete.
    pub fn replay_incomplete_logs(&self, journal: &JournalOptions) -> io::Result<()> {
        let _one = self.unreplayed.lock();
        retry_replay(journal)
    }

    /// Closes the log in this directory, even if a task still holds it: later writes are rejected, and no file is
    /// created once this returns. Call it before the directory is removed. Blocks.
    ///
    /// # Errors
    /// If the queued writes of the log do not complete within 30 seconds. The call can be repeated.
    pub fn close_log(&self, vfs: &Arc<dyn Vfs>, directory: &Path) -> io::Result<()> {
        self.logs.close(&self.writers, vfs, directory).map(drop)
    }

    /// Records that the log in this directory was removed. Each later [`erase_journal`](Self::erase_journal) covers it.
    pub fn note_removal(&self, log: &Path) {
        self.writers.note_removal(log);
    }

    /// The counters so far.
    #[must_use]
    pub fn stats(&self) -> EngineStats {
        let (scrub_passes, scrub_bytes, scrub_damages) = self.scrubbed.read();
        EngineStats {
            writers: self.writers.stats(),
            open_segments: self.common.open_segments.count(),
            scrub_passes,
            scrub_bytes,
            scrub_damages,
        }
    }

    /// Returns a counter that changes whenever a log of this engine fails or is found to be damaged, so that callers
    /// need not poll every log.
    #[must_use]
    pub fn troubles(&self) -> u64 {
        self.common.troubles.load(Acquire)
    }

    /// Waits until the background work queued so far (indexes, checkpoints, removals) is done, at most for `timeout`.
    /// Returns whether it is done.
    #[must_use]
    pub fn wait_for_maintenance(&self, timeout: Duration) -> bool {
        self.common.maintenance.wait(timeout)
    }

    /// Limits the number of open logs, each of which holds a file descriptor. At the limit, creating a log fails with
    /// [`Shortage::Files`](crate::Shortage::Files), which leaves descriptors for the rest of the process. Existing logs
    /// always open.
    pub fn set_open_logs_max(&self, logs: usize) {
        self.logs.set_max(logs);
    }

    /// The budget that all background work of the node shares.
    #[must_use]
    pub fn background(&self) -> &Arc<BackgroundBudget> {
        &self.background
    }

    pub(crate) fn writers(&self) -> &Arc<LogWriters> {
        &self.writers
    }

    pub(crate) fn common(&self) -> &Common {
        &self.common
    }

    pub(crate) fn logs(&self) -> &OpenLogs {
        &self.logs
    }
}
