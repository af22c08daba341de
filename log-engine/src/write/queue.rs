//! The queue of a writer thread.

use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use super::job::Job;

#[derive(Default)]
pub(super) struct Queue {
    jobs: Mutex<Vec<Job>>,
    wake: Condvar,
}

impl Queue {
    pub(super) fn push(&self, job: Job) {
        let mut jobs = self.jobs.lock();
        jobs.push(job);
        drop(jobs);
        self.wake.notify_one();
    }

    /// Waits for jobs and takes them all, but not before `begin`. With `pause`, returns after that time even without
    /// jobs.
    pub(super) fn drain(&self, pause: Option<Duration>, begin: Option<Instant>) -> Vec<Job> {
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
