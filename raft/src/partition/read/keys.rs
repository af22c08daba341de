//! Reads of the records of one key.
//!
//! The index names offsets, and the log decides what is there: a record may have been aborted or removed. The visible
//! records of a key end before its first record in an open transaction. Transactions of other keys do not matter.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use futures::future::try_join_all;
use quorate_key_index::{KeyHash, KeyIndex, Row, Search};
use quorate_log_engine::Frame;
use quorate_record::retain_records;

use crate::{
    cold_reads::FetchError,
    partition::{
        Fetched, PartitionReplica,
        key_index::{for_each_key_of, unusable},
        machine::Committed,
    },
};

/// The number of rows per search.
const ROWS_PER_SEARCH: usize = 256;

/// The bytes of the log after which a read returns, however few records it has found. Each batch counts as at least
/// [`BATCH_BYTES_MIN`].
const READ_BYTES_MAX: usize = 16 << 20;
const BATCH_BYTES_MIN: usize = 8 << 10;

/// The number of archived batches that are downloaded for one read.
const DOWNLOADS_MAX: usize = 16;
/// The bytes per step of a read without an index.
const SCAN_BYTES: usize = 1 << 20;

/// A request for the records of a key.
#[derive(Clone, Debug)]
pub struct KeyQuery {
    /// The key.
    pub key: Bytes,
    /// The first offset. Deleted records are skipped.
    pub from: u64,
    /// True if only the last record is needed. A read without an index returns the others, too.
    pub only_last: bool,
    /// False if the caller knows the key's last offset before `from`, so that no file is searched for it.
    pub needs_last_offset: bool,
    /// The offset before which records count for [`KeyRecords::is_held_back`].
    pub needed_to: u64,
    /// The size after which no further batch is added.
    pub bytes_max: usize,
}

/// Records of one key.
#[derive(Clone, Debug, Default)]
pub struct KeyRecords {
    /// Batches that contain nothing else, in order.
    pub batches: Vec<Bytes>,
    /// The offset at which the next read starts.
    pub next_offset: u64,
    /// True if no visible record of the key follows.
    pub is_complete: bool,
    /// True if the read has ended at a record of an open transaction, and a committed record of the key follows that.
    pub is_held_back: bool,
    /// The offset of the key's last visible record, if it has one. Always `None` without an index.
    pub last_offset: Option<u64>,
}

impl KeyRecords {
    fn size(&self) -> usize {
        self.batches.iter().map(Bytes::len).sum()
    }
}

/// What the log has at the offset of a row.
pub(in crate::partition) enum Found {
    Visible(Frame),
    /// A batch with these offsets, of an aborted transaction.
    Aborted(Range<u64>),
    /// The same, of an open one.
    Open(Range<u64>),
    Removed,
}

/// One key in one applied state of the partition.
pub(in crate::partition) struct KeyView<'a> {
    replica: &'a PartitionReplica,
    pub(in crate::partition) committed: &'a Committed,
    index: Arc<KeyIndex>,
    key: &'a Bytes,
    hash: KeyHash,
}

impl PartitionReplica {
    /// Reads committed records of a key through the index, given the partition count of the topic. It first indexes all
    /// committed records, so the caller needs a deadline.
    ///
    /// # Errors
    /// If the log or the index cannot be read.
    pub async fn read_key(&self, partitions: u32, query: &KeyQuery) -> Result<KeyRecords, FetchError> {
        let mut attempts = self.attempts();
        loop {
            let read =
                async { self.view_key(&attempts.committed, partitions, &query.key).await?.read(query).await }.await;
            if !attempts.should_retry(&read) {
                return read;
            }
        }
    }

