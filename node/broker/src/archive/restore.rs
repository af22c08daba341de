//! Builds the logs of this node's restored replicas, and ends restores that are complete.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::{StreamExt, future::try_join_all, stream};
use quorate_archive::{Chunk, Needs, Owner, Pieces, Position, Snapshot};
use quorate_cluster_config::{Name, PartitionId, TopicName};
use quorate_coordinator::CoordinatorState;
use quorate_metadata::{MetadataCommand, RestoreRow, RestoreSource};
use quorate_node_cluster::{JoinedNode, LeaderTicks, every};
use quorate_protocol::{Condition, coordinator_of};
use quorate_raft::{LogRestore, ReplicaRecord};
use quorate_record::ProducerStamp;
use tokio::time::{Instant, sleep};

use super::{ArchiveService, archive_of, archives, offsets::group_rows, text};
use crate::{coordinators::rows::batches, locate::find_led, system_topic::MAJORITY_TIMEOUT};

const INTERVAL: Duration = Duration::from_millis(500);
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// The number of logs that are built concurrently.
const BUILT_AT_ONCE: usize = 8;
/// Each of them downloads this many bytes of chunks concurrently, or one larger chunk. Small ones count as the minimum.
const CHUNKS_BYTES_MAX: u64 = 8 << 20;
const CHUNK_BYTES_MIN: u64 = 256 << 10;
/// The bytes of pieces that are in memory at once. Their partitions share the requests for packs.
const PIECES_BYTES_MAX: u64 = 128 << 20;

/// Divides items into groups of at most `bytes_max`, or of one item.
fn groups_of<T>(mut items: &[T], bytes_max: u64, size: impl Fn(&T) -> u64) -> Vec<&[T]> {
    let mut groups = Vec::new();
    while !items.is_empty() {
        let mut bytes = 0;
        let fits = |item: &&T| {
            bytes += size(item);
            bytes <= bytes_max
        };
        let (group, rest) = items.split_at(items.iter().take_while(fits).count().max(1));
        groups.push(group);
        items = rest;
    }
    groups
}

/// A replica to build.
struct Job {
    partition: PartitionId,
    record: ReplicaRecord,
    row: Arc<RestoreRow>,
}

