//! A running copier: the loops that find topics, copy groups and report progress.

mod followed;
mod reports;
mod topics;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use quorate::{Name, TopicName};
use tokio::{sync::Notify, time::sleep};

use self::followed::Followed;
use crate::{Mirror, MirrorError, error::listed, groups::KnownOffsets, partition::Shared};

/// The pause between two copies of the offsets of all groups.
const GROUPS_INTERVAL: Duration = Duration::from_secs(5);

/// The number of former groups that a copier remembers having named.
const TOLD_GROUPS_SLACK: usize = 10_000;

/// Something that a copier tells its user.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Event {
    /// A topic or a group is copied from now on, or no longer.
    Note(String),
    /// Something is not copied.
    Warning(String),
    /// The progress, once per second.
    Progress(Summary),
}

/// The progress of all partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Summary {
    /// The number of topics.
    pub topics: u64,
    /// The number of partitions.
    pub partitions: u64,
    /// The number of partitions that had all records of the source a few seconds ago.
    pub caught_up: u64,
    /// The number of partitions that need an operator.
    pub stopped: u64,
    /// The number of offsets that are known to remain.
    pub lag: u64,
    /// The size of the batches that this copier has appended.
    pub copied_bytes: u64,
}

/// The state that the loops of a copier share.
struct Copier<'a> {
    mirror: &'a Mirror,
    shared: Arc<Shared>,
    followed: Mutex<BTreeMap<TopicName, Followed>>,
    /// Asks for a survey before the next one is due.
    survey_needed: Notify,
}

/// The warnings of the last round of a loop. One that persists is told only once.
#[derive(Default)]
struct Warnings(BTreeSet<String>);

impl Warnings {
    fn tell(&mut self, shared: &Shared, current: Vec<String>) {
        for warning in current.iter().filter(|warning| !self.0.contains(*warning)) {
            (shared.notify)(Event::Warning(warning.clone()));
        }
        self.0 = current.into_iter().collect();
    }
}

impl Mirror {
    /// Copies the selected topics and groups, and keeps following them. Returns once all of its topics are promoted.
    /// Dropping the future stops the copy at any point.
    ///
    /// # Errors
    /// Only at the start: if a cluster cannot be reached, or no topic can be copied.
    pub async fn run(&self, notify: impl Fn(Event) + Send + Sync + 'static) -> Result<(), MirrorError> {
        let shared = Arc::new(Shared::new(self.source.clone(), self.mirrors(), Box::new(notify)));
        let copier = Copier { mirror: self, shared, followed: Mutex::default(), survey_needed: Notify::new() };
        let Some(started) = copier.start().await? else { return Ok(()) };
        tokio::select! {
            biased;
            () = copier.report_until_promoted() => {}
            () = copier.follow_topics(started) => {}
            () = copier.follow_groups() => {}
            () = copier.show_progress() => {}
        }
        Ok(())
    }
}

impl Copier<'_> {
    fn note(&self, text: String) {
        (self.shared.notify)(Event::Note(text));
    }

    async fn follow_groups(&self) {
        let mut known = KnownOffsets::default();
        let mut warnings = Warnings::default();
        let mut told = None::<BTreeSet<Name>>;
        let mut has_failed = false;
        // The partitions have to learn their ends first.
        sleep(GROUPS_INTERVAL / 5).await;
        loop {
            let topics = self.followed.lock().keys().map(ToString::to_string).collect();
            let current = match self.mirror.read_groups(&topics).await {
                Ok(groups) => {
                    self.tell_new_groups(groups.offsets.keys(), &mut told);
                    let destinations = self
                        .followed
                        .lock()
                        .iter()
                        .map(|(name, topic)| (name.to_string(), topic.destination()))
                        .collect();
                    let round = self.mirror.write_groups(&groups, destinations, &mut known).await;
                    let failures = groups.failures.iter().chain(&round.failures);
                    let failures = failures.filter(|failure| has_failed || !failure.is_transient);
                    let local = round
                        .local
                        .iter()
                        .map(|group| format!("group {group} was used in this cluster, so it keeps its own offsets until it is deleted here"));
                    let vanished = round.vanished.iter().map(|group| {
                        format!("group {group} is no longer copied: the source has deleted its offsets, or the user may no longer describe it")
                    });
                    let current = failures
                        .map(ToString::to_string)
                        .chain(groups.warnings())
                        .chain(local)
                        .chain(vanished)
                        .collect();
                    has_failed = !groups.failures.is_empty() || !round.failures.is_empty();
                    current
                }
                Err(error) if std::mem::replace(&mut has_failed, true) => {
                    vec![format!("cannot copy the groups: {error}")]
                }
                Err(_) => Vec::new(),
            };
            warnings.tell(&self.shared, current);
            sleep(GROUPS_INTERVAL).await;
        }
    }

    /// Names the groups, because Kafka omits those that the user may not describe without an error.
    fn tell_new_groups<'a>(&self, groups: impl Iterator<Item = &'a Name>, told: &mut Option<BTreeSet<Name>>) {
        let groups: BTreeSet<Name> = groups.cloned().collect();
        let new: Vec<&Name> =
            groups.iter().filter(|group| told.as_ref().is_none_or(|told| !told.contains(*group))).collect();
        if !new.is_empty() {
            self.note(format!("copying the offsets of groups: {}", listed(new)));
        } else if told.is_none() {
            self.note("found no consumer group with offsets in these topics; the source lists only those that you may describe".to_owned());
        }
        let told = told.get_or_insert_default();
        // A group is missing from a round in which it has an open transaction.
        if told.len() > 2 * groups.len() + TOLD_GROUPS_SLACK {
            told.clear();
        }
        told.extend(groups);
    }
}
