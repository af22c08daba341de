//! A node's part of a round: it uploads the new entries of the partitions that it has cut.
//!
//! The node keeps no state between rounds. A chunk counts once its partition has appended it to its chain, and a piece
//! once a point names it.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use futures::future::join_all;
use parking_lot::Mutex;
use quorate_archive::{Archive, Chain, Change, Chunk, PackName, Position, Tail, Track};
use quorate_cluster_config::PartitionId;
use quorate_log_engine::Frame;
use quorate_node_cluster::JoinedNode;
use quorate_raft::{Cut, PartitionReplica};
use rand::seq::SliceRandom;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout_at};

use super::{ArchiveService, access::Enough, calls::Response, own_archive, text};
use crate::{locate::find, system_topic::MAJORITY_TIMEOUT};

/// The time after which a node leaves further entries to the next round.
pub(super) const UPLOAD_TIME_MAX: Duration = Duration::from_secs(30);
/// The timeout of a node's whole upload, including its last objects.
pub(super) const UPLOAD_TIMEOUT: Duration = Duration::from_secs(150);
/// The number of partitions that upload concurrently. Each holds a chunk in memory twice.
const UPLOADED_AT_ONCE: usize = 4;
/// Uploads are not spread to a lower rate, because they would only delay the point.
const SPREAD_BYTES_PER_SECOND_MIN: f64 = 8e6;
/// Pieces are replaced by a chunk when they are this many or this old, so that they are no longer uploaded again.
pub(super) const PIECES_MAX: u32 = 8_192;
const PIECE_AGE_MAX_MS: i64 = 86_400_000;

/// A round.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Round {
    pub(super) number: u64,
    pub(super) time_ms: i64,
    /// The number of repairs of the archive so far.
    pub(super) repairs: u64,
    /// The time over which the uploads may be spread.
    pub(super) spread: Duration,
}

/// The work for one partition in a round.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Job {
    pub(super) partition: PartitionId,
    /// Its track in the previous point.
    pub(super) track: Option<Track>,
    /// Ends at log index 0 if the topic is not archived.
    pub(super) cut: Cut,
}

impl Job {
    fn estimate_bytes(&self, joined: &JoinedNode) -> u64 {
        let indexes = self.track.as_ref().map_or(0, |track| track.end.index)..self.cut.end.index;
        find(joined, self.partition).map_or(0, |replica| replica.estimate_bytes(indexes))
    }

    /// Returns true if the track is all that the next point needs.
    pub(super) fn is_done(&self, time_ms: i64) -> bool {
        let is_current =
            |track: &Track| track.end == self.cut.end && track.chain.changed_at.end == self.cut.chain_changed_at;
        self.track.as_ref().is_some_and(|track| is_current(track) && !is_tail_due(track, time_ms))
    }
}

/// Returns true if the pieces of a track must become a chunk.
fn is_tail_due(track: &Track, time_ms: i64) -> bool {
    track.tail.as_ref().is_some_and(|tail| tail.count >= PIECES_MAX || time_ms - tail.first_time_ms >= PIECE_AGE_MAX_MS)
}

fn size(entries: &[Frame]) -> u64 {
    entries.iter().map(|entry| entry.wire_size() as u64).sum()
}

/// Changes the chain of a partition that this node leads, and returns the chain afterward.
pub(super) async fn change_chain(replica: &PartitionReplica, change: Change) -> Result<Chain, String> {
    match tokio::time::timeout(MAJORITY_TIMEOUT, replica.change_chain(&change)).await {
        Ok(Ok(true)) => Ok(Chain::clone(&replica.chain().0)),
        Ok(Ok(false)) => Err("another node has changed its chunks meanwhile".to_owned()),
        Ok(Err(error)) => Err(text(error)),
        Err(_) => Err("no majority of its replicas responds".to_owned()),
    }
}

/// Restarts a chain that has lost a chunk, unless it has already left that branch. The next round uploads its entries
/// again.
pub(super) async fn restart_chain(replica: &PartitionReplica, branch: u64) -> Result<(), String> {
    let start = replica.log_start();
    let chain = replica.chain().0;
    if chain.branch == branch {
        change_chain(
            replica,
            Change::Restart { after: chain.serial, serial: chain.next_serial(replica.term()), start },
        )
        .await?;
    }
    Ok(())
}

