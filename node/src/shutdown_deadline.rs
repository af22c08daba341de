//! Ends a process whose node does not stop.

use std::{thread, time::Duration};

use rustix::process::{Signal, getpid, kill_process};

/// How long the exit itself may take: libraries then wait for their threads, which may wait for the disk.
const EXIT_MAX: Duration = Duration::from_secs(1);

/// Ends this process after `patience`, with exit code 1, if it still runs then.
///
/// While a disk hangs, nothing that waits for it can stop. Ending the process loses nothing that was acknowledged, since that is on
/// stable storage of a majority. This runs on threads of its own, since all others, and the log as well, may be waiting.
pub fn end_process_after(patience: Duration) {
    let end = move || {
        thread::sleep(patience);
        thread::spawn(move || {
            tracing::error!(
                "the node has not stopped within {patience:?}, as when its disk hangs: the process ends without it, which loses nothing that was acknowledged"
            );
            std::process::exit(1);
        });
        thread::sleep(EXIT_MAX);
        if let Err(error) = kill_process(getpid(), Signal::KILL) {
            tracing::error!(%error, "the process cannot end itself");
        }
    };
    if let Err(error) = thread::Builder::new().name("deadline".to_owned()).spawn(end) {
        tracing::warn!(%error, "nothing ends the process if the node does not stop");
    }
}
