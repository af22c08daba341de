//! Checks of the topics that the newest point no longer has. The archive may have the only copy of their records.

use std::collections::BTreeSet;

use quorate_archive::{Archive, ArchiveError, Lifetime, PointName};
use quorate_cluster_config::TopicId;
use quorate_node_cluster::JoinedNode;

use super::{ArchiveService, archives, rounds::Finder};

/// The number of topics that one upkeep checks.
const TOPICS_PER_TURN: usize = 8;

/// What the metadata leader has found in its term, since the last repair.
#[derive(Clone, Debug, Default)]
pub(super) struct FormerTopics {
    /// The topic whose damage is being reported.
    damaged: Option<(TopicId, ArchiveError)>,
    /// These had no damage that the repair could have acknowledged.
    intact: BTreeSet<TopicId>,
}

/// Returns the number of repairs before a point, or else before the next readable one.
async fn repairs_before(archive: &Archive, point: PointName) -> Result<Option<u64>, ArchiveError> {
    let read = async |point| match archive.repairs_at(point).await {
        Err(error) if error.is_damage() => Ok(None),
        read => read.map(Some),
    };
    if let Some(repairs) = read(point).await? {
        return Ok(Some(repairs));
    }
    for later in archive.points(point.round + 1..=u64::MAX).await? {
        if let Some(repairs) = read(later).await? {
            return Ok(Some(repairs));
        }
    }
    Ok(None)
}

impl FormerTopics {
    /// Returns the damage in the last point of a topic, unless a repair has acknowledged it. `turn` selects the objects
    /// that are read.
    async fn check(
        &mut self,
        joined: &JoinedNode,
        archive: &Archive,
        topic: &Lifetime,
        turn: u64,
    ) -> Result<Option<ArchiveError>, ArchiveError> {
        let Some(point) = topic.last_whole else { return Ok(None) };
        let suspects = self.damaged.iter().filter_map(|(_, error)| Some(error.object()?.to_owned())).collect();
        match archives(joined).check_objects(archive, point, |id| id == topic.id, Some((turn, suspects))).await {
            Err(error) if !error.is_damage() => Err(error),
            Err(_) if point.round < archive.horizon().await? => Ok(None),
            Err(error) if self.intact.contains(&topic.id) => Ok(Some(error)),
            Err(error) => {
                let repairs = joined.metadata.state().archive().repairs;
                Ok(repairs_before(archive, point).await?.is_none_or(|before| before == repairs).then_some(error))
            }
            Ok(()) => {
                self.intact.insert(topic.id);
                Ok(None)
            }
        }
    }
}

impl ArchiveService {
    /// Checks some former topics, beginning with the one whose damage is being reported. A failure does not end a
    /// report.
    pub(super) async fn check_former_topics(
        &self,
        joined: &JoinedNode,
        archive: &Archive,
        mut topics: Vec<Lifetime>,
        turn: u64,
    ) {
        topics.retain(|topic| topic.has_ended);
        let repairs = joined.metadata.state().archive().repairs;
        let mut known = self.progress.lock().former_topics.clone();
        let turns = topics.len().div_ceil(TOPICS_PER_TURN).max(1) as u64;
        known.intact = topics.iter().map(|topic| topic.id).filter(|id| known.intact.contains(id)).collect();
        let reported = known.damaged.as_ref().map(|(id, _)| *id);
        let mut found = None;
        let of_turn = topics.chunks(TOPICS_PER_TURN).nth((turn % turns) as usize).unwrap_or_default();
        let first = topics.iter().find(|topic| Some(topic.id) == reported);
        for topic in first.into_iter().chain(of_turn) {
            match known.check(joined, archive, topic, turn / turns).await {
                Ok(Some(error)) => {
                    found = Some((topic, error));
                    break;
                }
                Ok(None) => {}
                Err(_) if Some(topic.id) == reported => return,
                Err(error) => tracing::warn!(%error, topic = %topic.name, "cannot check the objects of a former topic"),
            }
        }
        if repairs == joined.metadata.state().archive().repairs {
            let mut progress = self.progress.lock();
            let message = found.as_ref().map(|(topic, error)| {
                format!("{error}, which the last point of the former topic {} needs", topic.name)
            });
            progress.set_damage(Finder::Deleted, message);
            progress.former_topics = FormerTopics { damaged: found.map(|(topic, error)| (topic.id, error)), ..known };
        }
    }
}
