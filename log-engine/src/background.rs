//! The bandwidth that all background work of a node shares. It follows the latency of the clients' appends.
//!
//! The rate grows while appends are as fast as they are without background work, and is halved when they are slower. So
//! it needs no knowledge of whether the disk, the CPUs or the network is the bottleneck.

use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use quorate_cluster_config::RateLimiter;

/// The interval at which the rate changes.
const WINDOW: Duration = Duration::from_millis(100);
/// The bounds of the shared rate, in bytes per second.
const RATE_MIN: f64 = (8 << 20) as f64;
const RATE_MAX: f64 = (64_u64 << 30) as f64;
/// The growth of the rate in a window without a slow append.
const GROWTH: f64 = 1.15;
/// An append is slow if it takes this many times as long as the slowest one of three in four undisturbed windows. A
/// higher percentile would include windows that the work of other nodes has disturbed.
const SLOW_FROM: f64 = 1.2;
/// Smaller differences are noise of the scheduler.
const NOISE: Duration = Duration::from_millis(1);
/// The number of undisturbed windows that are remembered.
const BASELINE_WINDOWS: usize = 256;
/// The newest of them also count on their own, so that the latencies of a burst do not excuse later work.
const RECENT_WINDOWS: usize = 24;
/// A step takes about this long at the current rate, because an append may have to wait for a whole step.
const STEP_TIME: Duration = Duration::from_millis(5);
const STEP_BYTES_MIN: usize = 128 << 10;
/// The bounds of a pause. A shorter one is added to the next, and a longer one would risk the timeouts of peers and
/// clients.
const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// A kind of work that yields to appends. All active kinds have equal shares, so none can starve another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BackgroundWork {
    /// Sending old entries to new or lagging replicas.
    CatchUp,
    /// Compaction passes.
    Compaction,
    /// Uploads to the archive.
    Upload,
    /// Rereading segments to find damage.
    Scrub,
    /// Serving old records to consumers.
    Replay,
}

const KINDS: usize = BackgroundWork::Replay as usize + 1;

/// The budget of one node. It never blocks: its callers pause.
#[derive(Debug)]
pub struct BackgroundBudget(Mutex<State>);

#[derive(Debug)]
struct State {
    /// The shared rate, and that of appends, in bytes per second.
    rate: f64,
    append_rate: f64,
    began: Instant,
    window: Window,
    /// The slowest append of each recent window that had no background work, or only the minimum.
    baseline: VecDeque<Duration>,
    /// For each kind of work, the limiter of its share.
    limiters: [RateLimiter; KINDS],
}

#[derive(Debug, Default)]
struct Window {
    slowest_append: Option<Duration>,
    appended_bytes: u64,
    background_bytes: u64,
}

impl Default for BackgroundBudget {
    fn default() -> Self {
        Self(Mutex::new(State {
            rate: RATE_MAX,
            append_rate: 0.0,
            began: Instant::now(),
            window: Window::default(),
            baseline: VecDeque::new(),
            // A step itself takes time, which counts toward its pause.
            limiters: [RateLimiter::new(STEP_TIME).with_debt_max(PAUSE_MAX); KINDS],
        }))
    }
}

impl BackgroundBudget {
    /// Records an append of a client that was acknowledged `now`.
    pub fn note_append(&self, bytes: u64, latency: Duration, now: Instant) {
        let mut state = self.0.lock();
        state.advance(now);
        state.window.appended_bytes += bytes;
        state.window.slowest_append = state.window.slowest_append.max(Some(latency));
    }

    /// Returns the size of the next step, which is at most `wanted`.
    #[must_use]
    pub fn step(&self, wanted: usize) -> usize {
        let state = self.0.lock();
        (((state.rate + state.append_rate) * STEP_TIME.as_secs_f64()) as usize).max(STEP_BYTES_MIN).min(wanted)
    }

    /// Counts a step. Returns the time until which the caller must pause, if it must.
    #[must_use]
    pub fn spend(&self, work: BackgroundWork, bytes: u64, now: Instant) -> Option<Instant> {
        let mut state = self.0.lock();
        state.advance(now);
        state.window.background_bytes += bytes;
        let other_kinds = state.active_kinds() - f64::from(state.is_active(&state.limiters[work as usize]));
        // Work that follows the log would never finish at less than the rate of appends.
        let rate = state.rate / (other_kinds + 1.0) + state.append_rate;
        let due = state.limiters[work as usize].take(bytes, rate, now);
        (due >= now + PAUSE_MIN).then_some(due)
    }
}

impl State {
    fn active_kinds(&self) -> f64 {
        self.limiters.iter().filter(|limiter| self.is_active(limiter)).count() as f64
    }