    /// Downloads the first archived batches of a query, so that the caller can wait for the store before it claims
    /// memory. A read ends before any further batch that is not cached. `partitions` is the partition count, if the
    /// topic has an index.
    ///
    /// # Errors
    /// If the archive or the index cannot be read.
    pub async fn download_key(&self, partitions: Option<u32>, query: &KeyQuery) -> Result<(), FetchError> {
        let mut attempts = self.attempts();
        loop {
            let committed = &attempts.committed;
            let offsets = query.from.max(committed.log_start_offset)..committed.high_watermark;
            if !self.is_only_archived(offsets.start) {
                return Ok(());
            }
            let download = async {
                let Some(partitions) = partitions else {
                    return self.read_at(committed, offsets.start, 0).await.map(drop);
                };
                let view = &self.view_key(committed, partitions, &query.key).await?;
                if query.only_last {
                    return view.last(offsets, true).await.map(drop);
                }
                let rows = view.rows(offsets, false).await?;
                let archived = rows.iter().take(DOWNLOADS_MAX).filter(|row| self.is_only_archived(row.offset));
                try_join_all(archived.map(|row| async move { view.find(row.offset).await.map(drop) })).await.map(drop)
            };
            let downloaded = download.await;
            if !attempts.should_retry(&downloaded) {
                return downloaded;
            }
        }
    }

    /// Reads committed records of a key without an index.
    ///
    /// # Errors
    /// If the log cannot be read.
    pub async fn scan_key(&self, query: &KeyQuery) -> Result<KeyRecords, FetchError> {
        let mut attempts = self.attempts();
        loop {
            let read = self.scan_key_at(&attempts.committed, query).await;
            if !attempts.should_retry(&read) {
                return read;
            }
        }
    }

    async fn scan_key_at(&self, committed: &Committed, query: &KeyQuery) -> Result<KeyRecords, FetchError> {
        let mut read = KeyRecords { next_offset: query.from, ..KeyRecords::default() };
        let mut read_bytes = 0;
        let mut from = query.from.max(committed.log_start_offset);
        let mut first_open = None;
        let step_bytes = SCAN_BYTES.min(query.bytes_max.max(BATCH_BYTES_MIN));
        while from < committed.high_watermark && !read.is_held_back && (first_open.is_none() || from < query.needed_to)
        {
            let is_full = read_bytes >= READ_BYTES_MAX || read.size() >= query.bytes_max;
            if first_open.is_none() && (is_full || read_bytes > 0 && self.needs_download(from)) {
                return Ok(read);
            }
            let Fetched { mut frames, compacted, .. } = self.read_at(committed, from, step_bytes).await?;
            let end = compacted.map(|range| range.end).or(frames.last().map(|last| last.next_offset));
            let end = end.ok_or(FetchError::Missing(from))?;
            let aborted = self.aborted_among(committed, &frames, from).await?;
            frames.retain(|frame| !frame.kind.is_gap() && !aborted.contain(frame));
            while let Some(first) = frames.first() {
                let is_open = committed.is_open(first);
                let start = first.stamp.map_or(from, |stamp| stamp.base_offset.max(from));
                let count = frames.iter().take_while(|frame| committed.is_open(frame) == is_open).count();
                let alike = frames.drain(..count).collect();
                if is_open && first_open.is_some() {
                    continue;
                }
                match self.select(alike, &query.key, from..first_open.map_or(u64::MAX, |_| query.needed_to)).await? {
                    (_, None) => {}
                    _ if is_open => first_open = Some(start),
                    _ if first_open.is_some() => read.is_held_back = true,
                    (batches, _) => read.batches.extend(batches),
                }
            }
            from = end;
            read.next_offset = first_open.unwrap_or(end);
            read_bytes += step_bytes;
        }
        Ok(KeyRecords { is_complete: true, ..read })
    }

