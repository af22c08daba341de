//! Group commit: a small, fixed set of threads writes and syncs the logs of a node.
//!
//! A thread drains its queue and combines the writes of each log into one vectored write. It issues one `fdatasync` for
//! each file written, then calls the completions. Writes that queue up during one sync share the next; without a
//! journal, the thread adds no delay to collect more. All jobs of a log, both votes and appends, go through one queue
//! and keep their order.
//!
//! With a journal ([`crate::journal`]), one `fdatasync` serves all small writes of a round. Rounds start at least
//! `round_interval` apart, unless only one or two logs are writing.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
        mpsc::channel,
    },
    time::{Duration, Instant},
};

use parking_lot::{Condvar, Mutex};

use super::{
    counters::{Counters, WriterStats},
    dirty::{Dirty, commit},
    job::Job,
    stalled::StalledLogs,
};
use crate::{
    journal::{Journal, JournalStatus},
    shared::Shared,
};

#[derive(Default)]
struct Queue {
    jobs: Mutex<Vec<Job>>,
    wake: Condvar,
}

impl Queue {
    fn push(&self, job: Job) {
        let mut jobs = self.jobs.lock();
        jobs.push(job);
        drop(jobs);
        self.wake.notify_one();
    }

    /// Waits for jobs and takes them all, but not before `begin`. With `pause`, returns after that time even without
    /// jobs.
    fn drain(&self, pause: Option<Duration>, begin: Option<Instant>) -> Vec<Job> {
        if let Some(early) = begin.and_then(|begin| begin.checked_duration_since(Instant::now())) {
            // Before the wait, so that the jobs that arrive meanwhile do not wake this thread.
            std::thread::sleep(early);
        }
        let mut jobs = self.jobs.lock();
        while jobs.is_empty() {
            match pause {
                None => self.wake.wait(&mut jobs),
                Some(pause) => {
                    self.wake.wait_for(&mut jobs, pause);
                    break;
                }
            }
        }
        std::mem::take(&mut *jobs)
    }
}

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
        let statuses = journals.iter().map(|journal| journal.status().clone()).collect();
        let mut journals = journals.into_iter();
        let queues = (0..threads.max(1))
            .map(|number| {
                let queue = Arc::new(Queue::default());
                let (mine, counters, journal) = (queue.clone(), counters.clone(), journals.next());
                std::thread::Builder::new()
                    .name(format!("log-writer-{number}"))
                    .spawn(move || run(&mine, journal, &counters))?;
                Ok(queue)
            })
            .collect::<io::Result<_>>()?;
        Ok(Arc::new(Self { queues, statuses, next: AtomicUsize::new(0), counters }))
    }

    /// The counters so far.
    pub(crate) fn stats(&self) -> WriterStats {
        self.counters.read(self.statuses.iter().filter(|status| status.is_out_of_use()).count())
    }

    /// Closes the journals, once the jobs queued so far are done. Returns whether all segments are synced.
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

    /// Assigns a new log to a queue, round-robin.
    pub(crate) fn assign(self: &Arc<Self>) -> WriterHandle {
        let at = self.next.fetch_add(1, Relaxed) % self.queues.len();
        WriterHandle { queue: self.queues[at].clone(), writers: self.clone() }
    }
}

impl Drop for LogWriters {
    fn drop(&mut self) {
        self.queues.iter().for_each(|queue| queue.push(Job::Stop));
    }
}

/// The queue of the thread that serves a log.
pub(crate) struct WriterHandle {
    queue: Arc<Queue>,
    writers: Arc<LogWriters>,
}

impl WriterHandle {
    pub(crate) fn push(&self, job: Job) {
        self.queue.push(job);
    }

    /// Called when the log is closed.
    pub(crate) fn close(&self, log: &Arc<Shared>) {
        if !self.writers.statuses.is_empty() {
            self.push(Job::Close(log.clone()));
        }
    }
}

fn run(queue: &Queue, mut journal: Option<Journal>, counters: &Counters) {
    let _guard = AbortOnPanic;
    let mut stalled = StalledLogs::default();
    let mut began = Instant::now();
    // True if all segments were synced when the journal was closed.
    let mut settled = true;
    loop {
        // The writes of this round, and their places by log.
        let (mut dirty, mut places) = (Vec::<Option<Dirty>>::new(), BTreeMap::new());
        let (mut barriers, mut closed, mut ended) = (Vec::new(), Vec::new(), Vec::new());
        let mut stop = false;
        let begin = journal.as_ref().map(|journal| journal.next_round(began));
        let pause = stalled.pause().into_iter().chain(journal.as_ref().and_then(Journal::pause)).min();
        let drained = queue.drain(pause, begin);
        began = Instant::now();
        for job in stalled.try_again(counters).into_iter().chain(drained) {
            let Some(job) = stalled.hold(job) else { continue };
            match job {
                Job::Write(write) => {
                    counters.count_request();
                    let at = *places.entry(write.log.id).or_insert(dirty.len());
                    match dirty.get_mut(at).and_then(Option::as_mut) {
                        Some(run) => run.join(write),
                        None => dirty.push(Some(Dirty::new(write))),
                    }
                }
                Job::Roll(roll) => {
                    // Sync this round's writes of the log first, in its own file. The roll syncs those of earlier
                    // rounds if necessary.
                    if let Some(run) = places.remove(&roll.log.id).and_then(|at| dirty[at].take()) {
                        commit(vec![run], None, counters);
                    }
                    if let Some(journal) = journal.as_ref().filter(|_| !roll.dropped.is_empty()) {
                        journal.status().contents().note_truncation(&roll.log.directory);
                    }
                    if let Some(roll) = roll.run(counters) {
                        stalled.add(roll, counters);
                    }
                }
                Job::Barrier { done, .. } => barriers.push(done),
                Job::Close(log) => closed.push(log),
                Job::ReplaceJournal => journal.iter_mut().for_each(Journal::begin_replacement),
                Job::EndJournal(done) => ended.push(done),
                Job::Stop => stop = true,
            }
        }
        commit(dirty.into_iter().flatten().collect(), journal.as_mut(), counters);
        barriers.into_iter().for_each(|done| done());
        if let Some(journal) = &mut journal {
            journal.settle_closed(&closed);
            journal.settle_old(counters);
            journal.finish_replacement();
        }
        for done in ended {
            settled &= journal.take().is_none_or(Journal::finish);
            done(settled);
        }
        if stop {
            stalled.give_up();
            return;
        }
    }
}

/// A panic in a writer thread means a broken invariant, and its logs would wait forever. The process therefore aborts
/// and recovers at its next startup.
struct AbortOnPanic;

impl Drop for AbortOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            tracing::error!("a log-writer thread panicked; aborting the process");
            std::process::abort();
        }
    }
}
