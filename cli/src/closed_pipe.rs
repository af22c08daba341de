//! Detects that the reader of stdout has closed the pipe. `grep -m1` does that while `consume` still waits for records.

use std::{future::pending, io, os::fd::AsFd, thread};

use rustix::event::{PollFd, PollFlags, poll};
use tokio::sync::oneshot;

use crate::error::Failure;

/// Resolves once the reader of stdout has closed the pipe. Never resolves if stdout is a file.
pub(crate) async fn wait() -> Failure {
    let (tell, told) = oneshot::channel();
    // poll(2) reports a closed reader on every system; tokio does not on macOS. The thread ends with the process.
    let watcher = thread::Builder::new().name("output".to_owned()).spawn(move || {
        let output = io::stdout();
        // Linux always reports a hangup, but macOS ignores a descriptor with an empty event mask.
        let mut watched = [PollFd::from_borrowed_fd(output.as_fd(), PollFlags::HUP)];
        while let Err(rustix::io::Errno::INTR) = poll(&mut watched, None) {}
        if watched[0].revents().intersects(PollFlags::ERR | PollFlags::HUP) {
            _ = tell.send(());
        }
    });
    match (watcher, told.await) {
        (Ok(_), Ok(())) => Failure::Output(io::ErrorKind::BrokenPipe.into()),
        _ => pending().await,
    }
}
