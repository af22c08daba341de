//! Scheduling decisions: the next thread to run, and the virtual time.
//!
//! Stopping and resuming real threads is in `turn.rs`.

use std::{collections::BTreeMap, ffi::c_int, sync::atomic::AtomicU32, time::Duration};

use crate::linux::random::Random;

/// The monotonic clock at the start. It is far from zero because programs subtract durations from it.
pub(crate) const START: Duration = Duration::from_secs(1_000_000);
/// The most virtual time that passes between two turns: about what a turn takes in real time. With less, a test that
/// writes as fast as it can for some seconds would do more work than in real time.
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
    /// The simulated process that the thread belongs to.
    process: u64,
    is_paused: bool,
    /// False from the start of a turn until the thread blocks. A thread that has lost the turn without blocking may
    /// hold a lock that other processes need, so a pause does not stop it yet.
    has_blocked: bool,
}

impl Entry {
    fn is_frozen(&self) -> bool {
        self.is_paused && self.has_blocked
    }
}

/// All threads of the process and the virtual clock.
pub(crate) struct Schedule {
    /// In the order of creation.
    entries: Vec<Entry>,
    /// The entry of the thread that holds the turn.
    running_index: usize,
    created_count: u64,
    now: Duration,
    pub(crate) choices: Random,
    /// The program's random bytes. Separate from `choices`, so that using more of them does not change the schedule.
    pub(crate) entropy: Random,
    has_late_wakeups: bool,
    /// The longest wait for a CPU of each slow process, in nanoseconds.
    cpu_waits: BTreeMap<u64, u64>,
    pub(crate) are_clock_reads_free: bool,
    turn_count: u64,
    trace: u64,
}

impl Schedule {
    pub(crate) fn new(seed: u64, has_late_wakeups: bool) -> Self {
        let mut choices = Random(seed);
        let entropy = Random(choices.next());
        let entries = Vec::new();
        Self {
            entries,
            running_index: 0,
            created_count: 0,
            now: START,
            choices,
            entropy,
            has_late_wakeups,
            cpu_waits: BTreeMap::new(),
            are_clock_reads_free: false,
            turn_count: 0,
            trace: 0,
        }
    }

    /// Reads the monotonic clock.
    pub(crate) fn now(&mut self) -> Duration {
        if !self.are_clock_reads_free {
            self.now += CLOCK_READ;
        }
        self.now
    }

    /// Returns the monotonic time without advancing it.
    pub(crate) fn peek(&mut self) -> Duration {
        self.now
    }

    pub(crate) fn new_thread(&mut self) -> &'static Thread {
        self.created_count += 1;
        Box::leak(Box::new(Thread { number: self.created_count, may_run: 0.into() }))
    }

    /// Adds a runnable thread to the process of the running one.
    pub(crate) fn add(&mut self, thread: &'static Thread, handle: libc::pthread_t) {
        let (process, is_paused) = self.running().map_or((0, false), |creator| (creator.process, creator.is_paused));
        let event = None;
        let until = self.now;
        self.entries.push(Entry {
            thread,
            handle,
            event,
            until,
            timed_out: false,
            process,
            is_paused,
            has_blocked: true,
        });
    }

    fn running(&mut self) -> Option<&mut Entry> {
        self.entries.get_mut(self.running_index)
    }

    /// Returns the process of the running thread.
    pub(crate) fn process(&mut self) -> u64 {
        self.running().map_or(0, |entry| entry.process)
    }

    /// Moves the running thread to a process.
    pub(crate) fn set_process(&mut self, process: u64) {
        if let Some(entry) = self.running() {
            entry.process = process;
        }
    }

    pub(crate) fn set_paused(&mut self, process: u64, is_paused: bool) {
        self.entries.iter_mut().filter(|entry| entry.process == process).for_each(|entry| entry.is_paused = is_paused);
    }

    pub(crate) fn slow_down(&mut self, process: u64, wait_ns_max: u64) {
        self.cpu_waits.insert(process, wait_ns_max);
    }

    pub(crate) fn add_to_trace(&mut self, value: u64) {
        self.trace = Random(self.trace ^ value).next();
    }

    /// Removes the running thread, which exits, and wakes the one that joins it.
    pub(crate) fn remove(&mut self) {
        let entry = self.entries.remove(self.running_index);
        self.wake(Event::Exit(entry.thread.number), usize::MAX);
    }

    /// Returns the number of the thread with this handle, unless it has exited.
    pub(crate) fn number_of(&self, handle: libc::pthread_t) -> Option<u64> {
        self.entries.iter().find(|entry| entry.handle == handle).map(|entry| entry.thread.number)
    }

    /// Blocks the running thread.
    pub(crate) fn block(&mut self, event: Event, until: Duration) {
        if let Some(entry) = self.running() {
            entry.event = Some(event);
            entry.until = until;
            entry.has_blocked = true;
        }
    }

    /// Returns whether the last wait of the running thread was ended by its deadline.
    pub(crate) fn has_timed_out(&mut self) -> bool {
        self.running().is_some_and(|entry| entry.timed_out)
    }

    /// Wakes threads that wait for an event, and returns how many.
    pub(crate) fn wake(&mut self, event: Event, count_max: usize) -> usize {
        let mut count = 0;
        for index in 0..self.entries.len() {
            if count < count_max && self.entries[index].event == Some(event) {
                self.end_wait(index, false);
                // A lock wakes one waiter. If that one is paused, the others must not wait for it.
                count += usize::from(!self.entries[index].is_paused);
            }
        }
        count
    }

    fn end_wait(&mut self, index: usize, timed_out: bool) {
        let is_late = self.has_late_wakeups && self.choices.one_in(LATE_ONE_IN);
        let cpu_wait_max = self.cpu_waits.get(&self.entries[index].process).copied().unwrap_or(0);
        let delay_max = if is_late { LATE_NS_MAX } else { cpu_wait_max };
        let delay = Duration::from_nanos(if delay_max > 0 { self.choices.below(delay_max) } else { 0 });
        let entry = &mut self.entries[index];
        entry.event = None;
        entry.until = self.now + delay;
        entry.timed_out = timed_out;
    }

    /// Wakes the threads whose epoll instances are ready.
    fn poll(&mut self) {
        let waiting = self.entries.iter().filter_map(|entry| match entry.event {
            Some(Event::Epoll(fd)) if !entry.is_paused => Some(libc::pollfd { fd, events: libc::POLLIN, revents: 0 }),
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
            let is_runnable = |entry: &Entry| entry.until <= self.now && !entry.is_frozen();
            let mut runnable = (0..self.entries.len()).filter(|index| is_runnable(&self.entries[*index]));
            let count = runnable.clone().count() as u64;
            if count > 0 {
                self.running_index = runnable.nth(self.choices.below(count) as usize)?;
                let entry = self.running()?;
                entry.has_blocked = false;
                let thread = entry.thread;
                self.turn_count += 1;
                self.add_to_trace(thread.number ^ (self.now.as_nanos() as u64).rotate_left(16));
                return Some(thread);
            }
            if has_polled {
                let deadlines = self.entries.iter().filter(|entry| !entry.is_frozen()).map(|entry| entry.until);
                self.now = deadlines.min().filter(|until| *until != Duration::MAX)?;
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
