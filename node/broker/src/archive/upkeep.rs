//! The metadata leader's care for the stored objects: it summarizes new points, deletes what has expired, and checks
//! what the newest point needs.

use std::{sync::Arc, time::Duration};

use quorate_archive::{Archive, ArchiveError, Inventory, PointName, Snapshot, Track};
use quorate_metadata::Catalog;
use quorate_node_cluster::JoinedNode;
use quorate_raft::{WallClock, is_due};
use tokio::time::Instant;

use super::{
    ArchiveService,
    access::recorded_point,
    archives,
    calls::{CALL_TIMEOUT, Request},
    collect::is_recovered,
    head::Head,
    own_archive,
    plan::{catalog, topics_of},
    rounds::{Finder, led_term},
};

/// A node reports this many objects in this time, and each once. A restore that fails keeps meeting them.
const REPORTED_MAX: usize = 16;
const REPORT_INTERVAL: Duration = Duration::from_secs(600);

/// The circumstances of one upkeep.
pub(super) struct UpkeepRun {
    /// The term of the metadata leader that starts it.
    pub(super) term: u64,
    /// Selects the objects that are read in full.
    pub(super) turn: u64,
    /// True if it runs before it is due.
    pub(super) is_requested: bool,
}

/// The objects that a point needs.
pub(super) struct Findings {
    /// The last full point up to that one.
    full: PointName,
    inventory: Result<Inventory, ArchiveError>,
}

/// Returns false while a restored topic may need objects that no kept point names.
pub(super) fn may_sweep(joined: &JoinedNode, newest: &Snapshot) -> bool {
    let origins = || newest.contents.tracks.values().flat_map(|track| &track.chain.origins);
    let is_current =
        |known: Catalog| known.restoring.is_empty() && known.knows_all_of(&joined.metadata.state().catalog());
    newest.name.is_whole
        && origins().all(|origin| origin.cluster != joined.identity.cluster)
        && catalog(&newest.contents.catalog).is_ok_and(is_current)
}

/// Looks for the points and packs that the last full point has replaced. Some may be newer than the previous upkeep.
async fn check_before(joined: &JoinedNode, archive: &Archive, newest: &Snapshot) -> Result<(), ArchiveError> {
    if newest.full.previous < archive.horizon().await?.max(1) {
        return Ok(());
    }
    let earlier = archive.snapshot(archive.point_of(newest.full.previous).await?, |_| true).await?;
    let without_chunks = earlier.pieces.keys().map(|partition| (*partition, Track::default())).collect();
    let is_unrepaired = |_| earlier.contents.repairs == newest.contents.repairs;
    let inventory = archives(joined).inventory(archive, &without_chunks, &earlier.pieces, is_unrepaired).await?;
    inventory.into_values().find_map(|needs| needs.pack_error).map_or(Ok(()), Err)
}

impl ArchiveService {
    pub(super) async fn upkeep(self: Arc<Self>, joined: Arc<JoinedNode>, newest: Snapshot, run: UpkeepRun) -> Findings {
        let UpkeepRun { term, turn, is_requested } = run;
        let inventory = async {
            let archive = own_archive(&joined).map_err(ArchiveError::NotFound)?;
            if let Err(error) = self.sweep(&joined, &archive, &newest).await {
                tracing::warn!(%error, "cannot delete the expired objects of the archive");
            }
            // Searches trust the last point of a summary, so it must be one that the next leader continues.
            let is_recorded = recorded_point(&joined).is_some_and(|point| point.round >= newest.name.round);
            let may_summarize =
                is_recorded && joined.refresh_metadata(CALL_TIMEOUT).await && led_term(&joined) == Some(term);
            if may_summarize {
                match archive.lifetimes(topics_of, Some(newest.name.round)).await {
                    // A repair of the newest point must not wait for these checks.
                    Ok(_) if is_requested => {}
                    Ok(topics) => self.check_former_topics(&joined, &archive, topics, turn).await,
                    Err(error) => tracing::warn!(%error, "cannot summarize the points of the archive"),
                }
            }
            let damage = check_before(&joined, &archive, &newest).await.err().filter(ArchiveError::is_damage);
            self.progress
                .lock()
                .set_damage(Finder::Recent, damage.map(|error| format!("{error}, which earlier points need")));
            self.check(&joined, &archive, newest.name, turn).await
        };
        Findings { full: newest.full, inventory: inventory.await }
    }

