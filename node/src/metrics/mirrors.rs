//! The metrics of the mirrors whose progress this node coordinates.

use std::{cmp::Reverse, sync::Arc, time::Duration};

use quorate_cluster_config::TopicName;
use quorate_node_broker::Broker;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::mirror::{MirrorProgress, MirrorState, ProgressResponse};
use tokio::runtime::Handle;

use super::{catalog, samples::Samples, topics::SERIES_MAX};

const SERIES_PER_MIRROR: usize = MirrorState::ALL.len() + 2;
/// Mirrors take at most half of the series for topics and groups.
const MIRRORS_MAX: usize = SERIES_MAX / 2 / SERIES_PER_MIRROR;
/// The timeout for collecting the progress from the coordinators.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(2);

/// The series of one scrape.
#[derive(Debug)]
pub(super) struct MirrorSeries {
    mirrors: Vec<(TopicName, ProgressResponse)>,
    pub(super) left_out: usize,
}

impl MirrorSeries {
    /// Waits for the coordinators, so it must not run on a thread of the runtime.
    pub(super) fn take(broker: &Broker, joined: &Arc<JoinedNode>) -> Self {
        let mirrors = async { tokio::time::timeout(PROGRESS_TIMEOUT, broker.coordinators.led_mirrors(joined)).await };
        Self::of(Handle::current().block_on(mirrors).unwrap_or_default())
    }

    fn of(mut mirrors: Vec<(TopicName, ProgressResponse)>) -> Self {
        // The worst first, so that the limit does not hide an alert.
        mirrors.sort_by_cached_key(|(topic, progress)| (Reverse(states(progress).max()), topic.clone()));
        let left_out = mirrors.len().saturating_sub(MIRRORS_MAX) * SERIES_PER_MIRROR;
        mirrors.truncate(MIRRORS_MAX);
        Self { mirrors, left_out }
    }

    /// Returns the maximum number of series that it adds.
    pub(super) fn count(&self) -> usize {
        self.mirrors.len() * SERIES_PER_MIRROR
    }

    pub(super) fn collect(self, samples: &mut Samples) {
        for (topic, progress) in &self.mirrors {
            let topic = topic.to_string();
            for state in MirrorState::ALL {
                let count = states(progress).filter(|found| *found == state).count();
                samples.add(&catalog::MIRROR_PARTITIONS, &[&topic, state.name()], count as f64);
            }
            let lag = progress.partitions.iter().map(MirrorProgress::lag).fold(0, u64::saturating_add);
            samples.add(&catalog::MIRROR_LAG_OFFSETS, &[&topic], lag as f64);
            let mut delays = progress.partitions.iter().map(|partition| partition.delay(progress.now_ms));
            if let Some(delay) = delays.try_fold(Duration::ZERO, |greatest, delay| Some(greatest.max(delay?))) {
                samples.add(&catalog::MIRROR_DELAY_SECONDS, &[&topic], delay.as_secs_f64());
            }
        }
    }
}

fn states(progress: &ProgressResponse) -> impl Iterator<Item = MirrorState> {
    progress.partitions.iter().map(|partition| partition.state(progress.now_ms))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn following(complete_as_of_ms: i64) -> MirrorProgress {
        MirrorProgress {
            end_offset: 4,
            source_end_offset: 7,
            advanced_at_ms: Some(9_000),
            complete_as_of_ms: Some(complete_as_of_ms),
            ..MirrorProgress::default()
        }
    }

    fn mirror(name: &str, partitions: Vec<MirrorProgress>) -> (TopicName, ProgressResponse) {
        (TopicName::parse(name).unwrap(), ProgressResponse { now_ms: 10_000, partitions })
    }

    #[test]
    fn a_mirror_has_a_delay_once_all_of_its_partitions_have_caught_up() {
        let mut samples = Samples::default();
        let old = mirror("old", vec![following(7_500), following(9_000)]);
        let new = mirror("new", vec![following(9_000), MirrorProgress::default()]);
        MirrorSeries::of(vec![old, new]).collect(&mut samples);
        let rendered = samples.render();
        for line in [
            r#"quorate_mirror_partitions{topic="old",state="following"} 2.0"#,
            r#"quorate_mirror_partitions{topic="old",state="stopped"} 0.0"#,
            r#"quorate_mirror_partitions{topic="new",state="stale"} 1.0"#,
            r#"quorate_mirror_lag_offsets{topic="old"} 6.0"#,
            r#"quorate_mirror_delay_seconds{topic="old"} 2.5"#,
        ] {
            assert!(rendered.lines().any(|found| found == line), "{line}\n{rendered}");
        }
        assert!(!rendered.contains(r#"delay_seconds{topic="new"}"#), "{rendered}");
    }

    #[test]
    fn the_limit_omits_healthy_mirrors_first() {
        let healthy = (0..MIRRORS_MAX).map(|number| mirror(&format!("a{number}"), vec![following(9_000)]));
        let series = MirrorSeries::of(healthy.chain([mirror("z", vec![MirrorProgress::default()])]).collect());
        assert_eq!((series.mirrors[0].0.to_string(), series.left_out), ("z".to_owned(), SERIES_PER_MIRROR));
    }
}
