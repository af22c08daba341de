//! The rounds of a writer thread (group commit).
//!
//! A round combines the queued writes of each log, and writes them to its segment. Some become durable with one sync of
//! the [journal](crate::journal), the others with [concurrent syncs](super::syncs) of their segments. While a log syncs
//! or rolls its segment, its jobs stay in its backlog, and the other logs continue. On a slow disk that also holds for
//! the journal's sync, which then runs on another thread. On a fast one, the two wake-ups would cost more than the
//! wait.
//!
//! *Invariant:* a write enters the journal only if all earlier writes of its log are durable, or in the same round.
//! Otherwise a recovery could cut the log before it, and a later replay would overwrite the entries that have taken its
//! place.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    mem::take,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, Instant},
};

use super::{
    commit::Commit,
    counters::Counters,
    dirty::Dirty,
    job::Job,
    pool::{AbortOnPanic, Pool},
    queue::Queue,
    roll::Roll,
    syncs::Syncs,
};
use crate::{
    Shortage,
    journal::{Admission, Journal, WriteSizes},
    shared::Shared,
};

/// The number of concurrent rolls of one writer thread.
const ROLLS_MAX: usize = 8;
/// The pause between two attempts to start a segment while the process is at its open file limit.
const STALL_PAUSE: Duration = Duration::from_millis(100);
/// The pause between two attempts to write the durable marks for which the disk has no space.
const MARK_PAUSE: Duration = Duration::from_secs(1);

enum Step {
    Write(Dirty),
    Roll(Box<Roll>),
    Barrier(Box<dyn FnOnce() + Send>),
    Close(Arc<Shared>),
}

/// The steps that a log has yet to take. Like the queue, it is bounded by what callers have in flight.
type Backlog = VecDeque<Step>;

/// The state of a writer thread. Logs are identified by [`Shared::id`].
pub(super) struct Writer {
    queue: Arc<Queue>,
    admission: Option<Admission>,
    /// `None` also while another thread commits a round.
    journal: Option<Box<Journal>>,
    syncs: Arc<Syncs>,
    rolls: Arc<Pool>,
    commits: Arc<Pool>,
    counters: Arc<Counters>,
    /// The logs of the next round.
    ready: BTreeMap<u64, Backlog>,
    /// The logs that wait for a sync, a roll or a file descriptor.
    waiting: BTreeMap<u64, Backlog>,
    /// Those that wait for a file descriptor, and the times of their next attempts.
    stalled: BTreeSet<u64>,
    retries: VecDeque<(Instant, Box<Roll>)>,
    /// The durable marks of idle logs for which the disk has no space, and the time of the next attempt.
    postponed: BTreeMap<u64, Dirty>,
    postponed_until: Option<Instant>,
    /// The work for the journal's next sync.
    next: Commit,
    /// The logs that are in the commit on another thread, and those that have joined `next` during it.
    committing: BTreeSet<u64>,
    joined: BTreeSet<u64>,
}

impl Writer {
    pub(super) fn new(queue: Arc<Queue>, journal: Option<Journal>, syncs: Arc<Syncs>, counters: Arc<Counters>) -> Self {
        let (admission, journal) = journal.map(|journal| (journal.admission().clone(), Box::new(journal))).unzip();
        let rolls = Pool::new("log-roll", ROLLS_MAX);
        let commits = Pool::new("log-commit", 1);
        Self {
            queue,
            admission,
            journal,
            syncs,
            rolls,
            commits,
            counters,
            ready: Default::default(),
            waiting: Default::default(),
            stalled: Default::default(),
            retries: Default::default(),
            postponed: BTreeMap::new(),
            postponed_until: None,
            next: Default::default(),
            committing: Default::default(),
            joined: Default::default(),
        }
    }

