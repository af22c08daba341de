//! The metadata leader's task: it writes a point in each round, and deletes what has expired.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::future::join_all;
use quorate_archive::{Archive, ArchiveError, Contents, PointName, Snapshot};
use quorate_cluster_config::{Name, NodeId};
use quorate_metadata::{ArchiveSchedule, Catalog};
use quorate_node_cluster::{Member, every};
use quorate_protocol::{ArchivePoint, ArchiveVerification, coordinator_of, encode};
use quorate_raft::{Role, WallClock, is_due};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use super::{
    ArchiveService, archives,
    calls::{Request, Response},
    cut::ClusterCut,
    own_archive,
    source::{catalog, check_chunks},
    text,
    upload::{Job, Round, UPLOAD_TIME_MAX},
};

/// The interval between checks whether a round is due.
const TICK: Duration = Duration::from_millis(500);
/// A cut is repeated this often before the round settles for a partial point. An election takes less time.
const CUT_ATTEMPTS: u32 = 4;
const CUT_PAUSE: Duration = Duration::from_secs(1);
/// The time beyond [`UPLOAD_TIME_MAX`] for a node's last objects.
const LAST_OBJECTS_TIMEOUT: Duration = Duration::from_secs(120);
/// The number of intervals without a whole point after which the archive is behind.
const INTERVALS_BEHIND: u32 = 6;
const SWEEP_INTERVAL_MAX: Duration = Duration::from_secs(3_600);

/// The state of the archive in one term of the metadata leader.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The last round that has begun: the term in the upper half, and a count in the lower one.
    pub(super) round: u64,
    /// The newest whole point, and the beginning of the last round that found it current.
    pub(super) point: Option<(ArchivePoint, Instant)>,
    first_round_at: Option<Instant>,
    /// The number of repairs when the chunks of a point were last looked for.
    repairs_checked: u64,
    pub(super) backlog_entries: u64,
    pub(super) error: Option<String>,
    pub(super) damage: Option<String>,
    /// The number of partitions in the newest point that still read chunks from the source of their restore.
    pub(super) inheriting_partitions: u32,
    pub(super) verification: Option<ArchiveVerification>,
}

/// Returns the term in which this node leads the metadata group.
pub(super) fn led_term(member: &Member) -> Option<u64> {
    Some(member.metadata.raft().status()).filter(|status| status.role == Role::Leader).map(|status| status.term)
}

impl Progress {
    /// Forgets what was known in an earlier term.
    pub(super) fn enter(&mut self, term: u64) -> &mut Self {
        if self.round >> u32::BITS != term {
            *self = Self { round: term << u32::BITS, ..Self::default() };
        }
        self
    }
}

/// The newest point of the archive.
#[derive(Default)]
struct Head {
    round: u64,
    /// `None` if the next point must not need earlier objects.
    snapshot: Option<Snapshot>,
}

/// Reads the newest point. If it is damaged, the entries after the last chunks are uploaded again.
async fn load(archive: &Archive) -> Result<Head, String> {
    let history = archive.history().await.map_err(text)?;
    let Some(newest) = history.kept().last().copied() else { return Ok(Head::default()) };
    match archive.snapshot(&history, newest, |_| false).await {
        Err(error) if error.is_damage() => {
            tracing::error!(%error, "the newest point of the archive cannot be read; the next one will not depend on it");
            Ok(Head { round: newest.round, snapshot: None })
        }
        read => Ok(Head { round: newest.round, snapshot: Some(read.map_err(text)?) }),
    }
}

impl ArchiveService {
    /// On the metadata leader, returns how far the backup is behind, and the number of entries that the last round has left.
    /// Until this leader has a whole point, the time counts from its first round.
    pub fn lag(&self, member: &Member) -> Option<(Duration, u64)> {
        let term = member.metadata.state().archive().schedule.and(led_term(member))?;
        let mut progress = self.progress.lock();
        let progress = progress.enter(term);
        let since = progress
            .point
            .as_ref()
            .map_or(*progress.first_round_at.get_or_insert_with(Instant::now), |(_, since)| *since);
        Some((since.elapsed(), progress.backlog_entries))
    }

    /// On the metadata leader, returns a missing or damaged object that it has found.
    pub(super) fn damage(&self, member: &Member) -> Option<String> {
        let term = member.metadata.state().archive().schedule.and(led_term(member))?;
        self.progress.lock().enter(term).damage.clone()
    }

