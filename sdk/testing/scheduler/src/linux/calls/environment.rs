//! Inputs that would differ between runs or machines: clocks, random bytes, the process id and the number of CPUs.

use std::{
    ffi::{c_int, c_uint},
    time::Duration,
};

use libc::{clockid_t, cpu_set_t, pid_t, timespec};

use crate::linux::{
    schedule::{START, Schedule},
    turn,
};

/// The wall clock at the start, since the Unix epoch: December 2026.
const WALL_CLOCK_START: Duration = Duration::from_secs(1_798_000_000);
const PROCESS_ID: pid_t = 4242;
/// Runtimes size their thread pools by this.
const CPU_COUNT: usize = 2;

/// Returns how far a clock is ahead of the monotonic one.
pub(super) fn clock_offset(clock: clockid_t) -> Duration {
    match clock {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => WALL_CLOCK_START - START,
        _ => Duration::ZERO,
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    // SAFETY: the caller passes a writable `timespec`.
    unsafe {
        // Reading the wall clock takes no time, so that the timestamps of additional log lines do not change the
        // schedule.
        let read = if clock_offset(clock).is_zero() { Schedule::now } else { Schedule::peek };
        let Some(now) = turn::with(read) else {
            return original!(clock_gettime(clockid_t, *mut timespec) -> c_int)(clock, time);
        };
        let now = now + clock_offset(clock);
        time.write(timespec { tv_sec: now.as_secs() as i64, tv_nsec: now.subsec_nanos().into() });
    }
    0
}

#[unsafe(no_mangle)]
pub(super) unsafe extern "C" fn getrandom(buffer: *mut u8, size: usize, flags: c_uint) -> isize {
    // SAFETY: the caller passes `size` writable bytes.
    unsafe {
        let fill =
            |schedule: &mut Schedule| (0..size).for_each(|at| buffer.add(at).write(schedule.entropy.next() as u8));
        match turn::with(fill) {
            Some(()) => size as isize,
            None => original!(getrandom(*mut u8, usize, c_uint) -> isize)(buffer, size, flags),
        }
    }
}

#[unsafe(no_mangle)]
extern "C" fn getpid() -> pid_t {
    // SAFETY: the call has no preconditions.
    if turn::is_scheduled() { PROCESS_ID } else { unsafe { original!(getpid() -> pid_t)() } }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn sched_getaffinity(pid: pid_t, size: usize, set: *mut cpu_set_t) -> c_int {
    // SAFETY: the caller passes `size` writable bytes, which the original has accepted as large enough.
    unsafe {
        let result = original!(sched_getaffinity(pid_t, usize, *mut cpu_set_t) -> c_int)(pid, size, set);
        if result == 0 && turn::is_scheduled() {
            set.cast::<u8>().write_bytes(0, size);
            set.cast::<u64>().write((1 << CPU_COUNT) - 1);
        }
        result
    }
}
