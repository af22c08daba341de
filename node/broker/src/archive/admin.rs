//! The requests of administrators.

use std::{ops::RangeInclusive, sync::Arc, time::Duration};

use quorate_archive::{PointName, Report};
use quorate_cluster_config::{
    TopicOptionChanges,
    topic_options::{RETENTION_BYTES, RETENTION_MS},
};
use quorate_metadata::{ArchiveSchedule, ArchivedTopic, MetadataCommand, RestoreRow, RestoreSource};
use quorate_node_cluster::Member;
use quorate_protocol::{
    ApiError, ArchivePoint, ArchiveRequest, ArchiveStatus, ArchiveVerification, ErrorCode, RestoreTopicRequest,
    RestoredOffsets, RestoredTopic,
};
use tokio::time::{Instant, timeout_at};

use super::{
    ArchiveService, archives,
    calls::{CALL_TIMEOUT, Request, Response},
    own_archive,
    restore::available_partitions,
    rounds::led_term,
    source::{catalog, check_chunks, group_rows, offsets_in},
    text,
};
use crate::{
    access::{self, Access, PendingAudit},
    commands::execute,
    errors,
};

const MARKER_TIMEOUT: Duration = Duration::from_secs(5);
const DAY: Duration = Duration::from_secs(86_400);
const INTERVAL_BOUNDS: RangeInclusive<Duration> = Duration::from_secs(1)..=DAY;
const KEEP_BOUNDS: RangeInclusive<Duration> = Duration::from_secs(10)..=DAY.saturating_mul(3_650);

fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, message.into())
}

fn verification(report: &Report, is_done: bool) -> Option<ArchiveVerification> {
    let Report { points, points_total, bytes, newest, problems, .. } = report.clone();
    Some(ArchiveVerification { is_done, points, points_total, bytes, hash: newest.map(text), problems })
}

