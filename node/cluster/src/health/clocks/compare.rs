//! Determines the cluster time when the clocks of the nodes differ. These functions are pure: they read no clock.

use quorate_raft::CLOCKS_APART_MAX_MS;

/// The time for which the clock of a single-node cluster must be stable after a jump before it is trusted, in
/// milliseconds.
const STABLE_AFTER_MS: i64 = 3_600_000;

/// The current time on one node's clock, as estimated by this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Reading {
    /// Milliseconds since 1970.
    pub(super) time_ms: i64,
    /// The maximum error of the estimate, in either direction.
    pub(super) uncertainty_ms: i64,
}

/// The result of comparing clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Comparison {
    /// A majority of all clocks agrees; this is the slowest of them, in milliseconds since 1970.
    Shared(i64),
    /// Fewer clocks than a majority are known: nodes are down, have just started, or run a build that does not report
    /// its time.
    TooFew,
    /// Enough clocks are known, but no majority of them agrees.
    Apart,
    /// The clock of a single-node cluster has jumped by this many milliseconds, and may now be wrong.
    Jumped(i64),
}

/// Compares the known clocks of a cluster that has `nodes` nodes.
///
/// If several majorities agree, the one with the closest clocks is chosen, and its slowest clock is used: a record that
/// has expired by that clock has expired by all of them.
pub(crate) fn compare(mut readings: Vec<Reading>, nodes: usize) -> Comparison {
    let majority = nodes / 2 + 1;
    if readings.len() < majority {
        return Comparison::TooFew;
    }
    readings.sort_by_key(|reading| reading.time_ms);
    let apart_ms = |group: &[Reading]| {
        let first = group[0];
        let last = group[majority - 1];
        let uncertainty_ms = first.uncertainty_ms.saturating_add(last.uncertainty_ms);
        last.time_ms.saturating_sub(first.time_ms).saturating_sub(uncertainty_ms).max(0)
    };
    let closest = readings.windows(majority).min_by_key(|group| apart_ms(group));
    match closest.filter(|group| apart_ms(group) <= CLOCKS_APART_MAX_MS) {
        Some(group) => Comparison::Shared(group[0].time_ms),
        None => Comparison::Apart,
    }
}

/// The clock of a single-node cluster. It can only be compared with the monotonic clock, which reveals jumps.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LoneClock {
    /// Its offset from the monotonic clock when it was last trusted.
    counts: Option<i64>,
    /// Its offset after a jump, and the monotonic time of the jump.
    jumped: Option<(i64, i64)>,
}

impl LoneClock {
    /// Creates the clock of a starting node from its last trusted time: the clock may have been set incorrectly while
    /// the node was stopped.
    pub(super) fn after(trusted_ms: Option<i64>) -> Self {
        Self { counts: trusted_ms, jumped: None }
    }

