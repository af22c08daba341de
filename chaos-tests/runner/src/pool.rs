//! Decides which tests run concurrently.
//!
//! Real-time tests spend two thirds of their time waiting but need the CPU promptly, so at most two run per core. The
//! other tests are CPU-bound, and their results do not depend on speed. One of them at a time uses idle CPU time at a
//! low priority, and the rest run at the end.

use std::{
    sync::{
        atomic::{AtomicBool, Ordering},
        mpsc,
    },
    thread,
};

use parking_lot::Mutex;

use crate::{
    modes::Mode,
    process::{Job, Outcome},
};

/// The maximum number of tests in real time that run at once. They share the disk and a range of ports.
const REAL_TIME_WORKERS_MAX: usize = 8;
/// A tenth of the normal share of the CPU. With less, a test would time out on a machine that has other work.
#[cfg(target_os = "linux")]
const BACKGROUND_NICENESS: i32 = 10;

/// Runs all jobs, and calls `report` as each one ends.
pub(crate) fn run(jobs: &[Job<'_>], cores: usize, mut report: impl FnMut(&Job<'_>, Outcome)) {
    let (background, real_time): (Vec<_>, Vec<_>) =
        jobs.iter().partition(|job| job.schedule.is_some() || job.mode == Mode::Compute);
    let (alone, real_time): (Vec<_>, Vec<_>) = real_time.into_iter().partition(|job| job.mode == Mode::Alone);
    let [alone, real_time, background] = [alone, real_time, background].map(|jobs| Mutex::new(jobs.into_iter()));
    let (sender, outcomes) = mpsc::sync_channel(cores);

    let run_stages = move || {
        // Returns false if the queue is empty.
        let run_next = |queue: &Mutex<std::vec::IntoIter<_>>| {
            let job: Option<&Job<'_>> = queue.lock().next();
            job.is_some_and(|job| sender.send((job, job.run())).is_ok())
        };
        let run_all = |queue, worker_count| {
            thread::scope(|scope| (0..worker_count).for_each(|_| drop(scope.spawn(|| while run_next(queue) {}))));
        };
        run_all(&alone, 1);
        let is_real_time_done = AtomicBool::new(false);
        thread::scope(|scope| {
            scope.spawn(|| {
                // On Linux the priority belongs to a thread, and its child processes inherit it.
                #[cfg(target_os = "linux")]
                let _ = rustix::process::nice(BACKGROUND_NICENESS);
                while run_next(&background) {
                    if is_real_time_done.load(Ordering::Relaxed) {
                        break;
                    }
                }
            });
            run_all(&real_time, (2 * cores).min(REAL_TIME_WORKERS_MAX));
            is_real_time_done.store(true, Ordering::Relaxed);
            run_all(&background, cores);
        });
    };
    thread::scope(|scope| {
        scope.spawn(run_stages);
        outcomes.into_iter().for_each(|(job, outcome)| report(job, outcome));
    });
}
