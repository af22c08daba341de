//! Keeps each run on one CPU. Only one of its threads runs at a time, and waking a thread on another CPU is slow.

#[cfg(target_os = "linux")]
use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};

/// Returns the CPUs that this thread may use, beginning with its current one.
#[cfg(target_os = "linux")]
pub(super) fn cpus() -> Vec<usize> {
    let allowed = sched_getaffinity(None).unwrap_or_default();
    let current = sched_getcpu();
    (current..CpuSet::MAX_CPU).chain(0..current).filter(|cpu| allowed.is_set(*cpu)).collect()
}

/// Restricts this thread, and the processes that it starts, to one CPU.
#[cfg(target_os = "linux")]
pub(super) fn pin(cpu: usize) {
    let mut set = CpuSet::new();
    set.set(cpu);
    // Without it, the run is only slower.
    let _ = sched_setaffinity(None, &set);
}

#[cfg(not(target_os = "linux"))]
pub(super) fn cpus() -> Vec<usize> {
    Vec::new()
}

#[cfg(not(target_os = "linux"))]
pub(super) fn pin(_: usize) {}
