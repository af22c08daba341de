//! The functions with which a program controls its scheduler. Without one, they have no effect.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

#[derive(Clone, Copy)]
#[repr(C, u64)]
#[allow(dead_code, reason = "unsupported systems do not read the fields")]
pub(crate) enum Request {
    GetProcess,
    SetProcess(u64),
    Pause(u64),
    Resume(u64),
    AddToTrace(u64),
    SetClockReadsFree(bool),
    /// A process, and its longest wait for a CPU in nanoseconds.
    SlowDown(u64, u64),
}

#[allow(unreachable_code, unused_variables, reason = "depends on the system")]
fn send(request: Request) -> Option<u64> {
    #[cfg(all(
        target_os = "linux",
        target_env = "gnu",
        target_pointer_width = "64",
        not(target_feature = "crt-static")
    ))]
    return crate::linux::send(request);
    None
}

/// Returns true if this program runs in virtual time.
#[must_use]
pub fn is_active() -> bool {
    send(Request::GetProcess).is_some()
}

/// Makes the trace depend on a value, so that runs in which the value differs have different traces.
pub fn add_to_trace(value: u64) {
    send(Request::AddToTrace(value));
}

/// Calls a function whose clock readings take no virtual time, so that the schedule does not depend on the call.
pub fn without_clock_cost<T>(observe: impl FnOnce() -> T) -> T {
    send(Request::SetClockReadsFree(true));
    let result = observe();
    send(Request::SetClockReadsFree(false));
    result
}

/// A simulated process: a set of threads that can be paused together. A new thread belongs to the process of its
/// creator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Process(u64);

impl Process {
    /// Creates a process without threads.
    #[must_use]
    pub fn create() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        Self(NEXT.fetch_add(1, Ordering::Relaxed))
    }

    /// Returns the process of the calling thread, if it belongs to one.
    #[must_use]
    pub fn current() -> Option<Self> {
        send(Request::GetProcess).filter(|number| *number != 0).map(Self)
    }

    /// Calls a function as part of this process. The threads that it creates stay in the process.
    pub fn enter<T>(self, create_threads: impl FnOnce() -> T) -> T {
        let before = send(Request::SetProcess(self.0));
        let result = create_threads();
        send(Request::SetProcess(before.unwrap_or_default()));
        result
    }

    /// Stops each thread of the process where it next blocks, like SIGSTOP.
    pub fn pause(self) {
        send(Request::Pause(self.0));
    }

    /// Makes each thread of the process wait for up to this long whenever it wakes up, as on a machine with busy CPUs.
    pub fn slow_down(self, cpu_wait_max: Duration) {
        send(Request::SlowDown(self.0, u64::try_from(cpu_wait_max.as_nanos()).unwrap_or(u64::MAX)));
    }

    /// Lets a paused process continue.
    pub fn resume(self) {
        send(Request::Resume(self.0));
    }
}