    /// Checks the clock; `gone_ms` is the monotonic time. The clock is trusted initially, and may be corrected in small
    /// steps. After a jump, it is trusted again once it has been stable for an hour.
    pub(super) fn check(&mut self, time_ms: i64, gone_ms: i64) -> Comparison {
        let ahead_ms = time_ms.saturating_sub(gone_ms);
        let is_near = |other: i64| other.saturating_sub(ahead_ms).saturating_abs() <= CLOCKS_APART_MAX_MS;
        let jumped = match self.counts {
            Some(counted) if !is_near(counted) => Some((counted, self.jumped.filter(|(to, _)| is_near(*to)))),
            _ => None,
        };
        let Some((counted, before)) = jumped else {
            self.counts = Some(ahead_ms);
            self.jumped = None;
            return Comparison::Shared(time_ms);
        };
        let since_ms = before.map_or(gone_ms, |(_, since_ms)| since_ms);
        if gone_ms - since_ms >= STABLE_AFTER_MS {
            self.counts = Some(ahead_ms);
            self.jumped = None;
            return Comparison::Shared(time_ms);
        }
        self.jumped = Some((ahead_ms, since_ms));
        Comparison::Jumped(ahead_ms.saturating_sub(counted))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: i64 = 1_800_000_000_000;
    const MINUTE: i64 = 60_000;
    const DAY: i64 = 86_400_000;

    fn of(times_ms: &[i64], nodes: usize) -> Comparison {
        let reading = |time_ms: &i64| Reading { time_ms: NOW + time_ms, uncertainty_ms: 5 };
        compare(times_ms.iter().map(reading).collect(), nodes)
    }

    #[test]
    fn a_clock_that_a_majority_contradicts_counts_for_nothing() {
        for wrong in [8 * DAY, -8 * DAY, 4 * MINUTE, -4 * MINUTE, i64::MAX - NOW, i64::MIN + 1] {
            for others in [[wrong, 0, 20], [0, wrong, 20], [20, 0, wrong]] {
                assert_eq!(of(&others, 3), Comparison::Shared(NOW), "{wrong}");
            }
        }
        assert_eq!(of(&[0, DAY, 10, -DAY, 30], 5), Comparison::Shared(NOW));
    }

    #[test]
    fn without_a_majority_there_is_no_time() {
        assert_eq!(of(&[0], 3), Comparison::TooFew, "one of three is up, or only one reports its time");
        assert_eq!(of(&[0, 10], 4), Comparison::TooFew);
        assert_eq!(of(&[], 1), Comparison::TooFew);
        assert_eq!(of(&[0, DAY], 3), Comparison::Apart, "two of three are up, and one of them is wrong");
        assert_eq!(of(&[-DAY, 0, DAY], 3), Comparison::Apart);
        assert_eq!(of(&[0, 1, DAY, DAY + 1], 4), Comparison::Apart, "two halves");
    }

    #[test]
    fn clocks_that_nobody_has_set_for_long_still_share_a_time() {
        assert_eq!(of(&[0, 2 * MINUTE], 3), Comparison::Shared(NOW), "the slower clock decides");
        assert_eq!(of(&[0, 4 * MINUTE, 7 * MINUTE], 3), Comparison::Shared(NOW + 4 * MINUTE));
    }

    #[test]
    fn answers_that_took_long_may_share_a_time_that_they_do_not_show() {
        let reading = |time_ms, uncertainty_ms| Reading { time_ms, uncertainty_ms };
        let readings = |late_ms| vec![reading(0, 0), reading(CLOCKS_APART_MAX_MS + 400, late_ms)];
        assert_eq!(compare(readings(500), 2), Comparison::Shared(0));
        assert_eq!(compare(readings(300), 2), Comparison::Apart);
    }

    #[test]
    fn the_only_clock_is_not_believed_at_once_when_a_node_starts_far_from_its_last_time() {
        let check = |ahead_ms: i64, gone_ms| LoneClock::after(Some(NOW)).check(NOW + ahead_ms + gone_ms, gone_ms);
        assert_eq!(check(MINUTE, 10), Comparison::Shared(NOW + MINUTE + 10), "it was restarted");
        assert_eq!(check(8 * DAY, 10), Comparison::Jumped(8 * DAY), "a wrong clock at startup, or a long downtime");
        assert_eq!(LoneClock::after(None).check(NOW, 10), Comparison::Shared(NOW));
    }

    #[test]
    fn the_only_clock_counts_again_when_it_has_stood_by_a_jump_for_an_hour() {
        let mut clock = LoneClock::default();
        let mut check = |ahead_ms: i64, gone_ms: i64| clock.check(NOW + gone_ms + ahead_ms, gone_ms);
        assert_eq!(check(0, 0), Comparison::Shared(NOW));
        assert_eq!(check(MINUTE, 1_000), Comparison::Shared(NOW + 1_000 + MINUTE), "it was corrected");
        assert_eq!(check(8 * DAY, 2_000), Comparison::Jumped(8 * DAY - MINUTE));
        assert_eq!(check(MINUTE, 7_000), Comparison::Shared(NOW + 7_000 + MINUTE), "it was wrong for 5 s");
        assert_eq!(check(8 * DAY, 10_000), Comparison::Jumped(8 * DAY - MINUTE));
        assert_eq!(check(9 * DAY, 20_000), Comparison::Jumped(9 * DAY - MINUTE), "and again");
        assert_eq!(check(9 * DAY, 20_000 + STABLE_AFTER_MS - 1), Comparison::Jumped(9 * DAY - MINUTE));
        assert_eq!(
            check(9 * DAY, 20_000 + STABLE_AFTER_MS),
            Comparison::Shared(NOW + 20_000 + STABLE_AFTER_MS + 9 * DAY)
        );
        assert_eq!(check(0, 30_000 + STABLE_AFTER_MS), Comparison::Jumped(-9 * DAY));
    }
}
