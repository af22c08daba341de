//! The records of one key, as a stream that can be read, followed and appended to.

use std::{collections::VecDeque, ops::Range, sync::Arc, time::Duration};

use bytes::Bytes;
use quorate_cluster_config::{PartitionId, PartitionIndex, TopicName, Version};
use quorate_protocol::{ApiError, CompactedRange, ErrorCode, KEY_STREAMS_SINCE, KeyIndexInfo, KeyRequest, TopicInfo};
use quorate_record::{Record, partition_of_key};
use tarpc::client::RpcError;

use crate::{
    admin::require_partition,
    client::Client,
    connection::NodeApi,
    consumer::{Chunk, ConsumedRecord, RawBatches, Stop},
    error::Error,
    place::Place,
    producer::Append,
    routing::attempt_timeout,
};

/// The size of the batches that one request asks for.
const PAGE_BYTES: usize = 256 << 10;

/// The pause of a reader that cannot wait on the node, because too many of the client's readers do.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The records of one key in a topic, created by [`Client::key`]. Cloning is cheap.
///
/// ```no_run
/// # async fn example(client: quorate::Client, orders: quorate::TopicName) -> Result<(), quorate::Error> {
/// let order = client.key(&orders, "order-17");
/// let history = order.read().await?;
/// order.append([quorate::Record::new("paid", 0)]).if_version(history.version()).await?;
/// # Ok(()) }
/// ```
///
/// Reads are linearizable: they return every record that was acknowledged before the call. If one of those follows a
/// record of the key in an open transaction, they wait for that transaction. Aborted records are left out.
///
/// If the topic has no `index.keys`, conditions are rejected, and a read scans the partition that the default
/// partitioner has for the key now. It misses records in other partitions, which
/// [`TableBuilder::key`](crate::TableBuilder::key) finds.
///
/// All methods fail with [`Error::Refused`] if the topic does not exist, and with [`Error::TimedOut`] if the partition
/// has no leader, its index is not built, or such a transaction has not ended, before the client's timeout.
#[derive(Clone, Debug)]
pub struct KeyStream {
    client: Client,
    topic: TopicName,
    key: Bytes,
}

/// Records of one key, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyHistory {
    /// The records.
    pub records: Vec<ConsumedRecord>,
    /// The offset at which to read or follow the records after these.
    pub next_offset: u64,
    /// False if the topic has no key index, so that its partition was scanned.
    pub is_indexed: bool,
    version: Option<Version>,
}

impl KeyHistory {
    /// Returns the version of the key for [`Append::if_version`]: that of its last record, or `None` if it has none.
    /// With an index, that record may precede the offset at which the read began.
    #[must_use]
    pub fn version(&self) -> Option<Version> {
        self.version
    }

    /// Returns the offset of the [`version`](Self::version), for [`Append::if_last`].
    #[must_use]
    pub fn last_offset(&self) -> Option<u64> {
        self.version.map(|version| version.offset)
    }
}

/// The result of [`KeyStream::read_raw`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyBatches {
    /// Batches with only records of the key, and the offset of the next read. There may be none although more follow.
    pub raw: RawBatches,
    /// True if no record of the key follows.
    pub is_complete: bool,
    /// False if the topic has no key index, so that its partition was scanned.
    pub is_indexed: bool,
    /// The offset of the key's last record, if it has one and the topic has an index.
    pub last_offset: Option<u64>,
}

/// A reader of the present and future records of a key, created by [`KeyStream::follow`].
#[derive(Debug)]
pub struct KeyFollower {
    stream: KeyStream,
    /// Known after the first request, so that a new topic with the same name is not read.
    topic: Option<TopicInfo>,
    next_offset: u64,
    fetched: VecDeque<ConsumedRecord>,
}

impl Client {
    /// Returns the stream of the records with `key` in `topic`.
    pub fn key(&self, topic: &TopicName, key: impl Into<Bytes>) -> KeyStream {
        KeyStream { client: self.clone(), topic: topic.clone(), key: key.into() }
    }

    /// Returns the state of the key index in one partition.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::InvalidRequest`] if the topic has no key index; [`Error::TimedOut`] if the
    /// partition has no leader before the timeout.
    pub async fn key_index(&self, topic: &TopicInfo, partition: PartitionIndex) -> Result<KeyIndexInfo, Error> {
        require_partition(topic, partition)?;
        let call = self.call(format!("check the key index of partition {partition} of topic {}", topic.name));
        let id = PartitionId { topic: topic.id, index: partition };
        let ask = |api: NodeApi, context| async move { if_supported(&api, api.key_index(context, id)).await };
        self.router().call_leader(topic.id, partition, call, ask).await
    }
}

