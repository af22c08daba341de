//! Chooses the window of the appends in progress. Pure: the measurements are arguments.
//!
//! The window shrinks only while appends are slow *and* a resource is measurably congested. Slow appends alone may be
//! due to distance or to the latency of a disk, and then a smaller window would only reduce the throughput.

use std::time::Duration;

use quorate_node_cluster::budget::Sample;

/// The bounds of the window, in units of cost.
pub(super) const WINDOW_MIN: u64 = 128;
const WINDOW_MAX: u64 = 1 << 22;
/// The window of a node that has not been busy recently.
pub(super) const WINDOW_INITIAL: u64 = 2_048;
/// The time that congestion may add to an append. With less, fewer appends would share a write and a sync.
const DELAY_TARGET: Duration = Duration::from_millis(25);
/// The length of a sample if its timers are not late.
pub(super) const SAMPLE_TIME: Duration = Duration::from_millis(40);
/// The part of the window that remains at least after each [`SAMPLE_TIME`].
const STEP_MIN: f64 = 0.75;

/// The state of the resources during a sample.
#[derive(Clone, Copy, Debug)]
pub(super) struct Conditions {
    /// The length of the sample. On a starved node, it is many times [`SAMPLE_TIME`].
    pub(super) duration: Duration,
    /// The time that an append takes without congestion.
    pub(super) base_latency: Duration,
    pub(super) is_congested: bool,
    /// True if a resource was congested in the last second.
    pub(super) was_congested: bool,
}

/// Returns the window that follows `window`.
pub(super) fn next(window: u64, sample: &Sample, conditions: Conditions) -> u64 {
    let target = conditions.base_latency + DELAY_TARGET;
    let latency = sample.time_in_progress.div_f64(sample.completed.max(1) as f64);
    let next = if conditions.is_congested && latency > target {
        // The effect of a change shows only after that latency, so the steps are small.
        let steps = conditions.duration.div_duration_f64(SAMPLE_TIME).floor().max(1.0);
        let factor = target.div_duration_f64(latency).max(STEP_MIN.powf(steps));
        (window.min(sample.peak) as f64 * factor) as u64
    } else if sample.peak < window {
        // A window that is not used says nothing about the capacity.
        (window - window / 16).max(window.min(WINDOW_INITIAL)).max(window.min(2 * sample.peak))
    } else if conditions.was_congested {
        // Also if nothing has completed: appends that wait for a lost majority must not block the others.
        window + window / 8
    } else {
        2 * window
    };
    next.clamp(WINDOW_MIN, WINDOW_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CALM: Conditions =
        Conditions { duration: SAMPLE_TIME, base_latency: Duration::ZERO, is_congested: false, was_congested: false };
    const CONGESTED: Conditions = Conditions { is_congested: true, was_congested: true, ..CALM };

    /// Returns the window after this many samples of a full window, whose appends take `latency_ms(window)`.
    fn settle(mut window: u64, samples: usize, conditions: Conditions, latency_ms: impl Fn(u64) -> u64) -> u64 {
        for _ in 0..samples {
            let time_in_progress = Duration::from_millis(latency_ms(window) * window);
            let sample = Sample { peak: window, completed: window, time_in_progress, ..Sample::default() };
            window = next(window, &sample, conditions);
        }
        window
    }

    #[test]
    fn under_congestion_the_window_holds_what_completes_within_the_target() {
        for start in [WINDOW_MIN, 100_000] {
            let window = settle(start, 40, CONGESTED, |window| window / 20);
            assert!((450..=590).contains(&window), "20 units per millisecond, but {window}");
        }
        assert_eq!(settle(WINDOW_INITIAL, 40, CONGESTED, |_| 1_000), WINDOW_MIN);
    }

    #[test]
    fn a_starved_node_shrinks_the_window_as_fast_as_others() {
        let starved = Conditions { duration: 10 * SAMPLE_TIME, ..CONGESTED };
        assert!(settle(100_000, 1, starved, |_| 2_000).abs_diff(settle(100_000, 10, CONGESTED, |_| 2_000)) < 10);
    }

    #[test]
    fn distance_and_slow_disks_do_not_limit_the_throughput() {
        assert_eq!(settle(WINDOW_INITIAL, 4, CALM, |_| 500), 16 * WINDOW_INITIAL);
        let far = Conditions { base_latency: Duration::from_millis(300), ..CONGESTED };
        assert!(settle(WINDOW_INITIAL, 40, far, |window| (window / 10).max(300)) > 3_000);
    }

    #[test]
    fn appends_that_hang_do_not_block_the_others() {
        let hanging = Sample { peak: 400, ..Sample::default() };
        let window = (0..20).fold(WINDOW_MIN, |window, _| next(window, &hanging, CONGESTED));
        assert!(window > hanging.peak);
    }

    #[test]
    fn an_unused_window_returns_to_its_initial_size() {
        let light = Sample { peak: 50, completed: 50, ..Sample::default() };
        assert_eq!((0..200).fold(100_000, |window, _| next(window, &light, CALM)), WINDOW_INITIAL);
    }
}
