//! The requests of administrators.

use std::{ops::RangeInclusive, sync::Arc, time::Duration};

use quorate_archive::Report;
use quorate_metadata::{ArchiveSchedule, BackupChange, MetadataCommand, RestoreRow};
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{ApiError, ArchivePoint, ArchiveRequest, ArchiveStatus, ArchiveVerification, ErrorCode};
use quorate_raft::WallClock;
use tokio::time::{Instant, sleep, timeout_at};

use super::{
    ArchiveService,
    calls::{CALL_TIMEOUT, Request, Response},
    invalid, own_archive, refresh,
    restore::available_partitions,
    rounds::{Finder, led_term},
    text,
};
use crate::{
    access::{self, Access, PendingAudit},
    commands::execute,
    errors,
};

const MARKER_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const DAY: Duration = Duration::from_secs(86_400);
const INTERVAL_BOUNDS: RangeInclusive<Duration> = Duration::from_secs(1)..=DAY;
const KEEP_BOUNDS: RangeInclusive<Duration> = Duration::from_secs(10)..=DAY.saturating_mul(3_650);

/// Converts a report for clients.
#[must_use]
pub fn verification(report: &Report, is_done: bool) -> ArchiveVerification {
    let Report { points, points_total, bytes, newest, problems, .. } = report.clone();
    ArchiveVerification { is_done, points, points_total, bytes, hash: newest.map(text), problems }
}

/// Returns the end of a grace period, if points would expire at once because the keep time is shortened or sweeps
/// resume.
async fn grace_period(joined: &JoinedNode, keep: Duration) -> Result<Option<i64>, String> {
    let state = joined.metadata.state();
    let now_ms = joined.clock.now_ms();
    let before = match state.archive().schedule {
        Some(schedule) => Some(schedule).filter(|schedule| schedule.keep > keep),
        None => state.archive().former_schedule,
    };
    let Some(before) = before.filter(|_| state.tracks_backup().is_ok()) else { return Ok(None) };
    let is_expired = |time_ms| time_ms < now_ms - keep.as_millis() as i64;
    let expired = own_archive(joined)?.newest(is_expired, |_| true).await.map_err(text)?;
    Ok(expired.map(|_| now_ms + before.keep.min(DAY).as_millis() as i64))
}

impl ArchiveService {
    /// Serves a client's request, and returns the status afterward.
    pub async fn administer(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        access: &Access,
        request: ArchiveRequest,
        deadline: Instant,
    ) -> Result<ArchiveStatus, ApiError> {
        joined.metadata.state().allows_archive().map_err(|not_yet| errors::below_level(&not_yet))?;
        let action = match request {
            ArchiveRequest::Status => None,
            ArchiveRequest::Enable { interval, keep } => {
                if !INTERVAL_BOUNDS.contains(&interval) || !KEEP_BOUNDS.contains(&keep) {
                    return Err(invalid(
                        "the interval must be between 1s and 1day, and the keep time between 10s and 10years",
                    ));
                }
                let created = timeout_at(deadline, self.create(joined))
                    .await
                    .unwrap_or_else(|_| Err("the archive did not respond in time".to_owned()));
                let failed = |why| access.audit_failure("archive.enable", "cluster".to_owned(), invalid(why));
                let schedule = Some(ArchiveSchedule { interval, keep });
                let is_empty = created.map_err(failed)?;
                if let Some(until_ms) = grace_period(joined, keep).await.map_err(invalid)? {
                    execute(joined, access, MetadataCommand::Backup(BackupChange::PauseExpiry(until_ms)), deadline)
                        .await?;
                }
                execute(joined, access, MetadataCommand::SetArchive { schedule, is_empty }, deadline)
                    .await
                    .map(|_| None)?
            }
            ArchiveRequest::Disable => {
                execute(joined, access, MetadataCommand::SetArchive { schedule: None, is_empty: false }, deadline)
                    .await
                    .map(|_| None)?
            }
            ArchiveRequest::Now => Some("archive.now"),
            ArchiveRequest::Repair => None,
            ArchiveRequest::Verify { expected: Some(ref hash) }
                if hash.len() != 64 || !hash.bytes().all(|digit| digit.is_ascii_hexdigit()) =>
            {
                return Err(invalid("a hash has 64 hexadecimal digits; `quorate archive now` prints one"));
            }
            ArchiveRequest::Verify { .. } => Some("archive.verify"),
            _ => return Err(invalid("the node does not support this request about the archive")),
        };
        if action.is_some() || request == ArchiveRequest::Repair {
            refresh(joined).await?;
        }
        if matches!(request, ArchiveRequest::Now | ArchiveRequest::Repair) {
            joined
                .metadata
                .state()
                .archive()
                .schedule
                .ok_or_else(|| invalid("the archive is disabled; run `quorate archive enable`"))?;
        } else if action.is_some() {
            own_archive(joined).map_err(invalid)?;
            if !joined.metadata.state().archived_clusters(joined.identity.cluster).contains(&joined.identity.cluster) {
                return Err(invalid("the restored cluster has no backup yet; run `quorate archive enable`"));
            }
        }
        if request == ArchiveRequest::Repair {
            execute(joined, access, MetadataCommand::RepairArchive, deadline).await?;
        }
        let audit = action.map(|action| {
            PendingAudit::new(move |outcome| access.audit().record(access.event(action, "cluster".to_owned(), outcome)))
        });
        // A client would repeat a change that is already committed.
        let is_committed =
            matches!(request, ArchiveRequest::Enable { .. } | ArchiveRequest::Disable | ArchiveRequest::Repair);
        let status = self
            .ask_leader(joined, request, if is_committed { deadline } else { Instant::now() })
            .await
            .map_err(|why: String| ApiError::new(ErrorCode::NotReady, format!("{why}; try again")));
        if let Some(audit) = audit {
            audit.finish(access::outcome(&status));
        }
        status
    }

