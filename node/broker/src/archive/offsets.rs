//! The offsets of consumer groups in a point, and their commit for a restored topic.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    sync::Arc,
    time::Duration,
};

use futures::future::join_all;
use quorate_archive::Snapshot;
use quorate_cluster_config::{PartitionId, TopicId, TopicName, limits::OFFSETS_PER_COMMIT_MAX};
use quorate_coordinator::Row;
use quorate_metadata::{BackupChange, MetadataCommand, RestoreRow};
use quorate_node_cluster::{JoinedNode, every};
use quorate_protocol::{ApiError, CommittedOffset, Committer, ErrorCode, RestoredOffsets, coordinator_of, decode};
use tokio::time::{Instant, sleep};

use super::{
    ArchiveService, archive_of,
    calls::{Request, Response},
    rounds::led_term,
    text,
};
use crate::{coordinators, system_topic::MAJORITY_TIMEOUT};

const INTERVAL: Duration = Duration::from_millis(500);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The number of groups in one request, so that they fit into the queues of the coordinators.
const COMMITTED_AT_ONCE: usize = 128;

/// Returns the rows of a group in a point. Offsets beyond the archived records are lowered if the point is partial, or
/// their topic is not archived.
pub(super) fn group_rows(snapshot: &Snapshot, encoded: &[u8]) -> Result<Vec<Row>, String> {
    let mut rows: Vec<Row> = decode(encoded).map_err(|error| format!("cannot read the offsets of a group: {error}"))?;
    let limit = |partition: &PartitionId, committed: &mut CommittedOffset| {
        let end = snapshot.contents.tracks.get(partition).map(|track| track.end).unwrap_or_default();
        // Kafka clients may commit negative numbers.
        if committed.offset.cast_signed() >= 0 && (!snapshot.name.is_whole || end.index == 0) {
            committed.offset = committed.offset.min(end.offset);
        }
    };
    for row in &mut rows {
        match row {
            Row::Offsets { offsets, .. } => {
                for (partition, committed) in offsets {
                    committed.iter_mut().for_each(|committed| limit(partition, committed));
                }
            }
            Row::CopiedOffsets { offsets, .. } => {
                offsets.iter_mut().for_each(|(partition, committed)| limit(partition, committed));
            }
            _ => {}
        }
    }
    Ok(rows)
}

/// Returns the offsets of a group's rows in one topic.
fn offsets_in(rows: &[Row], topic: TopicId) -> Vec<(u32, u64)> {
    let mut found = BTreeMap::new();
    for row in rows {
        let Row::Offsets { offsets, .. } = row else { continue };
        let of_topic = offsets.iter().filter(|(partition, _)| partition.topic == topic);
        found.extend(of_topic.filter_map(|(partition, committed)| Some((partition.index, (*committed)?.offset))));
    }
    found.into_iter().filter(|(_, offset)| offset.cast_signed() >= 0).collect()
}

/// Returns the offsets that groups had in one topic.
pub(super) fn offsets_of(snapshot: &Snapshot, topic: TopicId) -> Result<Vec<RestoredOffsets>, String> {
    let mut all = Vec::new();
    for encoded in snapshot.contents.groups.values() {
        let rows = group_rows(snapshot, encoded)?;
        let of_group = rows
            .first()
            .and_then(Row::group)
            .map(|group| RestoredOffsets { group: group.clone(), offsets: offsets_in(&rows, topic) });
        all.extend(of_group.filter(|of_group| !of_group.offsets.is_empty()));
    }
    Ok(all)
}

