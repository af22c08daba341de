//! The choice of the point from which a topic is restored, and the start of that restore.

use std::sync::Arc;

use quorate_archive::{Archive, ArchiveError, PointName};
use quorate_cluster_config::{
    Timeline, TopicName, TopicOptionChanges, moment,
    topic_options::{RETENTION_BYTES, RETENTION_MS},
};
use quorate_metadata::{ArchivedTopic, BackupChange, MetadataCommand, MetadataRefusal, RestoreSource};
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{ApiError, RestorePlan, RestoreRequest, RestoreTopicRequest, RestoredTopic};
use tokio::time::{Instant, timeout_at};

use super::{
    ArchiveService, archive_of, archives,
    calls::{Request, Response},
    invalid,
    offsets::offsets_of,
    plan::{catalog, plan, time_warning, topics_of},
    refresh, text,
};
use crate::{access::Access, commands::execute, errors};

/// A point for a topic.
struct Choice {
    archive: Archive,
    point: PointName,
    has_newer_partial: bool,
    warnings: Vec<String>,
}

fn advice(name: &TopicName) -> String {
    format!("`quorate archive points {name}` shows the times for --to")
}

/// Returns `None` if an earlier archive may have the topic.
async fn choose_in(archive: Archive, request: &RestoreTopicRequest) -> Result<Option<Choice>, ArchiveError> {
    let RestoreTopicRequest { name, time_ms, allows_partial, .. } = request;
    let mut warnings = Vec::new();
    let only_partial =
        || ArchiveError::NotFound(format!("only partial points have topic {name}; use one with --partial"));
    let (newest, point);
    if let Some(time_ms) = *time_ms {
        let is_early = |point_ms| point_ms <= time_ms;
        let Some(found) = archive.newest(is_early, |_| true).await? else { return Ok(None) };
        let is_allowed = |point: PointName| point.is_whole || *allows_partial;
        point = archive.newest(is_early, is_allowed).await?.ok_or_else(only_partial)?;
        newest = found;
        warnings.extend(time_warning(&archive, point, time_ms).await?);
    } else {
        let mut all = archive.lifetimes_of(name, topics_of).await?;
        let horizon = archive.horizon().await?;
        let Some(topic) = all.pop() else { return Ok(None) };
        let whole = topic.last_whole.filter(|point| point.round >= horizon);
        point = if *allows_partial { topic.last } else { whole.ok_or_else(only_partial)? };
        newest = topic.last;
        let time = moment::format(point.time_ms);
        warnings.push(format!(
            "the backup of topic {name} ends at {time}; any records that it acknowledged later are missing"
        ));
        if let Some(earlier) = all.iter().rfind(|earlier| earlier.id != topic.id) {
            let time = moment::format(earlier.last_whole.unwrap_or(earlier.last).time_ms);
            warnings.push(format!(
                "an earlier topic {name} was deleted, and this is a later one; to restore the \
                 deleted one, add --to {time}"
            ));
        }
    }
    if point != newest {
        warnings.push("a newer point may have more records, but is partial; --partial uses it".to_owned());
    }
    Ok(Some(Choice { archive, point, has_newer_partial: point != newest, warnings }))
}

/// Searches the cluster's own archive, and then those from which it descends.
async fn choose(joined: &JoinedNode, request: &RestoreRequest) -> Result<Choice, String> {
    let state = joined.metadata.state();
    let own = joined.identity.cluster;
    let name = &request.topic.name;
    if let Some((cluster, round)) = request.point {
        if !state.archived_clusters(own).contains(&cluster) {
            return Err(format!("this cluster was not restored from cluster {cluster}; plan the restore again"));
        }
        let archive = archive_of(joined, cluster).await?;
        let point = archive.point_of(round).await.map_err(|error| format!("{error}; {}", advice(name)))?;
        return Ok(Choice { archive, point, has_newer_partial: false, warnings: Vec::new() });
    }
    let absent = format!(
        "the archive has no topic {name}{}",
        if request.topic.time_ms.is_some() { " at that time" } else { "" }
    );
    for cluster in state.archived_clusters(own) {
        let archive = archive_of(joined, cluster)
            .await
            .map_err(|why| if cluster == own { why } else { format!("{absent}, and {why}") })?;
        if let Some(choice) = choose_in(archive, &request.topic).await.map_err(text)? {
            return Ok(choice);
        }
    }
    Err(format!("{absent}; `quorate archive points` shows what can be restored"))
}

