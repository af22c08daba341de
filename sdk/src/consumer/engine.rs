//! The core of every consumer: prefetches partitions and buffers decoded records until they are polled.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    task::{Context, Poll, ready},
    time::Instant,
};

use quorate_cluster_config::{
    PartitionId, PartitionIndex, TopicId, TopicName, limits::REQUESTS_IN_FLIGHT_PER_CONNECTION_MAX,
};
use quorate_protocol::ServeFrom;
use tokio::{
    sync::{Semaphore, mpsc},
    task::AbortHandle,
    time::timeout_at,
};

use super::{
    builder::FetchSettings,
    chunk::{Chunk, Stop},
    compacted::{CompactedReads, missed_delete},
    fetch_task::{FetchTask, Fetched, divided_wait},
    handle::ConsumedRecord,
    partition_watcher::PartitionWatcher,
    unreadable::Unreadable,
};
use crate::{client::Client, error::Error, routing::ReplicaChoice};

/// The maximum number of in-flight fetches per consumer. Other requests share the same connections.
const FETCHES_IN_FLIGHT_MAX: usize = REQUESTS_IN_FLIGHT_PER_CONNECTION_MAX / 2;
/// Chunks that wait to be polled, over all partitions; each partition has two at most.
const CHUNKS_READY_MAX: usize = 128;

/// Reads partitions of any topics, each in order. After an error a partition stops; the next call tries it again.
#[derive(Debug)]
pub(crate) struct Engine {
    client: Client,
    settings: FetchSettings,
    partitions: BTreeMap<PartitionId, Assigned>,
    /// The number of the task started last. Chunks from an earlier task of the same partition are out of date.
    generation: u64,
    /// Selects the followers that this consumer asks first.
    replica_seed: usize,
    in_flight: Arc<Semaphore>,
    sender: mpsc::Sender<Fetched>,
    fetched: mpsc::Receiver<Fetched>,
    /// Decoded records that are not handed out yet, all of one partition.
    ready: std::vec::IntoIter<ConsumedRecord>,
    /// Finds new partitions, if the whole topic is read.
    watcher: Option<PartitionWatcher>,
    /// Partitions in which an unsafe recovery lost records that were already returned to the caller.
    lost: BTreeSet<PartitionId>,
    /// The records that made the last call fail.
    unreadable: Option<Unreadable>,
}

/// The range of a partition to read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Start {
    /// The first offset wanted.
    pub(crate) offset: u64,
    /// The offset was the partition's first. If its record is deleted meanwhile, the new first record is meant.
    pub(crate) at_first: bool,
    /// The records before the offset were read. So if the partition ends earlier, it has lost records.
    pub(crate) was_read: bool,
    /// The offset to stop before.
    pub(crate) end: Option<u64>,
}

/// A partition that is read.
#[derive(Debug)]
struct Assigned {
    topic: Arc<TopicName>,
    /// The next offset to decode.
    position: u64,
    at_first: bool,
    was_read: bool,
    /// The leader epoch of the batch before the position, if that is known.
    read_epoch: Option<i32>,
    compacted: CompactedReads,
    end: Option<u64>,
    paused: bool,
    generation: u64,
    task: Option<AbortOnDrop>,
}

impl Assigned {
    fn is_done(&self) -> bool {
        self.end.is_some_and(|end| self.position >= end)
    }

    /// Moves to this position. At the end it stops the task, which would fetch records after the end.
    fn advance(&mut self, position: u64) {
        self.position = position;
        if self.is_done() {
            self.task = None;
        }
    }
}

#[derive(Debug)]
pub(crate) struct AbortOnDrop(pub(crate) AbortHandle);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Engine {
    pub(crate) fn new(client: Client, settings: FetchSettings) -> Self {
        let (sender, fetched) = mpsc::channel(CHUNKS_READY_MAX);
        let in_flight = Arc::new(Semaphore::new(FETCHES_IN_FLIGHT_MAX));
        let partitions = BTreeMap::new();
        let ready = Vec::new().into_iter();
        Self {
            client,
            settings,
            partitions,
            generation: 0,
            replica_seed: ReplicaChoice::next_seed(),
            in_flight,
            sender,
            fetched,
            ready,
            watcher: None,
            lost: BTreeSet::new(),
            unreadable: None,
        }
    }