pub(super) async fn restart_chains(joined: &JoinedNode, branches: Vec<(PartitionId, u64)>) -> Result<(), String> {
    let restart = |(partition, branch)| async move {
        restart_chain(&*find(joined, partition).map_err(|error| error.message)?, branch).await
    };
    join_all(branches.into_iter().map(restart)).await.into_iter().collect()
}

/// Spreads the steps of an upload evenly. A burst would take the disk and the CPUs from appends.
struct Spread {
    began: Instant,
    time_max: Duration,
    bytes_per_second: f64,
    taken_bytes: AtomicU64,
}

impl Spread {
    fn new(bytes: u64, time_max: Duration) -> Self {
        let bytes_per_second = (bytes as f64 / time_max.as_secs_f64()).max(SPREAD_BYTES_PER_SECOND_MIN);
        Self { began: Instant::now(), time_max, bytes_per_second, taken_bytes: AtomicU64::new(0) }
    }

    /// Returns the time at which the next step may begin.
    fn take(&self, bytes: u64) -> Instant {
        let seconds = self.taken_bytes.fetch_add(bytes, Relaxed) as f64 / self.bytes_per_second;
        self.began + Duration::from_secs_f64(seconds).min(self.time_max)
    }
}

/// The entries that wait for their pack.
#[derive(Default)]
struct Unpacked {
    /// The tracks with these entries, but without their pieces.
    tracks: BTreeMap<PartitionId, Track>,
    /// Sorted, so that a restore reads neighboring partitions with one request.
    runs: BTreeMap<PartitionId, Vec<Frame>>,
    bytes: u64,
}

struct Uploader<'a> {
    service: &'a ArchiveService,
    joined: &'a JoinedNode,
    archive: Archive,
    round: Round,
    spread: Spread,
    jobs: Mutex<VecDeque<Job>>,
    unpacked: Mutex<Unpacked>,
    packs: AtomicU64,
    /// A later track of a partition replaces an earlier one.
    tracks: Mutex<Vec<(PartitionId, Track)>>,
}

impl ArchiveService {
    pub(super) async fn upload(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        round: Round,
        mut jobs: Vec<Job>,
    ) -> Result<Response, String> {
        let budget = joined.replicas.environment().engine.background().clone();
        let archive = own_archive(joined)?.paced(budget);
        let node = joined.identity.node;
        let _turn =
            self.uploading.try_lock().map_err(|_| format!("node {node} is still busy with an earlier round"))?;
        archive.marker().await.map_err(|error| format!("node {node}: {error}"))?;
        self.check_access(joined, false, Enough::One).await.map_err(|why| format!("node {node}: {why}"))?;
        jobs.iter()
            .flat_map(|job| find(joined, job.partition))
            .for_each(|replica| replica.holds().keep_cut(UPLOAD_TIMEOUT));
        // Partitions take turns, so that a large backlog starves none.
        jobs.shuffle(&mut rand::rng());
        let bytes = jobs.iter().map(|job| job.estimate_bytes(joined)).sum();
        let spread = Spread::new(bytes, round.spread.min(UPLOAD_TIME_MAX / 2));
        let jobs = Mutex::new(jobs.into());
        let uploader = Uploader {
            service: self,
            joined,
            archive,
            round,
            spread,
            jobs,
            unpacked: Default::default(),
            packs: Default::default(),
            tracks: Default::default(),
        };
        let until = Instant::now() + UPLOAD_TIME_MAX;
        let errors = join_all((0..UPLOADED_AT_ONCE).map(|_| uploader.work(until))).await;
        let error = errors.into_iter().flatten().next().or(uploader.pack().await.err());
        for replica in uploader.jobs.lock().iter().flat_map(|job| find(joined, job.partition)) {
            replica.holds().keep_cut(Duration::ZERO);
            replica.holds().postpone_passes(UPLOAD_TIMEOUT);
        }
        Ok(Response::Uploaded(uploader.tracks.into_inner(), error.map(|why| format!("node {node}: {why}"))))
    }
}

