//! Logs that cannot start their next segment, because the process has reached its limit of open files.
//!
//! This is no failure. The log's queued writes wait here, in order, while the thread serves its other logs. Like the queue, this
//! list is bounded by what callers have in flight.

use std::{
    sync::atomic::Ordering::Relaxed,
    time::{Duration, Instant},
};

use super::{counters::Counters, job::Job, roll::Roll};
use crate::Shortage;

/// The pause between two attempts to start a segment.
const PAUSE: Duration = Duration::from_millis(100);

/// A log that waits.
struct HeldLog {
    roll: Box<Roll>,
    /// The log's later jobs.
    behind: Vec<Job>,
}

/// See the module.
#[derive(Default)]
pub(super) struct Held {
    logs: Vec<HeldLog>,
    tried: Option<Instant>,
}

impl Held {
    /// How long the thread may sleep at most; `None` if no log waits.
    pub(super) fn pause(&self) -> Option<Duration> {
        (!self.logs.is_empty()).then_some(PAUSE)
    }

    /// Makes a log wait until it can start this segment.
    pub(super) fn add(&mut self, roll: Box<Roll>, counters: &Counters) {
        counters.waiting.fetch_add(1, Relaxed);
        tracing::warn!(directory = %roll.log.directory.display(), "the limit of open files is reached: a log cannot start its next segment, and its writes wait; raise the limit");
        self.tried.get_or_insert_with(Instant::now);
        self.logs.push(HeldLog { roll, behind: Vec::new() });
    }

    /// Queues a job if its log waits here; returns it otherwise.
    pub(super) fn hold(&mut self, job: Job) -> Option<Job> {
        let Some(log) = job.log() else { return Some(job) };
        match self.logs.iter_mut().find(|held| std::sync::Arc::ptr_eq(&held.roll.log, log)) {
            Some(held) => {
                held.behind.push(job);
                None
            }
            None => Some(job),
        }
    }

    /// Tries again to start the segments, at most every 100 ms. Returns the queued jobs of the logs that succeeded, in order.
    pub(super) fn try_again(&mut self, counters: &Counters) -> Vec<Job> {
        if self.tried.is_none_or(|tried| tried.elapsed() < PAUSE) {
            return Vec::new();
        }
        let mut released = Vec::new();
        for HeldLog { roll, behind } in std::mem::take(&mut self.logs) {
            let log = roll.log.clone();
            match roll.run(counters) {
                Some(roll) => self.logs.push(HeldLog { roll, behind }),
                None => {
                    counters.waiting.fetch_sub(1, Relaxed);
                    tracing::info!(directory = %log.directory.display(), "a log that waited for an open file goes on");
                    released.extend(behind);
                }
            }
        }
        self.tried = (!self.logs.is_empty()).then(Instant::now);
        released
    }

    /// Fails all waiting writes, because the thread ends.
    pub(super) fn give_up(self) {
        for HeldLog { roll, behind } in self.logs {
            let failure = roll.log.poison(&std::io::Error::from(Shortage::Files).to_string(), true);
            for job in behind {
                match job {
                    Job::Write(write) => write.done.into_iter().for_each(|done| done(Err(failure.clone()))),
                    Job::Barrier { done, .. } => done(),
                    Job::Roll(_) | Job::Close(_) | Job::EndJournal(_) | Job::Stop => {}
                }
            }
        }
    }
}