    pub(crate) fn settings(&self) -> FetchSettings {
        self.settings
    }

    /// Also reads partitions that the topic gets beyond the `known` ones, each from its beginning.
    pub(super) fn grow_with(&mut self, topic: TopicId, name: Arc<TopicName>, known: PartitionIndex) {
        self.watcher = Some(PartitionWatcher::watch(self.client.clone(), topic, name, known));
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    pub(crate) fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.partitions.keys().copied()
    }

    pub(crate) fn reads(&self, partition: PartitionId) -> bool {
        self.partitions.contains_key(&partition)
    }

    pub(crate) fn add(&mut self, partition: PartitionId, topic: Arc<TopicName>, start: Start) {
        let Start { offset, at_first, was_read, end } = start;
        let added = Assigned {
            topic,
            position: offset,
            at_first,
            was_read,
            read_epoch: None,
            compacted: CompactedReads::starting_at(offset, at_first),
            end,
            paused: false,
            generation: 0,
            task: None,
        };
        self.discard_ready(partition);
        self.partitions.insert(partition, added);
    }

    /// Stops reading a partition and drops its decoded records.
    pub(crate) fn remove(&mut self, partition: PartitionId) {
        self.discard_ready(partition);
        self.partitions.remove(&partition);
    }

    /// Continues at another offset. `false` if the partition is not read.
    pub(crate) fn seek(&mut self, partition: PartitionId, offset: u64, at_first: bool) -> bool {
        self.discard_ready(partition);
        let Some(assigned) = self.partitions.get_mut(&partition) else { return false };
        assigned.position = offset;
        assigned.at_first = at_first;
        assigned.task = None;
        assigned.was_read = false;
        assigned.read_epoch = None;
        assigned.compacted = CompactedReads::starting_at(offset, at_first);
        true
    }

    /// Pauses or resumes a partition. `false` if it is not read at all.
    pub(crate) fn set_paused(&mut self, partition: PartitionId, paused: bool) -> bool {
        self.discard_ready(partition);
        let Some(assigned) = self.partitions.get_mut(&partition) else { return false };
        assigned.paused = paused;
        if paused {
            assigned.task = None;
        }
        true
    }

    /// Returns the partitions in which an unsafe recovery lost already returned records, since the last call.
    pub(crate) fn take_lost(&mut self) -> BTreeSet<PartitionId> {
        std::mem::take(&mut self.lost)
    }

    /// Returns the records that made the last call fail, while their partition is still positioned at them.
    pub(crate) fn unreadable(&self) -> Option<&Unreadable> {
        self.unreadable.as_ref().filter(|found| self.position(found.partition) == Some(found.offsets.start))
    }

    /// Forgets the failure of the last call.
    pub(crate) fn forget_unreadable(&mut self) {
        self.unreadable = None;
    }

    /// Continues after the records that made the last call fail.
    pub(crate) fn skip_unreadable(&mut self) -> Option<Unreadable> {
        let found = self.unreadable()?.clone();
        self.partitions.get_mut(&found.partition)?.advance(found.offsets.end);
        self.unreadable.take()
    }

    /// The next offset that is handed out.
    pub(crate) fn position(&self, partition: PartitionId) -> Option<u64> {
        let assigned = self.partitions.get(&partition)?;
        let first = self.ready.as_slice().first().filter(|record| record.id == partition);
        Some(first.map_or(assigned.position, |record| record.offset))
    }

    /// Returns the offset to commit after the record that was taken last. It includes a gap at the end of its chunk.
    pub(crate) fn offset_after(&self, record: &ConsumedRecord) -> u64 {
        let position = if self.ready.as_slice().is_empty() { self.position(record.id) } else { None };
        position.unwrap_or(record.offset + 1)
    }

    /// See [`CompactedReads::consistent_from`].
    pub(crate) fn consistent_from(&self, partition: PartitionId) -> u64 {
        self.partitions.get(&partition).map_or(0, |assigned| assigned.compacted.consistent_from())
    }

    /// Returns true if all partitions are read up to their ends.
    pub(crate) fn is_done(&self) -> bool {
        self.ready.as_slice().is_empty() && self.partitions.values().all(Assigned::is_done)
    }

