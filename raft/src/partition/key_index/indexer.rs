//! Indexing of committed records. A background task does it for all replicas, and a request does what it still needs.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use bytes::Bytes;
use quorate_cluster_config::{GroupId, ReplicaId};
use quorate_key_index::{Addition, IndexFile, KeyIndex, KeyIndexes, Row};
use quorate_log_engine::{Frame, FrameKind};
use quorate_record::{BatchHeader, Codec, for_each_key, partition_of_key};
use tokio::sync::Mutex;

use crate::{
    cold_reads::{ColdReads, FetchError},
    partition::{Fetched, PartitionReplica},
};

/// The bytes of batches per step.
pub(super) const STEP_BYTES: usize = 512 << 10;

/// The number of steps that the background task takes before it turns to another replica.
const STEPS_PER_ROUND: usize = 32;

/// The size up to which uncompressed batches are decoded on the async worker: a change of threads would cost more.
const INLINE_BYTES_MAX: usize = 64 << 10;

/// The state of a replica's key index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyIndexStatus {
    /// The first offset that is not indexed.
    pub indexed_to: u64,
    /// True if that offset has left the disk.
    pub needs_archive: bool,
    /// The size of its files.
    pub bytes: u64,
    /// The offset of a retained record whose key belongs to another partition.
    pub misplaced: Option<u64>,
}

/// The key index of one replica, which is opened when it is first needed.
///
/// Invariants: only committed records are indexed, so a truncation of the log never affects the index. At most one
/// index of the replica is in use: its predecessor is retired before it is opened.
///
/// Lock order: `current` and `indexing` are never held together. Both are held across reads from the disk.
#[derive(Debug)]
pub(in crate::partition) struct KeyIndexer {
    /// The directory and the memory that all indexes of the node share.
    shared: Arc<KeyIndexes>,
    current: Mutex<Option<Arc<KeyIndex>>>,
    /// Held while records are indexed, so that no two tasks read the same ones.
    indexing: Mutex<()>,
    /// True once the replica has stopped. Its successor may then own the files.
    is_stopped: AtomicBool,
}

impl KeyIndexer {
    pub(in crate::partition) fn new(shared: Arc<KeyIndexes>) -> Self {
        Self { shared, current: Mutex::default(), indexing: Mutex::default(), is_stopped: AtomicBool::new(false) }
    }

    /// Returns the index. Opens it at the first call, and begins a new one if it is damaged.
    async fn open(&self, replica: ReplicaId, partitions: u32, disk: &ColdReads) -> Result<Arc<KeyIndex>, FetchError> {
        let mut current = self.current.lock().await;
        if self.is_stopped.load(Relaxed) {
            // Clients retry after this error, as for any replica that no longer has the records.
            return Err(FetchError::Missing(0));
        }
        let is_usable = |index: &&Arc<KeyIndex>| !index.is_retired() && index.owner.partitions == partitions;
        if let Some(index) = current.as_ref().filter(is_usable) {
            return Ok(index.clone());
        }
        let is_rebuilt = current.is_some();
        if let Some(outdated) = &*current {
            outdated.retire();
        }
        let shared = self.shared.clone();
        let opened = disk.blocking(move || KeyIndex::open(shared, replica, partitions, is_rebuilt)).await?;
        Ok(current.insert(Arc::new(opened.map_err(unusable)?)).clone())
    }

    /// Returns the index if it is open and usable.
    pub(super) async fn if_open(&self) -> Option<Arc<KeyIndex>> {
        self.current.lock().await.clone().filter(|index| !index.is_retired())
    }

    /// Closes the index permanently.
    pub(in crate::partition) async fn stop(&self) {
        self.is_stopped.store(true, Relaxed);
        self.close().await;
    }

    async fn close(&self) {
        if let Some(index) = self.current.lock().await.take() {
            index.retire();
        }
    }
}

