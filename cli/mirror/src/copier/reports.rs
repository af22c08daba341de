//! Reports the progress of a copier to the target and to its user, and notices promotions.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::Ordering::Relaxed,
    time::Duration,
};

use futures::{StreamExt, stream};
use quorate::{
    ErrorCode, PartitionIndex, TopicId, TopicName,
    mirror::{MirrorProgress, MirrorState, Severity},
};
use tokio::time::{Instant, sleep};

use super::{Copier, Event, Summary, Warnings};
use crate::{REQUESTS_IN_FLIGHT_MAX, error::listed, time::now_ms};

/// The pause between two reports. It is shorter at first, so that the status of a new mirror is soon known.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
const FIRST_REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// The interval of [`Event::Progress`].
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// The time by which a partition may be behind and count as caught up.
const CAUGHT_UP_WITHIN: Duration = Duration::from_secs(5);
/// The time without progress after which a transient problem is told.
const TRANSIENT_MS: i64 = 15_000;

impl Copier<'_> {
    /// Returns once a promotion has left no topic to follow.
    pub(super) async fn report_until_promoted(&self) {
        let mut warnings = Warnings::default();
        let mut interval = FIRST_REPORT_INTERVAL;
        let began = Instant::now();
        loop {
            sleep(interval).await;
            interval = (interval * 2).min(REPORT_INTERVAL);
            // Before the reports, because a promotion makes appends fail.
            let reports: Vec<_> =
                self.followed.lock().iter().map(|(name, topic)| (name.clone(), topic.id, topic.reports())).collect();
            let ended = self.forget_former_mirrors().await;
            if ended.has_promoted && self.followed.lock().is_empty() {
                return;
            }
            let is_starting = began.elapsed().as_millis() < TRANSIENT_MS as u128;
            let reports = reports.into_iter().filter(|(_, id, _)| !ended.topics.contains(id));
            let sent = stream::iter(reports).map(|(name, id, reports)| self.report(name, id, reports, is_starting));
            warnings.tell(&self.shared, sent.buffered(REQUESTS_IN_FLIGHT_MAX).concat().await);
        }
    }

    /// Stops following the topics that were promoted or deleted.
    async fn forget_former_mirrors(&self) -> Ended {
        let mut ended = Ended::default();
        let followed: Vec<_> = self.followed.lock().iter().map(|(name, topic)| (name.clone(), topic.id)).collect();
        let Ok(mirrors) = self.mirror.mirrors().list().await else { return ended };
        let mirrors: BTreeSet<TopicId> = mirrors.iter().map(|mirror| mirror.id).collect();
        for (name, id) in followed.into_iter().filter(|(_, id)| !mirrors.contains(id)) {
            ended.topics.insert(id);
            let is_promoted = match self.mirror.target.topic(&name).await {
                Ok(topic) => topic.id == id,
                Err(error) if error.code() == Some(ErrorCode::UnknownTopic) => false,
                Err(_) => continue,
            };
            self.followed.lock().retain(|_, topic| topic.id != id);
            ended.has_promoted |= is_promoted;
            if is_promoted {
                self.note(format!("topic {name} is promoted, and is no longer copied"));
            } else {
                self.note(format!("topic {name} was deleted in this cluster, and will be copied again"));
                self.survey_needed.notify_one();
            }
        }
        ended
    }

    /// Stores the progress of a topic, and returns the warnings about it.
    async fn report(
        &self,
        name: TopicName,
        id: TopicId,
        reports: Vec<(PartitionIndex, MirrorProgress)>,
        is_starting: bool,
    ) -> Vec<String> {
        let now_ms = now_ms();
        let mut problems: BTreeMap<(bool, &str), Vec<PartitionIndex>> = BTreeMap::new();
        for (index, report) in &reports {
            let Some(problem) = &report.problem else { continue };
            let is_stopped = problem.severity > Severity::Transient;
            let is_lasting = !is_starting && report.advanced_at_ms.is_none_or(|at_ms| now_ms - at_ms > TRANSIENT_MS);
            if is_stopped || is_lasting {
                problems.entry((is_stopped, &problem.message)).or_default().push(*index);
            }
        }
        let mut warnings = Vec::new();
        for ((is_stopped, message), partitions) in problems {
            let noun = if partitions.len() == 1 { "partition" } else { "partitions" };
            let state = if is_stopped { "stopped" } else { "waiting" };
            warnings.push(format!("topic {name}, {noun} {}: {state}: {message}", listed(partitions)));
        }
        let requested_at = Instant::now();
        match self.mirror.mirrors().progress(id, reports).await {
            Ok(stored) => {
                let followed = self.followed.lock();
                if let Some(topic) = followed.get(&name).filter(|topic| topic.id == id) {
                    topic.learn(&stored.partitions, requested_at);
                }
            }
            Err(error) if error.is_retryable() => {}
            Err(error) => warnings.push(format!("topic {name}: {error}")),
        }
        warnings
    }

    pub(super) async fn show_progress(&self) {
        loop {
            sleep(PROGRESS_INTERVAL).await;
            (self.shared.notify)(Event::Progress(self.summary()));
        }
    }

    fn summary(&self) -> Summary {
        let now_ms = now_ms();
        let mut summary = Summary { copied_bytes: self.shared.copied_bytes.load(Relaxed), ..Summary::default() };
        for topic in self.followed.lock().values() {
            summary.topics += 1;
            for progress in &topic.partitions {
                let progress = progress.lock();
                let is_recent = progress.report.delay(now_ms).is_some_and(|delay| delay <= CAUGHT_UP_WITHIN);
                summary.partitions += 1;
                summary.caught_up += u64::from(is_recent && progress.is_verified);
                summary.stopped += u64::from(progress.report.state(now_ms) == MirrorState::Stopped);
                summary.lag = summary.lag.saturating_add(progress.report.lag());
            }
        }
        summary
    }
}

/// The followed topics that are no longer mirrors.
#[derive(Default)]
struct Ended {
    topics: BTreeSet<TopicId>,
    has_promoted: bool,
}
