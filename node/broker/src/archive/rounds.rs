//! The metadata leader's task: it writes a point in each round, and starts the upkeep of the archive.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use quorate_archive::{Archive, ArchiveError, Contents, PointName, Snapshot};
use quorate_metadata::{ArchiveSchedule, BackupChange, MetadataCommand};
use quorate_node_cluster::{JoinedNode, every};
use quorate_protocol::{ArchivePoint, ArchiveVerification};
use quorate_raft::{Role, WallClock};
use tokio::{
    task::JoinSet,
    time::{Instant, timeout, timeout_at},
};

use super::{
    ArchiveService,
    access::{Enough, recorded_point},
    archives,
    calls::CALL_TIMEOUT,
    collect::is_recovered,
    former_topics::FormerTopics,
    head::{FULL_EVERY_POINTS, Head},
    own_archive, refresh, text,
    upkeep::{UpkeepRun, may_sweep},
    upload::Round,
};

/// The interval between checks whether a round is due.
const TICK: Duration = Duration::from_millis(500);
/// The number of intervals without a whole point after which the archive is behind.
const INTERVALS_BEHIND: u32 = 6;
/// The time after which that is reported without waiting for the error of the round.
const SLOW_ROUND: Duration = Duration::from_secs(10);
const UPKEEP_INTERVAL_MAX: Duration = Duration::from_secs(3_600);
/// The delay of a term's first upkeep, which finds the damage again that the last leader knew.
const FIRST_UPKEEP_AFTER: Duration = Duration::from_secs(10);
/// The time for which an upkeep waits for a point that allows a sweep.
const UPKEEP_DELAY_MAX: Duration = Duration::from_secs(60);

/// The check that has found damage. Its next run decides whether that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Finder {
    Inventory,
    Verification,
    Round,
    Sweep,
    /// Damage that only earlier points have.
    Recent,
    /// Damage in the backup of a deleted topic.
    Deleted,
}

/// The state of the archive in one term of the metadata leader.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The last round that has begun: the term in the upper half, and a count in the lower one.
    pub(super) round: u64,
    /// The newest whole point, and the beginning of the last round that found it current.
    pub(super) point: Option<(ArchivePoint, Instant)>,
    first_round_at: Option<Instant>,
    pub(super) backlog_entries: u64,
    pub(super) error: Option<String>,
    pub(super) damage: BTreeMap<Finder, String>,
    /// A point that was the newest one when the store lacked it.
    pub(super) missing_point: Option<PointName>,
    pub(super) former_topics: FormerTopics,
    /// The URLs of damaged objects, which the next upkeep reads.
    pub(super) suspects: BTreeSet<String>,
    pub(super) is_upkeep_requested: bool,
    /// The number of partitions in the newest point that still read chunks from the source of their restore.
    pub(super) inheriting_partitions: u32,
    pub(super) verification: Option<ArchiveVerification>,
}

/// Returns the term in which this node leads the metadata group.
pub(super) fn led_term(joined: &JoinedNode) -> Option<u64> {
    Some(joined.metadata.raft().status()).filter(|status| status.role == Role::Leader).map(|status| status.term)
}

fn report_behind(joined: &JoinedNode, why: Option<&str>) {
    joined.set_notice(
        "archive_behind",
        why.map(|why| format!("the archive gets no whole points, so the backup is aging: {why}")),
    );
}

impl Progress {
    /// Forgets what was known in an earlier term.
    pub(super) fn enter(&mut self, term: u64) -> &mut Self {
        if self.round >> u32::BITS != term {
            *self = Self { round: term << u32::BITS, ..Self::default() };
        }
        self
    }

    pub(super) fn set_damage(&mut self, finder: Finder, damage: Option<String>) {
        self.damage.remove(&finder);
        self.damage.extend(damage.map(|damage| (finder, damage)));
    }

    pub(super) fn first_damage(&self) -> Option<String> {
        self.damage.values().next().cloned()
    }
}

impl ArchiveService {
    /// On the metadata leader, returns how far the backup is behind, and the number of entries that the last round has
    /// left. Until this leader has a whole point, the time counts from its first round.
    pub fn lag(&self, joined: &JoinedNode) -> Option<(Duration, u64)> {
        let term = joined.metadata.state().archive().schedule.and(led_term(joined))?;
        let mut progress = self.progress.lock();
        let progress = progress.enter(term);
        let since = progress
            .point
            .as_ref()
            .map_or(*progress.first_round_at.get_or_insert_with(Instant::now), |(_, since)| *since);
        Some((since.elapsed(), progress.backlog_entries))
    }

    /// On the metadata leader, returns a missing or damaged object that it has found.
    pub(super) fn damage(&self, joined: &JoinedNode) -> Option<String> {
        let term = joined.metadata.state().archive().schedule.and(led_term(joined))?;
        self.progress.lock().enter(term).first_damage()
    }