/// The key of a record, and whether the record deletes it.
#[derive(Debug)]
pub struct RecordKey {
    /// The key.
    pub key: Bytes,
    /// True if the record has no value.
    pub is_tombstone: bool,
}

pub(in crate::partition) fn unusable(error: io::Error) -> FetchError {
    FetchError::BrokenOff(format!("the key index is unusable: {error}"))
}

/// Calls `visit` with the offset and the key of each record that has one. Records that no reader can decode have none.
pub(in crate::partition) fn for_each_key_of(frame: &Frame, mut visit: impl FnMut(u64, &[u8])) {
    for_each_keyed_record(frame, |offset, key, _| visit(offset, key));
}

/// As [`for_each_key_of`], and also passes whether the record is a tombstone.
fn for_each_keyed_record(frame: &Frame, mut visit: impl FnMut(u64, &[u8], bool)) {
    let stamp = frame.stamp.filter(|_| frame.kind != FrameKind::Skip);
    let Some((stamp, header)) = stamp.zip(BatchHeader::parse(&frame.payload).ok()) else { return };
    drop(for_each_key(&frame.payload, |offset, key, is_tombstone| {
        if let Some(key) = key {
            visit(stamp.base_offset + offset.abs_diff(header.base_offset), key, is_tombstone);
        }
    }));
}

impl PartitionReplica {
    /// Indexes some of the committed records, given the partition count of the topic. Returns true if more are left.
    ///
    /// # Errors
    /// If the log cannot be read, or the index cannot be written.
    pub async fn index_keys(&self, partitions: u32) -> Result<bool, FetchError> {
        if self.key_indexer.is_stopped.load(Relaxed) {
            return Ok(false);
        }
        let index = self.key_index(partitions).await?;
        let end = self.high_watermark();
        #[cfg(feature = "planted-bugs")]
        let end = match quorate_planted_bugs::PlantedBug::IndexAheadOfLog.is_planted() {
            true => self.raft.store().log().end_offset(),
            false => end,
        };
        for _ in 0..STEPS_PER_ROUND {
            let flushed_to = Some(self.leaving_before(index.files_end())).filter(|to| *to <= index.end()).unwrap_or(0);
            if index.is_filled_to(2) || index.files_end() < flushed_to {
                self.flush(&index, flushed_to).await?;
            }
            // An index that is built from the archive may need hours.
            if !self.is_only_archived(index.end().max(self.log_start_offset())) {
                self.holds.hold_unindexed(index.files_end());
            }
            if index.end() >= end {
                return Ok(false);
            }
            self.index_step(&index, end).await?;
        }
        Ok(true)
    }

    /// Returns the offset before which the segments of a tiered topic may leave the disk, unless no record from `from`
    /// on may.
    fn leaving_before(&self, from: u64) -> u64 {
        let released = self.machine.inspect(|committed| committed.chain.released_end());
        if released.offset <= from {
            return 0;
        }
        let segments = self.raft.store().log().segments();
        segments.iter().rfind(|segment| segment.base_index <= released.index).map_or(0, |segment| segment.base_offset)
    }

    /// Releases the key index, and leaves its files to
    /// [`KeyIndexes::remove_unwanted`](quorate_key_index::KeyIndexes::remove_unwanted).
    pub async fn close_key_index(&self) {
        self.key_indexer.close().await;
    }

    /// Returns the state of the key index.
    ///
    /// # Errors
    /// If the index cannot be opened.
    pub async fn key_index_status(&self, partitions: u32) -> Result<KeyIndexStatus, FetchError> {
        let index = self.key_index(partitions).await?;
        let log_start_offset = self.log_start_offset();
        Ok(KeyIndexStatus {
            indexed_to: index.end().max(log_start_offset),
            needs_archive: self.is_only_archived(index.end().max(log_start_offset)),
            bytes: index.index_files().iter().map(IndexFile::file_bytes).sum(),
            misplaced: index.misplaced().filter(|offset| *offset >= log_start_offset),
        })
    }