    /// Drops the decoded records of a partition; they will be fetched again.
    fn discard_ready(&mut self, partition: PartitionId) {
        let Some(first) = self.ready.as_slice().first().filter(|record| record.id == partition) else { return };
        let offset = first.offset;
        self.ready = Vec::new().into_iter();
        if let Some(assigned) = self.partitions.get_mut(&partition) {
            assigned.position = offset;
            assigned.read_epoch = None;
            assigned.task = None;
        }
    }

    /// All decoded records, or else the next ones. Empty at the deadline or once all is read.
    pub(crate) async fn next_records(&mut self, deadline: Instant) -> Result<Vec<ConsumedRecord>, Error> {
        while self.make_some_ready(deadline).await?.is_some() {}
        Ok(self.take_all_ready())
    }

    /// Returns once a record is ready, or at the deadline, or once all is read. Also returns if a partition has passed
    /// a gap and no record has come; the result is then that partition with its new position.
    pub(crate) async fn make_some_ready(&mut self, deadline: Instant) -> Result<Option<(PartitionId, u64)>, Error> {
        if !self.ready.as_slice().is_empty() {
            return Ok(None);
        }
        let Some((partition, chunk)) = self.next_chunk(deadline).await? else { return Ok(None) };
        self.make_ready(partition, chunk)?;
        Ok(self.position(partition).filter(|_| self.ready.as_slice().is_empty()).map(|position| (partition, position)))
    }

    pub(crate) fn take_all_ready(&mut self) -> Vec<ConsumedRecord> {
        std::mem::take(&mut self.ready).collect()
    }

    pub(crate) fn take_some_ready(&mut self, count: usize) -> Vec<ConsumedRecord> {
        if self.ready.len() <= count { self.take_all_ready() } else { self.ready.by_ref().take(count).collect() }
    }

    pub(crate) fn take_ready(&mut self) -> Option<ConsumedRecord> {
        self.ready.next()
    }

