//! The thread that sends and answers pings. It has a runtime of its own, so that a busy node does not look like a dead
//! one. It falls silent if the main runtime hangs.

use std::{io, thread, time::Duration};

use parking_lot::Mutex;
use tokio::{
    runtime::{Builder, Handle, Runtime},
    sync::oneshot,
    time::Instant,
};

use crate::{net::adopt_sockets_on_this_thread, peers::Delays};

/// The main runtime hangs if it has not run the watchdog for this long. Its recent lateness extends that.
const HANGS_AFTER: Duration = Duration::from_secs(3);

/// The state that the main runtime shares with the thread.
#[derive(Debug, Default)]
pub(crate) struct Liveness {
    runtime: Mutex<Option<Handle>>,
    /// The time by which the main runtime must run the watchdog again.
    deadline: Mutex<Option<Instant>>,
}

/// A guard that ends the thread and all its tasks.
#[derive(Debug)]
pub(crate) struct LivenessThread<'a> {
    liveness: &'a Liveness,
    _stop: oneshot::Sender<()>,
}

impl Liveness {
    pub(crate) fn start(&self) -> io::Result<LivenessThread<'_>> {
        let (stop, stopped) = oneshot::channel::<()>();
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        // Dropping a runtime would block, which a task must not do if the thread cannot be created.
        let runtime = ShutdownOnDrop(Some(runtime));
        thread::Builder::new().name("liveness".to_owned()).spawn(move || {
            adopt_sockets_on_this_thread();
            runtime.run_until(stopped);
        })?;
        *self.runtime.lock() = Some(handle);
        Ok(LivenessThread { liveness: self, _stop: stop })
    }

    /// Returns the runtime of the thread, while it runs.
    pub(crate) fn runtime(&self) -> Option<Handle> {
        self.runtime.lock().clone()
    }

    /// Records that the main runtime runs its tasks.
    pub(crate) fn note_progress(&self, now: Instant, delays: &Delays) {
        *self.deadline.lock() = Some(now + delays.with_round_trips(HANGS_AFTER, 0));
    }

    /// Returns true if the main runtime has stopped running its tasks.
    pub(crate) fn hangs(&self, now: Instant) -> bool {
        self.deadline.lock().is_some_and(|deadline| now >= deadline)
    }
}

impl Drop for LivenessThread<'_> {
    fn drop(&mut self) {
        *self.liveness.runtime.lock() = None;
    }
}

/// A runtime that does not wait for its blocking tasks when it is dropped.
struct ShutdownOnDrop(Option<Runtime>);

impl ShutdownOnDrop {
    fn run_until(self, end: impl Future) {
        if let Some(runtime) = &self.0 {
            runtime.block_on(end);
        }
    }
}

impl Drop for ShutdownOnDrop {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}