    pub(super) async fn run_rounds(self: Arc<Self>, member: Arc<Member>) {
        let mut ticks = every(TICK);
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                () = self.round_requested.notified() => {}
            }
            if let Some(term) = member.metadata.state().archive().schedule.and_then(|_| led_term(&member)) {
                self.lead(&member, term).await;
                member.set_notice("archive_behind", None);
            }
        }
    }

    /// Runs rounds until the term ends or the archive is disabled.
    async fn lead(self: &Arc<Self>, member: &Arc<Member>, term: u64) {
        let (mut head, mut is_requested, mut sweep) = (None::<Head>, true, JoinSet::new());
        let (mut last_began, mut last_whole, mut last_sweep) = (Instant::now(), Instant::now(), Instant::now());
        while let Some(schedule) = member.metadata.state().archive().schedule.filter(|_| led_term(member) == Some(term))
        {
            if is_requested || last_began.elapsed() >= schedule.interval {
                last_began = Instant::now();
                let spread = if is_requested { Duration::ZERO } else { schedule.interval * 3 / 4 };
                let result = self.round(member, term, (schedule, spread), &mut head).await;
                let mut progress = self.progress.lock();
                progress.error = result.as_ref().err().cloned();
                if let Ok(point) = result {
                    (progress.point, last_whole) = (Some((point, last_began)), last_began);
                }
                let behind =
                    progress.error.as_ref().filter(|_| last_whole.elapsed() >= schedule.interval * INTERVALS_BEHIND);
                member.set_notice(
                    "archive_behind",
                    behind.map(|why| format!("the archive gets no whole points, so the backup is aging: {why}")),
                );
            }
            let newest = head.as_ref().and_then(|head| head.snapshot.as_ref());
            if sweep.is_empty()
                && last_sweep.elapsed() >= SWEEP_INTERVAL_MAX.min(schedule.keep / 4)
                && let Some(newest) = newest.filter(|newest| self.may_sweep(member, newest))
            {
                last_sweep = Instant::now();
                sweep.spawn(self.clone().sweep(
                    member.clone(),
                    (newest.name.round, member.metadata.state().catalog()),
                    schedule.keep,
                ));
            }
            sweep.try_join_next();

            let wait = TICK.min(schedule.interval.saturating_sub(last_began.elapsed()));
            is_requested = timeout(wait, self.round_requested.notified()).await.is_ok();
        }
    }

    /// Returns a whole point that has all that was acknowledged before the call.
    async fn round(
        self: &Arc<Self>,
        member: &Arc<Member>,
        term: u64,
        (schedule, spread): (ArchiveSchedule, Duration),
        head: &mut Option<Head>,
    ) -> Result<ArchivePoint, String> {
        let round = {
            let mut progress = self.progress.lock();
            progress.enter(term).round += 1;
            progress.first_round_at.get_or_insert_with(Instant::now);
            progress.round
        };
        let (archive, repairs) = (own_archive(member)?, member.metadata.state().archive().repairs);
        archive
            .marker()
            .await
            .map_err(|error| format!("{error}; only if the archive is lost, run `quorate archive enable`"))?;
        if let Some(newest) = head.as_ref().and_then(|head| head.snapshot.as_ref()) {
            match archive.check_point(newest.name).await {
                Err(error) if error.is_damage() => {
                    (*head, self.progress.lock().damage) = (None, Some(error.to_string()))
                }
                checked => checked.map_err(text)?,
            }
        }
        let head = match head {
            Some(head) => head,
            None => head.insert(load(&archive).await?),
        };
        if head.round >= round {
            return Err("the archive has points of a later metadata leader".to_owned());
        }
        head.snapshot.take_if(|previous| previous.contents.repairs < repairs);
        let earlier = member.metadata.state();
        let mut cut = self.cut(member, &earlier).await?;
        for _ in 1..CUT_ATTEMPTS {
            if cut.flaw.is_some() {
                sleep(CUT_PAUSE).await;
                cut = self.cut(member, &earlier).await?;
            }
        }
        let time_ms = member.clock.now_ms();
        let previous = head.snapshot.as_ref();
        let (contents, flaw) = self
            .collect(
                member,
                Round { number: round, time_ms, repairs, spread },
                cut,
                previous.map(|previous| &previous.contents),
            )
            .await?;
        let is_current =
            |previous: &&Snapshot| previous.contents == contents && (previous.name.is_whole || flaw.is_some());
        let (name, hash) = match previous.filter(is_current) {
            Some(previous) => (previous.name, previous.hash),
            None => {
                let name = PointName { round, time_ms, is_whole: flaw.is_none(), previous: head.round };
                let keep_ms = schedule.keep.as_millis().try_into().unwrap_or(i64::MAX);
                let written = archive.put_point(name, contents, previous, keep_ms).await.map_err(text)?;
                head.round = round;
                (name, head.snapshot.insert(written).hash)
            }
        };
        if let Some(newest) =
            head.snapshot.as_ref().filter(|_| flaw.is_none() && repairs > self.progress.lock().repairs_checked)
        {
            // A repair cannot replace the chunks whose records have left the disks.
            let damage = match check_chunks(archives(member), &archive, newest, None).await {
                Err(error) if !error.is_damage() => return Err(text(error)),
                checked => checked.err().map(text),
            };
            let mut progress = self.progress.lock();
            (progress.repairs_checked, progress.damage) = (repairs, damage);
        }
        flaw.map_or(Ok(ArchivePoint { hash: hash.to_string(), time_ms: name.time_ms, round, age: Duration::ZERO }), Err)
    }

    /// Has the nodes upload what a cut adds to the previous point. Also returns the reason why that is incomplete.
    async fn collect(
        self: &Arc<Self>,
        member: &Arc<Member>,
        round: Round,
        ClusterCut { catalog, partitions, groups, mut flaw }: ClusterCut,
        previous: Option<&Contents>,
    ) -> Result<(Contents, Option<String>), String> {
        let mut contents = Contents {
            repairs: round.repairs,
            catalog: encode(&catalog).map_err(text)?.into(),
            ..previous.cloned().unwrap_or_default()
        };
        contents.tracks.retain(|partition, _| partitions.contains_key(partition));
        contents
            .groups
            .retain(|name, _| Name::parse_group(name).is_ok_and(|name| !groups.contains_key(&coordinator_of(&name))));
        contents.groups.extend(groups.into_values().flatten());

        let cuts = || partitions.iter().filter_map(|(partition, cut)| Some((*partition, (*cut)?)));
        let mut jobs: BTreeMap<NodeId, Vec<_>> = BTreeMap::new();
        for (partition, (node, cut)) in cuts() {
            let job = Job { partition, track: contents.tracks.get(&partition).cloned(), cut };
            if !job.is_done(round.time_ms) {
                jobs.entry(node).or_default().push(job);
            }
        }
        let upload =
            |(node, jobs)| self.ask(member, node, Request::Upload(round, jobs), UPLOAD_TIME_MAX + LAST_OBJECTS_TIMEOUT);
        let mut failure = None;
        for response in join_all(jobs.into_iter().map(upload)).await {
            match response {
                Ok(Response::Uploaded(tracks, error)) => {
                    contents.tracks.extend(tracks);
                    failure = failure.or(error);
                }
                other => failure = failure.or(other.err()),
            }
        }
        let mut backlog = 0;
        for (partition, (_, cut)) in cuts() {
            let end = contents.tracks.get(&partition).map(|track| track.end).unwrap_or_default();
            if end != cut.end {
                backlog += cut.end.index.saturating_sub(end.index);
                let slow = || "the upload has not caught up; if that lasts, raise archive.bytes_per_second".to_owned();
                flaw = flaw.or_else(|| failure.take()).or_else(|| Some(slow()));
            }
        }
        let mut progress = self.progress.lock();
        progress.backlog_entries = backlog;
        progress.inheriting_partitions =
            contents.tracks.values().filter(|track| !track.chain.origins.is_empty()).count() as u32;
        Ok((contents, flaw))
    }

    /// Returns false while a restored topic may need objects that no kept point names.
    fn may_sweep(&self, member: &Member, newest: &Snapshot) -> bool {
        let origins = || newest.contents.tracks.values().flat_map(|track| &track.chain.origins);
        let is_current =
            |known: Catalog| known.restoring.is_empty() && known.knows_all_of(&member.metadata.state().catalog());
        newest.name.is_whole
            && origins().all(|origin| origin.cluster != member.identity.cluster)
            && catalog(&newest.contents.catalog).is_ok_and(is_current)
    }

    async fn sweep(self: Arc<Self>, member: Arc<Member>, (last_round, before): (u64, Catalog), keep: Duration) {
        let (Ok(archive), Some(time), Ok(_turn)) =
            (own_archive(&member), member.clock.agreed(), self.sweeping.try_lock())
        else {
            return;
        };
        let swept = async {
            let Some(horizon) = archive.advance_horizon(last_round, |time_ms| is_due(time_ms, keep, time)).await?
            else {
                return Ok(0);
            };
            // A restore may have chosen an earlier point meanwhile. One that begins later sees the new horizon.
            if !member.refresh_metadata(TICK).await || !before.knows_all_of(&member.metadata.state().catalog()) {
                return Ok(0);
            }
            let catalog = catalog(&horizon.contents.catalog).map_err(ArchiveError::NotFound)?;
            archive.sweep(&horizon, |topic| catalog.has_deleted(topic)).await
        };
        match swept.await {
            Ok(0) => {}
            Ok(deleted) => tracing::info!(deleted, "deleted expired objects of the archive"),
            Err(error) if error.is_damage() => self.progress.lock().damage = Some(error.to_string()),
            Err(error) => tracing::warn!(%error, "cannot delete the expired objects of the archive"),
        }
    }
}