    pub(super) fn run(mut self) {
        let _guard = AbortOnPanic;
        // `is_settled` is true if all segments were synced when the journal was closed.
        let mut begin = None;
        let mut is_settled = true;
        let mut is_stopping = false;
        let mut is_replacing = false;
        let mut ended = Vec::new();
        while !(is_stopping && self.ready.is_empty() && self.waiting.is_empty() && self.committing.is_empty()) {
            let jobs = self.queue.drain(self.pause(), begin.take());
            let began = Instant::now();
            for job in jobs {
                match job {
                    Job::Write(write) => {
                        self.counters.count_request();
                        let backlog = self.backlog(write.log.id);
                        match backlog.back_mut() {
                            Some(Step::Write(last)) => last.join(write),
                            _ => backlog.push_back(Step::Write(Dirty::new(write))),
                        }
                    }
                    Job::Roll(roll) => self.backlog(roll.log.id).push_back(Step::Roll(roll)),
                    Job::Barrier { log, done } => self.backlog(log).push_back(Step::Barrier(done)),
                    Job::Close(log) => self.backlog(log.id).push_back(Step::Close(log)),
                    Job::Resume(log) => self.resume(log),
                    Job::Stalled(roll) => self.stall(roll, is_stopping),
                    Job::Committed(journal) => {
                        self.journal = Some(journal);
                        (&take(&mut self.committing) | &self.joined).into_iter().for_each(|log| self.resume(log));
                    }
                    Job::ReplaceJournal => is_replacing = true,
                    Job::EndJournal(done) => ended.push(done),
                    Job::Stop => is_stopping = true,
                }
            }
            while let Some((_, roll)) = self.retries.pop_front_if(|(due, _)| *due <= began) {
                self.start_roll(roll);
            }
            if self.postponed_until.take_if(|due| *due <= began).is_some() {
                self.postponed.retain(|_, mark| !mark.log.is_closed());
                Vec::from_iter(self.postponed.keys().copied()).into_iter().for_each(|log| _ = self.backlog(log));
            }
            take(&mut self.ready).into_iter().for_each(|(log, backlog)| self.advance(log, backlog));
            if !self.committing.is_empty() {
                continue;
            }
            if take(&mut is_replacing) {
                self.journal.iter_mut().for_each(|journal| journal.begin_replacement());
            }
            begin = self.commit(began, ended.is_empty());
            for done in ended.drain(..) {
                self.admission = None;
                is_settled &= self.journal.take().is_none_or(|journal| journal.finish());
                done(is_settled);
            }
        }
    }

    /// Returns how long the thread may wait for a job; `None` for no limit.
    fn pause(&self) -> Option<Duration> {
        if !self.ready.is_empty() {
            return Some(Duration::ZERO);
        }
        let retries = self.retries.front().map(|(due, _)| *due).into_iter().chain(self.postponed_until);
        let retries = retries.map(|due| due.saturating_duration_since(Instant::now()));
        retries.chain(self.journal.as_deref().and_then(Journal::pause)).min()
    }

    /// Returns the backlog of a log. A postponed mark returns to it, because it precedes all later steps.
    fn backlog(&mut self, log: u64) -> &mut Backlog {
        let backlog = match self.waiting.get_mut(&log) {
            Some(waiting) => waiting,
            None => self.ready.entry(log).or_insert_with(|| Backlog::with_capacity(1)),
        };
        backlog.extend(self.postponed.remove(&log).map(Step::Write));
        backlog
    }

    fn resume(&mut self, log: u64) {
        self.ready.extend(self.waiting.remove_entry(&log));
        if self.stalled.remove(&log) {
            self.counters.waiting.fetch_sub(1, Relaxed);
            tracing::info!("a log that was waiting for a file descriptor has resumed");
        }
    }

    fn stall(&mut self, roll: Box<Roll>, is_stopping: bool) {
        if is_stopping {
            roll.log.poison(&std::io::Error::from(Shortage::Files).to_string(), true);
        } else if self.stalled.insert(roll.log.id) {
            self.counters.waiting.fetch_add(1, Relaxed);
            tracing::warn!(directory = %roll.log.directory.display(), "open file limit reached: a log cannot create \
                 its next segment, and its writes are stalled; raise the limit");
        }
        self.retries.push_back((Instant::now() + STALL_PAUSE, roll));
    }

    fn start_roll(&self, roll: Box<Roll>) {
        if let Some(journal) = self.admission.as_ref().filter(|_| !roll.dropped.is_empty()) {
            journal.status.contents().note_truncation(&roll.log.directory);
        }
        let log = roll.log.id;
        let queue = self.queue.clone();
        let counters = self.counters.clone();
        self.rolls.spawn(move || queue.push(roll.run(&counters).map_or(Job::Resume(log), Job::Stalled)));
    }