    async fn check(
        &self,
        joined: &JoinedNode,
        archive: &Archive,
        newest: PointName,
        turn: u64,
    ) -> Result<Inventory, ArchiveError> {
        let missing = self.progress.lock().missing_point;
        if let Some(point) = missing {
            let is_back = archive.check_point(point).await.is_ok();
            if is_back {
                archive.forget_summaries(point.round).await?;
            }
            if is_back || archive.horizon().await? > point.round {
                let mut progress = self.progress.lock();
                progress.missing_point = None;
                progress.set_damage(Finder::Round, None);
            }
        }
        let stored = archive.snapshot(newest, |_| true).await?;
        let mut inventory =
            archives(joined).inventory(archive, &stored.contents.tracks, &stored.pieces, |_| true).await?;
        let suspects = std::mem::take(&mut self.progress.lock().suspects);
        archive.scrub(&mut inventory, turn, &suspects).await;
        self.progress
            .lock()
            .suspects
            .extend(inventory.values().filter_map(|needs| Some(needs.error()?.object()?.to_owned())));
        Ok(inventory)
    }

    /// Tells the metadata leader about damage that a restore has met, so that it is repaired while the disks have the
    /// records. Returns the message of the error.
    pub(super) fn report(self: &Arc<Self>, joined: &Arc<JoinedNode>, error: &ArchiveError) -> String {
        let leader =
            joined.metadata.raft().status().leader_node.filter(|_| joined.metadata.state().tracks_backup().is_ok());
        if let Some((leader, url)) = leader.zip(error.object()) {
            let mut reported = self.reported.lock();
            reported.retain(|_, at| at.elapsed() < REPORT_INTERVAL);
            if reported.len() < REPORTED_MAX && !reported.contains_key(url) {
                reported.insert(url.to_owned(), Instant::now());
                let service = self.clone();
                let joined = joined.clone();
                let request = Request::Suspect(url.to_owned());
                tokio::spawn(async move { service.ask(&joined, leader, request, CALL_TIMEOUT).await });
            }
        }
        error.to_string()
    }

    /// Has the next round replace what is lost, and reports what it cannot.
    pub(super) fn act_on(&self, joined: &JoinedNode, findings: Findings, head: &mut Head) {
        match findings.inventory {
            Ok(inventory) => {
                let damage = head.note_losses(&inventory, &joined.metadata.state());
                self.progress.lock().set_damage(Finder::Inventory, damage);
            }
            Err(error) if error.is_damage() => {
                tracing::warn!(%error, "a point of the archive cannot be read; the next one will not depend on it");
                head.snapshot.take_if(|newest| newest.full == findings.full);
            }
            Err(error) => tracing::warn!(%error, "cannot check the objects of the archive"),
        }
        if head.snapshot.is_none() || !head.lost.is_empty() {
            self.round_requested.notify_one();
        }
    }

    async fn sweep(&self, joined: &Arc<JoinedNode>, archive: &Archive, newest: &Snapshot) -> Result<(), ArchiveError> {
        let state = joined.metadata.state();
        let time = joined
            .clock
            .agreed()
            .filter(|time| time.now_ms >= state.backup().expiry_paused_until_ms && may_sweep(joined, newest));
        let (Some(schedule), Some(time), Ok(_turn)) = (state.archive().schedule, time, self.sweeping.try_lock()) else {
            return Ok(());
        };
        let is_expired = |time_ms| is_due(time_ms, schedule.keep, time);
        let Some(horizon) = archive.advance_horizon(newest.name.round, is_expired).await? else { return Ok(()) };
        // A restore may have chosen an earlier point meanwhile. One that begins later sees the new horizon.
        if !joined.refresh_metadata(CALL_TIMEOUT).await || !may_sweep(joined, newest) {
            return Ok(());
        }
        let catalog = catalog(&horizon.contents.catalog).map_err(ArchiveError::NotFound)?;
        // An unsafe recovery may have brought back chunks that the horizon no longer needs.
        let is_spared = |partition, track: &Track| match newest.contents.tracks.get(&partition) {
            Some(later) => is_recovered(track, later),
            None => state.recoveries().any(|row| row.decided.partition == partition),
        };
        let swept = archive.sweep(&horizon, |topic| catalog.has_deleted(topic), is_spared).await;
        // A repair acknowledges the damage of earlier points.
        let damage = swept
            .as_ref()
            .err()
            .filter(|error| error.is_damage() && horizon.contents.repairs == state.archive().repairs);
        self.progress
            .lock()
            .set_damage(Finder::Sweep, damage.map(|error| format!("{error}, which the oldest point needs")));
        if let deleted @ 1.. = swept? {
            tracing::info!(deleted, "deleted expired objects of the archive");
        }
        Ok(())
    }
}
