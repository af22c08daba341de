//! A clock that does not advance while the process is suspended (by Ctrl-Z, a frozen container or a debugger).
//!
//! Caller-visible timeouts use this clock, because a deadline that passes during a suspension says nothing about the
//! cluster. Consumer group sessions do not use it: the coordinator expires them even if the process is suspended.
//!
//! While a client exists, a thread reads the clock twice per second. A long gap between two readings indicates a
//! suspension.

use std::{
    thread,
    time::{Duration, Instant},
};

use parking_lot::{Mutex, MutexGuard};
/// The time between two readings.
const TICK: Duration = Duration::from_millis(500);
/// Shorter gaps between two readings may be scheduling delays.
const STOP_MIN: Duration = Duration::from_millis(1500);

static CLOCK: Mutex<Clock> = Mutex::new(Clock { clients: 0, ticks: false, looked: None, stopped: Duration::ZERO });

#[derive(Debug)]
struct Clock {
    clients: usize,
    /// True while the thread that reads the clock is running.
    ticks: bool,
    looked: Option<Instant>,
    /// The total time that the process was suspended, up to the last reading.
    stopped: Duration,
}

impl Clock {
    fn look(&mut self, now: Instant) -> Duration {
        if !self.ticks {
            return self.stopped;
        }
        let unseen = self.looked.map_or(Duration::ZERO, |looked| now.saturating_duration_since(looked));
        if unseen >= STOP_MIN {
            self.stopped += unseen - TICK;
            tracing::debug!(?unseen, "the process was suspended");
        }
        self.looked = self.looked.max(Some(now));
        self.stopped
    }
}

fn clock() -> MutexGuard<'static, Clock> {
    CLOCK.lock()
}

/// Returns the current time. Compare it only with other times from this clock.
pub(crate) fn now() -> Instant {
    let now = Instant::now();
    now.checked_sub(clock().look(now)).unwrap_or(now)
}

/// Converts a time of this clock into an `Instant` for a timer. Later suspensions are not included.
pub(crate) fn timer(moment: Instant) -> Instant {
    moment + clock().look(Instant::now())
}

/// Awaits a future until a time of this clock; `None` if that time comes first.
pub(crate) async fn until<T>(moment: Instant, awaited: impl Future<Output = T>) -> Option<T> {
    tokio::pin!(awaited);
    loop {
        match tokio::time::timeout_at(timer(moment).into(), &mut awaited).await {
            Ok(value) => return Some(value),
            Err(_) if now() >= moment => return None,
            Err(_) => {}
        }
    }
}

/// Simulates a suspension of this length.
#[cfg(test)]
pub(crate) fn pretend_stop(stopped: Duration) {
    clock().stopped += stopped;
}

/// Keeps the thread that reads the clock running.
#[derive(Debug)]
pub(crate) struct Watched(());

impl Watched {
    pub(crate) fn new() -> Self {
        let mut clock = clock();
        clock.clients += 1;
        if !clock.ticks {
            clock.looked = None;
            // If the thread cannot start, suspensions go unnoticed.
            clock.ticks = thread::Builder::new().name("quorate-awake".to_owned()).spawn(tick).is_ok();
        }
        Self(())
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        clock().clients -= 1;
    }
}

fn tick() {
    loop {
        {
            let mut clock = clock();
            if clock.clients == 0 {
                clock.ticks = false;
                return;
            }
            clock.look(Instant::now());
        }
        thread::sleep(TICK);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_nobody_has_looked_at_for_long_was_a_stop() {
        let mut clock = Clock { clients: 1, ticks: true, looked: None, stopped: Duration::ZERO };
        let begun = Instant::now();
        let mut at = |ms: u64| clock.look(begun + Duration::from_millis(ms));
        assert_eq!([at(0), at(500), at(1_400), at(1_300)], [Duration::ZERO; 4]);
        assert_eq!(at(61_400), Duration::from_millis(59_500));
        assert_eq!(at(62_000), Duration::from_millis(59_500), "it is counted once");
        clock.ticks = false;
        assert_eq!(clock.look(begun + Duration::from_secs(900)), Duration::from_millis(59_500), "no thread looks");
    }

    #[tokio::test]
    async fn what_does_not_come_in_time_is_given_up() {
        let _watched = Watched::new();
        let soon = now() + Duration::from_millis(20);
        assert_eq!(until(soon, std::future::pending::<()>()).await, None);
        assert_eq!(until(soon, std::future::ready(7)).await, Some(7));
    }
}