/// Returns the plan, with the new topic and its timeline.
async fn prepare(
    joined: &JoinedNode,
    request: &RestoreRequest,
    report: impl Fn(&ArchiveError) -> String,
) -> Result<(RestorePlan, Choice, ArchivedTopic, Timeline), String> {
    let choice = choose(joined, request).await?;
    let name = &request.topic.name;
    let advise = |why: String| format!("{why}; {}", advice(name));
    let snapshot = choice.archive.snapshot(choice.point, |_| true).await.map_err(|error| advise(report(&error)))?;
    let catalog = catalog(&snapshot.contents.catalog)?;
    let topic = catalog.topics.iter().find(|topic| topic.name == *name).cloned();
    let mut topic = topic.ok_or_else(|| advise(format!("the archive has no topic {name} at that time")))?;
    if !topic.options.is_archived() {
        return Err(advise(format!(
            "topic {name} had the option archive=false, so the archive does not have its records"
        )));
    }
    let (mut plan, mut problems) =
        plan(archives(joined), &choice.archive, &snapshot, std::slice::from_ref(&topic), report).await.map_err(text)?;
    if let Some(problem) = problems.pop() {
        return Err(advise(format!("{problem}; put it back, or choose another point")));
    }
    plan.offsets = offsets_of(&snapshot, topic.id)?;
    plan.has_newer_partial = choice.has_newer_partial;
    plan.warnings.extend(choice.warnings.iter().cloned());
    // The records keep their times, so the old limits might delete them at once.
    let unlimited = TopicOptionChanges::new().set(RETENTION_MS, -1).set(RETENTION_BYTES, -1);
    // In a mirror, they must override the source, which may have deleted the records that are to be restored.
    let unlimited = topic.options.effective_changes(&unlimited, std::iter::empty()).map_err(text)?;
    topic.options.apply(&unlimited, &mut topic.config).map_err(text)?;
    topic.name = request.topic.new_name.clone();
    let ends = plan.topics.first().map_or(&[][..], |(_, ends)| ends);
    let timeline = catalog.timelines().remove(&topic.id).unwrap_or_default().restored(rand::random(), ends);
    Ok((plan, choice, topic, timeline))
}

impl ArchiveService {
    /// As [`restore`](Self::restore), for clients of protocol version 16.
    pub async fn restore_topic(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        access: &Access,
        request: RestoreTopicRequest,
        deadline: Instant,
    ) -> Result<RestoredTopic, ApiError> {
        let RestorePlan { metadata_index, time_ms, has_newer_partial, offsets, .. } =
            self.restore(joined, access, request.into(), deadline).await?;
        Ok(RestoredTopic { metadata_index, time_ms, has_newer_partial, offsets })
    }

    /// Plans the restore of a topic, and creates the topic unless this is a dry run.
    pub async fn restore(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        access: &Access,
        request: RestoreRequest,
        deadline: Instant,
    ) -> Result<RestorePlan, ApiError> {
        refresh(joined).await?;
        let state = joined.metadata.state();
        let RestoreTopicRequest { name, new_name, .. } = &request.topic;
        let level = if request.with_groups { state.tracks_backup() } else { state.allows_archive() };
        level.map_err(|not_yet| errors::below_level(&not_yet))?;
        if let Some(name) = [name, new_name].into_iter().find(|name| name.is_system()) {
            return Err(errors::system_topic(name));
        }
        let failed = |error| {
            if request.is_dry_run {
                error
            } else {
                access.audit_failure("topic.restore", format!("topic:{new_name}"), error)
            }
        };
        let prepared = timeout_at(deadline, prepare(joined, &request, |error| self.report(joined, error))).await;
        let prepared = prepared.unwrap_or_else(|_| {
            Err("the archive was not read in time, and nothing was changed; raise the timeout".to_owned())
        });
        let (mut plan, Choice { archive, point, .. }, topic, timeline) = prepared.map_err(invalid).map_err(failed)?;
        if state.topic_named(new_name).is_some() {
            return Err(failed(errors::of_refusal(&MetadataRefusal::TopicExists(new_name.clone()))));
        }
        let with_groups = request.with_groups && !plan.offsets.is_empty();
        if with_groups && state.topic_named(&TopicName::consumer_groups()).is_some() {
            let checked = self.commit(joined, None, &mut plan.offsets.clone()).await;
            checked.map_err(|error| {
                failed(ApiError::new(error.code, format!("nothing was restored, because {}", error.message)))
            })?;
        }
        if request.is_dry_run {
            return Ok(plan);
        }
        let source = RestoreSource { cluster: archive.cluster, round: point.round };
        let live = joined.nodes_for_new_partitions().await;
        let command = match state.tracks_backup() {
            Ok(()) => {
                MetadataCommand::Backup(BackupChange::RestoreTopic { source, topic, live, timeline, with_groups })
            }
            Err(_) => MetadataCommand::RestoreTopic { source, topic, live },
        };
        plan.metadata_index = execute(joined, access, command, deadline).await?.1;
        // A sweep that has not seen the restore has moved its horizon before.
        if archive.horizon().await.is_ok_and(|horizon| horizon > source.round) {
            return Err(invalid("the point has just expired; delete the new topic, and choose a later time"));
        }
        Ok(plan)
    }

    /// Returns the bytes that the nodes have downloaded for one restore or for all, and their total.
    pub async fn restore_progress(self: &Arc<Self>, joined: &Arc<JoinedNode>, topic: Option<TopicName>) -> (u64, u64) {
        let state = joined.metadata.state();
        let id = topic.as_ref().and_then(|name| state.topic_named(name)).map(|row| row.id);
        if state.tracks_backup().is_err() || id.is_some() != topic.is_some() {
            return (0, 0);
        }
        let responses = self.ask_all(joined, &joined.reachable_nodes(), Request::Downloads(id)).await;
        responses.into_iter().fold((0, 0), |(done_sum, all_sum), (_, response)| match response {
            Response::Downloads(done, all) => (done_sum + done, all_sum + all),
            _ => (done_sum, all_sum),
        })
    }
}