    /// The next record; `None` once all is read.
    pub(crate) fn poll_record(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<ConsumedRecord, Error>>> {
        loop {
            if let Some(record) = self.ready.next() {
                return Poll::Ready(Some(Ok(record)));
            }
            if self.is_done() {
                return Poll::Ready(None);
            }
            let made_ready = match ready!(self.poll_chunk(context)) {
                Some(Ok((partition, chunk))) => self.make_ready(partition, chunk),
                Some(Err(error)) => Err(error),
                None => return Poll::Ready(None),
            };
            if let Err(error) = made_ready {
                return Poll::Ready(Some(Err(error)));
            }
        }
    }

    fn make_ready(&mut self, partition: PartitionId, chunk: Chunk) -> Result<(), Error> {
        let Some(assigned) = self.partitions.get_mut(&partition) else { return Ok(()) };
        let mut decoded = chunk.decode(partition, &assigned.topic);
        assigned.advance(decoded.next_offset);
        if let Some(end) = assigned.end {
            decoded.records.truncate(decoded.records.partition_point(|record| record.offset < end));
        }
        if decoded.stop.is_some() {
            // The rest of the chunk is fetched again.
            assigned.task = None;
            assigned.read_epoch = None;
        }
        // Return the records before a failure first; the next call reports it.
        match decoded.stop.filter(|_| decoded.records.is_empty() && !assigned.is_done()) {
            Some(Stop::Corrupt(error)) => return Err(error),
            Some(Stop::Unreadable(found)) => {
                let remedy = format!("call skip_unreadable, or seek to offset {}", found.offsets.end);
                return Err(self.unreadable.insert(found).error(&remedy));
            }
            Some(Stop::Full) | None => {}
        }
        self.ready = decoded.records.into_iter();
        Ok(())
    }

    /// The next chunk that is not out of date, or `None` at the deadline or once all is read.
    pub(super) async fn next_chunk(&mut self, deadline: Instant) -> Result<Option<(PartitionId, Chunk)>, Error> {
        match timeout_at(deadline.into(), std::future::poll_fn(|context| self.poll_chunk(context))).await {
            Ok(chunk) => chunk.transpose(),
            Err(_) => Ok(None),
        }
    }

    /// A further chunk, if one is there.
    pub(super) fn try_next_chunk(&mut self) -> Option<Result<(PartitionId, Chunk), Error>> {
        while let Ok(fetched) = self.fetched.try_recv() {
            if let Some(accepted) = self.accept(fetched) {
                return Some(accepted);
            }
        }
        None
    }

    /// The next chunk that is not out of date, or `None` once all is read.
    fn poll_chunk(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<(PartitionId, Chunk), Error>>> {
        self.forget_unreadable();
        while let Some((new, topic)) = self.watcher.as_mut().and_then(|watcher| watcher.poll_new(context)) {
            for partition in new {
                self.add(
                    partition,
                    Arc::clone(&topic),
                    Start { offset: 0, at_first: true, was_read: false, end: None },
                );
            }
        }
        self.start_tasks();
        // An empty chunk may have been the last one, too. Without any partition, wait for the first.
        while self.partitions.is_empty() || !self.is_done() {
            // `self` holds a sender, too.
            let Some(fetched) = ready!(self.fetched.poll_recv(context)) else { return Poll::Pending };
            if let Some(accepted) = self.accept(fetched) {
                return Poll::Ready(Some(accepted));
            }
        }
        Poll::Ready(None)
    }

    /// Continues after a chunk that was handed out undecoded; `None` if it was damaged.
    pub(crate) fn hand_out(&mut self, partition: PartitionId, next_offset: Option<u64>) {
        if let Some(assigned) = self.partitions.get_mut(&partition) {
            match next_offset {
                Some(next_offset) => assigned.advance(next_offset),
                None => {
                    assigned.task = None;
                    assigned.read_epoch = None;
                }
            }
        }
    }

    /// Accepts the result of a fetch task; returns `None` if it is stale. After an error, the partition is stopped.
    fn accept(&mut self, fetched: Fetched) -> Option<Result<(PartitionId, Chunk), Error>> {
        let assigned = self.partitions.get_mut(&fetched.partition)?;
        if fetched.generation != assigned.generation || assigned.task.is_none() {
            return None;
        }
        match &fetched.outcome {
            Err(_) => assigned.task = None,
            Ok(chunk) if chunk.is_empty() => {
                if chunk.next_offset() < assigned.position {
                    self.lost.insert(fetched.partition);
                }
                assigned.was_read = false;
                assigned.read_epoch = None;
                assigned.advance(chunk.next_offset());
                return None;
            }
            Ok(chunk) => {
                if self.settings.fail_on_missed_delete && assigned.compacted.may_miss_delete(assigned.position, chunk) {
                    assigned.task = None;
                    return Some(Err(missed_delete(&assigned.topic, fetched.partition.index, assigned.position)));
                }
                assigned.compacted.note(chunk, fetched.high_watermark);
                assigned.at_first = false;
                assigned.was_read = true;
                assigned.read_epoch = chunk.epochs().map(|(_, last)| last).or(assigned.read_epoch);
            }
        }
        Some(fetched.outcome.map(|chunk| (fetched.partition, chunk)))
    }

    fn start_tasks(&mut self) {
        let count = self.partitions.len();
        for (partition, assigned) in &mut self.partitions {
            if assigned.task.is_some() || assigned.paused || assigned.is_done() {
                continue;
            }
            self.generation += 1;
            assigned.generation = self.generation;
            let mut settings = self.settings;
            settings.max_wait = divided_wait(settings.max_wait, count, FETCHES_IN_FLIGHT_MAX);
            let task = FetchTask {
                client: self.client.clone(),
                partition: *partition,
                generation: assigned.generation,
                offset: assigned.position,
                at_first: assigned.at_first,
                was_read: assigned.was_read,
                read_epoch: assigned.read_epoch,
                unknown_since: None,
                choice: match (settings.node, settings.serve_from) {
                    (Some(node), _) => Some(ReplicaChoice::only(node)),
                    (None, ServeFrom::AnyReplica) => {
                        Some(ReplicaChoice::with_seed(self.replica_seed.wrapping_add(partition.index as usize)))
                    }
                    (None, ServeFrom::Leader) => None,
                },
                is_at_end: true,
                settings,
                in_flight: Arc::clone(&self.in_flight),
                fetched: self.sender.clone(),
            };
            assigned.task = Some(AbortOnDrop(tokio::spawn(task.run()).abort_handle()));
        }
    }
}