    pub(super) async fn run_rounds(self: Arc<Self>, joined: Arc<JoinedNode>) {
        let mut ticks = every(TICK);
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                () = self.round_requested.notified() => {}
            }
            if let Some(term) = joined.metadata.state().archive().schedule.and_then(|_| led_term(&joined)) {
                self.lead(&joined, term).await;
                report_behind(&joined, None);
            }
        }
    }

    /// Runs rounds until the term ends or the archive is disabled.
    async fn lead(self: &Arc<Self>, joined: &Arc<JoinedNode>, term: u64) {
        let mut head = None::<Head>;
        let mut is_requested = true;
        let mut upkeep = JoinSet::new();
        let mut last_began = Instant::now();
        let mut last_whole = Instant::now();
        let mut last_upkeep = Instant::now();
        let mut upkeep_after = FIRST_UPKEEP_AFTER;
        let mut rounds = 0;
        let mut due_since = None;
        while let Some(schedule) = joined.metadata.state().archive().schedule.filter(|_| led_term(joined) == Some(term))
        {
            if is_requested || last_began.elapsed() >= schedule.interval {
                last_began = Instant::now();
                rounds += 1;
                let spread = if is_requested { Duration::ZERO } else { schedule.interval * 3 / 4 };
                let behind_at = last_whole + schedule.interval * INTERVALS_BEHIND;
                let mut round = pin!(self.round(joined, term, schedule, spread, &mut head));
                let result = match timeout_at(behind_at.max(last_began + SLOW_ROUND), &mut round).await {
                    Ok(result) => result,
                    Err(_) => {
                        let why = self
                            .progress
                            .lock()
                            .error
                            .get_or_insert_with(|| "the store or the upload is slow".to_owned())
                            .clone();
                        report_behind(joined, Some(&why));
                        round.await
                    }
                };
                let mut progress = self.progress.lock();
                progress.error = result.as_ref().err().cloned();
                if let Ok(point) = result {
                    progress.point = Some((point, last_began));
                    last_whole = last_began;
                }
                report_behind(joined, progress.error.as_deref().filter(|_| Instant::now() >= behind_at));
            }
            if let Some(Ok(findings)) = upkeep.try_join_next()
                && let Some(head) = &mut head
            {
                self.act_on(joined, findings, head);
            }
            let is_due = last_upkeep.elapsed() >= upkeep_after.min(schedule.keep / 4) || rounds >= FULL_EVERY_POINTS;
            due_since = is_due.then(|| due_since.unwrap_or_else(Instant::now));
            let is_overdue = due_since.is_some_and(|since| since.elapsed() >= UPKEEP_DELAY_MAX.min(schedule.keep / 4));
            if let Some(newest) = head.as_ref().and_then(|head| head.snapshot.as_ref()).filter(|_| upkeep.is_empty())
                && (std::mem::take(&mut self.progress.lock().is_upkeep_requested)
                    || is_overdue
                    || is_due && may_sweep(joined, newest))
            {
                last_upkeep = Instant::now();
                upkeep_after = UPKEEP_INTERVAL_MAX;
                rounds = 0;
                let interval = UPKEEP_INTERVAL_MAX.min(schedule.keep / 4).min(schedule.interval * FULL_EVERY_POINTS);
                let turn = joined.clock.now_ms().unsigned_abs() / (interval.as_millis() as u64).max(1);
                let run = UpkeepRun { term, turn, is_requested: !is_due };
                upkeep.spawn(self.clone().upkeep(joined.clone(), newest.clone(), run));
            }

            let wait = TICK.min(schedule.interval.saturating_sub(last_began.elapsed()));
            is_requested = timeout(wait, self.round_requested.notified()).await.is_ok();
        }
    }

    /// Returns a whole point that has all that was acknowledged before the call.
    async fn round(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        term: u64,
        schedule: ArchiveSchedule,
        spread: Duration,
        head: &mut Option<Head>,
    ) -> Result<ArchivePoint, String> {
        let round = {
            let mut progress = self.progress.lock();
            progress.enter(term).round += 1;
            progress.first_round_at.get_or_insert_with(Instant::now);
            progress.round
        };
        let archive = own_archive(joined)?;
        let head = self.find_head(joined, &archive, head).await?;
        if head.round() >= round {
            return Err("the archive has points of a later metadata leader".to_owned());
        }
        let cut = self.cut(joined, head.had_flaw).await?;
        head.had_flaw = cut.flaw.is_some();
        head.lost.retain(|partition, _| cut.partitions.contains_key(partition));
        let time_ms = joined.clock.now_ms();
        let (renewed, is_full) = head.renewals(time_ms, schedule.keep);
        let settings = Round { number: round, time_ms, repairs: head.repairs, spread };
        let (contents, flaw) = self.collect(joined, settings, cut, head, &renewed).await?;
        self.check_unknown_chains(joined, &archive, &contents, head).await?;
        // The level may have risen meanwhile, and a point must not have an older format than its pieces.
        if joined.metadata.state().tracks_backup().is_err() {
            refresh(joined).await.map_err(|error| error.message)?;
        }
        let archive = own_archive(joined)?;

        let previous = head.snapshot.as_ref();
        let is_current = |previous: &&Snapshot| {
            !is_full && previous.contents == contents && (previous.name.is_whole || flaw.is_some())
        };
        let (name, hash) = match previous.filter(is_current) {
            Some(previous) => (previous.name, previous.hash),
            None => {
                let name = PointName { round, time_ms, is_whole: flaw.is_none(), previous: head.round() };
                let written = archive.put_point(name, contents, previous, is_full).await.map_err(text)?;
                (*head.name.insert(name), head.snapshot.insert(written).hash)
            }
        };
        head.lost.retain(|partition, _| {
            head.snapshot.as_ref().is_none_or(|newest| !newest.contents.tracks.contains_key(partition))
        });
        if recorded_point(joined).is_none_or(|point| point.round < name.round)
            && joined.metadata.state().tracks_backup().is_ok()
        {
            // After a failure, the next round records it.
            let deadline = Instant::now() + joined.delays.extended(CALL_TIMEOUT);
            drop(joined.execute(&MetadataCommand::Backup(BackupChange::Point(name.text())), deadline).await);
        }
        flaw.map_or(Ok(ArchivePoint { hash: hash.to_string(), time_ms: name.time_ms, round, age: Duration::ZERO }), Err)
    }

    /// Returns the head, after a check that the store is the cluster's and has it.
    async fn find_head<'a>(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        archive: &Archive,
        head: &'a mut Option<Head>,
    ) -> Result<&'a mut Head, String> {
        if head.is_none() && !joined.refresh_metadata(CALL_TIMEOUT).await {
            return Err("the metadata group has no leader".to_owned());
        }
        let repairs = joined.metadata.state().archive().repairs;
        if head.take_if(|head| head.repairs < repairs).is_some() {
            let mut progress = self.progress.lock();
            progress.damage.clear();
            progress.missing_point = None;
            progress.former_topics = FormerTopics::default();
        }
        if let Err(error) = archive.marker().await {
            // A lifecycle rule deletes the marker first, because it is the oldest object.
            match head.as_ref().and_then(|head| head.name).or(recorded_point(joined)) {
                Some(newest) if error.is_damage() && archive.check_point(newest).await.is_ok() => {
                    archive.create(rand::random()).await.map_err(text)?;
                }
                _ => return Err(format!("{error}; only if the archive is lost, run `quorate archive enable`")),
            }
        }
        let head = match head {
            Some(head) => head,
            None => head.insert(Head::load(archive, recorded_point(joined), repairs).await.map_err(text)?),
        };
        let Some(newest) = head.name else { return Ok(head) };
        match archive.check_point(newest).await {
            Err(error) if error.is_damage() => {
                self.check_access(joined, false, Enough::Half).await?;
                let mut progress = self.progress.lock();
                progress.set_damage(Finder::Round, Some(format!("{error}, so the store may be an old copy")));
                head.snapshot = None;
                progress.missing_point = Some(newest);
            }
            checked => checked.map_err(text)?,
        }
        Ok(head)
    }

    /// Looks for the chunks of the chains that do not continue the previous point. Fails if some must be uploaded
    /// again.
    async fn check_unknown_chains(
        &self,
        joined: &JoinedNode,
        archive: &Archive,
        contents: &Contents,
        head: &mut Head,
    ) -> Result<(), String> {
        let is_unknown = |partition| {
            let earlier = head.snapshot.as_ref().and_then(|previous| previous.contents.tracks.get(&partition));
            earlier.zip(contents.tracks.get(&partition)).is_none_or(|(earlier, track)| is_recovered(earlier, track))
        };
        let inventory =
            archives(joined).inventory(archive, &contents.tracks, &BTreeMap::new(), is_unknown).await.map_err(text)?;
        // The source of a restore must not stop the backup.
        let mut own = inventory.values().filter(|needs| needs.track.chain.origins.is_empty());
        if let Some(error) =
            own.find_map(|needs| needs.error().filter(|error| matches!(error, ArchiveError::Store(..))))
        {
            return Err(text(error));
        }
        let before = head.lost.clone();
        if let Some(damage) = head.note_losses(&inventory, &joined.metadata.state()) {
            self.progress.lock().set_damage(Finder::Inventory, Some(damage));
        }
        if head.lost == before {
            return Ok(());
        }
        if before.is_empty() {
            self.round_requested.notify_one();
        }
        Err("chunks are missing, and are being uploaded again".to_owned())
    }
}
