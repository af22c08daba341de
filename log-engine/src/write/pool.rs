//! Threads for calls that wait for the disk. They start on demand, and exit when they are idle.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use parking_lot::{Condvar, Mutex, MutexGuard};

const IDLE_MAX: Duration = Duration::from_secs(10);

/// Starts tasks in order. Its callers queue at most one task for each log.
pub(crate) struct Pool {
    name: &'static str,
    threads_max: usize,
    state: Mutex<State>,
    wake: Condvar,
}

#[derive(Default)]
struct State {
    tasks: VecDeque<Box<dyn FnOnce() + Send>>,
    threads: usize,
    busy: usize,
}

impl Pool {
    pub(crate) fn new(name: &'static str, threads_max: usize) -> Arc<Self> {
        Arc::new(Self { name, threads_max, state: Mutex::default(), wake: Condvar::new() })
    }

    /// Runs a task on another thread, or on this one if the process cannot start any.
    pub(crate) fn spawn(self: &Arc<Self>, task: impl FnOnce() + Send + 'static) {
        let mut state = self.state.lock();
        if state.busy + state.tasks.len() >= state.threads && state.threads < self.threads_max {
            let pool = self.clone();
            let started = std::thread::Builder::new().name(self.name.into()).spawn(move || pool.work());
            state.threads += usize::from(started.is_ok());
        }
        if state.threads == 0 {
            drop(state);
            return task();
        }
        state.tasks.push_back(Box::new(task));
        drop(state);
        self.wake.notify_one();
    }

    fn work(&self) {
        let _guard = AbortOnPanic;
        let mut state = self.state.lock();
        loop {
            self.wake.wait_while_for(&mut state, |state| state.tasks.is_empty(), IDLE_MAX);
            let Some(task) = state.tasks.pop_front() else { break };
            state.busy += 1;
            MutexGuard::unlocked(&mut state, task);
            state.busy -= 1;
        }
        state.threads -= 1;
    }
}

/// A panic in a thread of the write path means a broken invariant, and its logs would wait forever. The process
/// therefore aborts and recovers at its next startup.
pub(super) struct AbortOnPanic;

impl Drop for AbortOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            tracing::error!("a thread of the log engine panicked; aborting the process");
            std::process::abort();
        }
    }
}
