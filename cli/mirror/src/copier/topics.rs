//! Creates mirrors for the selected topics, and keeps their partitions and configs like those of the source.

use std::time::Duration;

use futures::{StreamExt, stream};
use quorate::{
    ErrorCode, TopicAlteration, TopicName, TopicOptionChanges,
    mirror::{MirrorInfo, MirrorProgress},
};
use tokio::time::{sleep, timeout};

use super::{Copier, Followed, Warnings};
use crate::{
    MirrorError, NO_MATCH,
    error::listed,
    identity::SourceId,
    partition::{TombstoneRetention, TopicRules},
    survey::{NOT_A_MIRROR, SourceTopic, Survey, Surveyed, TargetTopic, check_partition_count},
    time::now_ms,
};

/// The pause between two surveys.
const SURVEY_INTERVAL: Duration = Duration::from_secs(30);
/// The pause after a survey that could not be applied in full.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// The number of topics that are created or changed at once.
const CHANGES_IN_FLIGHT_MAX: usize = 8;

/// The result of applying a survey.
#[derive(Default)]
struct Applied {
    /// The reasons why topics are not copied.
    obstacles: Vec<String>,
    /// What else the user should know, such as configs that are not copied.
    warnings: Vec<String>,
    promoted: Vec<TopicName>,
    needs_retry: bool,
}

impl Applied {
    fn fail(&mut self, name: &TopicName, error: &quorate::Error) {
        self.needs_retry |= error.is_retryable();
        self.obstacles.push(format!("topic {name} is not copied: {error}"));
    }

    fn add(mut self, other: Self) -> Self {
        self.obstacles.extend(other.obstacles);
        self.warnings.extend(other.warnings);
        self.promoted.extend(other.promoted);
        self.needs_retry |= other.needs_retry;
        self
    }
}

/// The state of the loop after its first round.
pub(super) struct Started {
    warnings: Warnings,
    needs_retry: bool,
}

