//! The choice of the point from which a cluster or a topic is restored, and the start of a cluster's restore.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, SystemTime},
};

use futures::{StreamExt, TryStreamExt, stream};
use quorate_archive::{Archive, ArchiveError, Archives, Snapshot, Target};
use quorate_cluster_config::{ArchiveConfig, ClusterId, TopicId};
use quorate_coordinator::Row;
use quorate_metadata::{Catalog, MetadataCommand, MetadataReply, RestoreSource};
use quorate_node_cluster::{Member, every, metadata::audited_command::with_audit_record};
use quorate_protocol::decode;
use tokio::time::Instant;

use super::{archives, rounds::led_term, text};
use crate::system_topic::MAJORITY_TIMEOUT;

const INTERVAL: Duration = Duration::from_millis(200);
const LISTED_AT_ONCE: usize = 16;

/// Returns the point that the settings of a new cluster select, after a check that its chunks exist.
///
/// # Errors
/// A message that says why there is none.
pub async fn choose_for_cluster(archives: &Archives, config: &ArchiveConfig) -> Result<(ClusterId, Snapshot), String> {
    let sources = archives.sources().await.map_err(text)?;
    let [archive] = &sources[..] else {
        let urls: Vec<_> = sources.iter().map(Archive::url).collect();
        return Err(format!(
            "the location has the archives of several clusters; restore from one of {}",
            urls.join(", ")
        ));
    };
    let time = config.restore_time(SystemTime::now())?.map(Target::Time);
    let target = config.restore_point.clone().map(Target::Hash).or(time).unwrap_or(Target::Newest);
    let history = archive.history().await.map_err(text)?;
    let name = archive.choose(&history, &target).await.map_err(text)?;
    let advice = "list the points with `quorate-node archive list`, and choose another one with --restore-point";
    let snapshot = archive.snapshot(&history, name, |_| false).await.map_err(|error| format!("{error}; {advice}"))?;
    if config.restore_point.is_none() {
        let advice =
            format!("choose an earlier time, or restore the intact topics with --restore-point {}", snapshot.hash);
        let advise = |error: ArchiveError| if error.is_damage() { format!("{error}; {advice}") } else { text(error) };
        check_chunks(archives, archive, &snapshot, None).await.map_err(advise)?;
    }
    catalog(&snapshot.contents.catalog)?;
    Ok((archive.cluster, snapshot))
}

/// Checks that the chunks of a point exist, or those of one of its topics.
pub(super) async fn check_chunks(
    archives: &Archives,
    archive: &Archive,
    snapshot: &Snapshot,
    topic: Option<TopicId>,
) -> Result<(), ArchiveError> {
    let mut checks = Vec::new();
    for (partition, track) in &snapshot.contents.tracks {
        if topic.is_none_or(|topic| topic == partition.topic) {
            checks.push(archives.chunks_of(archive, *partition, track));
        }
    }
    stream::iter(checks).buffered(LISTED_AT_ONCE).try_for_each(|_| async { Ok(()) }).await
}

pub(super) fn catalog(bytes: &[u8]) -> Result<Catalog, String> {
    decode(bytes).map_err(|error| format!("cannot read the catalog of the point: {error}; it may need a newer build"))
}

/// Returns the rows of a group in a point. Offsets beyond the archived records are lowered if the point is partial, or
/// their topic is not archived.
pub(super) fn group_rows(snapshot: &Snapshot, encoded: &[u8]) -> Result<Vec<Row>, String> {
    let mut rows: Vec<Row> = decode(encoded).map_err(|error| format!("cannot read the offsets of a group: {error}"))?;
    for row in &mut rows {
        let Row::Offsets { offsets, .. } = row else { continue };
        for (partition, committed) in offsets {
            let end = snapshot.contents.tracks.get(partition).map(|track| track.end).unwrap_or_default();
            // Kafka clients may commit negative numbers.
            let committed = committed.as_mut().filter(|committed| committed.offset.cast_signed() >= 0);
            if let Some(committed) = committed.filter(|_| !snapshot.name.is_whole || end.index == 0) {
                committed.offset = committed.offset.min(end.offset);
            }
        }
    }
    Ok(rows)
}

/// Returns the offsets of a group's rows in one topic.
pub(super) fn offsets_in(rows: &[Row], topic: TopicId) -> Vec<(u32, u64)> {
    let mut found = BTreeMap::new();
    for row in rows {
        let Row::Offsets { offsets, .. } = row else { continue };
        let of_topic = offsets.iter().filter(|(partition, _)| partition.topic == topic);
        found.extend(of_topic.filter_map(|(partition, committed)| Some((partition.index, (*committed)?.offset))));
    }
    found.into_iter().filter(|(_, offset)| offset.cast_signed() >= 0).collect()
}

/// Gives a new cluster its topics and users, as the metadata leader. No node serves clients until then.
pub(super) async fn restore_cluster(member: Arc<Member>) {
    let (mut ticks, mut last_error) = (every(INTERVAL), String::new());
    let seeds = member.identity.formation().map_or(0, |formation| formation.nodes.len());
    while member.awaits_restore() {
        ticks.tick().await;
        let state = member.metadata.state();
        let is_formed =
            state.nodes().count() >= seeds && state.allows_archive().is_ok() && !member.is_enabling_authentication();
        if is_formed
            && led_term(&member).is_some()
            && let Err(error) = begin(&member).await
            && std::mem::replace(&mut last_error, error) != last_error
        {
            tracing::error!(error = last_error, "cannot restore the cluster yet, so it serves no clients");
        }
    }
    if member.metadata.state().archive().generation == 0 {
        let message = "archive.restore_from has no effect, because the cluster already had data; remove it, or restore into \
            empty data directories with the setting on all seeds";
        member.set_notice("restore_ignored", Some(message.to_owned()));
    }
}

async fn begin(member: &Arc<Member>) -> Result<(), String> {
    let (cluster, snapshot) = choose_for_cluster(archives(member), &member.config.archive).await?;
    let (source, live) =
        (RestoreSource { cluster, round: snapshot.name.round }, member.nodes_for_new_partitions().await);
    let command = MetadataCommand::RestoreCluster { source, catalog: catalog(&snapshot.contents.catalog)?, live };
    let command = with_audit_record(member, (None, String::new()), command);
    if let (MetadataReply::Refused(rejection), _) =
        member.execute(&command, Instant::now() + MAJORITY_TIMEOUT).await.map_err(text)?
    {
        return Err(rejection.to_string());
    }
    tracing::warn!(
        %cluster, point = %snapshot.hash, time_ms = snapshot.name.time_ms, is_whole = snapshot.name.is_whole,
        "restoring the cluster; credentials that were revoked after this point are valid again"
    );
    Ok(())
}
