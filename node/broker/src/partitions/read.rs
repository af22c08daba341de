//! The read path of all protocols.
//!
//! [`PartitionReader`] decides which replica may serve a read and which records are visible. The rules for a whole
//! request are in `fetch_scope.rs`. A protocol decides only how its fetches wait for records.

use std::sync::{Arc, Weak};

use bytes::{BufMut, Bytes, BytesMut};
use futures::{
    FutureExt,
    future::{BoxFuture, Shared},
};
use quorate_cluster_config::PartitionId;
use quorate_log_engine::Frame;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{
    APPEND_TIMES_SINCE, ApiError, CompactedRange, ErrorCode, Isolation, ServeFrom, TRANSACTIONS_SINCE,
};
use quorate_raft::{FetchError, Fetched, PartitionReplica, ProposeError};
use quorate_record::{BatchHeader, UNPROTECTED_SIZE, filler, is_transactional, without_log_append_time};
use tokio::time::Instant;

use crate::{
    errors,
    locate::{confirmed_end, find},
};

/// Batches below this size are copied into one buffer, which is cheaper than a separate part of the response.
const JOINED_BELOW: usize = 16 << 10;

/// See [`PartitionReader::delay`].
pub type Delay = Shared<BoxFuture<'static, Result<(), ApiError>>>;

/// A reader of one partition, from a fixed offset.
///
/// A fetch calls [`check`](Self::check), waits and reads as it likes, and must call [`finish`](Self::finish) before it
/// responds.
#[derive(Debug)]
pub struct PartitionReader {
    joined: Weak<JoinedNode>,
    replica: Arc<PartitionReplica>,
    id: PartitionId,
    offset: u64,
    serve_from: ServeFrom,
    /// False if the client rejects batches with a log-append time.
    has_append_times: bool,
    gaps: Gaps,
    isolation: Isolation,
    /// False if the client rejects transactional batches, and the gaps of markers.
    has_transactions: bool,
}

/// The way in which a client reads across the gaps that compaction, markers and aborted transactions leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gaps {
    /// It cannot. It gets the records before the first gap, and then an error.
    Unsupported,
    /// It is told which offsets a response covers: [`Batches::compacted`].
    Reported,
    /// It skips to the next batch, as Kafka clients do. After the last one, it gets a [`filler`].
    Filled,
    /// The same, but it delivers markers as records, unless they are at the start of a response and before its
    /// position.
    FilledBehind,
}

/// Bytes that were read from a log. Only a [`FetchScope`](super::fetch_scope::FetchScope) can put them into a response.
#[derive(Debug)]
pub struct ReadRecords(pub(super) Vec<Bytes>);

/// Record batches in their wire format, with offsets and leader epochs filled in.
#[derive(Debug)]
pub struct Batches<P = ReadRecords> {
    /// The bytes, in order. Large batches are not copied.
    pub parts: P,
    /// True if more visible records follow.
    pub is_cut: bool,
    /// Present if gaps are [reported](Gaps::Reported), and the read may have any.
    pub compacted: Option<CompactedRange>,
}

/// The batches of several partitions that share one response.
#[derive(Debug, Default)]
pub(super) struct SharedBatches(Vec<([u8; UNPROTECTED_SIZE], Bytes)>);

impl SharedBatches {
    /// Returns the bytes of all batches, in the order in which they were read.
    pub(super) fn into_parts(self) -> Vec<Bytes> {
        parts(self.0)
    }
}

impl PartitionReader {
    /// Finds the replica of a partition on this node.
    ///
    /// # Errors
    /// If the partition does not exist, or has no running replica here.
    pub fn open(
        joined: &Arc<JoinedNode>,
        id: PartitionId,
        offset: u64,
        serve_from: ServeFrom,
    ) -> Result<Self, ApiError> {
        let replica = find(joined, id)?;
        let gaps = Gaps::Filled;
        let isolation = Isolation::Committed;
        Ok(Self {
            joined: Arc::downgrade(joined),
            replica,
            id,
            offset,
            serve_from,
            has_append_times: true,
            gaps,
            isolation,
            has_transactions: true,
        })
    }

    /// Selects the records of transactions that are visible. The default is those of committed ones.
    #[must_use]
    pub fn with_isolation(self, isolation: Isolation) -> Self {
        Self { isolation, ..self }
    }