    fn is_active(&self, limiter: &RateLimiter) -> bool {
        limiter.paid_at().is_some_and(|due| due + WINDOW >= self.began)
    }

    fn is_slow(&self, latency: Duration) -> bool {
        let is_as_slow = |usual: &&Duration| usual.mul_f64(SLOW_FROM).max(**usual + NOISE) >= latency;
        let mut baselines =
            [BASELINE_WINDOWS, RECENT_WINDOWS].into_iter().map(|count| self.baseline.iter().take(count));
        baselines.any(|windows| windows.len() >= 4 * windows.filter(is_as_slow).count())
    }

    /// Ends the window if it is over, and adapts the rate.
    fn advance(&mut self, now: Instant) {
        let elapsed = now.saturating_duration_since(self.began);
        if elapsed < WINDOW {
            return;
        }
        let Window { slowest_append, appended_bytes, background_bytes } = std::mem::take(&mut self.window);
        let kinds = self.active_kinds();
        let seconds = elapsed.as_secs_f64();
        let mut idle_windows = elapsed.div_duration_f64(WINDOW) as i32;
        if let Some(latency) = slowest_append {
            let is_undisturbed = kinds == 0.0 || self.rate <= RATE_MIN;
            // The work may have used less than it was allowed, and halving only the allowance would then change
            // nothing.
            let used = background_bytes as f64 / seconds - kinds * self.append_rate;
            self.rate =
                if kinds == 0.0 || self.is_slow(latency) { self.rate.min(used) / 2.0 } else { self.rate * GROWTH };
            if is_undisturbed {
                self.baseline.truncate(BASELINE_WINDOWS - 1);
                self.baseline.push_front(latency);
            }
            idle_windows -= 1;
        }
        self.rate = (self.rate.max(RATE_MIN) * 2_f64.powi(idle_windows)).min(RATE_MAX);
        self.began = now;
        self.append_rate = appended_bytes as f64 / seconds;
    }
}

#[cfg(test)]
mod tests {
    use super::{BackgroundWork::*, *};

    const MILLISECOND: Duration = Duration::from_millis(1);

    /// Runs workers that could do 1,000 MB/s each for 20 s, and returns their MB/s. Each millisecond has an append, if
    /// `latency_ms` returns one for the current MB/s of all workers.
    fn run<const N: usize>(
        workers: [BackgroundWork; N],
        append_bytes: u64,
        latency_ms: fn(u64) -> Option<u32>,
    ) -> [u64; N] {
        let budget = BackgroundBudget::default();
        let began = Instant::now();
        let mut due = [Some(began + 1_000 * MILLISECOND); N];
        let mut done = [0; N];
        let mut recent = [0; 100];
        for tick in 0..21_000 {
            let now = began + tick * MILLISECOND;
            if let Some(ms) = latency_ms(recent.iter().sum::<u64>() / 100_000) {
                budget.note_append(append_bytes, ms * MILLISECOND, now);
            }
            recent[tick as usize % 100] = 0;
            for (at, work) in workers.into_iter().enumerate() {
                if due[at] <= Some(now) {
                    let bytes = budget.step(1_000_000) as u64;
                    due[at] = budget.spend(work, bytes, now);
                    done[at] += bytes;
                    recent[tick as usize % 100] += bytes;
                }
            }
        }
        done.map(|bytes| bytes / 20_000_000)
    }

    #[test]
    fn work_that_delays_no_append_runs_at_full_speed() {
        assert_eq!(run([Replay], 0, |_| None), [1_000]);
        assert!(run([Replay], 100, |_| Some(2))[0] > 800);
    }

    #[test]
    fn all_kinds_together_stay_below_the_rate_that_delays_appends() {
        let rates = run([CatchUp, Compaction, Scrub], 100, |rate| Some(if rate > 100 { 10 } else { 2 }));
        assert!(rates.iter().all(|rate| (12..33).contains(rate)), "{rates:?}");
    }

    #[test]
    fn the_latency_of_an_earlier_burst_is_not_the_baseline() {
        let budget = BackgroundBudget::default();
        let began = Instant::now();
        for window in 0..130 {
            budget.note_append(100, if window < 100 { 200 } else { 2 } * MILLISECOND, began + window * WINDOW);
        }
        assert_eq!([2, 20].map(|ms| budget.0.lock().is_slow(ms * MILLISECOND)), [false, true]);
    }

    #[test]
    fn an_upload_outruns_the_appends_beside_many_readers_and_whatever_the_latency() {
        let rates = run([Upload, Replay, Replay, Replay, Replay], 50_000, |rate| Some(1 + (rate * rate) as u32));
        assert!((52..100).contains(&rates[0]) && rates.iter().all(|rate| *rate >= 12), "{rates:?}");
    }
}
