//! Builds the logs of this node's restored replicas, and ends restores that are complete.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::{StreamExt, future::try_join_all, stream};
use quorate_archive::{Archive, Owner, Position, Snapshot, Track};
use quorate_cluster_config::{Name, PartitionId, TopicName};
use quorate_coordinator::CoordinatorState;
use quorate_metadata::{MetadataCommand, RestoreRow, RestoreSource};
use quorate_node_cluster::{LeaderTicks, Member, every};
use quorate_protocol::coordinator_of;
use quorate_raft::{LogRestore, ReplicaRecord};
use quorate_record::ProducerStamp;
use tokio::time::{Instant, sleep};

use super::{
    archives, own_archive,
    source::{catalog, group_rows},
    text,
};
use crate::{coordinators::rows::batches, locate::find_led, system_topic::MAJORITY_TIMEOUT};

const INTERVAL: Duration = Duration::from_millis(500);
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// The number of logs that are built concurrently. Each holds one chunk in memory.
const BUILT_AT_ONCE: usize = 4;
/// The number of pieces that are downloaded concurrently for one log. All of them together are smaller than a chunk.
const PIECES_AT_ONCE: usize = 32;

/// A replica to build.
struct Job {
    partition: PartitionId,
    record: ReplicaRecord,
    row: Arc<RestoreRow>,
}

/// Builds and starts the replicas that the reconciler leaves to this task.
pub(super) async fn restore_replicas(member: Arc<Member>) {
    let mut ticks = every(INTERVAL);
    loop {
        ticks.tick().await;
        let (state, mut by_source) = (member.metadata.state(), BTreeMap::<_, Vec<Job>>::new());
        for (partition, record) in member.replicas.restoring() {
            match state.restore_of(record.replica, partition) {
                Some(row) => by_source.entry(row.source).or_default().push(Job { partition, record, row: row.clone() }),
                // The partition has had a leader, from which this replica gets the rest, or it was deleted.
                None => end(&member, partition, &record).await,
            }
        }
        let mut failure = None;
        for (source, jobs) in by_source {
            failure = restore_from(&member, source, jobs).await.err().or(failure);
        }
        let has_failed = failure.is_some();
        member.set_notice(
            "restore_failed",
            failure.map(|why| format!("it cannot restore a replica, and keeps trying: {why}")),
        );
        if has_failed {
            sleep(RETRY_PAUSE).await;
        }
    }
}

async fn end(member: &Member, partition: PartitionId, record: &ReplicaRecord) {
    let is_wanted = !member.metadata.state().is_no_replica_of(record.replica, partition);
    member.replicas.end_restore(record, is_wanted).await;
}

async fn restore_from(member: &Arc<Member>, source: RestoreSource, jobs: Vec<Job>) -> Result<(), String> {
    let archive = match source.cluster == member.identity.cluster {
        true => own_archive(member)?,
        false => archives(member)
            .source(source.cluster)
            .ok_or("archive.restore_from is not set; set it, and restart the node")?,
    };
    let (history, wanted): (_, BTreeSet<_>) =
        (archive.history().await.map_err(text)?, jobs.iter().map(Job::archived_as).collect());
    let name = history.point_of(&archive, source.round).map_err(text)?;
    let snapshot = archive.snapshot(&history, name, |partition| wanted.contains(&partition)).await.map_err(text)?;
    let (catalog, mut builds) = (catalog(&snapshot.contents.catalog)?, Vec::new());
    let tiered: BTreeSet<_> =
        catalog.topics.iter().filter(|topic| topic.options.is_tiered()).map(|topic| topic.id).collect();
    for job in jobs {
        let is_tiered = tiered.contains(&job.row.archived_as);
        builds.push(job.run(member, &archive, &snapshot, is_tiered));
    }
    stream::iter(builds).buffer_unordered(BUILT_AT_ONCE).collect::<Vec<_>>().await.into_iter().collect()
}

impl Job {
    fn archived_as(&self) -> PartitionId {
        PartitionId { topic: self.row.archived_as, index: self.partition.index }
    }

    async fn run(
        self,
        member: &Arc<Member>,
        archive: &Archive,
        snapshot: &Snapshot,
        is_tiered: bool,
    ) -> Result<(), String> {
        let track = snapshot.contents.tracks.get(&self.archived_as()).filter(|track| track.end.index > 0);
        let members = self.row.replicas.get(self.partition.index as usize).into_iter().flatten();
        let members = members.map(|placed| (placed.replica, placed.node)).collect();
        let (environment, record) = (member.replicas.environment().clone(), self.record.clone());
        let last_term = track.map_or(0, |track| track.end.term);
        let open = tokio::task::spawn_blocking(move || LogRestore::open(&environment, &record, members, last_term));
        let mut builder = Builder { member, job: &self, log: Some(open.await.map_err(text)??) };
        let built = match track {
            Some(track) => builder.copy(archive, snapshot, track, is_tiered).await,
            None => builder.fill(snapshot).await,
        };
        if let Some(log) = builder.log {
            tokio::task::spawn_blocking(|| log.close()).await.map_err(text)?;
        }
        if built.is_ok() {
            end(member, self.partition, &self.record).await;
        }
        built.or_else(|why| if self.is_needed(member) { Err(why) } else { Ok(()) })
    }

