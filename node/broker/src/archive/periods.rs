//! The times that can be restored.

use std::sync::Arc;

use quorate_archive::{Archive, ArchiveError, Archives, Lifetime, PointName};
use quorate_cluster_config::{TopicName, moment};
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{ApiError, RestorePeriod};

use super::{archives, calls::CALL_TIMEOUT, invalid, own_archive, plan::topics_of, text};

/// The number of the newest whole periods whose first and last points are checked. Each check reads up to an hour of
/// points.
const CHECKED_MAX: usize = 8;

/// Returns the periods of the topics with one name, or else those of the cluster and of its deleted topics.
///
/// # Errors
/// If the store fails.
pub async fn periods(
    archives: &Archives,
    archive: &Archive,
    name: Option<&TopicName>,
) -> Result<Vec<RestorePeriod>, ArchiveError> {
    let topics = archive.lifetimes(topics_of, None).await?;
    let kept = archive.kept().await?;
    let mut periods = Vec::new();
    let mut add = |topic: Option<&Lifetime>, points: &[PointName]| {
        for run in points.chunk_by(|a, b| a.is_whole == b.is_whole && a.round == b.previous) {
            let mut period = RestorePeriod::default();
            let first = run[0];
            let last = run[run.len() - 1];
            period.location = archive.url();
            period.topic = topic.map(|topic| (topic.name.clone(), topic.id));
            period.has_ended = topic.is_some_and(|topic| topic.has_ended);
            period.is_whole = first.is_whole;
            period.first_ms = first.time_ms;
            period.last_ms = last.time_ms;
            period.points = run.len() as u64;
            periods.push((period, [last, first]));
        }
    };
    if name.is_none() {
        add(None, &kept);
    }
    for topic in topics.iter().filter(|topic| name.map_or(topic.has_ended, |name| *name == topic.name)) {
        let points = &kept[kept.partition_point(|point| point.round < topic.first_round)..];
        add(Some(topic), &points[..points.partition_point(|point| point.round <= topic.last.round)]);
    }
    let mut whole: Vec<_> = periods.iter_mut().filter(|(period, _)| period.is_whole).collect();
    whole.sort_by_key(|(_, [last, _])| last.round);
    for (period, ends) in whole.into_iter().rev().take(CHECKED_MAX) {
        let is_wanted = |topic| period.topic.as_ref().is_none_or(|(_, id)| *id == topic);
        for &point in ends.iter().take(period.points as usize) {
            match archives.check_objects(archive, point, is_wanted, None).await {
                // It may have expired meanwhile.
                Err(error) if archive.horizon().await? <= point.round => {
                    let time = moment::format(point.time_ms);
                    let action = if error.is_damage() { "restored" } else { "checked" };
                    period.damage = Some(format!("the point of {time} cannot be {action}: {error}"));
                    break;
                }
                _ => {}
            }
        }
    }
    Ok(periods.into_iter().map(|(period, _)| period).collect())
}

/// Returns the [`periods`] in the archives of a cluster, and of those of its ancestors that still have one.
///
/// # Errors
/// If the store fails.
pub async fn periods_of_cluster(
    joined: &Arc<JoinedNode>,
    name: Option<TopicName>,
) -> Result<Vec<RestorePeriod>, ApiError> {
    // The points must be listed without a majority, too.
    joined.refresh_metadata(CALL_TIMEOUT).await;
    let state = joined.metadata.state();
    let own = joined.identity.cluster;
    let mut all = Vec::new();
    for cluster in state.archived_clusters(own).into_iter().rev() {
        let found = if cluster == own {
            Ok(own_archive(joined).map_err(invalid)?)
        } else {
            archives(joined).find(cluster).await
        };
        match found {
            Ok(archive) => all.extend(
                periods(archives(joined), &archive, name.as_ref()).await.map_err(|error| invalid(text(error)))?,
            ),
            Err(ArchiveError::NotFound(_)) => {}
            Err(error) => {
                let mut unknown = RestorePeriod::default();
                unknown.damage = Some(format!("the points of the earlier cluster {cluster} are not shown: {error}"));
                all.push(unknown);
            }
        }
    }
    // The next point may not be written yet.
    for period in &mut all {
        period.has_ended |= period.topic.as_ref().is_some_and(|(_, id)| state.was_deleted(*id));
    }
    Ok(all)
}