    /// Adapts the batches to the client's handling of gaps. The default is that of Kafka clients.
    #[must_use]
    pub fn with_gaps(self, gaps: Gaps) -> Self {
        Self { gaps, ..self }
    }

    /// Adapts the batches to a native client of this protocol version. Clients that do not support log-append times get
    /// the producer's timestamps. Those that do not support transactions get an error at the first transactional batch.
    #[must_use]
    pub fn for_version(self, version: u16) -> Self {
        Self {
            has_append_times: version >= APPEND_TIMES_SINCE,
            has_transactions: version >= TRANSACTIONS_SINCE,
            ..self
        }
    }

    /// Returns true if the client stops at the last stable offset. One without transactions gets its error instead.
    fn is_stable(&self) -> bool {
        self.isolation == Isolation::Committed && self.has_transactions
    }

    /// The partition that it reads.
    pub(super) fn partition(&self) -> PartitionId {
        self.id
    }

    /// The current term of the replica.
    #[must_use]
    pub fn term(&self) -> u64 {
        self.replica.term()
    }

    /// The first offset that is retained.
    #[must_use]
    pub fn log_start_offset(&self) -> u64 {
        self.replica.log_start_offset()
    }

    /// The offset after the last record that the client may read: the last stable offset, or the high watermark.
    #[must_use]
    pub fn visible_end(&self) -> u64 {
        if self.is_stable() { self.stable_end() } else { self.high_watermark() }
    }

    /// The first offset that is not committed.
    #[must_use]
    pub fn high_watermark(&self) -> u64 {
        self.replica.high_watermark()
    }

    /// The last stable offset.
    #[must_use]
    pub fn stable_end(&self) -> u64 {
        self.replica.stable_end()
    }

    /// Returns the high watermark, confirmed by a majority if the offset is beyond it. A new leader learns the high
    /// watermark with a short delay, and a consumer resets its position if its offset is reported as out of range.
    ///
    /// # Errors
    /// If this replica is not the leader, or no majority responds before the deadline.
    pub async fn confirmed_end(&self, deadline: Instant) -> Result<u64, ApiError> {
        match self.high_watermark() {
            end if self.offset <= end => Ok(end),
            _ => confirmed_end(&self.replica, self.id, deadline).await,
        }
    }

    /// Checks that this replica may serve the read.
    ///
    /// # Errors
    /// If the read needs the leader and this replica does not lead, or if the offset has been deleted.
    pub fn check(&self) -> Result<(), ApiError> {
        match (self.replica.check_leader(), self.serve_from) {
            (Ok(()), _) => {}
            (Err(ProposeError::NotLeader { .. }), ServeFrom::AnyReplica) => {
                self.joined.upgrade().inspect(|joined| joined.record_follower_read());
            }
            (Err(error), _) => {
                // A deletion or a move during the wait stops the replica, which is not a failure of its disk.
                self.joined.upgrade().map(|joined| find(&joined, self.id)).transpose()?;
                return Err(errors::of_proposal(self.id, &error));
            }
        }
        let offset = self.offset;
        let log_start = self.log_start_offset();
        if offset < log_start {
            let message = format!(
                "partition {}: offset {offset} was deleted; the first one retained is {log_start}",
                self.id.index
            );
            return Err(ApiError::new(ErrorCode::OffsetOutOfRange, message));
        }
        Ok(())
    }

    /// Checks again before the response is sent: the leader may have been deposed, or the records trimmed, in the
    /// meantime.
    ///
    /// # Errors
    /// As [`check`](Self::check). Also for an empty response from a leader that cannot reach a majority, because a
    /// newer leader may have more records.
    pub fn finish(&self, is_empty: bool) -> Result<(), ApiError> {
        self.check()?;
        if is_empty && self.serve_from == ServeFrom::Leader && self.replica.raft().leads_without_quorum() {
            return Err(errors::of_proposal(self.id, &ProposeError::NotLeader { leader: None }));
        }
        Ok(())
    }

    /// Returns what a fetch must wait for before it claims memory: the throttling of old records, and their download if
    /// they are only in the archive. It is ready at once if they are cached, and dropping it loses no progress.
    #[must_use]
    pub fn delay(&self, throttled_until: Instant) -> Option<Delay> {
        let id = self.id;
        let offset = self.offset;
        let pause = self.replica.replay_pause(offset);
        let download = self.replica.download(offset);
        let is_needed = pause.is_some() || download.is_some();
        let wait = async move {
            if let Some(pause) = pause {
                drop(tokio::time::timeout_at(throttled_until, pause).await);
            }
            let Some(download) = download else { return Ok(()) };
            download.await.map_err(|error| unreadable(id, offset, &error))
        };
        is_needed.then(|| wait.boxed().shared())
    }

