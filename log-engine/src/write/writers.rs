//! Group commit: a small, fixed set of threads writes and syncs the logs of a node.
//!
//! A thread drains its queue and joins the writes of each log into one vectored write. It issues one `fdatasync` for each file
//! written, then calls the completions. It never waits to collect more: writes that queue up during one sync share the next. All
//! jobs of a log, votes and appends alike, go through one queue and keep their order.
//!
//! With a journal ([`crate::journal`]), one `fdatasync` serves all small writes of a round, and rounds keep a distance.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
        mpsc::channel,
    },
    time::{Duration, Instant},
};

use parking_lot::{Condvar, Mutex, MutexGuard};

use super::{
    counters::{Counters, WriterStats},
    dirty::{Dirty, commit},
    stalled::Held,
    job::Job,
};
use crate::{
    journal::{Journal, Standing},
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

    /// Waits for jobs and takes them all, but not before `begin`. With `pause`, returns after that time even without jobs.
    fn drain(&self, pause: Option<Duration>, begin: Option<Instant>) -> Vec<Job> {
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
        if let Some(early) = begin.and_then(|begin| begin.checked_duration_since(Instant::now())) {
            // Sleep instead of waiting: further jobs must not wake this thread.
            MutexGuard::unlocked(&mut jobs, || std::thread::sleep(early));
        }
        std::mem::take(&mut *jobs)
    }
}

/// The writer threads of a node. Dropping it ends them once their queues are empty.
pub(crate) struct LogWriters {
    queues: Vec<Arc<Queue>>,
    /// Those of the journals, if there are any.
    standings: Vec<Arc<Standing>>,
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
    /// When the operating system refuses a thread.
    pub(crate) fn start(threads: usize, journals: Vec<Journal>) -> io::Result<Arc<Self>> {
        let counters = Arc::new(Counters::default());
        let standings = journals.iter().map(|journal| journal.standing().clone()).collect();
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
        Ok(Arc::new(Self { queues, standings, next: AtomicUsize::new(0), counters }))
    }

    /// The counters so far.
    pub(crate) fn stats(&self) -> WriterStats {
        self.counters.read(self.standings.iter().filter(|standing| standing.is_out_of_use()).count())
    }

    /// Ends the journals, once the jobs queued so far are done. Returns whether all segments are synced.
    pub(crate) fn end_journals(&self) -> bool {
        let (sender, results) = channel();
        for queue in &self.queues {
            let sender = sender.clone();
            // The receiver waits for each answer.
            queue.push(Job::EndJournal(Box::new(move |ended| _ = sender.send(ended))));
        }
        drop(sender);
        results.iter().filter(|ended| *ended).count() == self.queues.len()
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
        if !self.writers.standings.is_empty() {
            self.push(Job::Close(log.clone()));
        }
    }
}

fn run(queue: &Queue, mut journal: Option<Journal>, counters: &Counters) {
    let _guard = AbortOnPanic;
    let mut held = Held::default();
    let mut began = Instant::now();
    // Whether all segments were synced when the journal ended.
    let mut settled = true;
    loop {
        let mut dirty: Vec<Dirty> = Vec::new();
        let (mut barriers, mut closed, mut ended) = (Vec::new(), Vec::new(), Vec::new());
        let mut stop = false;
        let begin = journal.as_ref().map(|journal| journal.next_round(began));
        let pause = held.pause().into_iter().chain(journal.as_ref().and_then(Journal::pause)).min();
        let drained = queue.drain(pause, begin);
        began = Instant::now();
        for job in held.try_again(counters).into_iter().chain(drained) {
            let Some(job) = held.hold(job) else { continue };
            match job {
                Job::Write(write) => {
                    counters.count_request();
                    match dirty.iter_mut().find(|run| Arc::ptr_eq(&run.log, &write.log)) {
                        Some(run) => run.join(write),
                        None => dirty.push(Dirty::new(write)),
                    }
                }
                Job::Roll(roll) => {
                    // Sync this round's writes of the log first, in its own file. The roll syncs those of earlier rounds if need be.
                    if let Some(at) = dirty.iter().position(|run| Arc::ptr_eq(&run.log, &roll.log)) {
                        commit(vec![dirty.swap_remove(at)], None, counters);
                    }
                    if let Some(roll) = roll.run(counters) {
                        held.add(roll, counters);
                    }
                }
                Job::Barrier { done, .. } => barriers.push(done),
                Job::Close(log) => closed.push(log),
                Job::EndJournal(done) => ended.push(done),
                Job::Stop => stop = true,
            }
        }
        commit(dirty, journal.as_mut(), counters);
        barriers.into_iter().for_each(|done| done());
        if let Some(journal) = &mut journal {
            journal.settle_closed(&closed);
            journal.settle_old(counters);
        }
        for done in ended {
            settled &= journal.take().is_none_or(Journal::finish);
            done(settled);
        }
        if stop {
            held.give_up();
            return;
        }
    }
}

/// A panic in a writer thread means a broken invariant, and its logs would wait for ever. So the process ends, and recovers at its
/// next start.
struct AbortOnPanic;

impl Drop for AbortOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            tracing::error!("a log-writer thread has panicked: the process ends");
            std::process::abort();
        }
    }
}
