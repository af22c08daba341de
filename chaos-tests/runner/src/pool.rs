//! Decides which tests run at the same time.
//!
//! Tests in real time mostly wait, but need the CPU promptly. The others only compute, and their result does not depend on how fast.
//! So both kinds run at once, the second at a lower priority.

use std::{
    sync::{
        atomic::{AtomicUsize, Ordering},
        mpsc,
    },
    thread,
};

use crate::{
    modes::Mode,
    process::{Job, Outcome},
};

/// The most tests in real time that run at once. They share the disk and a range of ports.
const REAL_TIME_WORKERS_MAX: usize = 8;
/// A third of the normal share of the CPU. With less, these tests would starve on a machine that has other work.
#[cfg(target_os = "linux")]
const BACKGROUND_NICENESS: i32 = 5;

/// Runs all jobs, and calls `report` as each one ends.
pub(crate) fn run(jobs: &[Job<'_>], cores: usize, mut report: impl FnMut(&Job<'_>, Outcome)) {
    let (background, real_time): (Vec<_>, Vec<_>) =
        jobs.iter().partition(|job| job.schedule.is_some() || job.mode == Mode::Compute);
    let (alone, real_time): (Vec<_>, Vec<_>) = real_time.into_iter().partition(|job| job.mode == Mode::Alone);
    let (sender, outcomes) = mpsc::sync_channel(cores);
    let run_all = |jobs: &[_], worker_count, sender: &mpsc::SyncSender<_>| {
        let next = AtomicUsize::new(0);
        let work = || {
            while let Some(&job) = jobs.get(next.fetch_add(1, Ordering::Relaxed)) {
                let job: &Job<'_> = job;
                if sender.send((job, job.run())).is_err() {
                    break;
                }
            }
        };
        thread::scope(|scope| (0..worker_count).for_each(|_| drop(scope.spawn(work))));
    };
    let run_stages = move || {
        run_all(&alone, 1, &sender);
        thread::scope(|scope| {
            scope.spawn(|| {
                // On Linux the priority belongs to a thread, and its threads and child processes inherit it.
                #[cfg(target_os = "linux")]
                let _ = rustix::process::nice(BACKGROUND_NICENESS);
                run_all(&background, cores, &sender);
            });
            run_all(&real_time, (cores + 1).min(REAL_TIME_WORKERS_MAX), &sender);
        });
    };
    thread::scope(|scope| {
        scope.spawn(run_stages);
        outcomes.into_iter().for_each(|(job, outcome)| report(job, outcome));
    });
}