    /// Reads visible batches of at most `bytes_max` bytes. The first batch is returned regardless of its size.
    ///
    /// # Errors
    /// If the log cannot be read, or the client cannot read across a gap at the offset.
    pub async fn read(&self, bytes_max: usize) -> Result<Batches, ApiError> {
        let offset = self.offset;
        let visible_end = self.visible_end();
        let fetched = match self.isolation {
            _ if !self.has_transactions => self.replica.read_sparse(offset, bytes_max).await,
            Isolation::Committed => self.replica.read_committed(offset, bytes_max).await,
            Isolation::Uncommitted => self.replica.read_uncommitted(offset, bytes_max).await,
        };
        let Fetched { mut frames, mut compacted, end_epoch } = match fetched {
            Ok(fetched) => fetched,
            Err(error) => return Err(self.check().err().unwrap_or_else(|| unreadable(self.id, offset, &error))),
        };
        if self.cut_at_transaction(&mut frames) {
            let end = frames.last().ok_or_else(|| self.needs_upgrade())?.next_offset;
            compacted.iter_mut().for_each(|range| range.end = end);
        }
        let last_end = frames.last().map_or(offset, |last| last.next_offset);
        self.replica.count_replay(&frames, compacted.map_or(last_end, |range| range.end));
        let mut reported = None;
        let mut filled = None;
        match (compacted, self.gaps) {
            (None, _) => {}
            (Some(_), Gaps::Unsupported) => self.cut_at_gap(&mut frames)?,
            (Some(range), Gaps::Reported) => {
                reported =
                    Some(CompactedRange { end: range.end, clean_to: range.clean_to, dropped_to: range.dropped_to });
            }
            #[cfg(feature = "planted-bugs")]
            (Some(_), Gaps::Filled) if quorate_planted_bugs::PlantedBug::NoFiller.is_planted() => {}
            (Some(_), Gaps::FilledBehind) if !frames.is_empty() => {}
            (Some(range), Gaps::Filled | Gaps::FilledBehind) => filled = Some(range.end).filter(|end| *end > last_end),
        }
        // A client that asks for more bytes than a filler has need not wait for them.
        let is_cut = match frames.last() {
            Some(last) => filled.unwrap_or(last.next_offset) < visible_end,
            None => filled.is_some() || offset < visible_end,
        };
        let mut parts = parts(self.visible_batches(frames));
        if let Some(end) = filled {
            let after_marker = if self.gaps == Gaps::Filled { end } else { offset };
            parts.push(filler(after_marker.cast_signed() - 1, end.cast_signed() - 1, end_epoch.unwrap_or(-1)));
        }
        Ok(Batches { parts: ReadRecords(parts), is_cut, compacted: reported })
    }

    /// Keeps the batches before the first one of a transaction, if the client cannot read that. Returns true if there
    /// is one.
    fn cut_at_transaction(&self, frames: &mut Vec<Frame>) -> bool {
        let is_unreadable =
            |frame: &Frame| frame.kind.is_transactional() || frame.kind.is_gap() || is_transactional(&frame.payload);
        let first = if self.has_transactions { None } else { frames.iter().position(is_unreadable) };
        first.inspect(|first| frames.truncate(*first)).is_some()
    }

    fn needs_upgrade(&self) -> ApiError {
        let message = format!(
            "partition {} has a transaction or a gap at offset {}, which this client cannot read; upgrade the client",
            self.id.index, self.offset
        );
        ApiError::new(ErrorCode::InvalidRequest, message)
    }

    /// Keeps the batches before the first gap, and fails if there are none.
    fn cut_at_gap(&self, frames: &mut Vec<Frame>) -> Result<(), ApiError> {
        let mut next = self.offset;
        let follows = |frame: &&Frame| {
            let expected = std::mem::replace(&mut next, frame.next_offset);
            let is_whole = BatchHeader::parse(&frame.payload).is_ok_and(|header| !header.has_gaps());
            is_whole && frame.stamp.is_some_and(|stamp| stamp.base_offset <= expected)
        };
        frames.truncate(frames.iter().take_while(follows).count());
        if !frames.is_empty() {
            return Ok(());
        }
        let message = format!(
            "partition {} is compacted and has a gap at or after offset {}, which this client cannot read across; \
             upgrade the client",
            self.id.index, self.offset
        );
        Err(ApiError::new(ErrorCode::InvalidRequest, message))
    }

