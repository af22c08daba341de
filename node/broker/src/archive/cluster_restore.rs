//! The choice of the point from which a cluster is restored, and the start of that restore.

use std::{
    sync::Arc,
    time::{Duration, SystemTime},
};

use quorate_archive::{Archive, ArchiveError, Archives, PointName};
use quorate_cluster_config::{ArchiveConfig, moment};
use quorate_metadata::{Catalog, MetadataCommand, MetadataReply, RestoreSource};
use quorate_node_cluster::{
    JoinedNode, every,
    metadata::audited_command::{AuditActor, with_audit_record},
};
use quorate_protocol::RestorePlan;
use tokio::time::Instant;

use super::{
    archives,
    plan::{catalog, plan, time_warning},
    rounds::led_term,
    text,
};
use crate::system_topic::MAJORITY_TIMEOUT;

const INTERVAL: Duration = Duration::from_millis(200);
const ADVICE: &str =
    "list its points with `quorate-node archive list`, and choose one with --restore-point or --restore-to";

/// Returns the archive that `archive.restore_from` selects.
///
/// # Errors
/// If it selects none, or several.
pub async fn only_source(archives: &Archives) -> Result<Archive, String> {
    let sources = archives.sources().await.map_err(text)?;
    let mut urls = Vec::new();
    if let [archive] = &sources[..] {
        return Ok(archive.clone());
    }
    for archive in sources {
        let newest = archive.newest(|_| true, |_| true).await.map_err(text)?;
        urls.push(format!(
            "{} (newest point: {})",
            archive.url(),
            newest.map_or("none".to_owned(), |point| moment::format(point.time_ms))
        ));
    }
    Err(format!("the location has the archives of several clusters; give one of {}", urls.join(", ")))
}

/// Returns the point that the settings select, and a warning about that choice.
async fn choose(archive: &Archive, config: &ArchiveConfig) -> Result<(PointName, Option<String>), ArchiveError> {
    let not_found = |what: &str| ArchiveError::NotFound(format!("the archive {} has {what}; {ADVICE}", archive.url()));
    if let Some(hash) = &config.restore_point {
        return Ok((
            archive.point_with(hash).await?.ok_or_else(|| not_found("no readable point with that hash"))?,
            None,
        ));
    }
    let time_ms = config.restore_time(SystemTime::now()).map_err(ArchiveError::NotFound)?;
    let is_early = |point_ms| time_ms.is_none_or(|time_ms| point_ms <= time_ms);
    match (archive.newest(is_early, |_| true).await?, time_ms) {
        (Some(point), Some(time_ms)) if point.is_whole => Ok((point, time_warning(archive, point, time_ms).await?)),
        (Some(point), None) if point.is_whole => Ok((point, None)),
        (Some(_), None) => Err(not_found("a newest point that is partial")),
        (None, None) => {
            Err(ArchiveError::NotFound(format!("the archive {} has no point; check the location", archive.url())))
        }
        (_, Some(_)) => {
            let point = archive
                .newest(is_early, |point| point.is_whole)
                .await?
                .ok_or_else(|| not_found("no whole point up to that time"))?;
            let time = moment::format(point.time_ms);
            Ok((
                point,
                Some(format!(
                    "the point is from {time}; a newer one may have more records, but is partial; --restore-point \
                     selects it"
                )),
            ))
        }
    }
}

/// Plans the restore that the settings of a new cluster select.
///
/// # Errors
/// A message that says why it is not possible.
pub async fn plan_for_cluster(archives: &Archives, config: &ArchiveConfig) -> Result<(RestorePlan, Catalog), String> {
    let archive = only_source(archives).await?;
    let (point, warning) = choose(&archive, config).await.map_err(text)?;
    let snapshot = archive.snapshot(point, |_| true).await.map_err(|error| format!("{error}; {ADVICE}"))?;
    let catalog = catalog(&snapshot.contents.catalog)?;
    let (mut plan, problems) =
        plan(archives, &archive, &snapshot, &catalog.topics, ArchiveError::to_string).await.map_err(text)?;
    if let Some(problem) = problems.first().filter(|_| config.restore_point.is_none()) {
        return Err(format!(
            "{problem}; choose an earlier time, or restore the intact topics with --restore-point {}",
            plan.hash
        ));
    }
    plan.warnings.extend(warning.into_iter().chain(problems));
    if !catalog.restoring.is_empty() {
        plan.warnings.push(format!(
            "the point lacks the topics that were being restored at its time: {} in all",
            catalog.restoring.len()
        ));
    }
    if !catalog.is_open() {
        plan.warnings.push(
            "the cluster requires authentication and gets a new CA; credentials that were revoked after the point are \
             valid again"
                .to_owned(),
        );
    }
    Ok((plan, catalog))
}

/// Gives a new cluster its topics and users, as the metadata leader. No node serves clients until then.
pub(super) async fn restore_cluster(joined: Arc<JoinedNode>) {
    let mut ticks = every(INTERVAL);
    let mut last_error = String::new();
    let seeds = joined.identity.formation().map_or(0, |formation| formation.nodes.len());
    while joined.awaits_restore() {
        ticks.tick().await;
        let state = joined.metadata.state();
        let is_formed =
            state.nodes().count() >= seeds && state.allows_archive().is_ok() && !joined.is_enabling_authentication();
        if is_formed
            && led_term(&joined).is_some()
            && let Err(error) = begin(&joined).await
            && std::mem::replace(&mut last_error, error) != last_error
        {
            tracing::error!(error = last_error, "cannot restore the cluster yet, so it serves no clients");
        }
    }
    if joined.metadata.state().archive().generation == 0 {
        let message = "archive.restore_from has no effect, because the cluster already had data; remove it, or restore \
             into empty data directories with the setting on all seeds";
        joined.set_notice("restore_ignored", Some(message.to_owned()));
    }
}

async fn begin(joined: &Arc<JoinedNode>) -> Result<(), String> {
    let (plan, mut catalog) = plan_for_cluster(archives(joined), &joined.config.archive).await?;
    let (cluster, round) = plan.point.ok_or("the plan has no point")?;
    let mut earlier = catalog.timelines();
    let timelines = catalog.topics.iter().zip(&plan.topics);
    let timelines = timelines.map(|(topic, (_, ends))| {
        (topic.id, earlier.remove(&topic.id).unwrap_or_default().restored(rand::random(), ends))
    });
    let descent = (cluster, timelines.collect());
    catalog.descend(joined.metadata.state().tracks_backup().ok().map(|()| descent));
    catalog.skip_topic_ids(rand::random_range(0..1 << 28));
    let source = RestoreSource { cluster, round };
    let live = joined.nodes_for_new_partitions().await;
    let command = MetadataCommand::RestoreCluster { source, catalog, live };
    let command = with_audit_record(joined, AuditActor::CLUSTER, command);
    if let (MetadataReply::Refused(rejection), _) =
        joined.execute(&command, Instant::now() + MAJORITY_TIMEOUT).await.map_err(text)?
    {
        return Err(rejection.to_string());
    }
    tracing::warn!(%cluster, point = %plan.hash, time_ms = plan.time_ms, is_whole = plan.is_whole, "restoring the cluster");
    Ok(())
}