impl Copier<'_> {
    /// Applies the first survey. Returns `None` if all topics are promoted.
    pub(super) async fn start(&self) -> Result<Option<Started>, MirrorError> {
        let mut survey = self.mirror.survey().await?;
        if self.set_overrides(&survey.topics).await? {
            survey = self.mirror.survey().await?;
        }
        survey.check_not_all_omitted()?;
        let mut told = Warnings::default();
        told.tell(&self.shared, Vec::from_iter(survey.omission.clone()));
        let Applied { obstacles, warnings, promoted, needs_retry } = self.apply(survey).await;
        if !promoted.is_empty() {
            self.note(format!("not copying the topics that are promoted: {}", listed(&promoted)));
        }
        if self.followed.lock().is_empty() && (promoted.is_empty() || needs_retry || !obstacles.is_empty()) {
            let reason = if obstacles.is_empty() { NO_MATCH.to_owned() } else { listed(obstacles) };
            return Err(MirrorError::NoTopics(reason));
        }
        told.tell(&self.shared, [obstacles, warnings].concat());
        Ok((!self.followed.lock().is_empty()).then_some(Started { warnings: told, needs_retry }))
    }

    /// Gives existing mirrors the overrides that they lack. Returns true if there were any.
    async fn set_overrides(&self, surveyed: &[Surveyed]) -> Result<bool, MirrorError> {
        let mut has_changed = false;
        for topic in surveyed.iter().filter(|topic| topic.original().is_ok()) {
            let TargetTopic::Mirror(mirror) = &topic.target else { continue };
            let is_set = |name: &str, value| {
                mirror.options.get(name) == value && mirror.options.mirror_overrides().any(|listed| listed == name)
            };
            let missing = self.mirror.overrides.iter().filter(|(name, value)| !is_set(name, *value));
            let changes: TopicOptionChanges =
                missing.map(|(name, value)| (name.to_owned(), value.map(str::to_owned))).collect();
            if !changes.is_empty() {
                self.mirror.target.alter_topic(&mirror.name, &TopicAlteration::default().options(&changes)).await?;
                has_changed = true;
            }
        }
        Ok(has_changed)
    }

    pub(super) async fn follow_topics(&self, started: Started) {
        let Started { mut warnings, mut needs_retry } = started;
        loop {
            sleep(RETRY_INTERVAL).await;
            if !needs_retry {
                drop(timeout(SURVEY_INTERVAL - RETRY_INTERVAL, self.survey_needed.notified()).await);
            }
            // The partitions say so if a cluster cannot be reached.
            let Ok(survey) = self.mirror.survey().await else {
                needs_retry = true;
                continue;
            };
            let applied = self.apply(survey).await;
            needs_retry = applied.needs_retry;
            warnings.tell(&self.shared, [applied.obstacles, applied.warnings].concat());
        }
    }

    async fn apply(&self, survey: Survey) -> Applied {
        let results = stream::iter(survey.topics).map(|topic| self.apply_to(topic)).buffered(CHANGES_IN_FLIGHT_MAX);
        let first = Applied { warnings: survey.omission.into_iter().collect(), ..Applied::default() };
        results.fold(first, |all, applied| async { all.add(applied) }).await
    }

    async fn apply_to(&self, mut topic: Surveyed) -> Applied {
        let mut applied = Applied::default();
        let name = topic.name.clone();
        if let TargetTopic::Missing = topic.target {
            let settings = topic.original().and_then(|source| self.mirror.creation(source));
            let (config, options) = match settings {
                Ok(settings) => settings,
                Err(obstacle) => {
                    return Applied { obstacles: vec![format!("topic {name} is not copied: {obstacle}")], ..applied };
                }
            };
            let created = match self.mirror.target.create_topic_with_options(&name, config, options).await {
                // Another copier may have created it.
                Err(error) if error.code() != Some(ErrorCode::TopicExists) => Err(error),
                _ => self.mirror.look_up_created(&name).await,
            };
            match created {
                Ok(target) => topic.target = target,
                Err(error) => {
                    applied.fail(&name, &error);
                    return applied;
                }
            }
        }
        match &topic.target {
            TargetTopic::Missing => applied.needs_retry = true,
            TargetTopic::Promoted(..) => applied.promoted.push(name),
            TargetTopic::Ordinary(_) => applied.obstacles.push(format!("topic {name} is not copied: {NOT_A_MIRROR}")),
            // The copier of that cluster reports its progress.
            TargetTopic::Mirror(_) if topic.is_of_other_cluster && !self.followed.lock().contains_key(&name) => {
                let reason = topic.original().err().unwrap_or_default();
                applied.obstacles.push(format!("topic {name} is not copied: {reason}"));
            }
            TargetTopic::Mirror(mirror) => {
                let rules = self.adapt(mirror, &topic, &mut applied).await;
                if let Err(error) = self.follow(mirror, rules, topic.original().ok()).await {
                    applied.fail(&name, &error);
                }
            }
        }
        applied
    }

    /// Changes a mirror to match its source, and returns the rules for its partitions.
    async fn adapt(&self, mirror: &MirrorInfo, topic: &Surveyed, applied: &mut Applied) -> TopicRules {
        let name = &mirror.name;
        let follows_retention = mirror.options.follows_source_retention();
        let source = match topic.original() {
            Ok(source) => source,
            Err(obstacle) => {
                applied.needs_retry = true;
                return TopicRules { obstacle: Some(obstacle), ..TopicRules::default() };
            }
        };
        applied.warnings.extend(source.warnings(name));
        if let Err(error) = self.mirror.copy_configs(mirror, source).await {
            applied.needs_retry |= error.is_retryable();
            applied.warnings.push(format!(
                "topic {name} does not get the configs of the source: {error}; to keep an option as it is, set it with \
                 `quorate topic alter {name}`"
            ));
        }
        let obstacle = self.add_partitions(mirror, source, applied).await.err();
        let tombstone_retention =
            TombstoneRetention { duration: source.configs.tombstone_retention(), read_at_ms: source.read_at_ms };
        TopicRules { follows_retention, tombstone_retention, obstacle }
    }

    async fn add_partitions(
        &self,
        mirror: &MirrorInfo,
        source: &SourceTopic,
        applied: &mut Applied,
    ) -> Result<(), String> {
        check_partition_count(source)?;
        // The partitions that the source lacks report that themselves.
        if source.partitions <= mirror.config.partitions {
            return Ok(());
        }
        match self.mirror.alter(mirror, TopicAlteration::default().partitions(source.partitions)).await {
            Ok(()) => Ok(()),
            Err(error) if error.is_retryable() => {
                applied.fail(&mirror.name, &error);
                Ok(())
            }
            Err(error) => Err(format!("the source has {} partitions now: {error}", source.partitions)),
        }
    }

    /// Starts the tasks of a mirror's partitions, unless they are running.
    async fn follow(
        &self,
        mirror: &MirrorInfo,
        rules: TopicRules,
        source: Option<&SourceTopic>,
    ) -> Result<(), quorate::Error> {
        let wanted = source
            .filter(|_| rules.obstacle.is_none())
            .map_or(0, |source| source.partitions)
            .max(mirror.config.partitions);
        let running = self.followed.lock().get(&mirror.name).filter(|topic| topic.id == mirror.id).map(|topic| {
            *topic.rules.lock() = rules.clone();
            topic.partitions.len()
        });
        if running >= Some(wanted as usize) {
            return Ok(());
        }
        let mut stored = self.mirror.mirrors().progress(mirror.id, Vec::new()).await?.partitions;
        // A new partition would count as stale until its first report.
        let begun = |index| MirrorProgress {
            advanced_at_ms: Some(now_ms()),
            tombstone_retention: rules.tombstone_retention.duration,
            source: (index == 0).then(|| SourceId::of(&mirror.options).to_string()),
            ..MirrorProgress::default()
        };
        let new = (0..).zip(&stored).filter(|(_, progress)| **progress == MirrorProgress::default());
        let reports: Vec<_> = new.map(|(index, _)| (index, begun(index))).collect();
        if !reports.is_empty() {
            stored = self.mirror.mirrors().progress(mirror.id, reports).await?.partitions;
        }
        if stored.len() < wanted as usize {
            self.survey_needed.notify_one();
        }
        let mut followed = self.followed.lock();
        let mut topic = followed
            .remove(&mirror.name)
            .filter(|topic| topic.id == mirror.id)
            .unwrap_or_else(|| Followed::new(mirror));
        *topic.rules.lock() = rules;
        if stored.len() > topic.partitions.len() {
            let noun = if stored.len() == 1 { "partition" } else { "partitions" };
            self.note(format!("copying topic {}, with {} {noun}", mirror.name, stored.len()));
        }
        topic.start_partitions(&self.shared, stored);
        followed.insert(mirror.name.clone(), topic);
        Ok(())
    }
}
