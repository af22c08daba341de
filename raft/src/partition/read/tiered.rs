//! Reads and lookups of the entries of a tiered topic that have left this replica's disk.

use std::{
    cmp::Reverse,
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures::{FutureExt, future::BoxFuture};
use quorate_archive::{ArchiveError, Archives, Chunks, Owner, Reader, Seek, StoredChunk, Times};
use quorate_cluster_config::{ClusterId, GroupId};
use quorate_log_engine::{Frame, ReadStart, RecordTime, SegmentInfo, TimedRecord, record_timestamps};
use tokio::time::timeout;

use super::run_lookups::select;
use crate::{cold_reads::FetchError, environment::Environment, partition::PartitionReplica};

/// The time for which a read or a retention check waits for the store. The download continues.
pub(in crate::partition) const STORE_WAIT_MAX: Duration = Duration::from_secs(5);

/// A replica's access to the archive.
#[derive(Debug)]
pub(super) struct Archived {
    archives: Arc<Archives>,
    cluster: ClusterId,
    reader: OnceLock<Box<Reader>>,
}

impl Archived {
    pub(super) fn new(environment: &Environment) -> Self {
        Self { archives: environment.archives.clone(), cluster: environment.cluster, reader: OnceLock::new() }
    }
}

/// A search by one of the two times that chunks and blocks record.
struct TimeSearch {
    time: fn(Times) -> i64,
    /// The earliest time that matches.
    least_ms: i64,
    /// True to find the first match with the greatest time, and false to find the first match.
    is_greatest: bool,
}

fn not_found(why: &str) -> FetchError {
    ArchiveError::NotFound(why.to_owned()).into()
}

impl PartitionReplica {
    /// Returns the reader, and the released chunks in the current state.
    pub(in crate::partition) async fn released(&self) -> Result<(&Reader, Arc<Chunks>), FetchError> {
        let GroupId::Partition(partition) = self.raft.group_id() else { return Err(not_found("not a partition")) };
        let Archived { archives, cluster, reader } = &self.reads.archived;
        let (chain, log_start_offset) = self.chain();
        let reader =
            reader.get_or_init(|| Reader::new(archives.clone(), Owner { cluster: *cluster, partition }).into());
        Ok((reader, reader.chunks(&chain, log_start_offset).await?))
    }

    /// Returns true if an entry has left this replica's disk, and is read from the archive.
    fn is_released(&self, entry: Seek) -> bool {
        let is_released = self.machine.inspect(|committed| {
            let end = committed.chain.released_end();
            let is_trimmed = entry.is_before(0, committed.log_start_offset);
            entry.is_before(end.index, end.offset) && !is_trimmed
        });
        is_released && {
            let start = self.raft.store().log().start();
            entry.is_before(start.index, start.offset)
        }
    }

    /// Returns true if a retained offset has left this replica's disk.
    pub(in crate::partition) fn is_only_archived(&self, offset: u64) -> bool {
        self.is_released(Seek::Offset(offset))
    }

    /// Returns true if a read at `offset` would wait for the store. The download then begins.
    pub(super) fn needs_download(&self, offset: u64) -> bool {
        self.is_only_archived(offset) && self.read_released(Seek::Offset(offset), 0).now_or_never().is_none()
    }

    /// Returns the size of the chunks with the retained records that have left this replica's disk.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn released_bytes(&self) -> Result<u64, FetchError> {
        let start = self.log_start_offset();
        let (first_local, _) = self.tiers();
        if first_local <= start {
            return Ok(0);
        }
        let chunks = self.released().await?.1;
        let retained =
            &chunks.list[chunks.list.partition_point(|chunk| chunk.name.offset <= start).saturating_sub(1)..];
        let bytes = retained.iter().filter(|chunk| chunk.name.offset < first_local).map(|chunk| chunk.name.bytes).sum();
        chunks.damage.clone().map_or(Ok(bytes), |damage| Err(damage.into()))
    }

    async fn read_released(&self, start: Seek, bytes_max: usize) -> Result<Vec<Frame>, FetchError> {
        let (reader, chunks) = self.released().await?;
        Ok(reader.read(&chunks, start, bytes_max, self.background()).await?)
    }

    /// Returns the download that a read at `offset` would wait for, if the records have left the disk. It completes in
    /// its first poll if they are cached, and may be dropped without losing its progress.
    pub fn download(self: &Arc<Self>, offset: u64) -> Option<BoxFuture<'static, Result<(), FetchError>>> {
        let replica = self.is_released(Seek::Offset(offset)).then(|| self.clone())?;
        Some(Box::pin(async move { replica.read_released(Seek::Offset(offset), 1).await.map(drop) }))
    }

    /// As [`frames`](Self::frames), but also from the archive. With a `bytes_max` of 0, nothing is downloaded ahead.
    pub(in crate::partition) async fn tiered_frames(
        &self,
        start: Seek,
        end_index: u64,
        bytes_max: usize,
    ) -> Result<Vec<Frame>, FetchError> {
        if !self.is_released(start) {
            let local = match start {
                Seek::Index(index) => ReadStart::Index(index),
                Seek::Offset(offset) => ReadStart::Offset(offset),
            };
            let frames = self.frames(local, end_index, bytes_max.max(1)).await;
            // They may have been purged during the read.
            if !self.is_released(start) {
                return frames;
            }
        }
        let read = Box::pin(timeout(STORE_WAIT_MAX, self.read_released(start, bytes_max))).await;
        let mut frames = read.unwrap_or_else(|_| Err(not_found("the archive did not respond in time")))?;
        frames.retain(|frame| frame.index < end_index);
        Ok(frames)
    }

    /// Searches the blocks before `end_index` that may have a match, in order. `search` returns a match with its time.
    async fn search_released<T: Send + 'static>(
        &self,
        end_index: u64,
        TimeSearch { time, mut least_ms, is_greatest }: TimeSearch,
        search: impl Fn(&[Frame], i64) -> Option<(i64, T)> + Clone + Send + 'static,
    ) -> Result<Option<T>, FetchError> {
        let (reader, chunks) = self.released().await?;
        // The answer may be in a chunk that is not known.
        if let Some(damage) = &chunks.damage {
            return Err(damage.clone().into());
        }
        let priority = |times: Times| Reverse(if is_greatest { time(times) } else { 0 });
        let is_candidate = |chunk: &&StoredChunk| chunk.name.index < end_index && time(chunk.name.times) >= least_ms;
        let mut candidates: Vec<_> = chunks.list.iter().filter(is_candidate).collect();
        let mut best = None;
        candidates.sort_by_key(|chunk| priority(chunk.name.times));
        for chunk in candidates {
            let mut blocks = if time(chunk.name.times) >= least_ms { reader.blocks(chunk).await? } else { break };
            blocks.sort_by_key(|block| priority(block.times()));
            for block in blocks {
                if time(block.times()) < least_ms {
                    continue;
                }
                let entries = reader.entries(&block).await?;
                let search = search.clone();
                match self.cold_reads.decode(move || search(&entries, least_ms)).await? {
                    Some((_, found)) if !is_greatest => return Ok(Some(found)),
                    Some((time_ms, found)) => {
                        best = Some(found);
                        least_ms = time_ms.saturating_add(1);
                    }
                    None => {}
                }
            }
        }
        Ok(best)
    }

    /// Returns the first segment of this replica's log if earlier retained records are in the archive.
    pub(in crate::partition) fn first_after_released(&self, log_start_offset: u64) -> Option<SegmentInfo> {
        let log = self.raft.store().log();
        let segments = log.segments();
        // Purged segments are listed until the purge is durable, but reads already skip them.
        let start = log.start();
        let first = segments.into_iter().rfind(|segment| segment.base_index <= start.index)?;
        let released = self.machine.inspect(|committed| committed.chain.released_end());
        (first.base_offset.min(released.offset) > log_start_offset).then_some(first)
    }

    /// Returns the first retained offset on this replica's disk, and the last retained one that may leave the disks.
    #[must_use]
    pub fn tiers(&self) -> (u64, Option<u64>) {
        let (chain, start) = self.chain();
        let first_local = self.first_after_released(start).map_or(start, |segment| segment.base_offset);
        (first_local, (start..chain.released_end().offset).next_back())
    }

    /// Finds a retained record by its timestamp among those before a segment.
    pub(in crate::partition) async fn record_in_archive(
        &self,
        start: u64,
        before: SegmentInfo,
        wanted: RecordTime,
    ) -> Result<Option<TimedRecord>, FetchError> {
        let search = move |entries: &[Frame], least_ms: i64| {
            let in_batch = |frame: &Frame| {
                let records =
                    record_timestamps(frame).filter(|(offset, time_ms)| *offset >= start && *time_ms >= least_ms);
                select(
                    records.map(|(offset, timestamp_ms)| TimedRecord { offset, timestamp_ms, term: frame.term }),
                    wanted,
                )
            };
            let batches = entries.iter().filter(|frame| Times::of(frame).timestamp_ms >= least_ms);
            select(batches.filter_map(in_batch), wanted).map(|found| (found.timestamp_ms, found))
        };
        let least_ms = if let RecordTime::From(time_ms) = wanted { time_ms.max(0) } else { 0 };
        let is_greatest = wanted == RecordTime::Greatest;
        let by_timestamp = TimeSearch { time: |times| times.timestamp_ms, least_ms, is_greatest };
        self.search_released(before.base_index, by_timestamp, search).await
    }

    /// Finds the first retained batch before a segment whose leader time is at least `time_ms`.
    pub(in crate::partition) async fn offset_in_archive(
        &self,
        start: u64,
        before: SegmentInfo,
        time_ms: i64,
    ) -> Result<Option<u64>, FetchError> {
        if before.base_time_ms != 0 && before.base_time_ms < time_ms {
            return Ok(None);
        }
        let search = move |entries: &[Frame], _| {
            let mut late_enough =
                entries.iter().filter(|frame| frame.leader_time_ms >= time_ms && frame.next_offset > start);
            late_enough.find_map(|frame| frame.stamp).map(|stamp| (0, stamp.base_offset))
        };
        let by_leader_time = TimeSearch { time: |times| times.leader_ms, least_ms: time_ms, is_greatest: false };
        self.search_released(before.base_index, by_leader_time, search).await
    }
}
