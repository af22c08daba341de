//! Scheduling decisions: the next thread to run, and the virtual time.
//!
//! Stopping and resuming real threads is in `turn.rs`.

use std::{ffi::c_int, sync::atomic::AtomicU32, time::Duration};

use crate::random::Random;

/// The monotonic clock at the start. It is far from zero because programs subtract durations from it.
pub(crate) const START: Duration = Duration::from_secs(1_000_000);
/// The most virtual time that passes between two turns: about what a turn takes in real time. With less, a test that writes as fast as
/// it can for some seconds would do more work than in real time.
const TURN_NS_MAX: u64 = 200_000;
/// The virtual time that reading a clock takes, so that two readings differ.
const CLOCK_READ: Duration = Duration::from_nanos(50);
const LATE_ONE_IN: u64 = 100;
const LATE_NS_MAX: u64 = 500_000_000;

/// The identity of a thread. It is leaked, because another thread may still be waking it when it exits.
pub(crate) struct Thread {
    /// Threads are numbered in the order of their creation.
    pub(crate) number: u64,
    /// A futex word: 1 when the thread has been given the turn.
    pub(crate) may_run: AtomicU32,
}

/// The event that a blocked thread waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Event {
    /// Only the deadline.
    Timeout,
    /// A wake-up of the futex at this address.
    Futex(usize),
    /// Readiness of this epoll instance.
    Epoll(c_int),
    /// The exit of the thread with this number.
    Exit(u64),
}

struct Entry {
    thread: &'static Thread,
    handle: libc::pthread_t,
    /// `None` once the wait has ended.
    event: Option<Event>,
    /// The deadline of the wait, or the time from which the thread may run. `Duration::MAX` is never.
    until: Duration,
    timed_out: bool,
}

/// All threads of the process and the virtual clock.
pub(crate) struct Schedule {
    /// In the order of creation.
    entries: Vec<Entry>,
    created_count: u64,
    now: Duration,
    pub(crate) choices: Random,
    /// The program's random bytes. Separate from `choices`, so that using more of them does not change the schedule.
    pub(crate) entropy: Random,
    has_late_wakeups: bool,
    turn_count: u64,
    trace: u64,
}

impl Schedule {
    pub(crate) fn new(seed: u64, has_late_wakeups: bool) -> Self {
        let mut choices = Random(seed);
        let entropy = Random(choices.next());
        let entries = Vec::new();
        Self { entries, created_count: 0, now: START, choices, entropy, has_late_wakeups, turn_count: 0, trace: 0 }
    }

    /// Reads the monotonic clock.
    pub(crate) fn now(&mut self) -> Duration {
        self.now += CLOCK_READ;
        self.now
    }

    pub(crate) fn new_thread(&mut self) -> &'static Thread {
        self.created_count += 1;
        Box::leak(Box::new(Thread { number: self.created_count, may_run: 0.into() }))
    }

    /// Adds a runnable thread.
    pub(crate) fn add(&mut self, thread: &'static Thread, handle: libc::pthread_t) {
        self.entries.push(Entry { thread, handle, event: None, until: self.now, timed_out: false });
    }

    /// Removes a thread that exits, and wakes the one that joins it.
    pub(crate) fn remove(&mut self, thread: &Thread) {
        self.entries.retain(|entry| entry.thread.number != thread.number);
        self.wake(Event::Exit(thread.number), usize::MAX);
    }

    /// Returns the number of the thread with this handle, unless it has exited.
    pub(crate) fn number_of(&self, handle: libc::pthread_t) -> Option<u64> {
        self.entries.iter().find(|entry| entry.handle == handle).map(|entry| entry.thread.number)
    }

    fn entry(&mut self, thread: &Thread) -> Option<&mut Entry> {
        self.entries.iter_mut().find(|entry| entry.thread.number == thread.number)
    }

    pub(crate) fn block(&mut self, thread: &Thread, event: Event, until: Duration) {
        if let Some(entry) = self.entry(thread) {
            (entry.event, entry.until) = (Some(event), until);
        }
    }

    /// Returns whether the last wait of a thread was ended by its deadline.
    pub(crate) fn has_timed_out(&mut self, thread: &Thread) -> bool {
        self.entry(thread).is_some_and(|entry| entry.timed_out)
    }

    /// Wakes threads that wait for an event, and returns how many.
    pub(crate) fn wake(&mut self, event: Event, count_max: usize) -> usize {
        let mut count = 0;
        for index in 0..self.entries.len() {
            if count < count_max && self.entries[index].event == Some(event) {
                self.end_wait(index, false);
                count += 1;
            }
        }
        count
    }

    fn end_wait(&mut self, index: usize, timed_out: bool) {
        let is_late = self.has_late_wakeups && self.choices.one_in(LATE_ONE_IN);
        let delay = Duration::from_nanos(if is_late { self.choices.below(LATE_NS_MAX) } else { 0 });
        let entry = &mut self.entries[index];
        (entry.event, entry.until, entry.timed_out) = (None, self.now + delay, timed_out);
    }

    /// Wakes the threads whose epoll instances are ready.
    fn poll(&mut self) {
        let waiting = self.entries.iter().filter_map(|entry| match entry.event {
            Some(Event::Epoll(fd)) => Some(libc::pollfd { fd, events: libc::POLLIN, revents: 0 }),
            _ => None,
        });
        let mut polled: Vec<_> = waiting.collect();
        // SAFETY: the pointer and the length describe the vector.
        if !polled.is_empty() && unsafe { libc::poll(polled.as_mut_ptr(), polled.len() as libc::nfds_t, 0) } > 0 {
            for ready in polled.iter().filter(|polled| polled.revents != 0) {
                self.wake(Event::Epoll(ready.fd), 1);
            }
        }
    }

    /// Chooses the next thread to run, and advances the clock if all are blocked. Returns `None` on a deadlock.
    pub(crate) fn choose(&mut self) -> Option<&'static Thread> {
        self.now += Duration::from_nanos(self.choices.below(TURN_NS_MAX));
        // Polling is a system call, so most turns skip it. The clock never jumps without it.
        let mut has_polled = self.choices.one_in(4);
        if has_polled {
            self.poll();
        }
        loop {
            for index in 0..self.entries.len() {
                if self.entries[index].event.is_some() && self.entries[index].until <= self.now {
                    self.end_wait(index, true);
                }
            }
            let mut runnable = self.entries.iter().filter(|entry| entry.until <= self.now);
            let count = runnable.clone().count() as u64;
            if count > 0 {
                let thread = runnable.nth(self.choices.below(count) as usize)?.thread;
                self.turn_count += 1;
                self.trace = Random(self.trace ^ thread.number ^ (self.now.as_nanos() as u64).rotate_left(16)).next();
                return Some(thread);
            }
            if has_polled {
                self.now =
                    self.entries.iter().map(|entry| entry.until).min().filter(|until| *until != Duration::MAX)?;
            } else {
                self.poll();
                has_polled = true;
            }
        }
    }

    pub(crate) fn summary(&self) -> String {
        let seconds = (self.now - START).as_secs_f64();
        format!("{seconds:.3} s of virtual time, {} turns, trace {:016x}", self.turn_count, self.trace)
    }
}
