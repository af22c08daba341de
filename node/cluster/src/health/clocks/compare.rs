//! Decides which time counts when the clocks of the nodes differ. Pure functions, which read no clock themselves.

use quorate_raft::CLOCKS_APART_MAX_MS;

/// How long after a jump the only clock of a cluster must keep to its new time before it counts, in milliseconds.
const STANDS_AFTER_MS: i64 = 3_600_000;

/// The time on the clock of one node now, as estimated by this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Reading {
    /// Milliseconds since 1970.
    pub(super) time_ms: i64,
    /// The estimate may be off by so much in either direction.
    pub(super) uncertainty_ms: i64,
}

/// The result of comparing clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Comparison {
    /// A majority of all clocks agrees; this is the slowest of them, in milliseconds since 1970.
    Shared(i64),
    /// Fewer clocks than a majority are known: nodes are down, have just started, or run a build that does not report its time.
    TooFew,
    /// Enough clocks are known, but no majority of them agrees.
    Apart,
    /// The only clock of the cluster has jumped by so many milliseconds, and may be wrong now.
    Jumped(i64),
}

/// Compares the known clocks of a cluster of so many nodes.
///
/// If several majorities agree, the one with the closest clocks counts, and of its clocks the slowest: what is too old by that
/// clock is too old by all of them.
pub(crate) fn compare(mut readings: Vec<Reading>, nodes: usize) -> Comparison {
    let majority = nodes / 2 + 1;
    if readings.len() < majority {
        return Comparison::TooFew;
    }
    readings.sort_by_key(|reading| reading.time_ms);
    let apart_ms = |group: &[Reading]| {
        let (first, last) = (group[0], group[majority - 1]);
        let uncertainty_ms = first.uncertainty_ms.saturating_add(last.uncertainty_ms);
        last.time_ms.saturating_sub(first.time_ms).saturating_sub(uncertainty_ms).max(0)
    };
    let closest = readings.windows(majority).min_by_key(|group| apart_ms(group));
    match closest.filter(|group| apart_ms(group) <= CLOCKS_APART_MAX_MS) {
        Some(group) => Comparison::Shared(group[0].time_ms),
        None => Comparison::Apart,
    }
}

/// The clock of the only node of a cluster. It can only be compared with the monotonic clock, which shows whether it jumps.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LoneClock {
    /// By how much it was ahead of the monotonic clock when it last counted.
    counts: Option<i64>,
    /// The same after a jump, and when that was on the monotonic clock.
    jumped: Option<(i64, i64)>,
}

impl LoneClock {
    /// The clock of a node that starts, with the last time it believed: the clock may have been set wrong while the node was
    /// stopped.
    pub(super) fn after(believed_ms: Option<i64>) -> Self {
        Self { counts: believed_ms, jumped: None }
    }

    /// Judges the clock now; `gone_ms` is the monotonic time. The clock is believed at first and may be corrected in small steps.
    /// After a jump it counts again once it has kept to its new time for an hour.
    pub(super) fn look(&mut self, time_ms: i64, gone_ms: i64) -> Comparison {
        let ahead_ms = time_ms.saturating_sub(gone_ms);
        let is_near = |other: i64| other.saturating_sub(ahead_ms).saturating_abs() <= CLOCKS_APART_MAX_MS;
        let jumped = match self.counts {
            Some(counted) if !is_near(counted) => Some((counted, self.jumped.filter(|(to, _)| is_near(*to)))),
            _ => None,
        };
        let Some((counted, before)) = jumped else {
            (self.counts, self.jumped) = (Some(ahead_ms), None);
            return Comparison::Shared(time_ms);
        };
        let since_ms = before.map_or(gone_ms, |(_, since_ms)| since_ms);
        if gone_ms - since_ms >= STANDS_AFTER_MS {
            (self.counts, self.jumped) = (Some(ahead_ms), None);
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
        assert_eq!(of(&[0], 3), Comparison::TooFew, "one of three is up, or the only one that tells");
        assert_eq!(of(&[0, 10], 4), Comparison::TooFew);
        assert_eq!(of(&[], 1), Comparison::TooFew);
        assert_eq!(of(&[0, DAY], 3), Comparison::Apart, "two of three are up, and one of them is wrong");
        assert_eq!(of(&[-DAY, 0, DAY], 3), Comparison::Apart);
        assert_eq!(of(&[0, 1, DAY, DAY + 1], 4), Comparison::Apart, "two halves");
    }

    #[test]
    fn clocks_that_nobody_has_set_for_long_still_share_a_time() {
        assert_eq!(of(&[0, 2 * MINUTE], 3), Comparison::Shared(NOW), "what is too old is so for both");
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
        let look = |ahead_ms: i64, gone_ms| LoneClock::after(Some(NOW)).look(NOW + ahead_ms + gone_ms, gone_ms);
        assert_eq!(look(MINUTE, 10), Comparison::Shared(NOW + MINUTE + 10), "it was restarted");
        assert_eq!(look(8 * DAY, 10), Comparison::Jumped(8 * DAY), "it begins with a wrong time, or was off for long");
        assert_eq!(LoneClock::after(None).look(NOW, 10), Comparison::Shared(NOW));
    }

    #[test]
    fn the_only_clock_counts_again_when_it_has_stood_by_a_jump_for_an_hour() {
        let mut clock = LoneClock::default();
        let mut look = |ahead_ms: i64, gone_ms: i64| clock.look(NOW + gone_ms + ahead_ms, gone_ms);
        assert_eq!(look(0, 0), Comparison::Shared(NOW));
        assert_eq!(look(MINUTE, 1_000), Comparison::Shared(NOW + 1_000 + MINUTE), "it was set right");
        assert_eq!(look(8 * DAY, 2_000), Comparison::Jumped(8 * DAY - MINUTE));
        assert_eq!(look(MINUTE, 7_000), Comparison::Shared(NOW + 7_000 + MINUTE), "it was wrong for 5 s");
        assert_eq!(look(8 * DAY, 10_000), Comparison::Jumped(8 * DAY - MINUTE));
        assert_eq!(look(9 * DAY, 20_000), Comparison::Jumped(9 * DAY - MINUTE), "and again");
        assert_eq!(look(9 * DAY, 20_000 + STANDS_AFTER_MS - 1), Comparison::Jumped(9 * DAY - MINUTE));
        assert_eq!(
            look(9 * DAY, 20_000 + STANDS_AFTER_MS),
            Comparison::Shared(NOW + 20_000 + STANDS_AFTER_MS + 9 * DAY)
        );
        assert_eq!(look(0, 30_000 + STANDS_AFTER_MS), Comparison::Jumped(-9 * DAY));
    }
}
