//! A watchdog that terminates the process if shutdown hangs.

use std::{thread, time::Duration};

use rustix::process::{Signal, getpid, kill_process};

/// The timeout for the exit itself. Libraries join their threads on exit, and those may be blocked on the disk.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Terminates this process with exit code 1 if it is still running after `timeout`.
///
/// Tasks that wait for a hung disk cannot stop. Terminating the process loses no acknowledged data, because that data
/// is on stable storage on a majority of the replicas. The watchdog uses dedicated threads, because all other threads,
/// and logging, may be blocked.
pub fn end_process_after(timeout: Duration) {
    let watchdog = move || {
        thread::sleep(timeout);
        thread::spawn(move || {
            tracing::error!(
                "the node has not stopped within {timeout:?}, possibly because its disk hangs; exiting anyway, which \
                 loses no acknowledged data"
            );
            std::process::exit(1);
        });
        thread::sleep(EXIT_TIMEOUT);
        if let Err(error) = kill_process(getpid(), Signal::KILL) {
            tracing::error!(%error, "cannot kill the process");
        }
    };
    if let Err(error) = thread::Builder::new().name("deadline".to_owned()).spawn(watchdog) {
        tracing::warn!(%error, "cannot start the shutdown watchdog; the process will not exit if shutdown hangs");
    }
}
