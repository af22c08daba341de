//! The writer threads of a node. All jobs of a log, both votes and appends, go through the queue of one of them.

use std::{
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
        mpsc::channel,
    },
    time::Duration,
};

use super::{
    counters::{Counters, WriterStats},
    job::Job,
    queue::Queue,
    round::Writer,
    syncs::Syncs,
};
use crate::{
    journal::{Journal, JournalStatus},
    shared::Shared,
};

/// The writer threads of a node. Dropping it stops them once their queues are empty.
pub(crate) struct LogWriters {
    queues: Vec<Arc<Queue>>,
    /// The status of each journal, if there are any.
    statuses: Vec<Arc<JournalStatus>>,
    next: AtomicUsize,
    counters: Arc<Counters>,
}

impl std::fmt::Debug for LogWriters {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("LogWriters").field("threads", &self.queues.len()).finish_non_exhaustive()
    }
}

impl LogWriters {
    /// Starts `threads` threads, at least one. Each takes one of the journals, if there are any.
    ///
    /// # Errors
    /// If a thread cannot be spawned.
    pub(crate) fn start(threads: usize, journals: Vec<Journal>) -> io::Result<Arc<Self>> {
        let counters = Arc::new(Counters::default());
        let syncs = Syncs::new(counters.clone());
        let statuses = journals.iter().map(|journal| journal.status().clone()).collect();
        let mut journals = journals.into_iter();
        let queues = (0..threads.max(1))
            .map(|number| {
                let queue = Arc::new(Queue::default());
                let writer = Writer::new(queue.clone(), journals.next(), syncs.clone(), counters.clone());
                std::thread::Builder::new().name(format!("log-writer-{number}")).spawn(move || writer.run())?;
                Ok(queue)
            })
            .collect::<io::Result<_>>()?;
        Ok(Arc::new(Self { queues, statuses, next: AtomicUsize::new(0), counters }))
    }

    /// The counters so far.
    pub(crate) fn stats(&self) -> WriterStats {
        self.counters.read(self.statuses.iter().filter(|status| status.is_out_of_use()).count())
    }

    /// Closes the journals after their next round. Returns whether the segments of all rounds are synced.
    pub(crate) fn end_journals(&self) -> bool {
        let (sender, results) = channel();
        for queue in &self.queues {
            let sender = sender.clone();
            // The receiver waits for every result.
            queue.push(Job::EndJournal(Box::new(move |ended| _ = sender.send(ended))));
        }
        drop(sender);
        results.iter().filter(|ended| *ended).count() == self.queues.len()
    }

    /// Starts replacing each journal file that has an entry before `index` of these logs, or of a removed log. Returns
    /// true if none has one.
    pub(crate) fn erase_journals(&self, logs: &[PathBuf], index: u64) -> bool {
        let mut is_erased = true;
        for (status, queue) in self.statuses.iter().zip(&self.queues) {
            // The lock is held, so that a replacement that is just ending does not cause another one.
            let contents = status.contents();
            if contents.has_before(logs, index) {
                is_erased = false;
                if status.claim_replacement() {
                    queue.push(Job::ReplaceJournal);
                }
            }
        }
        is_erased
    }

    pub(crate) fn note_removal(&self, log: &Path) {
        self.statuses.iter().for_each(|status| status.contents().note_removal(log));
    }

    /// Returns the thread for a new log, round-robin.
    pub(crate) fn assign(&self) -> usize {
        self.next.fetch_add(1, Relaxed) % self.queues.len()
    }

    pub(crate) fn push(&self, log: &Shared, job: Job) {
        self.queues[log.writer].push(job);
    }

    /// Waits until the queued jobs of a log are done, at most for `timeout`. Returns whether they are.
    pub(crate) fn wait(&self, log: &Shared, timeout: Duration) -> bool {
        let (done, finished) = channel();
        // The caller may have timed out.
        self.push(log, Job::Barrier { log: log.id, done: Box::new(move || _ = done.send(())) });
        finished.recv_timeout(timeout).is_ok()
    }

    /// Called when a log is dropped.
    pub(crate) fn close(&self, log: &Arc<Shared>) {
        if !self.statuses.is_empty() {
            self.push(log, Job::Close(log.clone()));
        }
    }
}

impl Drop for LogWriters {
    fn drop(&mut self) {
        self.queues.iter().for_each(|queue| queue.push(Job::Stop));
    }
}