/// Sends `request` unless the node's build does not know it.
pub(crate) async fn if_supported<T>(
    api: &NodeApi,
    request: impl Future<Output = Result<Result<T, ApiError>, RpcError>>,
) -> Result<Result<T, ApiError>, RpcError> {
    if api.version < KEY_STREAMS_SINCE {
        let message = "the leader runs an older build that does not support key streams; upgrade it";
        return Ok(Err(ApiError::new(ErrorCode::NotUpgraded, message)));
    }
    request.await
}

impl KeyStream {
    /// An offset after all records. A read from it returns only the version of the key.
    pub const END: u64 = i64::MAX.cast_unsigned();

    /// Returns all retained records of the key. For a history that may not fit into memory, use
    /// [`follow`](Self::follow) or [`read_raw`](Self::read_raw).
    ///
    /// # Errors
    /// See [`KeyStream`].
    pub async fn read(&self) -> Result<KeyHistory, Error> {
        self.read_from(0).await
    }

    /// Returns the records of the key at or after an offset. 0 stands for the first retained offset.
    ///
    /// # Errors
    /// See [`KeyStream`]. [`Error::OffsetOutOfRange`] if the partition's records at that offset were deleted, or it
    /// ends before it.
    pub async fn read_from(&self, offset: u64) -> Result<KeyHistory, Error> {
        self.read_all(offset, false).await
    }

    /// Returns a history with only the last record of the key, if it has one. That may be a tombstone.
    ///
    /// # Errors
    /// See [`KeyStream`].
    pub async fn read_last(&self) -> Result<KeyHistory, Error> {
        self.read_all(0, true).await
    }

    /// Returns the latest value of the key; `None` if it has no record, or the last one is a tombstone.
    ///
    /// # Errors
    /// See [`KeyStream`].
    pub async fn get(&self) -> Result<Option<Bytes>, Error> {
        Ok(self.read_last().await?.records.pop().and_then(|last| last.record.value))
    }

    /// Returns a reader of the key's records at or after an offset, which waits for new ones. Up to 64 readers of a
    /// client get a new record at once; any further ones poll once a second.
    #[must_use]
    pub fn follow(&self, offset: u64) -> KeyFollower {
        KeyFollower { stream: self.clone(), topic: None, next_offset: offset, fetched: VecDeque::new() }
    }

    /// Appends records atomically. Those without a key get this one. Add a condition with [`Append::if_version`] or
    /// [`Append::if_new`].
    ///
    /// # Errors
    /// As [`Client::append`], and [`Error::InvalidArgument`] if a record has another key.
    pub fn append(&self, records: impl IntoIterator<Item = Record>) -> Append {
        self.client.append(&self.topic).of_key(self.key.clone()).records(records)
    }

    /// Makes one request for undecoded records at or after an offset, of about `bytes` bytes. If there are none, it
    /// waits for up to `wait`, but for less than the client's timeout. `topic` describes this stream's topic.
    ///
    /// # Errors
    /// As [`read_from`](Self::read_from); also if `bytes` is not between 1 and `FETCH_BYTES_MAX`.
    pub async fn read_raw(
        &self,
        topic: &TopicInfo,
        offset: u64,
        bytes: usize,
        wait: Duration,
    ) -> Result<KeyBatches, Error> {
        let read = |wait| self.request(topic, offset, false, bytes, wait);
        if wait.is_zero() {
            return read(wait).await;
        }
        if let Ok(_permit) = self.client.router().key_waits.try_acquire() {
            return read(wait).await;
        }
        let page = read(KeyRequest::POLL_WAIT).await?;
        if page.is_complete && page.raw.batches.is_empty() {
            tokio::time::sleep(wait.min(POLL_INTERVAL)).await;
        }
        Ok(page)
    }

    async fn read_all(&self, offset: u64, only_last: bool) -> Result<KeyHistory, Error> {
        let topic = self.client.topic(&self.topic).await?;
        // Before the records, so that a lost one never counts as part of a later history.
        let timeline = self.client.timeline(&topic).await?;
        let mut history = KeyHistory { next_offset: offset, ..KeyHistory::default() };
        loop {
            let page = self.request(&topic, history.next_offset, only_last, PAGE_BYTES, Duration::ZERO).await?;
            let (records, next_offset) = self.decode(&topic, history.next_offset, &page)?;
            history.records.extend(records);
            if only_last {
                history.records.drain(..history.records.len().saturating_sub(1));
            }
            history.next_offset = next_offset;
            history.is_indexed = page.is_indexed;
            if page.is_complete && next_offset == page.raw.next_offset {
                let last_offset =
                    page.last_offset.or(history.records.last().map(|last| last.offset).filter(|_| !page.is_indexed));
                history.version = last_offset.map(|offset| timeline.version(page.raw.partition, offset));
                return Ok(history);
            }
        }
    }

