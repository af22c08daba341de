//! Passes the turn from thread to thread.
//!
//! Invariant: of all scheduled threads, only the one that holds the turn runs. So the turn is also the lock of the
//! [`Schedule`].

use std::{
    cell::{Cell, UnsafeCell},
    ptr,
    sync::atomic::{AtomicI32, AtomicU32, AtomicU64, Ordering},
    time::Duration,
};

use crate::linux::{
    calls::kernel,
    fail,
    schedule::{Event, Schedule, Thread},
};

struct Shared(UnsafeCell<Option<Schedule>>);

// SAFETY: only the holder of the turn accesses the value, and passing the turn is a release and an acquire.
unsafe impl Sync for Shared {}

static SCHEDULE: Shared = Shared(UnsafeCell::new(None));

/// For the watchdog: how often the turn was passed, and the kernel's id of the thread that holds it.
pub(crate) static PASSED_COUNT: AtomicU64 = AtomicU64::new(0);
pub(crate) static HOLDER: AtomicI32 = AtomicI32::new(0);
/// The kernel's id of the thread that has just given up the turn for good, or 0.
static EXITING: AtomicI32 = AtomicI32::new(0);

thread_local! {
    /// `None` in threads that are not scheduled: the watchdog, threads that have exited, and all threads if there is no
    /// seed.
    static CURRENT: Cell<Option<&'static Thread>> = const { Cell::new(None) };
    static KERNEL_ID: Cell<libc::pid_t> = const { Cell::new(0) };
}

/// Starts scheduling, with the calling thread as the holder of the turn.
pub(crate) fn start(mut schedule: Schedule) {
    let thread = schedule.new_thread();
    // SAFETY: no thread is scheduled yet, so nothing else accesses the schedule.
    unsafe {
        schedule.add(thread, libc::pthread_self());
        *SCHEDULE.0.get() = Some(schedule);
    }
    thread.may_run.store(1, Ordering::Relaxed);
    enter(thread);
}

pub(crate) fn is_scheduled() -> bool {
    CURRENT.get().is_some()
}

/// Uses the schedule, or returns `None` if the calling thread is not scheduled.
pub(crate) fn with<T>(use_it: impl FnOnce(&mut Schedule) -> T) -> Option<T> {
    // Meanwhile the thread counts as not scheduled, so a nested call cannot borrow the schedule again.
    let thread = CURRENT.take()?;
    // SAFETY: a scheduled thread that runs holds the turn.
    let result = unsafe { (*SCHEDULE.0.get()).as_mut() }.map(use_it);
    CURRENT.set(Some(thread));
    result
}

/// Makes the calling thread a scheduled one, and waits for its first turn.
pub(crate) fn enter(thread: &'static Thread) {
    // SAFETY: `gettid` has no preconditions.
    KERNEL_ID.set(unsafe { libc::gettid() });
    CURRENT.set(Some(thread));
    take(thread);
}

/// Gives up the turn for good.
pub(crate) fn leave() {
    let Some(()) = with(Schedule::remove) else { return };
    let next = choose();
    CURRENT.set(None);
    EXITING.store(KERNEL_ID.get(), Ordering::Relaxed);
    give(next);
}

/// Blocks until an event or a deadline. Returns false if the deadline came first.
pub(crate) fn wait(event: Event, until: Duration) -> bool {
    with(|schedule| schedule.block(event, until));
    pass();
    with(Schedule::has_timed_out) == Some(false)
}

/// Lets the schedule choose a thread, possibly this one, and returns at this thread's next turn.
pub(crate) fn pass() {
    let Some(thread) = CURRENT.get() else { return };
    PASSED_COUNT.fetch_add(1, Ordering::Relaxed);
    let errno = kernel::errno();
    let next = choose();
    if next.number != thread.number {
        give(next);
        take(thread);
    }
    kernel::set_errno(errno);
}

fn choose() -> &'static Thread {
    with(Schedule::choose).flatten().unwrap_or_else(|| fail("deadlock: all threads are blocked without a timeout"))
}

fn give(thread: &Thread) {
    thread.may_run.store(1, Ordering::Release);
    futex(&thread.may_run, libc::FUTEX_WAKE, 1);
}

fn take(thread: &Thread) {
    while thread.may_run.swap(0, Ordering::Acquire) == 0 {
        futex(&thread.may_run, libc::FUTEX_WAIT, 0);
    }
    HOLDER.store(KERNEL_ID.get(), Ordering::Relaxed);
    match EXITING.swap(0, Ordering::Relaxed) {
        0 => {}
        exiting => wait_for_exit(exiting),
    }
}

/// An exiting thread still frees memory. If another ran meanwhile, the addresses of later allocations would vary.
fn wait_for_exit(thread: libc::pid_t) {
    // SAFETY: these calls have no pointer arguments, and signal 0 only checks that the thread exists.
    unsafe {
        let process = kernel::syscall(libc::SYS_getpid, [0; 6]);
        while kernel::syscall(libc::SYS_tgkill, [process, thread.into(), 0, 0, 0, 0]) == 0 {
            kernel::syscall(libc::SYS_sched_yield, [0; 6]);
        }
    }
}

fn futex(word: &AtomicU32, operation: i32, value: i64) {
    let operation = (operation | libc::FUTEX_PRIVATE_FLAG).into();
    // SAFETY: the word is valid, and a null timeout means none.
    unsafe { kernel::syscall(libc::SYS_futex, [ptr::from_ref(word) as i64, operation, value, 0, 0, 0]) };
}