    /// Takes the next step of a log, unless it has to wait for the log's sync.
    fn advance(&mut self, log: u64, mut backlog: Backlog) {
        let Some(step) = backlog.pop_front() else { return };
        // A roll has to sync the segment anyway.
        let may_use_journal = !matches!(backlog.front(), Some(Step::Roll(_)));
        if self.committing.contains(&log) || self.joined.contains(&log) {
            match step {
                // Just before its commit, a log adds the writes that have arrived since it joined.
                Step::Write(write) if self.committing.is_empty() && may_use_journal && self.prefers_journal(&write) => {
                    match write.write(true, &self.counters) {
                        Ok(()) => self.next.writes.push(write),
                        // The log is poisoned, so this write fails again after the earlier one has completed.
                        Err(_) => backlog.push_front(Step::Write(write)),
                    }
                }
                step => backlog.push_front(step),
            }
            self.waiting.insert(log, backlog);
            return;
        }
        let sizes = self.admission.as_ref().map_or_else(WriteSizes::default, |journal| journal.sizes);
        // Smaller writes gain more from being combined, and from returning to the journal, than from being written
        // early.
        let may_overlap = matches!(&step, Step::Write(write) if sizes.is_large(write.bytes()));
        if !may_overlap && self.syncs.resume_later(log, &self.queue) {
            backlog.push_front(step);
            self.waiting.insert(log, backlog);
            return;
        }
        match step {
            Step::Write(write) => {
                let is_journaled = may_use_journal && self.prefers_journal(&write);
                let is_written = match backlog.is_empty() {
                    true => write.write_if_room(is_journaled, &self.counters),
                    false => write.write(is_journaled, &self.counters).map(|()| true),
                };
                match is_written {
                    Ok(true) if is_journaled => self.join(log).writes.push(write),
                    Ok(false) => {
                        self.postponed.insert(log, write);
                        self.postponed_until.get_or_insert_with(|| Instant::now() + MARK_PAUSE);
                    }
                    _ => self.syncs.add(write),
                }
            }
            Step::Roll(roll) => {
                self.waiting.insert(log, backlog);
                return self.start_roll(roll);
            }
            Step::Barrier(done) => done(),
            Step::Close(closed) => self.join(log).closed.push(closed),
        }
        if !backlog.is_empty() {
            self.ready.insert(log, backlog);
        }
    }

    fn join(&mut self, log: u64) -> &mut Commit {
        if !self.committing.is_empty() {
            self.joined.insert(log);
        }
        &mut self.next
    }

    fn prefers_journal(&self, write: &Dirty) -> bool {
        let Some(journal) = self.admission.as_ref().filter(|journal| journal.serves(&write.log)) else { return false };
        let suits = journal.sizes.suits_journal(write.bytes(), self.counters.sync_latency(), || self.syncs.count());
        if suits && journal.status.has_failed() {
            self.counters.count_journal_misses(1);
            return false;
        }
        suits
    }

    /// Commits the round that `began`, or has another thread do so. Returns the earliest start of the next one.
    fn commit(&mut self, began: Instant, may_delegate: bool) -> Option<Instant> {
        let commit = take(&mut self.next);
        let joined = take(&mut self.joined);
        let has_writes = !commit.writes.is_empty();
        let mut journal = self.journal.take()?;
        if has_writes && may_delegate && self.counters.sync_latency() >= journal.round_interval() {
            self.committing = commit.logs().collect();
            let queue = self.queue.clone();
            let syncs = self.syncs.clone();
            let counters = self.counters.clone();
            self.commits.spawn(move || {
                commit.run(&mut journal, &syncs, &counters);
                queue.push(Job::Committed(journal));
            });
            return None;
        }
        commit.run(&mut journal, &self.syncs, &self.counters);
        joined.into_iter().for_each(|log| self.resume(log));
        let next_round = self.journal.insert(journal).next_round(began);
        has_writes.then_some(next_round)
    }
}