impl ArchiveService {
    /// Serves a client's request, and returns the status afterward.
    pub async fn administer(
        self: &Arc<Self>,
        member: &Arc<Member>,
        access: &Access,
        request: ArchiveRequest,
        deadline: Instant,
    ) -> Result<ArchiveStatus, ApiError> {
        member.metadata.state().allows_archive().map_err(|not_yet| errors::below_level(&not_yet))?;
        let action = match request {
            ArchiveRequest::Status => None,
            ArchiveRequest::Enable { interval, keep } => {
                if !INTERVAL_BOUNDS.contains(&interval) || !KEEP_BOUNDS.contains(&keep) {
                    return Err(invalid(
                        "the interval must be between 1s and 1day, and the keep time between 10s and 10years",
                    ));
                }
                let created = timeout_at(deadline, self.create(member))
                    .await
                    .unwrap_or_else(|_| Err("the archive did not respond in time".to_owned()));
                let (schedule, is_empty) = (Some(ArchiveSchedule { interval, keep }), created.map_err(invalid)?);
                execute(member, access, MetadataCommand::SetArchive { schedule, is_empty }, deadline)
                    .await
                    .map(|_| None)?
            }
            ArchiveRequest::Disable => {
                execute(member, access, MetadataCommand::SetArchive { schedule: None, is_empty: false }, deadline)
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
        if matches!(request, ArchiveRequest::Now | ArchiveRequest::Repair) {
            member.refresh_metadata(CALL_TIMEOUT).await;
            member
                .metadata
                .state()
                .archive()
                .schedule
                .ok_or_else(|| invalid("the archive is disabled; run `quorate archive enable`"))?;
        } else if action.is_some() {
            own_archive(member).map_err(invalid)?;
        }
        if request == ArchiveRequest::Repair {
            execute(member, access, MetadataCommand::RepairArchive, deadline).await?;
        }
        let audit = action.map(|action| {
            PendingAudit::new(move |outcome| access.audit().record(access.event(action, "cluster".to_owned(), outcome)))
        });
        let asked = async {
            let leader = member.metadata.raft().status().leader_node.ok_or("the metadata group has no leader")?;
            match self.ask(member, leader, Request::Client(request), CALL_TIMEOUT).await? {
                Response::Status(status) => Ok(*status),
                other => Err(format!("unexpected response {other:?}")),
            }
        };
        let status = asked.await.map_err(|why: String| ApiError::new(ErrorCode::NotReady, format!("{why}; try again")));
        if let Some(audit) = audit {
            audit.finish(access::outcome(&status));
        }
        status
    }

    /// Creates the archive, and checks that all nodes see it. Returns true if it has no point.
    async fn create(self: &Arc<Self>, member: &Arc<Member>) -> Result<bool, String> {
        let (archive, token) = (own_archive(member)?, rand::random());
        archive.create(token).await.map_err(text)?;
        let nodes: Vec<_> =
            member.metadata.state().nodes().filter(|node| node.leaving.is_none()).map(|node| node.id).collect();
        for node in nodes {
            let checked = self.ask(member, node, Request::CheckMarker(token), MARKER_TIMEOUT).await;
            checked.map_err(|why| {
                format!("{why}; all nodes must be up, and reach the same objects through archive.url")
            })?;
        }
        Ok(archive.history().await.map_err(text)?.kept().is_empty())
    }

    pub(super) fn serve_as_leader(
        self: &Arc<Self>,
        member: &Arc<Member>,
        request: ArchiveRequest,
    ) -> Result<ArchiveStatus, String> {
        let (term, state) = (led_term(member).ok_or("the metadata leader has changed")?, member.metadata.state());
        let mut progress = self.progress.lock();
        let progress = progress.enter(term);
        match request {
            ArchiveRequest::Now | ArchiveRequest::Repair => self.round_requested.notify_one(),
            ArchiveRequest::Verify { expected } if progress.verification.as_ref().is_none_or(|last| last.is_done) => {
                let (service, archive) = (self.clone(), own_archive(member)?);
                progress.verification = Some(ArchiveVerification::default());
                tokio::spawn(async move {
                    let _turn = service.sweeping.lock().await;
                    let report = |report: &Report| service.progress.lock().verification = verification(report, false);
                    let verified = archive.verify(expected.as_deref(), report).await;
                    let mut progress = service.progress.lock();
                    if let Ok(report) = &verified {
                        progress.damage.clone_from(&report.damage);
                    }
                    let report = verified
                        .unwrap_or_else(|error| Report { problems: vec![error.to_string()], ..Report::default() });
                    progress.verification = verification(&report, true);
                });
            }
            ArchiveRequest::Verify { .. } => return Err("another verification is in progress".to_owned()),
            _ => {}
        }
        let restore = |row: &Arc<RestoreRow>| {
            Some((
                state.topic(row.topic)?.name.clone(),
                available_partitions(member, row) as u32,
                row.replicas.len() as u32,
            ))
        };
        let [schedule, former_schedule] = [state.archive().schedule, state.archive().former_schedule]
            .map(|schedule| schedule.map(|of| (of.interval, of.keep)));
        // Without a point of its own, a restored cluster does not know which tiered partitions have copied their chunks.
        let inheriting_partitions = match &progress.point {
            None if member.config.archive.restore_from.is_some() => {
                state.tiered_topics().map(|topic| topic.config.partitions).sum()
            }
            _ => progress.inheriting_partitions,
        };
        Ok(ArchiveStatus {
            location: own_archive(member).ok().map(|archive| archive.url()),
            schedule,
            point: progress.point.clone().map(|(point, since)| ArchivePoint { age: since.elapsed(), ..point }),
            next_round: progress.round + 1,
            backlog_entries: progress.backlog_entries,
            error: schedule.and(progress.error.clone()),
            restores: state.restores().filter_map(restore).collect(),
            inheriting_partitions,
            former_schedule,
            damage: progress.damage.clone(),
            verification: progress.verification.clone(),
        })
    }

    /// Creates a topic from the cluster's own archive.
    pub async fn restore_topic(
        &self,
        member: &Arc<Member>,
        access: &Access,
        request: RestoreTopicRequest,
        deadline: Instant,
    ) -> Result<RestoredTopic, ApiError> {
        member.metadata.state().allows_archive().map_err(|not_yet| errors::below_level(&not_yet))?;
        if let Some(name) = [&request.name, &request.new_name].into_iter().find(|name| name.is_system()) {
            return Err(errors::system_topic(name));
        }
        let (source, topic, mut restored) = self.find_topic(member, request).await.map_err(invalid)?;
        let command = MetadataCommand::RestoreTopic { source, topic, live: member.nodes_for_new_partitions().await };
        restored.metadata_index = execute(member, access, command, deadline).await?.1;
        // A sweep that has not seen the restore has moved its horizon before.
        let history = own_archive(member).map_err(invalid)?.history().await;
        if history.is_ok_and(|history| history.kept().first().is_some_and(|oldest| oldest.round > source.round)) {
            return Err(invalid("the point has just expired; delete the new topic, and choose a later time"));
        }
        Ok(restored)
    }

    async fn find_topic(
        &self,
        member: &Member,
        RestoreTopicRequest { name, new_name, time_ms, allows_partial }: RestoreTopicRequest,
    ) -> Result<(RestoreSource, ArchivedTopic, RestoredTopic), String> {
        let archive = own_archive(member)?;
        let history = archive.history().await.map_err(text)?;
        let find = |bytes: &[u8]| catalog(bytes).ok()?.topics.into_iter().find(|topic| topic.name == name);
        let absent =
            || format!("the archive has no topic {name}{}", if time_ms.is_some() { " at that time" } else { "" });
        let choose = async |allows_partial: bool| {
            let is_allowed = |point: &PointName| point.is_whole || allows_partial;
            match time_ms {
                Some(time_ms) => {
                    Ok(history.kept().iter().copied().filter(is_allowed).rfind(|point| point.time_ms <= time_ms))
                }
                None => archive.newest_with(&history, is_allowed, |bytes| find(bytes).is_some()).await.map_err(text),
            }
        };
        let newest = choose(true).await?.ok_or_else(absent)?;
        let point = if allows_partial || newest.is_whole { Some(newest) } else { choose(false).await? };
        let point = point.ok_or_else(|| format!("only partial points have topic {name}; use one with --partial"))?;
        let snapshot = archive.snapshot(&history, point, |_| false).await.map_err(text)?;
        let mut topic = ArchivedTopic { name: new_name, ..find(&snapshot.contents.catalog).ok_or_else(absent)? };
        if !topic.options.is_archived() {
            return Err(format!("topic {name} had the option archive=false, so the archive does not have its records"));
        }
        check_chunks(archives(member), &archive, &snapshot, Some(topic.id)).await.map_err(text)?;
        // The records keep their times, so the old limits might delete them at once.
        let unlimited = TopicOptionChanges::new().set(RETENTION_MS, -1).set(RETENTION_BYTES, -1);
        topic.options.apply(&unlimited, &mut topic.config).map_err(text)?;
        let mut offsets = Vec::new();
        for encoded in snapshot.contents.groups.values() {
            let rows = group_rows(&snapshot, encoded)?;
            let of_group = rows
                .first()
                .map(|row| RestoredOffsets { group: row.group().clone(), offsets: offsets_in(&rows, topic.id) });
            offsets.extend(of_group.filter(|of_group| !of_group.offsets.is_empty()));
        }
        let source = RestoreSource { cluster: member.identity.cluster, round: point.round };
        Ok((
            source,
            topic,
            RestoredTopic { metadata_index: 0, time_ms: point.time_ms, has_newer_partial: point != newest, offsets },
        ))
    }
}
