//! Decides when a node counts as overloaded, by what, and by whom. Pure: the time is an argument.

use std::{collections::BTreeMap, time::Duration};

use quorate_cluster_config::TopicId;
use quorate_node_cluster::budget::{Origin, Sample};
use tokio::time::Instant;

use super::congestion::Resource;

/// The length of the periods that are judged.
pub(super) const PERIOD: Duration = Duration::from_secs(1);
/// A period is overloaded if queued requests have waited longer than this on average.
const WAIT_MAX: Duration = Duration::from_millis(100);
/// The number of consecutive periods that begin or end an overload.
const PERIODS_TO_CHANGE: u32 = 3;

/// A lasting overload of this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Overload {
    pub(super) resource: Resource,
    /// The user or address with the most work in the queues, and the topic of most of it.
    pub(super) origin: Origin,
    pub(super) topic: Option<TopicId>,
}

/// The activity of one period.
#[derive(Debug, Default)]
struct Period {
    delayed: u64,
    waited: Duration,
    /// The number of samples in which each resource was congested.
    resources: BTreeMap<Resource, u64>,
    origins: BTreeMap<Origin, u64>,
    topics: BTreeMap<(Origin, Option<TopicId>), u64>,
}

/// Finds lasting overloads in the samples of the queues.
#[derive(Debug)]
pub(super) struct OverloadDetector {
    period: Period,
    period_began: Instant,
    /// The number of consecutive periods that contradict `current`.
    contradictions: u32,
    current: Option<Overload>,
}

impl OverloadDetector {
    pub(super) fn new(now: Instant) -> Self {
        Self { period: Period::default(), period_began: now, contradictions: 0, current: None }
    }

    /// Adds a sample, and the resource for which its work has waited.
    pub(super) fn record(&mut self, sample: &Sample, resource: Option<Resource>) {
        let period = &mut self.period;
        period.delayed += sample.delayed;
        period.waited = period.waited.saturating_add(sample.waited);
        if let Some(resource) = resource.filter(|_| sample.delayed > 0) {
            *period.resources.entry(resource).or_default() += 1;
        }
        for (source, cost) in &sample.sources {
            *period.origins.entry(source.0).or_default() += cost;
            *period.topics.entry(*source).or_default() += cost;
        }
    }

    /// Judges the period if it has ended, and returns the current overload.
    pub(super) fn update(&mut self, now: Instant) -> Option<Overload> {
        // An idle node calls this once per period, so a call may be slightly early.
        if now < self.period_began + PERIOD * 9 / 10 {
            return self.current;
        }
        self.period_began = now;
        let found = std::mem::take(&mut self.period).overload(self.current);
        self.contradictions = if found == self.current { 0 } else { self.contradictions + 1 };
        if self.contradictions >= PERIODS_TO_CHANGE {
            self.current = found;
            self.contradictions = 0;
        }
        self.current
    }
}

impl Period {
    fn overload(&self, current: Option<Overload>) -> Option<Overload> {
        if self.waited.div_f64(self.delayed.max(1) as f64) <= WAIT_MAX {
            return None;
        }
        let resource = largest(self.resources.iter(), current.map(|current| current.resource))?;
        let origin = largest(self.origins.iter(), current.map(|current| current.origin))?;
        let topics = self.topics.iter().filter(|((of, _), _)| *of == origin);
        let (_, topic) = largest(topics, current.map(|current| (current.origin, current.topic)))?;
        Some(Overload { resource, origin, topic })
    }
}

/// Returns the key with the largest amount. That of `current` counts twice, so that equal ones do not alternate.
fn largest<'a, K: Copy + Eq + 'a>(amounts: impl Iterator<Item = (&'a K, &'a u64)>, current: Option<K>) -> Option<K> {
    amounts.max_by_key(|(key, amount)| **amount << u32::from(Some(**key) == current)).map(|(key, _)| *key)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs one period, in which two users with these costs have waited this long, and returns the user that is blamed.
    fn period(detector: &mut OverloadDetector, wait_ms: u64, costs: [u64; 2]) -> Option<Origin> {
        let sources = [1, 2].map(|user| (Origin::User(user), None)).into_iter().zip(costs).collect();
        let sample = Sample { delayed: 1, waited: Duration::from_millis(wait_ms), sources, ..Sample::default() };
        detector.record(&sample, Some(Resource::Cpu));
        detector.update(detector.period_began + PERIOD).map(|overload| overload.origin)
    }

    #[test]
    fn only_lasting_waits_are_an_overload_and_it_ends_with_them() {
        let mut detector = OverloadDetector::new(Instant::now());
        let waits_ms = [500, 500, 50, 500, 500, 500, 50, 500, 50, 50, 50];
        let found = waits_ms.map(|wait_ms| u8::from(period(&mut detector, wait_ms, [1, 9]).is_some()));
        assert_eq!(found, [0, 0, 0, 0, 0, 1, 1, 1, 1, 1, 0]);
    }

    #[test]
    fn the_heaviest_user_is_named_until_another_sends_far_more() {
        let mut detector = OverloadDetector::new(Instant::now());
        let mut after = |costs| (0..PERIODS_TO_CHANGE).map(|_| period(&mut detector, 500, costs)).last().flatten();
        assert_eq!([[4, 5], [5, 4], [9, 4]].map(&mut after), [2, 2, 1].map(|user| Some(Origin::User(user))));
    }
}
