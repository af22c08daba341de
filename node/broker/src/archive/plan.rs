//! Checks that a point can be restored, and describes the result.

use std::collections::BTreeMap;

use quorate_archive::{Archive, ArchiveError, Archives, Needs, PointName, Snapshot};
use quorate_cluster_config::{PartitionId, TopicId, TopicName, moment};
use quorate_metadata::{ArchivedTopic, Catalog};
use quorate_protocol::{RestorePlan, decode};

/// A point that is this much older than the requested time gets a warning.
const GAP_MAX_MS: i64 = 1_000;

pub(super) fn catalog(bytes: &[u8]) -> Result<Catalog, String> {
    decode(bytes).map_err(|error| format!("cannot read the catalog of the point: {error}; it may need a newer build"))
}

/// Returns the topics whose records a point has.
pub(super) fn topics_of(bytes: &[u8]) -> Result<BTreeMap<TopicId, TopicName>, String> {
    let topics =
        catalog(bytes)?.topics.into_iter().filter(|topic| topic.options.is_archived() && !topic.name.is_system());
    Ok(topics.map(|topic| (topic.id, topic.name)).collect())
}

/// Returns a warning if a point is older than the requested time, or if that time may be the truncated one of a later
/// point.
pub(super) async fn time_warning(
    archive: &Archive,
    point: PointName,
    time_ms: i64,
) -> Result<Option<String>, ArchiveError> {
    if time_ms % 1_000 == 0
        && let Some(later) =
            archive.newest(|point_ms| point_ms / 1_000 <= time_ms / 1_000, |point| point.is_whole).await?
        && later.time_ms > time_ms
    {
        return Ok(Some(format!(
            "a later point is from the same second; to restore that one, give the time {}",
            moment::format(later.time_ms)
        )));
    }
    let time = moment::format(point.time_ms);
    Ok((time_ms.saturating_sub(point.time_ms) > GAP_MAX_MS).then(|| {
        format!(
            "the point is from {time}; records are missing unless the cluster was idle from then until \
             the requested time"
        )
    }))
}

/// Returns true if the track is the beginning of a new chain that lacks retained records. Partial points of older
/// builds have these.
fn is_half_copy(needs: &Needs) -> bool {
    let start_max = needs.track.start_max;
    needs.track.chain.released.is_none()
        && needs.chunks.first().is_some_and(|first| !start_max.allows(first.name.index, first.name.offset))
}

/// Describes the restore of some topics. Also returns the reasons why some of them cannot be restored, for which
/// `report` describes damage.
pub(super) async fn plan(
    archives: &Archives,
    archive: &Archive,
    snapshot: &Snapshot,
    topics: &[ArchivedTopic],
    report: impl Fn(&ArchiveError) -> String,
) -> Result<(RestorePlan, Vec<String>), ArchiveError> {
    let names: BTreeMap<_, _> = topics.iter().map(|topic| (topic.id, &topic.name)).collect();
    let is_wanted = |partition: PartitionId| names.contains_key(&partition.topic);
    let inventory = archives.inventory(archive, &snapshot.contents.tracks, &snapshot.pieces, is_wanted).await?;
    let mut plan = RestorePlan::default();
    let mut problems = Vec::new();
    let point = snapshot.name;
    plan.location = archive.url();
    plan.point = Some((archive.cluster, point.round));
    plan.hash = snapshot.hash.to_string();
    plan.time_ms = point.time_ms;
    plan.is_whole = point.is_whole;
    plan.bytes = inventory.values().map(Needs::bytes).sum();
    if !point.is_whole {
        plan.warnings.push(
            "the point is partial: some partitions may be older than its time, and a transaction may be incomplete"
                .to_owned(),
        );
    }
    for ArchivedTopic { id, name, config, options } in topics {
        let all: Vec<_> =
            (0..config.partitions).map(|index| inventory.get(&PartitionId { topic: *id, index })).collect();
        plan.topics
            .push((name.clone(), all.iter().map(|needs| needs.map_or(0, |needs| needs.track.end.offset)).collect()));
        match all.iter().flatten().find_map(|needs| needs.error()) {
            Some(error) if error.is_damage() => {
                problems.push(format!("topic {name} cannot be restored: {}", report(error)))
            }
            Some(error) => return Err(error.clone()),
            None if !point.is_whole && all.iter().flatten().any(|needs| is_half_copy(needs)) => {
                problems.push(format!("topic {name} cannot be restored: the point has only a part of its records"));
            }
            None => {}
        }
        let absent = all.iter().filter(|needs| needs.is_none()).count();
        if !options.is_archived() {
            plan.warnings.push(format!("topic {name} will be empty, because it had the option archive=false"));
        } else if absent > 0 && !point.is_whole && !name.is_system() {
            plan.warnings.push(format!(
                "{absent} of the {} partitions of topic {name} will be empty, because the point has no complete copy \
                 of them",
                all.len()
            ));
        }
    }
    Ok((plan, problems))
}