impl Uploader<'_> {
    /// Returns the first error.
    async fn work(&self, until: Instant) -> Option<String> {
        let mut error = None;
        let next = || (Instant::now() < until).then(|| self.jobs.lock().pop_front()).flatten();
        while let Some(job) = next() {
            let bytes = job.estimate_bytes(self.joined).min(self.joined.config.archive.chunk_bytes);
            let due = self.spread.take(bytes);
            // Each timer takes a millisecond, and there may be thousands of small steps.
            if bytes > 0 && due > Instant::now() {
                drop(
                    timeout_at(due, self.service.hurried.subscribe().wait_for(|round| *round >= self.round.number))
                        .await,
                );
            }
            let Ok(replica) = find(self.joined, job.partition) else {
                error = error.or(Some(format!("partition {} has left the node", job.partition)));
                continue;
            };
            let start = replica.log_start();
            match self.step(&replica, job.clone()).await {
                Ok(Some(track)) => self.jobs.lock().push_back(Job { track: Some(track), ..job }),
                // Entries that the cut does not need may be purged at any time.
                Err(_) if replica.log_start() != start => self.jobs.lock().push_back(job),
                ended => {
                    replica.holds().keep_cut(Duration::ZERO);
                    replica.holds().postpone_passes(Duration::ZERO);
                    error = error.or(ended.err().map(|why| format!("partition {}: {why}", job.partition)));
                }
            }
        }
        error
    }

    /// Returns a chain that the replica's log continues, and that has no chunk from before a repair.
    async fn current_chain(&self, replica: &PartitionReplica, is_archived: bool) -> Result<Chain, String> {
        // In this order, because the log is purged after the entry that allows it is applied.
        let start = replica.log_start();
        let (chain, log_start_offset) = replica.chain();
        let has_released = chain.released_end().offset > log_start_offset;
        if has_released && start.index > chain.end.index {
            let from = chain.end.offset;
            let to = start.offset;
            return Err(format!("an unsafe recovery has lost offsets {from} to {to}; restore the topic, or trim it"));
        }
        let has_copies = chain.last.is_some() && !(has_released && chain.end == chain.released_end());
        let is_outdated = has_copies && (chain.repairs < self.round.repairs || !is_archived);
        // If the log has none of the chunked entries left, a new chain costs nothing, and lets the old one expire.
        let has_none_left = chain.last.is_none() || start.index >= chain.end.index;
        let is_passed = is_archived && !has_released && has_none_left && start.index != chain.first_index;
        if !is_outdated && !is_passed {
            return Ok(Chain::clone(&chain));
        }
        let serial = chain.next_serial(replica.term());
        let start = if is_archived { start } else { Position::default() };
        change_chain(replica, Change::Restart { after: chain.serial, serial, start }).await
    }

    /// Uploads one chunk, or adds the remaining entries to a pack. Returns the track if entries may be left.
    async fn step(
        &self,
        replica: &PartitionReplica,
        Job { partition, track: earlier, cut }: Job,
    ) -> Result<Option<Track>, String> {
        let chain = self.current_chain(replica, cut.end.index > 0).await?;
        if cut.end.index == 0 {
            self.tracks.lock().push((partition, Track { chain, ..Track::default() }));
            return Ok(None);
        }
        // An entry after the cut may have allowed a purge. A chain that begins there would lack records of this point.
        let begins_too_late = chain.last.is_none() && !cut.start_max.allows(chain.end.index, chain.end.offset);
        if begins_too_late || !replica.continues(cut.end) || chain.end.index > cut.end.index {
            return Err("its log has changed during the round".to_owned());
        }
        let start_max = earlier.as_ref().map_or(cut.start_max, |earlier| earlier.start_max);
        let has_pieces = |track: &Track| {
            let follows_chain = (track.chain.last, track.chain.end) == (chain.last, chain.end);
            follows_chain && track.tail.is_some() && track.end.index <= cut.end.index && replica.continues(track.end)
        };
        let (tail, end) = earlier.filter(has_pieces).map_or((None, chain.end), |track| (track.tail, track.end));
        let mut track = Track { chain, tail, end, start_max };

        // A restore can begin only with a chunk that begins with a segment.
        let boundary = replica.segment_from(end.index.max(track.chain.end.index + 1)).filter(|at| *at <= cut.end.index);
        let chunk_bytes = self.joined.config.archive.chunk_bytes;
        let space = chunk_bytes.saturating_sub(track.tail.as_ref().map_or(0, |tail| tail.bytes));
        let entries = replica.export(end, boundary.unwrap_or(cut.end.index), space as usize).await.map_err(text)?;
        let bytes = size(&entries);
        let needs_state = track.chain.last.is_none() && track.chain.end.index > 0;
        if boundary.is_some() || bytes >= space || needs_state || is_tail_due(&track, self.round.time_ms) {
            let chain = self.put_chunk(replica, partition, &track, entries).await?;
            let track = Track { end: chain.end, chain, tail: None, start_max };
            self.tracks.lock().push((partition, track.clone()));
            return Ok(Some(track));
        }
        track.end = end.after(&entries);
        track.start_max = cut.start_max;
        if entries.is_empty() {
            self.tracks.lock().push((partition, track));
            return Ok(None);
        }
        let is_full = {
            let mut unpacked = self.unpacked.lock();
            unpacked.tracks.insert(partition, track);
            unpacked.runs.insert(partition, entries);
            unpacked.bytes += bytes;
            unpacked.bytes >= chunk_bytes
        };
        if is_full { self.pack().await.map(|()| None) } else { Ok(None) }
    }

    /// Uploads the entries of the track's pieces again, together with the new ones, and returns the longer chain.
    async fn put_chunk(
        &self,
        replica: &PartitionReplica,
        partition: PartitionId,
        Track { chain, end, .. }: &Track,
        new: Vec<Frame>,
    ) -> Result<Chain, String> {
        let mut entries = replica.export(chain.end, end.index, usize::MAX).await.map_err(text)?;
        entries.extend(new);
        let start = chain.end;
        let end = chain.end.after(&entries);
        let checkpoint = replica.checkpoint_at(chain.end.index).await;
        if checkpoint.is_none() && chain.last.is_none() && start.index > 0 {
            return Err("the checkpoint at the start of its log cannot be read".to_owned());
        }
        self.service.wait_for_bandwidth(self.joined, size(&entries)).await;
        let serial = chain.next_serial(replica.term());
        let chunk = Chunk { previous: chain.last, start, checkpoint, entries };
        let chunk = self.archive.put_chunk(partition, serial, chunk).await.map_err(text)?;
        change_chain(replica, Change::Append { after: chain.serial, chunk, end, repairs: self.round.repairs }).await
    }

    async fn pack(&self) -> Result<(), String> {
        let Unpacked { tracks, runs, bytes } = std::mem::take(&mut *self.unpacked.lock());
        if runs.is_empty() {
            return Ok(());
        }
        self.service.wait_for_bandwidth(self.joined, bytes).await;
        let Round { number, time_ms, .. } = self.round;
        let node = self.joined.identity.node;
        let name = PackName { round: number, node, number: self.packs.fetch_add(1, Relaxed) };
        let pieces = self.archive.put_pack(name, runs.into_values().collect()).await.map_err(text)?;
        for ((partition, mut track), last) in tracks.into_iter().zip(pieces) {
            let first = Tail { first_round: number, first_time_ms: time_ms, count: 0, bytes: 0, last };
            let tail = track.tail.unwrap_or(first);
            track.tail = Some(Tail { count: tail.count + 1, bytes: tail.bytes + last.bytes(), last, ..tail });
            self.tracks.lock().push((partition, track));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn starts_ms(steps: u64, step_bytes: u64, seconds: u64) -> Vec<u128> {
        let spread = Spread::new(steps * step_bytes, Duration::from_secs(seconds));
        // One more step than was estimated.
        (0..steps + 2).map(|_| (spread.take(step_bytes) - spread.began).as_millis()).collect()
    }

    #[test]
    fn steps_are_spread_unless_they_are_small_or_a_client_waits() {
        assert_eq!(starts_ms(4, 100_000_000, 8), [0, 2_000, 4_000, 6_000, 8_000, 8_000]);
        assert_eq!(starts_ms(2, 1_000_000, 8), [0, 125, 250, 375]);
        assert_eq!([starts_ms(2, 100_000_000, 0), starts_ms(2, 0, 0)], [[0; 4]; 2]);
    }
}