    fn is_needed(&self, member: &Member) -> bool {
        member.metadata.state().restore_of(self.record.replica, self.partition).is_some()
    }
}

struct Builder<'a> {
    member: &'a Member,
    job: &'a Job,
    /// `None` while another thread has it.
    log: Option<LogRestore>,
}

impl Builder<'_> {
    async fn write(
        &mut self,
        write: impl FnOnce(&mut LogRestore) -> Result<(), String> + Send + 'static,
    ) -> Result<(), String> {
        if self.member.space.is_low() {
            return Err("its disk is nearly full; free up space".to_owned());
        }
        let mut log = self.log.take_if(|_| self.job.is_needed(self.member)).ok_or("the restore has ended")?;
        let (written, log) = tokio::task::spawn_blocking(move || (write(&mut log), log)).await.map_err(text)?;
        self.log = Some(log);
        written
    }

    async fn copy(
        &mut self,
        archive: &Archive,
        snapshot: &Snapshot,
        track: &Track,
        is_tiered: bool,
    ) -> Result<(), String> {
        let (partition, next_index) = (self.job.archived_as(), self.log.as_ref().map_or(0, LogRestore::next_index));
        let chunks = archives(self.member).chunks_of(archive, partition, track).await.map_err(text)?;
        // A tiered topic reads the earlier chunks from the archive.
        let first =
            chunks.iter().rposition(|chunk| is_tiered && track.has_released_all_before(chunk.name)).unwrap_or(0);
        // An interrupted build reads its last chunk again, to continue the hash chain.
        let (written, mut after) =
            (chunks.partition_point(|chunk| chunk.name.index < next_index).saturating_sub(1), None);
        for stored in &chunks[written.max(first)..] {
            let expected = track.chain.last.filter(|last| last.name == stored.name).map(|last| last.hash);
            let (chunk, hash) = stored.read(expected, after).await.map_err(text)?;
            after = Some(hash);
            let (origin, released) =
                (Owner { cluster: archive.cluster, partition }, chunk.previous.filter(|_| first > 0));
            let chain =
                released.map(|released| track.chain.inherited(origin, released, chunk.start)).unwrap_or_default();
            self.write(move |log| {
                chunk.checkpoint.map_or(Ok(()), |state| log.begin_segment(chunk.start, state, chain))?;
                log.append(chunk.entries)
            })
            .await?;
        }
        for pieces in snapshot.pieces.get(&partition).into_iter().flat_map(|pieces| pieces.chunks(PIECES_AT_ONCE)) {
            let runs = try_join_all(pieces.iter().map(|piece| archive.piece(*piece))).await.map_err(text)?;
            self.write(|log| log.append(runs.into_iter().flatten().collect())).await?;
        }
        let end = track.end;
        self.write(move |log| log.finish(end)).await
    }

    /// Builds a partition that has no archived entries: a group coordinator gets the offsets of its groups.
    async fn fill(&mut self, snapshot: &Snapshot) -> Result<(), String> {
        let (partition, mut rows) = (self.job.partition, Vec::new());
        let coordinators =
            self.member.metadata.state().topic_named(&TopicName::consumer_groups()).map(|topic| topic.id);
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
pub(super) fn available_partitions(member: &Member, row: &RestoreRow) -> usize {
    let partitions = (0..).zip(&row.replicas).map(|(index, _)| PartitionId { topic: row.topic, index });
    partitions.filter(|id| find_led(member, *id).is_ok() || member.peer_statuses.leader(*id).node.is_some()).count()
}

/// Ends the restores of which all partitions are available, as the metadata leader.
pub(super) async fn end_restores(member: Arc<Member>) {
    let mut ticks = LeaderTicks::new(INTERVAL);
    loop {
        ticks.tick(&member).await;
        let state = member.metadata.state();
        let complete = state.restores().filter(|row| available_partitions(&member, row) == row.replicas.len());
        let topics: Vec<_> = complete.map(|row| row.topic).collect();
        if !topics.is_empty() {
            drop(member.execute(&MetadataCommand::EndRestores { topics }, Instant::now() + MAJORITY_TIMEOUT).await);
        }
    }
}