    /// Brings the index up to an applied state, and returns the view of a key in it.
    pub(in crate::partition) async fn view_key<'a>(
        &'a self,
        committed: &'a Committed,
        partitions: u32,
        key: &'a Bytes,
    ) -> Result<KeyView<'a>, FetchError> {
        let index = self.index_covering(partitions, committed.high_watermark).await?;
        Ok(KeyView { replica: self, committed, hash: index.owner.hash(key), index, key })
    }

    /// Indexes all records before a committed offset, so the caller needs a deadline.
    ///
    /// # Errors
    /// If the log cannot be read, or the index cannot be written.
    pub async fn index_keys_to(&self, partitions: u32, end: u64) -> Result<(), FetchError> {
        self.index_covering(partitions, end).await.map(drop)
    }

    async fn index_covering(&self, partitions: u32, end: u64) -> Result<Arc<KeyIndex>, FetchError> {
        let index = self.key_index(partitions).await?;
        while index.end() < end {
            self.index_step(&index, end).await?;
            // A step that needs no other thread never waits.
            tokio::task::consume_budget().await;
        }
        Ok(index)
    }

    /// Returns batches with only the records of a key in these offsets, and the offset of the last one.
    async fn select(
        &self,
        frames: Vec<Frame>,
        key: &Bytes,
        offsets: Range<u64>,
    ) -> Result<(Vec<Bytes>, Option<u64>), FetchError> {
        let key = key.clone();
        let select = move |frames: &[Frame]| {
            let mut batches = Vec::new();
            let mut last = None;
            for frame in frames {
                let mut wanted = Vec::new();
                for_each_key_of(frame, |at, of| wanted.extend((*of == *key && offsets.contains(&at)).then_some(at)));
                let Some((head, rest)) = frame.stamped_batch().filter(|_| !wanted.is_empty()) else { continue };
                let is_wanted = |_, offset: i64| wanted.binary_search(&offset.cast_unsigned()).is_ok();
                let kept = retain_records(&[&head[..], &rest[..]].concat().into(), is_wanted);
                batches.extend(kept.map_err(|error| FetchError::BrokenOff(error.to_string()))?);
                last = wanted.last().copied();
            }
            Ok((batches, last))
        };
        self.decode(frames, select).await?
    }
}