impl ArchiveService {
    /// Builds and starts the replicas that the reconciler leaves to this task.
    pub(super) async fn restore_replicas(self: Arc<Self>, joined: Arc<JoinedNode>) {
        let mut ticks = every(INTERVAL);
        loop {
            ticks.tick().await;
            let state = joined.metadata.state();
            let mut by_source = BTreeMap::<_, Vec<Job>>::new();
            self.downloads.lock().retain(|partition, _| state.restores().any(|row| row.topic == partition.topic));
            for (partition, record) in joined.replicas.restoring() {
                match state.restore_of(record.replica, partition) {
                    Some(row) if state.backup().awaiting_offsets.contains(&row.topic) => {}
                    Some(row) => {
                        by_source.entry(row.source).or_default().push(Job { partition, record, row: row.clone() })
                    }
                    // The partition has had a leader, from which this replica gets the rest, or it was deleted.
                    None => end(&joined, partition, &record).await,
                }
            }
            let mut failure = None;
            let mut topics = BTreeSet::new();
            for (source, jobs) in by_source {
                let partitions: BTreeSet<_> = jobs.iter().map(|job| job.partition).collect();
                if let Err(why) = self.restore_from(&joined, source, jobs).await {
                    let left = joined.replicas.restoring().into_iter().filter(|(id, _)| partitions.contains(id));
                    topics.extend(left.filter_map(|(id, _)| Some(state.topic(id.topic)?.name.clone())));
                    failure = Some(why);
                }
            }
            let has_failed = failure.is_some();
            joined.set_notice("restore_failed", failure.map(|why| Condition::restore_failed_message(&topics, &why)));
            if has_failed {
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    async fn restore_from(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        source: RestoreSource,
        mut jobs: Vec<Job>,
    ) -> Result<(), String> {
        let archive = archive_of(joined, source.cluster).await?;
        let wanted: BTreeSet<_> = jobs.iter().map(Job::archived_as).collect();
        let point = archive.point_of(source.round).await.map_err(text)?;
        let is_wanted = |partition| wanted.contains(&partition);
        let snapshot = archive.snapshot(point, is_wanted).await.map_err(text)?;
        let inventory = archives(joined)
            .inventory(&archive, &snapshot.contents.tracks, &snapshot.pieces, is_wanted)
            .await
            .map_err(text)?;
        let needs_of = |job: &Job| inventory.get(&job.archived_as()).filter(|needs| needs.track.end.index > 0);
        self.downloads
            .lock()
            .extend(jobs.iter().map(|job| (job.partition, (0, needs_of(job).map_or(0, Needs::bytes)))));
        jobs.sort_by_key(Job::archived_as);
        let mut result = Ok(());
        for jobs in groups_of(&jobs, PIECES_BYTES_MAX, |job| needs_of(job).map_or(0, Needs::tail_bytes)) {
            let pieces = jobs.iter().filter_map(needs_of).flat_map(|needs| needs.pieces.iter().copied()).collect();
            let pieces = archive.pieces(pieces).await.map_err(text)?;
            let mut builds = Vec::new();
            for job in jobs {
                builds.push(job.run(self, joined, &snapshot, needs_of(job), &pieces));
            }
            result = stream::iter(builds)
                .buffer_unordered(BUILT_AT_ONCE)
                .collect::<Vec<_>>()
                .await
                .into_iter()
                .fold(result, Result::and);
        }
        result
    }
}

async fn end(joined: &JoinedNode, partition: PartitionId, record: &ReplicaRecord) {
    let is_wanted = !joined.metadata.state().is_no_replica_of(record.replica, partition);
    joined.replicas.end_restore(record, is_wanted).await;
}

impl Job {
    fn archived_as(&self) -> PartitionId {
        PartitionId { topic: self.row.archived_as, index: self.partition.index }
    }

    async fn run(
        &self,
        service: &Arc<ArchiveService>,
        joined: &Arc<JoinedNode>,
        snapshot: &Snapshot,
        needs: Option<&Needs>,
        pieces: &Pieces,
    ) -> Result<(), String> {
        let members = self.row.replicas.get(self.partition.index as usize).into_iter().flatten();
        let members = members.map(|placed| (placed.replica, placed.node)).collect();
        let environment = joined.replicas.environment().clone();
        let record = self.record.clone();
        let last_term = needs.map_or(0, |needs| needs.track.end.term);
        let open = tokio::task::spawn_blocking(move || LogRestore::open(&environment, &record, members, last_term));
        let mut builder = Builder { service, joined, job: self, log: Some(open.await.map_err(text)??) };
        let built = match needs {
            Some(needs) => builder.copy(needs, pieces, snapshot.name.is_whole).await,
            None => builder.fill(snapshot).await,
        };
        if let Some(log) = builder.log {
            tokio::task::spawn_blocking(|| log.close()).await.map_err(text)?;
        }
        if built.is_ok() {
            end(joined, self.partition, &self.record).await;
        }
        built.or_else(|why| if self.is_needed(joined) { Err(why) } else { Ok(()) })
    }

    fn is_needed(&self, joined: &JoinedNode) -> bool {
        joined.metadata.state().restore_of(self.record.replica, self.partition).is_some()
    }
}

struct Builder<'a> {
    service: &'a Arc<ArchiveService>,
    joined: &'a Arc<JoinedNode>,
    job: &'a Job,
    /// `None` while another thread has it.
    log: Option<LogRestore>,
}

impl Builder<'_> {
    async fn write(
        &mut self,
        write: impl FnOnce(&mut LogRestore) -> Result<(), String> + Send + 'static,
    ) -> Result<(), String> {
        if self.joined.space.is_low() {
            return Err("its disk is nearly full; free up space".to_owned());
        }
        let mut log = self.log.take_if(|_| self.job.is_needed(self.joined)).ok_or("the restore has ended")?;
        let (written, log) = tokio::task::spawn_blocking(move || (write(&mut log), log)).await.map_err(text)?;
        self.log = Some(log);
        written
    }

    fn count(&self, bytes: u64) {
        self.service.downloads.lock().entry(self.job.partition).or_default().0 += bytes;
    }

    async fn copy(&mut self, needs: &Needs, pieces: &Pieces, is_whole: bool) -> Result<(), String> {
        let service = self.service;
        let joined = self.joined;
        let report = move |error| service.report(joined, &error);
        if let Some(error) = needs.error() {
            return Err(report(error.clone()));
        }
        let track = &needs.track;
        let chunks = needs.downloaded();
        let next_index = self.log.as_ref().map_or(0, LogRestore::next_index);
        let origin = Owner { cluster: self.job.row.source.cluster, partition: self.job.archived_as() };
        let inherits = chunks.len() < needs.chunks.len();
        // An interrupted build reads its last chunk again, to continue the hash chain.
        let (written, left) =
            chunks.split_at(chunks.partition_point(|chunk| chunk.name.index < next_index).saturating_sub(1));
        self.count(written.iter().map(|chunk| chunk.name.bytes).sum());
        let mut after = None;
        for group in groups_of(left, CHUNKS_BYTES_MAX, |chunk| chunk.name.bytes.max(CHUNK_BYTES_MIN)) {
            let expected = |name| track.chain.last.filter(|last| last.name == name).map(|last| last.hash);
            let read = try_join_all(group.iter().map(|stored| stored.read(expected(stored.name), None)))
                .await
                .map_err(report)?;
            // Each write waits for a sync.
            let mut segments = Vec::<Chunk>::new();
            for (stored, (chunk, hash)) in group.iter().zip(read) {
                stored.check_follows(&chunk, after.replace(hash)).map_err(report)?;
                match segments.last_mut().filter(|_| chunk.checkpoint.is_none()) {
                    Some(segment) => segment.entries.extend(chunk.entries),
                    None => segments.push(chunk),
                }
            }
            for Chunk { previous, start, checkpoint, entries } in segments {
                let chain = previous
                    .filter(|_| inherits)
                    .map(|released| track.chain.inherited(origin, released, start))
                    .unwrap_or_default();
                self.write(move |log| {
                    checkpoint.map_or(Ok(()), |state| log.begin_segment(start, state, chain))?;
                    log.append(entries)
                })
                .await?;
            }
            self.count(group.iter().map(|chunk| chunk.name.bytes).sum());
        }
        let entries = pieces.entries(&needs.pieces).await.map_err(report)?;
        let end = track.end;
        self.count(needs.tail_bytes());
        #[cfg(feature = "planted-bugs")]
        let is_whole = is_whole || quorate_planted_bugs::PlantedBug::PointHasHalfCopy.is_planted();
        self.write(move |log| {
            log.append(entries)?;
            // Older builds wrote such points.
            if !is_whole && log.lacks_compacted() {
                return Err(
                    "the partial point has only some of its compacted records; delete the topic, and restore a \
                     whole point"
                        .to_owned(),
                );
            }
            log.finish(end)
        })
        .await
    }

    /// Builds a partition that has no archived entries: a group coordinator gets the offsets of its groups.
    async fn fill(&mut self, snapshot: &Snapshot) -> Result<(), String> {
        let partition = self.job.partition;
        let mut rows = Vec::new();
        let coordinators =
            self.joined.metadata.state().topic_named(&TopicName::consumer_groups()).map(|topic| topic.id);
        for (name, encoded) in snapshot.contents.groups.iter().filter(|_| coordinators == Some(partition.topic)) {
            if coordinator_of(&Name::parse_group(name).map_err(text)?) == partition.index {
                rows.extend(group_rows(snapshot, encoded)?);
            }
        }
        let builders = batches::<CoordinatorState>(&rows, snapshot.name.time_ms).map_err(|error| error.message)?;
        let end = Position { index: builders.len() as u64 + 1, term: 0, offset: rows.len() as u64 };
        let built: Result<Vec<_>, _> = builders.into_iter().map(|builder| builder.build(ProducerStamp::NONE)).collect();
        let built = built.map_err(text)?;
        self.write(move |log| log.fill(built).and_then(|()| log.finish(end))).await
    }
}

/// Counts the partitions of a restore that have a leader. A majority of their replicas has the whole log.
pub(super) fn available_partitions(joined: &JoinedNode, row: &RestoreRow) -> usize {
    let partitions = (0..).zip(&row.replicas).map(|(index, _)| PartitionId { topic: row.topic, index });
    partitions.filter(|id| find_led(joined, *id).is_ok() || joined.reported_leader(*id).is_some()).count()
}

/// Ends the restores of which all partitions are available, as the metadata leader.
pub(super) async fn end_restores(joined: Arc<JoinedNode>) {
    let mut ticks = LeaderTicks::new(INTERVAL);
    loop {
        ticks.tick(&joined).await;
        let state = joined.metadata.state();
        let complete = state.restores().filter(|row| available_partitions(&joined, row) == row.replicas.len());
        let topics: Vec<_> = complete.map(|row| row.topic).collect();
        if !topics.is_empty() {
            drop(joined.execute(&MetadataCommand::EndRestores { topics }, Instant::now() + MAJORITY_TIMEOUT).await);
        }
    }
}