    /// Sends a request to the metadata leader, and repeats it after failures until `retry_until`.
    pub(super) async fn ask_leader(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        request: ArchiveRequest,
        retry_until: Instant,
    ) -> Result<ArchiveStatus, String> {
        loop {
            let response = match joined.metadata.raft().status().leader_node {
                Some(leader) => self.ask(joined, leader, Request::Client(request.clone()), CALL_TIMEOUT).await,
                None => Err("the metadata group has no leader".to_owned()),
            };
            match response {
                Ok(Response::Status(status)) => return Ok(*status),
                Ok(other) => return Err(format!("unexpected response {other:?}")),
                Err(why) if Instant::now() + RETRY_PAUSE >= retry_until => return Err(why),
                Err(_) => sleep(RETRY_PAUSE).await,
            }
        }
    }

    /// Creates the archive, and checks that all nodes see it. Returns true if it has no point.
    async fn create(self: &Arc<Self>, joined: &Arc<JoinedNode>) -> Result<bool, String> {
        let archive = own_archive(joined)?;
        let token = rand::random();
        archive.create(token).await.map_err(text)?;
        let nodes: Vec<_> =
            joined.metadata.state().nodes().filter(|node| node.leaving.is_none()).map(|node| node.id).collect();
        for node in nodes {
            let checked = self.ask(joined, node, Request::CheckMarker(token), MARKER_TIMEOUT).await;
            checked.map_err(|why| {
                format!("{why}; all nodes must be up, and reach the same objects through archive.url")
            })?;
        }
        Ok(archive.newest(|_| true, |_| true).await.map_err(text)?.is_none())
    }

    pub(super) fn serve_as_leader(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        request: ArchiveRequest,
    ) -> Result<ArchiveStatus, String> {
        let term = led_term(joined).ok_or("the metadata leader has changed")?;
        let state = joined.metadata.state();
        let mut progress = self.progress.lock();
        let progress = progress.enter(term);
        match request {
            ArchiveRequest::Now | ArchiveRequest::Repair => {
                self.round_requested.notify_one();
                if state.tracks_backup().is_ok() {
                    let service = self.clone();
                    let joined = joined.clone();
                    let hurry = Request::Hurry(progress.round);
                    tokio::spawn(async move { service.ask_all(&joined, &joined.reachable_nodes(), hurry).await });
                }
            }
            ArchiveRequest::Verify { expected } if progress.verification.as_ref().is_none_or(|last| last.is_done) => {
                let service = self.clone();
                let archive = own_archive(joined)?;
                progress.verification = Some(ArchiveVerification::default());
                tokio::spawn(async move {
                    let _turn = service.sweeping.lock().await;
                    let report =
                        |report: &Report| service.progress.lock().verification = Some(verification(report, false));
                    let verified = archive.verify(expected.as_deref(), report).await;
                    let mut progress = service.progress.lock();
                    if let Ok(report) = &verified {
                        progress.damage.clear();
                        progress.set_damage(Finder::Verification, report.damage.first().map(text));
                        progress.suspects =
                            report.damage.iter().filter_map(|error| Some(error.object()?.to_owned())).collect();
                        progress.is_upkeep_requested = !report.damage.is_empty();
                    }
                    let report = verified
                        .unwrap_or_else(|error| Report { problems: vec![error.to_string()], ..Report::default() });
                    progress.verification = Some(verification(&report, true));
                });
            }
            ArchiveRequest::Verify { .. } => return Err("another verification is in progress".to_owned()),
            _ => {}
        }
        let restore = |row: &Arc<RestoreRow>| {
            Some((
                state.topic(row.topic)?.name.clone(),
                available_partitions(joined, row) as u32,
                row.replicas.len() as u32,
            ))
        };
        let [schedule, former_schedule] = [state.archive().schedule, state.archive().former_schedule]
            .map(|schedule| schedule.map(|of| (of.interval, of.keep)));
        // Without a point of its own, a restored cluster does not know which tiered partitions have copied their
        // chunks.
        let inheriting_partitions = match &progress.point {
            None if joined.config.archive.restore_from.is_some() => {
                state.tiered_topics().map(|topic| topic.config.partitions).sum()
            }
            _ => progress.inheriting_partitions,
        };
        Ok(ArchiveStatus {
            location: own_archive(joined).ok().map(|archive| archive.url()),
            schedule,
            point: progress.point.clone().map(|(point, since)| ArchivePoint { age: since.elapsed(), ..point }),
            next_round: progress.round + 1,
            backlog_entries: progress.backlog_entries,
            error: schedule.and(progress.error.clone()),
            restores: state.restores().filter_map(restore).collect(),
            inheriting_partitions,
            former_schedule,
            damage: progress.first_damage(),
            verification: progress.verification.clone(),
        })
    }
}