impl KeyView<'_> {
    async fn read(&self, query: &KeyQuery) -> Result<KeyRecords, FetchError> {
        let first_open = self.first_open().await?;
        let end = first_open.unwrap_or(self.committed.high_watermark);
        #[cfg(feature = "planted-bugs")]
        let end = match quorate_planted_bugs::PlantedBug::ReadSkipsUnindexedTail.is_planted() {
            true => end.min(self.index.index_files().last().map_or(0, |index_file| index_file.offsets.end)),
            false => end,
        };
        let mut read = KeyRecords { next_offset: query.from, ..KeyRecords::default() };
        // A key has at most one record in the compacted part, but the index may still have all its rows.
        let single_to = if query.only_last { end } else { end.min(self.committed.compaction.clean_to()) };
        if query.from < single_to {
            if let Some((offset, batches)) = self.last(query.from..single_to, true).await? {
                read.batches = batches;
                read.last_offset = Some(offset);
            }
            read.next_offset = single_to;
        }
        let mut rows = Vec::<Row>::new().into_iter();
        let mut read_bytes = 0;
        let mut size = read.size();
        while read.next_offset < end && read_bytes < READ_BYTES_MAX && size < query.bytes_max {
            let Some(row) = rows.find(|row| row.offset >= read.next_offset) else {
                rows = self.rows(read.next_offset..end, false).await?.into_iter();
                read.next_offset = rows.as_slice().first().map_or(end, |first| first.offset);
                continue;
            };
            if read_bytes > 0 && self.replica.needs_download(row.offset) {
                break;
            }
            read_bytes += BATCH_BYTES_MIN;
            read.next_offset = match self.find(row.offset).await? {
                Found::Visible(frame) => {
                    let next_offset = frame.next_offset;
                    read_bytes += frame.payload.len();
                    let (batches, last) = self.replica.select(vec![frame], self.key, row.offset..end).await?;
                    size += batches.iter().map(Bytes::len).sum::<usize>();
                    read.batches.extend(batches);
                    read.last_offset = last.or(read.last_offset);
                    next_offset
                }
                Found::Aborted(offsets) | Found::Open(offsets) => offsets.end,
                Found::Removed => row.offset + 1,
            };
        }
        if read.next_offset < end || read.last_offset.is_none() && query.needs_last_offset {
            read.last_offset = self.last(0..end, false).await?.map(|(offset, _)| offset);
        }
        read.is_complete = read.last_offset.is_none_or(|last| last < read.next_offset);
        if let Some(open) = first_open.filter(|open| read.is_complete && *open < query.needed_to) {
            read.is_held_back = self.last(open..query.needed_to, false).await?.is_some();
        }
        Ok(read)
    }

    /// Returns the offset of the key's first record in an open transaction.
    pub(in crate::partition) async fn first_open(&self) -> Result<Option<u64>, FetchError> {
        let mut offsets = self.committed.stable_end()..self.committed.high_watermark;
        while !offsets.is_empty() {
            let rows = self.rows(offsets.clone(), false).await?;
            let Some(last) = rows.last() else { break };
            for row in rows.iter().filter(|row| row.is_transactional) {
                if row.offset >= offsets.start {
                    offsets.start = match self.find(row.offset).await? {
                        Found::Open(_) => return Ok(Some(row.offset)),
                        Found::Visible(frame) => frame.next_offset,
                        Found::Aborted(batch) => batch.end,
                        Found::Removed => row.offset + 1,
                    };
                }
            }
            offsets.start = offsets.start.max(last.offset + 1);
        }
        Ok(None)
    }

    /// Returns the offset of the key's last committed record in these offsets. Also returns its batch, if that is
    /// `wanted` or had to be read.
    pub(in crate::partition) async fn last(
        &self,
        mut offsets: Range<u64>,
        is_wanted: bool,
    ) -> Result<Option<(u64, Vec<Bytes>)>, FetchError> {
        loop {
            let rows = self.rows(offsets.clone(), true).await?;
            if rows.is_empty() {
                return Ok(None);
            }
            for Row { offset, is_transactional, .. } in rows {
                if offset >= offsets.end {
                    continue;
                }
                // Compaction removes the last record of a key only if it is an expired tombstone.
                let is_committed = !is_transactional
                    || self.replica.is_only_archived(offset) && self.committed.is_surely_committed(offset);
                if !is_wanted && is_committed && offset >= self.committed.compaction.dropped_to {
                    return Ok(Some((offset, Vec::new())));
                }
                offsets.end = offset;
                match self.find(offset).await? {
                    Found::Visible(frame) => {
                        if let (batches, Some(_)) =
                            self.replica.select(vec![frame], self.key, offset..offset + 1).await?
                        {
                            return Ok(Some((offset, batches)));
                        }
                    }
                    Found::Aborted(batch) | Found::Open(batch) => offsets.end = batch.start,
                    Found::Removed => {}
                }
                // Compaction has removed a committed record, and with it all earlier ones of its key.
                if !is_transactional {
                    return Ok(None);
                }
            }
        }
    }

    /// Returns the first retained rows of the key in these offsets, from either end. Empty only if there are none.
    pub(in crate::partition) async fn rows(
        &self,
        offsets: Range<u64>,
        is_backward: bool,
    ) -> Result<Vec<Row>, FetchError> {
        let offsets = offsets.start.max(self.committed.log_start_offset)..offsets.end;
        let start = offsets.start;
        let rows_max = if is_backward { 4 } else { ROWS_PER_SEARCH };
        let search = Search { hash: self.hash, offsets, is_backward, rows_max };
        let rows = match self.index.search_recent(&search) {
            Some(rows) => rows,
            None => {
                let index = self.index.clone();
                let found = self.replica.cold_reads.blocking(move || index.search(&search)).await?;
                found.inspect_err(|error| self.index.note_read_error(error)).map_err(unusable)?
            }
        };
        // The index may lack the rows of records that were deleted since this state.
        let now = self.replica.machine.now();
        let is_same = now.log_start_offset == self.committed.log_start_offset
            && Arc::ptr_eq(&now.compaction, &self.committed.compaction);
        if is_same { Ok(rows) } else { Err(FetchError::Missing(start)) }
    }

    /// Reads the batch that holds an offset.
    pub(in crate::partition) async fn find(&self, offset: u64) -> Result<Found, FetchError> {
        let frame = self.replica.read_at(self.committed, offset, 0).await?.frames.into_iter().next();
        let start = frame.as_ref().and_then(|frame| frame.stamp).map(|stamp| stamp.base_offset);
        let Some((frame, start)) = frame.zip(start.filter(|start| *start <= offset)) else { return Ok(Found::Removed) };
        if self.committed.is_open(&frame) {
            return Ok(Found::Open(start..frame.next_offset));
        }
        let aborted = self.replica.aborted_among(self.committed, std::slice::from_ref(&frame), offset).await?;
        Ok(if aborted.contain(&frame) { Found::Aborted(start..frame.next_offset) } else { Found::Visible(frame) })
    }
}