    async fn request(
        &self,
        topic: &TopicInfo,
        from: u64,
        only_last: bool,
        bytes: usize,
        wait: Duration,
    ) -> Result<KeyBatches, Error> {
        let index = partition_of_key(&self.key, topic.config.partitions);
        let place = Place::of_partition(Some(&topic.name), index);
        let call = self.client.call(format!("read a key from {place}")).about(place.clone());
        let request = KeyRequest {
            partition: PartitionId { topic: topic.id, index },
            key: self.key.clone(),
            from,
            only_last,
            max_bytes: u32::try_from(bytes).unwrap_or(u32::MAX),
            max_wait: wait.min(attempt_timeout(self.client.timeout()) / 2),
        };
        let read = |api: NodeApi, context| {
            let request = request.clone();
            async move { if_supported(&api, api.read_key(context, request)).await }
        };
        let response = self.client.router().call_leader(topic.id, index, call, read).await?;
        let Range { start: log_start_offset, end: end_offset } = response.retained;
        // A key's last record is found wherever the read begins.
        let is_deleted = (1..log_start_offset).contains(&from) && !only_last;
        if is_deleted || from > end_offset && from != Self::END {
            return Err(Error::OffsetOutOfRange { place, offset: from, log_start_offset, end_offset });
        }
        let (batches, next_offset) =
            chunk(place, from, response.batches.into_bytes(), response.next_offset)?.verified()?;
        let is_complete = response.is_complete;
        let is_indexed = response.is_indexed;
        let last_offset = response.last_offset;
        Ok(KeyBatches {
            raw: RawBatches { partition: index, batches, next_offset },
            is_complete,
            is_indexed,
            last_offset,
        })
    }

    /// Returns the first records of a page that was read at `from`, and the offset after them.
    fn decode(&self, topic: &TopicInfo, from: u64, page: &KeyBatches) -> Result<(Vec<ConsumedRecord>, u64), Error> {
        let RawBatches { partition, batches, next_offset } = page.raw.clone();
        let chunk = chunk(Place::of_partition(Some(&topic.name), partition), from, batches, next_offset)?;
        let decoded = chunk.decode(PartitionId { topic: topic.id, index: partition }, &Arc::new(topic.name.clone()));
        match decoded.stop {
            Some(Stop::Corrupt(error)) => Err(error),
            Some(Stop::Unreadable(found)) => Err(found.error(&format!("continue at offset {}", found.offsets.end))),
            Some(Stop::Full) | None => Ok((decoded.records, decoded.next_offset)),
        }
    }
}

/// Checks that the batches of a key ascend from `from` to `end`.
fn chunk(place: Box<Place>, from: u64, batches: Bytes, end: u64) -> Result<Chunk, Error> {
    Chunk::check(place, from, batches, (end > from).then_some(CompactedRange { end, clean_to: 0, dropped_to: 0 }))
}

impl KeyFollower {
    /// Returns the next record of the key, and waits for as long as there is none. It is safe to cancel.
    ///
    /// # Errors
    /// See [`KeyStream`]. After an error, the next call continues at the same record.
    pub async fn next(&mut self) -> Result<ConsumedRecord, Error> {
        loop {
            if let Some(record) = self.fetched.pop_front() {
                return Ok(record);
            }
            self.fetch(Duration::MAX).await?;
        }
    }

    /// Like [`next`](Self::next), but returns `None` if the key has no further record now.
    ///
    /// # Errors
    /// As [`next`](Self::next).
    pub async fn try_next(&mut self) -> Result<Option<ConsumedRecord>, Error> {
        while self.fetched.is_empty() && !self.fetch(Duration::ZERO).await? {}
        Ok(self.fetched.pop_front())
    }

    /// Returns true if the response was complete.
    async fn fetch(&mut self, wait: Duration) -> Result<bool, Error> {
        let topic = match &mut self.topic {
            Some(topic) => topic,
            unknown => unknown.insert(self.stream.client.topic(&self.stream.topic).await?),
        };
        let page = self.stream.read_raw(topic, self.next_offset, PAGE_BYTES, wait).await?;
        let (records, next_offset) = self.stream.decode(topic, self.next_offset, &page)?;
        self.fetched = records.into();
        self.next_offset = next_offset;
        Ok(page.is_complete)
    }
}