    /// Reads visible batches from memory only, and adds them to `to` if they fit into `space` bytes. Returns their
    /// size, or `None` if nothing was added. Includes the check of [`finish`](Self::finish).
    pub(super) fn read_cached(&self, bytes_max: usize, space: usize, to: &mut SharedBatches) -> Option<usize> {
        let mut frames = self.replica.read_recent(self.offset, bytes_max.min(space));
        self.cut_at_transaction(&mut frames);
        let batches = self.visible_batches(frames);
        self.finish(false).ok()?;
        let size = batches.iter().map(|(head, rest)| head.len() + rest.len()).sum();
        (1..=space).contains(&size).then(|| {
            to.0.extend(batches);
            size
        })
    }

    /// Waits until the record at `offset` is visible, or until the leader is deposed.
    pub async fn wait_for(&self, offset: u64) {
        self.unless_deposed(self.replica.wait_for_visible(offset, self.is_stable())).await;
    }

    /// Waits until the visible end differs from `end`, or until the leader is deposed. The future does not keep the
    /// replica open.
    pub fn changed(&self, end: u64) -> impl Future<Output = ()> + Send + use<> {
        self.unless_deposed(self.replica.moved_from(end, self.is_stable()))
    }

    fn unless_deposed<W: Future<Output = ()>>(&self, wait: W) -> impl Future<Output = ()> + use<W> {
        let deposed = (self.serve_from == ServeFrom::Leader).then(|| self.replica.deposed());
        async move {
            let Some(deposed) = deposed else { return wait.await };
            tokio::select! {
                () = wait => {}
                () = deposed => {}
            }
        }
    }

    /// Selects the frames that clients see, as the rewritten start and the stored rest of each batch.
    fn visible_batches(&self, mut frames: Vec<Frame>) -> Vec<([u8; UNPROTECTED_SIZE], Bytes)> {
        if !self.has_append_times {
            frames.iter_mut().for_each(|frame| frame.payload = without_log_append_time(&frame.payload));
        }
        frames.iter().filter_map(Frame::stamped_batch).collect()
    }
}

fn unreadable(id: PartitionId, offset: u64, error: &FetchError) -> ApiError {
    match error {
        FetchError::Missing(_) => errors::catching_up(id),
        _ => ApiError::new(ErrorCode::Storage, format!("the log cannot be read at offset {offset}: {error}")),
    }
}

/// Returns the total size of the parts in bytes.
pub fn size(parts: &[Bytes]) -> usize {
    parts.iter().map(Bytes::len).sum()
}

/// Joins the head and the remainder of each batch. Small batches are copied into one buffer of exactly their size.
fn parts<const N: usize>(batches: Vec<([u8; N], Bytes)>) -> Vec<Bytes> {
    let copied = |rest: &Bytes| N + if rest.len() < JOINED_BELOW { rest.len() } else { 0 };
    let mut joined = BytesMut::with_capacity(batches.iter().map(|(_, rest)| copied(rest)).sum());
    let mut parts = Vec::new();
    for (head, rest) in batches {
        joined.put_slice(&head);
        if rest.len() < JOINED_BELOW {
            joined.put_slice(&rest);
        } else {
            parts.extend([joined.split().freeze(), rest]);
        }
    }
    if !joined.is_empty() {
        parts.push(joined.freeze());
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_batches_are_joined_and_large_ones_are_not_copied() {
        let large = Bytes::from(vec![7; JOINED_BELOW]);
        let small = Bytes::from_static(b"small");
        let batches = vec![(*b"a", small.clone()), (*b"b", small.clone()), (*b"c", large.clone()), (*b"d", small)];
        let parts = parts(batches);
        let lengths: Vec<_> = parts.iter().map(Bytes::len).collect();
        assert_eq!(lengths, [13, JOINED_BELOW, 6]);
        assert_eq!(
            (parts[1].as_ptr(), parts[0].as_ref(), parts[2].as_ref()),
            (large.as_ptr(), &b"asmallbsmallc"[..], &b"dsmall"[..])
        );
        assert!(super::parts::<1>(Vec::new()).is_empty());
    }
}