impl ArchiveService {
    pub(super) async fn commit_here(
        &self,
        joined: &Arc<JoinedNode>,
        topic: Option<TopicId>,
        groups: Vec<RestoredOffsets>,
        deadline: Instant,
    ) -> Vec<Option<Result<(), String>>> {
        let coordinators = joined.metadata.state().topic_named(&TopicName::consumer_groups()).map(|topic| topic.id);
        let commit = |RestoredOffsets { group, offsets }| async move {
            let coordinator = PartitionId { topic: coordinators?, index: coordinator_of(&group) };
            let offsets: Vec<_> = offsets
                .into_iter()
                .filter_map(|(index, offset)| Some((PartitionId { topic: topic?, index }, Some(offset))))
                .collect();
            let committed = self.groups.call(joined, coordinator, deadline, move |state, now_ms, _| {
                state.check_committer(&group, Committer::Outside, &[])?;
                offsets
                    .chunks(OFFSETS_PER_COMMIT_MAX)
                    .try_for_each(|some| state.commit(&group, Committer::Outside, some, now_ms).map(drop))
            });
            Some(committed.await.ok()?.map_err(text))
        };
        join_all(groups.into_iter().map(commit)).await
    }

    /// Commits offsets in a topic, or without one only checks that their groups are inactive. Leaves those that have
    /// failed.
    pub(super) async fn commit(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        topic: Option<TopicId>,
        groups: &mut Vec<RestoredOffsets>,
    ) -> Result<(), ApiError> {
        let all = std::mem::take(groups);
        let mut result = Ok(());
        for some in all.chunks(COMMITTED_AT_ONCE) {
            let responses =
                self.ask_all(joined, &joined.reachable_nodes(), Request::Commit(topic, some.to_vec())).await;
            for (at, of_group) in some.iter().enumerate() {
                let outcome = responses.iter().find_map(|(_, response)| match response {
                    Response::Committed(outcomes) => outcomes.get(at)?.clone(),
                    _ => None,
                });
                result = Err(match outcome {
                    Some(Ok(())) => continue,
                    Some(Err(why)) => ApiError::new(ErrorCode::GroupNotEmpty, why),
                    None => ApiError::new(
                        ErrorCode::NotReady,
                        format!("the coordinator of group {} is unavailable", of_group.group),
                    ),
                });
                groups.push(of_group.clone());
            }
        }
        result
    }

    /// Commits the offsets that restored topics wait for, as the metadata leader. Nobody can read these topics yet, so
    /// the next leader may repeat that.
    pub(super) async fn restore_offsets(self: Arc<Self>, joined: Arc<JoinedNode>) {
        let mut ticks = every(INTERVAL);
        let mut left = BTreeMap::new();
        loop {
            ticks.tick().await;
            let state = joined.metadata.state();
            let mut failure = None;
            let is_waiting =
                |topic: &TopicId| state.backup().awaiting_offsets.contains(topic) && led_term(&joined).is_some();
            left.retain(|topic, _| is_waiting(topic));
            for row in state.restores().filter(|row| is_waiting(&row.topic)).collect::<Vec<_>>() {
                if let Err(why) = self.restore_offsets_of(&joined, row, left.entry(row.topic)).await {
                    failure = state
                        .topic(row.topic)
                        .map(|topic| quorate_protocol::Condition::restore_waiting_message(&topic.name, &why));
                    sleep(RETRY_PAUSE).await;
                }
            }
            joined.set_notice("restore_waiting", failure);
        }
    }

    async fn restore_offsets_of(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        row: &RestoreRow,
        left: Entry<'_, TopicId, Vec<RestoredOffsets>>,
    ) -> Result<(), String> {
        let left = match left {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => {
                let archive = archive_of(joined, row.source.cluster).await?;
                let point = archive.point_of(row.source.round).await.map_err(text)?;
                unknown.insert(offsets_of(&archive.snapshot(point, |_| false).await.map_err(text)?, row.archived_as)?)
            }
        };
        coordinators::topic(joined, Instant::now() + MAJORITY_TIMEOUT).await.map_err(|error| error.message)?;
        // Another leader may have finished while the point was read, and consumers may have moved on.
        if !joined.refresh_metadata(MAJORITY_TIMEOUT).await
            || !joined.metadata.state().backup().awaiting_offsets.contains(&row.topic)
        {
            return Ok(());
        }
        self.commit(joined, Some(row.topic), left).await.map_err(|error| error.message)?;
        let done = MetadataCommand::Backup(BackupChange::OffsetsRestored(row.topic));
        joined.execute(&done, Instant::now() + MAJORITY_TIMEOUT).await.map(drop).map_err(text)
    }
}