    /// Returns the key of a committed record, unless it was removed.
    ///
    /// # Errors
    /// If the log cannot be read.
    pub async fn key_at(&self, offset: u64) -> Result<Option<RecordKey>, FetchError> {
        let find = move |frames: &[Frame]| {
            let mut found = None;
            for frame in frames {
                for_each_keyed_record(frame, |at, key, is_tombstone| {
                    if at == offset {
                        found = Some(RecordKey { key: Bytes::copy_from_slice(key), is_tombstone });
                    }
                });
            }
            found
        };
        self.decode(self.read(offset, 1).await?, find).await
    }

    pub(in crate::partition) async fn key_index(&self, partitions: u32) -> Result<Arc<KeyIndex>, FetchError> {
        self.key_indexer.open(self.raft.id(), partitions, &self.cold_reads).await
    }

    /// Indexes the next batches, unless the index has reached `end`, which must be committed.
    pub(in crate::partition) async fn index_step(&self, index: &Arc<KeyIndex>, end: u64) -> Result<(), FetchError> {
        let _indexing = self.key_indexer.indexing.lock().await;
        if index.is_filled_to(1) {
            self.flush(index, 0).await?;
        }
        let start = index.end();
        if start >= end {
            return Ok(());
        }
        let from = start.max(self.log_start_offset());
        let read = self.read_sparse(from, STEP_BYTES).await;
        #[cfg(feature = "planted-bugs")]
        let read = match quorate_planted_bugs::PlantedBug::IndexAheadOfLog.is_planted() && from >= self.high_watermark()
        {
            true => {
                let end_index = self.raft.store().log().next_index();
                self.read_at(
                    &crate::partition::machine::Committed { end_index, ..self.machine.now() },
                    from,
                    STEP_BYTES,
                )
                .await
            }
            false => read,
        };
        let Fetched { frames, compacted, .. } = match read {
            Err(_) if from < self.log_start_offset() => return Ok(()),
            read => read?,
        };
        let end = compacted.map(|range| range.end).or(frames.last().map(|last| last.next_offset)).unwrap_or(from);
        if end <= start {
            return Err(FetchError::Missing(from));
        }
        let GroupId::Partition(partition) = self.raft.group_id() else { return Ok(()) };
        let index = index.clone();
        let add = move |frames: &[Frame]| {
            let mut addition = Addition { offsets: start..end, ..Addition::default() };
            for frame in frames {
                let is_transactional = frame.kind.is_transactional();
                addition.batch_bytes += frame.payload.len() as u64;
                for_each_key_of(frame, |offset, key| {
                    if offset < from {
                        return;
                    }
                    addition.rows.push(Row { hash: index.owner.hash(key), offset, is_transactional });
                    if partition_of_key(key, index.owner.partitions) != partition.index {
                        addition.misplaced = Some(offset);
                    }
                });
            }
            index.add(addition);
        };
        self.decode(frames, add).await
    }

    async fn flush(&self, index: &Arc<KeyIndex>, offset: u64) -> Result<(), FetchError> {
        let index = index.clone();
        self.cold_reads.blocking(move || index.flush_to(offset)).await?.map_err(unusable)
    }

    /// Runs work that decodes batches, on another thread if it may take long.
    pub(in crate::partition) async fn decode<T: Send + 'static>(
        &self,
        frames: Vec<Frame>,
        work: impl FnOnce(&[Frame]) -> T + Send + 'static,
    ) -> Result<T, FetchError> {
        let is_plain = |frame: &Frame| BatchHeader::parse(&frame.payload).is_ok_and(|of| of.compression == Codec::None);
        if frames.iter().map(|frame| frame.payload.len()).sum::<usize>() <= INLINE_BYTES_MAX
            && frames.iter().all(is_plain)
        {
            return Ok(work(&frames));
        }
        self.cold_reads.decode(move || work(&frames)).await
    }
}
