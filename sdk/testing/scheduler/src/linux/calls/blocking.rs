//! Blocking calls: futexes, sleeps, epoll and syncs.

use std::{
    ffi::{c_int, c_long},
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

use libc::{clockid_t, epoll_event, timespec};

use super::{
    control,
    environment::{clock_offset, getrandom},
    kernel,
};
use crate::linux::{
    fail,
    schedule::{Event, Schedule},
    turn,
};

/// A thread that wakes another loses the turn once in this many times, as it might be preempted.
const PREEMPTED_ONE_IN: u64 = 8;

fn after(duration: Duration) -> Duration {
    turn::with(Schedule::now).unwrap_or_default().saturating_add(duration)
}

/// Converts a timeout into a deadline. It is relative unless a clock is given.
fn deadline(timeout: &timespec, clock: Option<clockid_t>) -> Duration {
    let time = Duration::new(timeout.tv_sec.max(0) as u64, timeout.tv_nsec as u32);
    clock.map_or_else(|| after(time), |clock| time.saturating_sub(clock_offset(clock)))
}

#[unsafe(no_mangle)]
pub(super) unsafe extern "C" fn syscall(
    number: c_long,
    a: c_long,
    b: c_long,
    c: c_long,
    d: c_long,
    e: c_long,
    f: c_long,
) -> c_long {
    // SAFETY: the caller's arguments are passed on, with the types that the kernel gives them.
    unsafe {
        match number {
            libc::SYS_futex if turn::is_scheduled() => futex(a as _, b as c_int, c as u32, d as _).into(),
            libc::SYS_getrandom if turn::is_scheduled() => getrandom(a as _, b as usize, c as u32) as c_long,
            libc::SYS_ioctl if turn::is_scheduled() && (a, b) == control::MARK => control::serve(c as _),
            _ => kernel::syscall(number, [a, b, c, d, e, f]),
        }
    }
}

unsafe fn futex(word: *const AtomicU32, operation: c_int, value: u32, timeout: *const timespec) -> c_int {
    let event = Event::Futex(word.addr());
    match operation & libc::FUTEX_CMD_MASK {
        command @ (libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET) => {
            // SAFETY: a waiter passes a valid word, and a timeout that is valid or null.
            let (word, timeout) = unsafe { (&*word, timeout.as_ref()) };
            if word.load(Ordering::Relaxed) != value {
                return kernel::failure(libc::EAGAIN);
            }
            let is_realtime = operation & libc::FUTEX_CLOCK_REALTIME != 0;
            let clock = if is_realtime { libc::CLOCK_REALTIME } else { libc::CLOCK_MONOTONIC };
            let clock = (command == libc::FUTEX_WAIT_BITSET).then_some(clock);
            let until = timeout.map_or(Duration::MAX, |timeout| deadline(timeout, clock));
            if turn::wait(event, until) { 0 } else { kernel::failure(libc::ETIMEDOUT) }
        }
        libc::FUTEX_WAKE => {
            let count = turn::with(|schedule| schedule.wake(event, value as usize)).unwrap_or(0);
            if count > 0 && turn::with(|schedule| schedule.choices.one_in(PREEMPTED_ONE_IN)) == Some(true) {
                turn::pass();
            }
            count as c_int
        }
        command => fail(&format!("futex operation {command} is not supported")),
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_nanosleep(clock: clockid_t, flags: c_int, time: &timespec, left: *mut timespec) -> c_int {
    if !turn::is_scheduled() {
        // SAFETY: the caller's arguments are passed on.
        return unsafe {
            original!(clock_nanosleep(clockid_t, c_int, *const timespec, *mut timespec) -> c_int)(
                clock, flags, time, left,
            )
        };
    }
    turn::wait(Event::Timeout, deadline(time, (flags & libc::TIMER_ABSTIME != 0).then_some(clock)));
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn nanosleep(time: &timespec, left: *mut timespec) -> c_int {
    // SAFETY: the caller's arguments are passed on.
    match unsafe { clock_nanosleep(libc::CLOCK_MONOTONIC, 0, time, left) } {
        0 => 0,
        errno => kernel::failure(errno),
    }
}

#[unsafe(no_mangle)]
extern "C" fn sched_yield() -> c_int {
    if !turn::is_scheduled() {
        // SAFETY: the call has no preconditions.
        return unsafe { original!(sched_yield() -> c_int)() };
    }
    turn::pass();
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn epoll_wait(fd: c_int, events: *mut epoll_event, count_max: c_int, mut timeout_ms: c_int) -> c_int {
    if turn::is_scheduled() {
        match u64::try_from(timeout_ms) {
            // A wait, although it is over at once, so that a busy runtime can be paused.
            Ok(0) => _ = turn::wait(Event::Timeout, Duration::ZERO),
            Ok(ms) => _ = turn::wait(Event::Epoll(fd), after(Duration::from_millis(ms))),
            Err(_) => _ = turn::wait(Event::Epoll(fd), Duration::MAX),
        }
        timeout_ms = 0;
    }
    // SAFETY: the caller's arguments are passed on.
    unsafe { original!(epoll_wait(c_int, *mut epoll_event, c_int, c_int) -> c_int)(fd, events, count_max, timeout_ms) }
}

/// No test can observe whether a real file was synced, so the wait for the disk is skipped.
#[unsafe(no_mangle)]
extern "C" fn fsync(fd: c_int) -> c_int {
    // SAFETY: the call has no preconditions.
    if turn::is_scheduled() { 0 } else { unsafe { original!(fsync(c_int) -> c_int)(fd) } }
}
