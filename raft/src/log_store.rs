//! openraft's log storage, implemented on the segment log. Only `save_vote` waits for the disk, as Raft requires.
//!
//! At the start of each segment, a checkpoint saves the replica's state. Recovery reads the log from a checkpoint
//! onward.

mod range;
mod read;
mod rolling;

use std::{
    fmt, io,
    ops::{RangeBounds, RangeInclusive},
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use futures::{Stream, TryStreamExt, stream};
use openraft::{
    EntryPayload, LogState, OptionalSend, RaftLogReader,
    storage::{IOFlushed, RaftLogStorage},
    vote::RaftLeaderId,
};
use parking_lot::Mutex;
use quorate_cluster_config::ReplicaId;
use quorate_log_engine::{Frame, Log, LogFailure, LogStart, SegmentInfo};
use tokio::sync::{oneshot, watch};

use crate::{
    bandwidth_limit::BandwidthLimit,
    checkpoint::{Checkpoint, GroupState},
    codec,
    memberships::Memberships,
    open::OpenedLog,
    partition::PartitionMachine,
    runtime::modify_quietly,
    snapshots::{Snapshot, Snapshots},
    types::{Claim, Entry, LogId, StoredMembership, TypeConfig, Vote, log_id},
};
use range::bounds;
use rolling::TimeWindows;

/// Bytes of entries read for one AppendEntries request or one step of applying.
const READ_BYTES_MAX: usize = 1 << 20;
/// Maximum retries of a read whose file was removed by a trim, a truncation or a repair.
pub(crate) const OUTDATED_READS_MAX: usize = 8;

/// The log of one replica, shared by Raft, the state machine and readers.
#[derive(Clone, Debug)]
pub(crate) struct LogStore {
    shared: Arc<Shared>,
    /// The log index after the last entry that this clone read to send to a follower.
    read_end: Option<u64>,
}

/// Lock order: `order`, the partition's tracker, one of the other locks here, the log's own.
#[derive(Debug)]
struct Shared {
    log: Log,
    /// Held while tracker and log change together. Raft makes one change at a time, but others may seal a segment
    /// meanwhile.
    order: Mutex<()>,
    /// Decides outcomes at append. Only partitions have one.
    partition: Option<Arc<PartitionMachine>>,
    /// The first log index that was read at the open.
    scanned_from: u64,
    committed: Mutex<Option<LogId>>,
    memberships: Mutex<Memberships>,
    /// The number of truncations of the log. A checkpoint from before a truncation may not fit the entries after it.
    truncations: Mutex<u64>,
    snapshots: Snapshots,
    catch_up: BandwidthLimit,
    windows: Mutex<TimeWindows>,
    /// Only the metadata log has one.
    durable_end: OnceLock<watch::Sender<DurableEnd>>,
    vote_write_time: Mutex<Duration>,
}

/// Resolves when entries are on stable storage.
pub(crate) type Forced = oneshot::Receiver<Result<(), LogFailure>>;

/// One past the greatest log index on stable storage, or the failure that stopped writes to the log.
pub(crate) type DurableEnd = Result<u64, LogFailure>;

impl Shared {
    /// Publishes how far the log is durable. It is read under the watch's lock: otherwise a sync that races with a
    /// truncation could publish the older value last.
    fn send_durable_end(&self) {
        match &self.partition {
            Some(partition) => partition.note_change(),
            None => modify_quietly(self.durable_end(), |end| *end = durable_end(&self.log)),
        }
    }

    fn durable_end(&self) -> &watch::Sender<DurableEnd> {
        self.durable_end.get_or_init(|| watch::Sender::new(durable_end(&self.log)))
    }

    /// Hands a checkpoint to the log, unless the log was truncated since: another segment may now begin at the same
    /// index, after different entries.
    fn keep(&self, base_index: u64, checkpoint: &Checkpoint, truncations: u64) {
        let state = checkpoint.encode();
        let now = self.truncations.lock();
        if *now == truncations {
            self.log.checkpoint(base_index, state);
        }
    }
}

fn durable_end(log: &Log) -> DurableEnd {
    match log.failure() {
        Some(failure) => Err(failure),
        None => Ok(log.durable_through().map_or(0, |through| through + 1)),
    }
}

impl LogStore {
    /// `catch_up` bounds how many old entries are read at once for replicas that lag.
    pub(crate) fn new(opened: OpenedLog, partition: Option<Arc<PartitionMachine>>, catch_up: BandwidthLimit) -> Self {
        let OpenedLog { log, committed, scanned_from, mut memberships, snapshots } = opened;
        memberships.settle(committed);
        let shared = Arc::new(Shared {
            durable_end: OnceLock::new(),
            windows: Mutex::new(TimeWindows::after(log.newest_time_ms())),
            log,
            order: Mutex::new(()),
            partition,
            scanned_from,
            committed: Mutex::new(committed),
            memberships: Mutex::new(memberships),
            truncations: Mutex::new(0),
            vote_write_time: Mutex::default(),
            snapshots,
            catch_up,
        });
        Self { shared, read_end: None }
    }

    pub(crate) fn log(&self) -> &Log {
        &self.shared.log
    }

    pub(crate) fn vote_write_time(&self) -> Duration {
        *self.shared.vote_write_time.lock()
    }

    pub(crate) fn scanned_from(&self) -> u64 {
        self.shared.scanned_from
    }

    /// The greatest log id known to be committed.
    pub(crate) fn committed(&self) -> Option<LogId> {
        *self.shared.committed.lock()
    }

    /// Follows the durable end of the metadata log. The log of a partition does not publish its own.
    pub(crate) fn durable_end(&self) -> watch::Receiver<DurableEnd> {
        self.shared.durable_end().subscribe()
    }

    /// The greatest log id that is both committed and on this replica's stable storage. Only this one may be saved
    /// elsewhere as committed.
    pub(crate) fn durable_committed(&self) -> Option<LogId> {
        let index = self.committed()?.index.min(self.shared.log.durable_through()?);
        Some(log_id(self.shared.log.term_of(index)?, index))
    }

    /// Describes the unreadable parts of the log, if any.
    pub(crate) fn damage(&self) -> Option<String> {
        let mut holes = self.shared.log.holes();
        holes.retain(|hole| !hole.indexes.is_empty());
        match &holes[..] {
            [] => None,
            [hole] => Some(hole.to_string()),
            [first, others @ ..] => Some(format!("{first}; and {} more", others.len())),
        }
    }

    pub(crate) fn snapshots(&self) -> &Snapshots {
        &self.shared.snapshots
    }

    /// Returns true if the log has exactly this entry, or it is the last one that was trimmed away.
    pub(crate) fn holds(&self, id: LogId) -> bool {
        self.shared.log.term_of(id.index) == Some(id.leader_id.term)
    }

    /// Returns true if the entry at this log index is old: no longer in memory.
    pub(crate) fn is_old(&self, index: u64) -> bool {
        self.shared.log.is_cold(index)
    }

    /// Drops the whole log and restarts it after `last`, with the state of a snapshot. The receiver resolves when that
    /// is on stable storage; a crash before that brings the old log back.
    pub(crate) fn restart_behind(
        &self,
        last: LogId,
        state: &GroupState,
        snapshot: &Snapshot,
    ) -> io::Result<oneshot::Receiver<io::Result<()>>> {
        if self.shared.log.next_index() > last.index + 1 {
            // Raft has truncated the entries that conflict with the snapshot.
            return Err(io::Error::other(format!("the log conflicts with the snapshot that ends at {last}")));
        }
        let (done, durable) = oneshot::channel();
        let offset = match state {
            GroupState::Partition(state) => state.end_offset(),
            GroupState::Metadata(_) | GroupState::Elsewhere => 0,
        };
        let start = LogStart { index: last.index + 1, term: last.leader_id.term, offset };
        let shared = self.shared.clone();
        let done = move |result: Result<(), LogFailure>| {
            shared.send_durable_end();
            drop(done.send(result.map_err(io::Error::from)));
        };
        let _order = self.shared.order.lock();
        let restart_log = || {
            *self.shared.truncations.lock() += 1;
            *self.shared.memberships.lock() = Memberships::from(snapshot.meta.last_membership.clone());
            let mut committed = self.shared.committed.lock();
            *committed = (*committed).max(Some(last));
            self.shared.log.restart_at(start, snapshot.snapshot.clone(), Box::new(done));
        };
        match (&self.shared.partition, state) {
            (Some(partition), GroupState::Partition(state)) => partition.restart(last.index, state, restart_log),
            _ => restart_log(),
        }
        Ok(durable)
    }

    /// The last membership in the log, committed or not.
    pub(crate) fn last_membership(&self) -> StoredMembership {
        self.shared.memberships.lock().before(u64::MAX)
    }

    pub(crate) fn last_log_id(&self) -> Option<LogId> {
        let last = self.shared.log.next_index().checked_sub(1)?;
        Some(log_id(self.shared.log.term_of(last)?, last))
    }

    /// Turns entries into frames, deciding the outcome of each batch on the way.
    ///
    /// Collects the entries' claims in `claims`, to be held until the entries are on stable storage.
    fn frames(&self, entries: impl IntoIterator<Item = Entry>, claims: &mut Vec<Claim>) -> io::Result<Vec<Frame>> {
        let mut tracker = self.shared.partition.as_ref().map(|partition| partition.tracker());
        let decide = |entry: Entry| {
            if let EntryPayload::Membership(membership) = &entry.payload {
                let mut memberships = self.shared.memberships.lock();
                memberships.settle(*self.shared.committed.lock());
                memberships.push(StoredMembership::new(Some(entry.log_id), membership.clone()));
            }
            let mut frame = codec::frame_of(&entry);
            if let EntryPayload::Normal(proposal) = entry.payload {
                claims.extend(proposal.claim);
            }
            if let Some(tracker) = &mut tracker {
                tracker.append(&mut frame).map_err(io::Error::other)?;
            }
            Ok(frame)
        };
        entries.into_iter().map(decide).collect()
    }

    /// Appends entries and a vote while Raft is not running. The receiver resolves when they are on stable storage.
    pub(crate) fn force(&self, entries: Vec<Entry>, vote: quorate_log_engine::Vote) -> io::Result<Forced> {
        let (done, forced) = oneshot::channel();
        let _order = self.shared.order.lock();
        let frames = self.frames(entries, &mut Vec::new())?;
        self.shared.log.save_vote(vote, Box::new(|_| ()));
        let done = Box::new(move |result| drop(done.send(result)));
        self.shared.log.append(frames, done).into_iter().for_each(|base_index| self.checkpoint(base_index));
        Ok(forced)
    }

    /// Keeps the replica's state before the first entry of a new segment.
    ///
    /// Called with `order` held, so that nothing else changes the log. Entries already in the segment are undone in a
    /// copy of the state. Encoding up to ten thousand producers takes long, so another thread does it.
    fn checkpoint(&self, base_index: u64) {
        let membership = self.shared.memberships.lock().before(base_index);
        let state = match &self.shared.partition {
            Some(partition) => GroupState::Partition(partition.tracker().state_before(base_index)),
            None => GroupState::Elsewhere,
        };
        let checkpoint = Checkpoint { membership, state };
        let shared = self.shared.clone();
        let truncations = *self.shared.truncations.lock();
        tokio::task::spawn_blocking(move || shared.keep(base_index, &checkpoint, truncations));
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + fmt::Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<Entry>, io::Error> {
        let (start, end) = bounds(&range);
        let end = end.min(self.shared.log.next_index());
        let mut entries: Vec<Entry> = Vec::new();
        // openraft requires the whole range, so read on in steps of `READ_BYTES_MAX`.
        while start + (entries.len() as u64) < end {
            let more = self.read(start + entries.len() as u64, end, READ_BYTES_MAX).await?;
            if more.is_empty() {
                return Err(io::Error::other(format!("the log has no entry at {}", start + entries.len() as u64)));
            }
            entries.extend(more);
        }
        Ok(entries)
    }

    /// Entries to apply, read in steps: after a restart the range may be as long as the log.
    async fn entries_stream<R: RangeBounds<u64> + Clone + fmt::Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> impl Stream<Item = Result<Entry, io::Error>> + OptionalSend {
        let (start, end) = bounds(&range);
        let steps = stream::try_unfold((self.clone(), start), move |(log, start)| async move {
            if start >= end {
                return Ok(None);
            }
            let entries = log.read(start, end, READ_BYTES_MAX).await?;
            let next = start + entries.len() as u64;
            // Nothing more to read means that the log ends here.
            Ok::<_, io::Error>((next > start).then(|| (stream::iter(entries.into_iter().map(Ok)), (log, next))))
        });
        Box::pin(steps.try_flatten())
    }

    /// Entries to send to a follower. Old ones are read in the steps of [`BandwidthLimit`].
    ///
    /// A new leader finds where a follower's log diverges by binary search over the whole log, and openraft attaches
    /// entries to every probe. So the first read at an old log index returns one entry only: nothing is committed
    /// before the search ends, and the follower usually has these entries already.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, io::Error> {
        let is_old = self.is_old(start);
        let begins_anew = is_old && self.read_end != Some(start);
        let end = if begins_anew { start + 1 } else { end };
        let bytes_max = if is_old {
            self.shared.catch_up.step(self.shared.log.background().step(READ_BYTES_MAX))
        } else {
            READ_BYTES_MAX
        };
        let entries = self.read(start, end, bytes_max).await?;
        self.read_end = Some(start + entries.len() as u64);
        Ok(entries)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        let vote = self.shared.log.vote();
        Ok(vote.map(|vote| Vote {
            leader_id: RaftLeaderId::new(vote.term, ReplicaId(vote.voted_for)),
            committed: vote.committed,
        }))
    }

    /// The last log id of each term. openraft documents the first of each term, but its own implementation returns the
    /// last, and its callers rely on that. Given the first ones, a leader would attribute entries to a later term than
    /// their own, and its followers would reject them forever.
    async fn get_key_log_ids(&mut self, range: RangeInclusive<LogId>) -> Result<Vec<LogId>, io::Error> {
        let starts = self.shared.log.term_starts(range.start().index..=range.end().index);
        let pairs = starts.iter().zip(starts.iter().skip(1));
        let changes = pairs.filter(|((term, _), (next_term, _))| term != next_term);
        let ends = changes.map(|((term, _), (_, next_start))| (*term, next_start - 1));
        Ok(ends.chain(starts.last().copied()).map(|(term, index)| log_id(term, index)).collect())
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let start = self.shared.log.start();
        let last_purged_log_id = start.index.checked_sub(1).map(|last| log_id(start.term, last));
        Ok(LogState { last_purged_log_id, last_log_id: self.last_log_id() })
    }

    async fn get_log_reader(&mut self) -> Self {
        Self { shared: self.shared.clone(), read_end: None }
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let (done, saved) = oneshot::channel();
        let vote = quorate_log_engine::Vote {
            term: vote.leader_id.term,
            voted_for: vote.leader_id.voted_for.0,
            committed: vote.committed,
        };
        let began = Instant::now();
        self.shared.log.save_vote(vote, Box::new(move |result| drop(done.send(result))));
        saved.await.map_err(io::Error::other)??;
        *self.shared.vote_write_time.lock() = began.elapsed();
        Ok(())
    }

    /// In memory only: see [`LogStore::durable_committed`].
    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        *self.shared.committed.lock() = committed;
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.committed())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let _order = self.shared.order.lock();
        let mut claims = Vec::new();
        let frames = self.frames(entries, &mut claims)?;
        let shared = self.shared.clone();
        #[cfg(feature = "planted-bugs")]
        let callback = unless_told_early(callback);
        let began = frames.iter().any(|frame| frame.kind.is_batch()).then(Instant::now);
        let done = move |result: Result<(), _>| {
            drop(claims);
            // A node that only follows acknowledges nothing to clients, but its background work delays them, too.
            if let Some((began, now)) = began.map(|began| (began, Instant::now())) {
                shared.log.background().note_append(0, now - began, now);
            }
            shared.send_durable_end();
            #[cfg(feature = "planted-bugs")]
            let Some(callback) = callback else { return };
            callback.io_completed(result.map_err(io::Error::from));
        };
        self.append_by_age(frames, Box::new(done));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        let _order = self.shared.order.lock();
        let last = last.map(|id| id.index);
        let from = last.map_or(0, |last| last + 1);
        if let Some(committed) = self.committed().filter(|committed| committed.index >= from) {
            let reason = format!("refused to truncate from {from} on: the entry at {committed} was committed");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
        }
        if let Some(partition) = &self.shared.partition {
            partition.tracker().truncate_from(from);
        }
        self.shared.memberships.lock().truncate_from(from);
        *self.shared.truncations.lock() += 1;
        let begun = self.shared.log.truncate_after(last)?;
        self.shared.send_durable_end();
        begun.into_iter().for_each(|base_index| self.checkpoint(base_index));
        Ok(())
    }

    /// Deletes the entries up to `last`, which the current snapshot replaces. The start of the log moves immediately;
    /// files are deleted in the background, once the new start is durable.
    ///
    /// Only whole segments are deleted, since a recovery begins at a checkpoint. If `last` is inside a segment, as
    /// after a leader's snapshot that ends within this log, that segment stays.
    async fn purge(&mut self, last: LogId) -> Result<(), io::Error> {
        let log = &self.shared.log;
        if log.next_index() <= last.index {
            let reason =
                format!("cannot purge up to {last}, which is beyond the end of the log: no such snapshot is installed");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
        }
        let segments = log.segments();
        let begins = |segment: &&SegmentInfo| segment.checkpointed && segment.base_index <= last.index + 1;
        let Some(segment) = segments.iter().rfind(begins).filter(|segment| segment.base_index > log.start().index)
        else {
            return Ok(());
        };
        let term = log.term_of(segment.base_index - 1).unwrap_or(0);
        let start = LogStart { index: segment.base_index, term, offset: segment.base_offset };
        // No callback is needed: a failed log reports the failure itself, and accepts no further writes.
        log.trim_prefix(start, Box::new(|_| ()));
        Ok(())
    }
}

#[cfg(feature = "planted-bugs")]
fn unless_told_early(callback: IOFlushed<TypeConfig>) -> Option<IOFlushed<TypeConfig>> {
    if !quorate_planted_bugs::PlantedBug::AckBeforeSync.is_planted() {
        return Some(callback);
    }
    callback.io_completed(Ok(()));
    None
}

#[cfg(test)]
mod tests;
