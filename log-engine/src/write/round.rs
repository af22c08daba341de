//! The rounds of a writer thread (group commit).
//!
//! A round combines the queued writes of each log, and writes them to its segment. Some become durable with one sync of the
//! [journal](crate::journal), the others with [concurrent syncs](super::syncs) of their segments. The thread waits only for the
//! journal: while a log syncs or rolls its segment, its jobs stay in its backlog, and the other logs continue.
//!
//! *Invariant:* a write enters the journal only after all earlier writes of its log are durable. Otherwise a recovery could cut the
//! log before it, and a later replay would overwrite the entries that have taken its place.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, Instant},
};

use super::{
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
    journal::{Journal, WriteSizes},
    shared::Shared,
};

/// The number of concurrent rolls of one writer thread.
const ROLLS_MAX: usize = 8;
/// The pause between two attempts to start a segment while the process is at its open file limit.
const STALL_PAUSE: Duration = Duration::from_millis(100);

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
    journal: Option<Journal>,
    syncs: Arc<Syncs>,
    rolls: Arc<Pool>,
    counters: Arc<Counters>,
    /// The logs of the next round.
    ready: BTreeMap<u64, Backlog>,
    /// The logs that wait for a sync, a roll or a file descriptor.
    waiting: BTreeMap<u64, Backlog>,
    /// Those that wait for a file descriptor, and the times of their next attempts.
    stalled: BTreeSet<u64>,
    retries: VecDeque<(Instant, Box<Roll>)>,
}

/// The work that a round has for the journal.
#[derive(Default)]
struct Round {
    writes: Vec<Dirty>,
    closed: Vec<Arc<Shared>>,
}

impl Writer {
    pub(super) fn new(queue: Arc<Queue>, journal: Option<Journal>, syncs: Arc<Syncs>, counters: Arc<Counters>) -> Self {
        let (rolls, (ready, waiting, stalled, retries)) = (Pool::new("log-roll", ROLLS_MAX), Default::default());
        Self { queue, journal, syncs, rolls, counters, ready, waiting, stalled, retries }
    }

    pub(super) fn run(mut self) {
        let _guard = AbortOnPanic;
        // `is_settled` is true if all segments were synced when the journal was closed.
        let (mut begin, mut is_settled, mut is_stopping) = (None, true, false);
        while !(is_stopping && self.ready.is_empty() && self.waiting.is_empty()) {
            let (jobs, mut ended) = (self.queue.drain(self.pause(), begin), Vec::new());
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
                    Job::ReplaceJournal => self.journal.iter_mut().for_each(Journal::begin_replacement),
                    Job::EndJournal(done) => ended.push(done),
                    Job::Stop => is_stopping = true,
                }
            }
            while let Some((_, roll)) = self.retries.pop_front_if(|(due, _)| *due <= began) {
                self.start_roll(roll);
            }
            let mut round = Round::default();
            std::mem::take(&mut self.ready)
                .into_iter()
                .for_each(|(log, backlog)| self.advance(log, backlog, &mut round));
            let is_journaled = !round.writes.is_empty();
            self.commit(round);
            begin = self.journal.as_ref().filter(|_| is_journaled).map(|journal| journal.next_round(began));
            for done in ended {
                is_settled &= self.journal.take().is_none_or(Journal::finish);
                done(is_settled);
            }
        }
    }

    /// Returns how long the thread may wait for a job; `None` for no limit.
    fn pause(&self) -> Option<Duration> {
        if !self.ready.is_empty() {
            return Some(Duration::ZERO);
        }
        let retry = self.retries.front().map(|(due, _)| due.saturating_duration_since(Instant::now()));
        retry.into_iter().chain(self.journal.as_ref().and_then(Journal::pause)).min()
    }

    fn backlog(&mut self, log: u64) -> &mut Backlog {
        self.waiting.get_mut(&log).unwrap_or_else(|| self.ready.entry(log).or_insert_with(|| Backlog::with_capacity(1)))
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
            tracing::warn!(directory = %roll.log.directory.display(), "open file limit reached: a log cannot create its next segment, and its writes are stalled; raise the limit");
        }
        self.retries.push_back((Instant::now() + STALL_PAUSE, roll));
    }

    fn start_roll(&self, roll: Box<Roll>) {
        if let Some(journal) = self.journal.as_ref().filter(|_| !roll.dropped.is_empty()) {
            journal.status().contents().note_truncation(&roll.log.directory);
        }
        let (log, queue, counters) = (roll.log.id, self.queue.clone(), self.counters.clone());
        self.rolls.spawn(move || queue.push(roll.run(&counters).map_or(Job::Resume(log), Job::Stalled)));
    }

    /// Takes the next step of a log, unless it has to wait for the log's sync.
    fn advance(&mut self, log: u64, mut backlog: Backlog, round: &mut Round) {
        let Some(step) = backlog.pop_front() else { return };
        let sizes = self.journal.as_ref().map_or_else(WriteSizes::default, Journal::sizes);
        // Smaller writes gain more from being combined, and from returning to the journal, than from being written early.
        let may_overlap = matches!(&step, Step::Write(write) if sizes.is_large(write.bytes()));
        if !may_overlap && self.syncs.resume_later(log, &self.queue) {
            backlog.push_front(step);
            self.waiting.insert(log, backlog);
            return;
        }
        match step {
            Step::Write(write) => {
                // A roll has to sync the segment anyway.
                let is_journaled = !matches!(backlog.front(), Some(Step::Roll(_))) && self.prefers_journal(&write);
                match write.write(is_journaled, &self.counters) {
                    Ok(()) if is_journaled => round.writes.push(write),
                    _ => self.syncs.add(write),
                }
            }
            Step::Roll(roll) => {
                self.waiting.insert(log, backlog);
                return self.start_roll(roll);
            }
            Step::Barrier(done) => done(),
            Step::Close(log) => round.closed.push(log),
        }
        if !backlog.is_empty() {
            self.ready.insert(log, backlog);
        }
    }

    fn prefers_journal(&self, write: &Dirty) -> bool {
        let Some(journal) = self.journal.as_ref().filter(|journal| journal.serves(&write.log)) else { return false };
        let suits = journal.sizes().suits_journal(write.bytes(), self.counters.sync_latency(), || self.syncs.count());
        if suits && journal.has_failed() {
            self.counters.count_journal_misses(1);
            return false;
        }
        suits
    }

    /// Makes the writes durable in the journal. Those for which it has no space sync their segments.
    fn commit(&mut self, Round { mut writes, closed }: Round) {
        let Some(journal) = &mut self.journal else { return };
        while !writes.is_empty() {
            let count = journal.write(&Vec::from_iter(writes.iter().map(Dirty::piece)), &self.counters);
            if count == 0 {
                self.counters.count_journal_misses(writes.len());
                writes.drain(..).for_each(|write| self.syncs.add(write));
            }
            writes.drain(..count).for_each(|write| write.finish(&Ok(())));
        }
        journal.settle_closed(&closed);
        journal.settle_old(&self.counters);
        journal.finish_replacement();
    }
}
