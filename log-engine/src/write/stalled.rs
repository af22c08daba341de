//! Logs that are stalled because the process has reached its open file limit and cannot create their next segment.
//!
//! This is not a failure. The log's queued writes wait here, in order, while the thread serves its other logs. Like the
//! queue, this list is bounded by the writes that callers have in flight.

use std::{
    sync::atomic::Ordering::Relaxed,
    time::{Duration, Instant},
};

use super::{counters::Counters, job::Job, roll::Roll};
use crate::Shortage;

/// The pause between two attempts to start a segment.
const PAUSE: Duration = Duration::from_millis(100);

/// A stalled log.
struct StalledLog {
    roll: Box<Roll>,
    /// The log's later jobs.
    behind: Vec<Job>,
}

/// The stalled logs of one writer thread.
#[derive(Default)]
pub(super) struct StalledLogs {
    logs: Vec<StalledLog>,
    tried: Option<Instant>,
}

impl StalledLogs {
    /// Returns the maximum time that the thread may sleep; `None` if no log is stalled.
    pub(super) fn pause(&self) -> Option<Duration> {
        (!self.logs.is_empty()).then_some(PAUSE)
    }

    /// Makes a log wait until it can start this segment.
    pub(super) fn add(&mut self, roll: Box<Roll>, counters: &Counters) {
        counters.waiting.fetch_add(1, Relaxed);
        tracing::warn!(directory = %roll.log.directory.display(), "open file limit reached: a log cannot create its next segment, and its writes are stalled; raise the limit");
        self.tried.get_or_insert_with(Instant::now);
        self.logs.push(StalledLog { roll, behind: Vec::new() });
    }

    /// Queues a job if its log waits here; returns it otherwise.
    pub(super) fn hold(&mut self, job: Job) -> Option<Job> {
        let Some(log) = job.log() else { return Some(job) };
        match self.logs.iter_mut().find(|stalled| std::sync::Arc::ptr_eq(&stalled.roll.log, log)) {
            Some(stalled) => {
                stalled.behind.push(job);
                None
            }
            None => Some(job),
        }
    }

    /// Tries again to start the segments, at most every 100 ms. Returns the queued jobs of the logs that succeeded, in
    /// order.
    pub(super) fn try_again(&mut self, counters: &Counters) -> Vec<Job> {
        if self.tried.is_none_or(|tried| tried.elapsed() < PAUSE) {
            return Vec::new();
        }
        let mut released = Vec::new();
        for StalledLog { roll, behind } in std::mem::take(&mut self.logs) {
            let log = roll.log.clone();
            match roll.run(counters) {
                Some(roll) => self.logs.push(StalledLog { roll, behind }),
                None => {
                    counters.waiting.fetch_sub(1, Relaxed);
                    tracing::info!(directory = %log.directory.display(), "a log that was waiting for a file descriptor has resumed");
                    released.extend(behind);
                }
            }
        }
        self.tried = (!self.logs.is_empty()).then(Instant::now);
        released
    }

    /// Fails all waiting writes, because the thread exits.
    pub(super) fn give_up(self) {
        for StalledLog { roll, behind } in self.logs {
            let failure = roll.log.poison(&std::io::Error::from(Shortage::Files).to_string(), true);
            for job in behind {
                match job {
                    Job::Write(write) => write.done.into_iter().for_each(|done| done(Err(failure.clone()))),
                    Job::Barrier { done, .. } => done(),
                    Job::Roll(_) | Job::Close(_) | Job::ReplaceJournal | Job::EndJournal(_) | Job::Stop => {}
                }
            }
        }
    }
}
