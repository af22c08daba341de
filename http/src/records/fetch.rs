//! Fetching and decoding of records within the HTTP memory budget. Every read of the API and the console passes here.
//!
//! A read claims the memory that it expects to need, and grows its claim without waiting while it decodes. If that
//! fails, it returns the records that it has. If it has none, it releases everything, waits for the larger amount, and
//! starts again. So no read waits for memory while it holds any.

use std::time::Duration;

use bytes::Bytes;
use quorate::{
    Client, DecodeLimits, Error, Isolation, PartitionId, PartitionIndex, RawBatches, ReadStep, Record, RecordReader,
    TopicInfo, Undecodable, Unreadable, split_batches,
};

use super::Arrivals;
use crate::{
    budget::{ReadersBudget, ReadersClaim},
    problem::Problem,
};

/// The largest record that is decoded, in bytes. It bounds the overdraft of the budget.
const DECODED_RECORD_BYTES_MAX: usize = 64 << 20;
/// Uncompressed batches of at most this size are decoded on the async thread.
const INLINE_BYTES_MAX: usize = 256 << 10;
/// The position of the byte with the codec in the header of a batch.
const CODEC_AT: usize = 22;
const CODEC_MASK: u8 = 0b111;

/// A receiver of decoded records.
pub(crate) trait Sink: Send + 'static {
    /// Records of at least this size get their own buffer. Only those may be kept.
    const KEPT_RECORD_BYTES_MIN: usize = usize::MAX;

    /// Returns true if a record may take so long that even small batches must be decoded on another thread.
    fn is_slow(&self) -> bool {
        false
    }

    /// Returns the place for the arrival times of the next records, if the sink needs them.
    fn arrivals(&mut self) -> Option<&mut Arrivals> {
        None
    }

    /// Takes the next record, unless `memory` denies what the sink would keep of it.
    fn add(&mut self, offset: u64, record: Record, memory: &mut Memory) -> Added;
}

/// The result of offering a record to a [`Sink`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Added {
    /// The sink took the record and wants more.
    More,
    /// The sink took the record and is full.
    Last,
    /// The sink did not take the record. It may reject the first one only for lack of memory.
    Rejected,
}

/// The memory of one read, in bytes.
#[derive(Debug)]
pub(crate) struct Memory {
    claim: ReadersClaim,
    fetched: usize,
    /// Decompression and the current record.
    decoding: usize,
    /// The current record.
    record: usize,
    /// The contents of the sink.
    kept: usize,
    /// The total that was denied.
    denied: Option<usize>,
}

impl Memory {
    fn reserve(&mut self, decoding: usize, kept: usize) -> bool {
        let total = self.fetched + decoding + kept;
        if !self.claim.try_grow(total) {
            self.denied = Some(total);
            return false;
        }
        self.decoding = decoding;
        self.kept = kept;
        true
    }

    /// Reserves `bytes` for data that the sink keeps. Returns false if they are not available.
    pub(crate) fn keep(&mut self, bytes: usize) -> bool {
        self.reserve(self.decoding, self.kept + bytes)
    }

    /// Returns unused bytes of an earlier [`keep`](Self::keep).
    pub(crate) fn release(&mut self, bytes: usize) {
        self.kept -= bytes;
    }

    /// Extends the reservation of the current record, which the sink keeps.
    pub(crate) fn keep_record(&mut self) {
        self.decoding -= self.record;
        self.kept += self.record;
    }
}

/// A sink after decoding.
#[derive(Debug)]
pub(crate) struct Decoded<S> {
    pub(crate) sink: S,
    /// The reservation for the contents of the sink.
    pub(crate) claim: ReadersClaim,
    /// The number of records that the sink took.
    pub(crate) count: u64,
    /// True if those are all records of the batches.
    pub(super) is_complete: bool,
    /// The records after those, if they cannot be decoded.
    undecodable: Option<Undecodable>,
    /// The number of bytes that the read needed but did not get.
    denied: Option<usize>,
}

/// Passes the records from offset `from` on to `sink`, as far as `claim` can grow without waiting.
pub(super) async fn decode<S: Sink>(
    budget: &ReadersBudget,
    claim: ReadersClaim,
    batches: Bytes,
    from: u64,
    mut sink: S,
) -> Result<Decoded<S>, Problem> {
    let is_plain = |batch: Bytes| batch.get(CODEC_AT).is_some_and(|attributes| attributes & CODEC_MASK == 0);
    let is_light =
        !sink.is_slow() && batches.len() <= INLINE_BYTES_MAX && split_batches(batches.clone()).flatten().all(is_plain);
    let mut memory = Memory { claim, fetched: batches.len(), decoding: 0, record: 0, kept: 0, denied: None };
    // Do not wait for a thread with batches that the claim does not cover.
    let is_covered = memory.reserve(0, 0);
    let work = move || {
        let mut reader = RecordReader::new(batches, from, DecodeLimits::of_readers())
            .record_size_max(DECODED_RECORD_BYTES_MAX)
            .copied_size_min(S::KEPT_RECORD_BYTES_MIN);
        let mut count = 0;
        let mut undecodable = None;
        let mut added = Added::More;
        while is_covered && added == Added::More {
            match reader.read(|bytes| memory.reserve(bytes, memory.kept)) {
                ReadStep::Record { offset, record, memory_size } => {
                    memory.record = memory_size;
                    added = sink.add(offset, record, &mut memory);
                    count += u64::from(added != Added::Rejected);
                }
                ReadStep::Undecodable(found) => undecodable = Some(found),
                ReadStep::Denied | ReadStep::End => break,
            }
        }
        drop(reader);
        let Memory { mut claim, kept, denied, .. } = memory;
        claim.shrink(kept);
        let is_complete = added == Added::More && undecodable.is_none() && denied.is_none();
        Decoded { sink, claim, count, is_complete, undecodable, denied }
    };
    if is_light || !is_covered { Ok(work()) } else { budget.decode(work).await }
}

/// A read of one partition. It waits for memory, but not for records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fetch<'a> {
    pub(crate) budget: &'a ReadersBudget,
    pub(crate) client: &'a Client,
    pub(crate) topic: &'a TopicInfo,
    pub(crate) partition: PartitionIndex,
    pub(crate) from: u64,
    pub(crate) isolation: Isolation,
    /// If present, only the committed records of this key are read. `partition` must be that of the key.
    pub(crate) key: Option<&'a Bytes>,
    /// The approximate size of the batches to fetch. The first batch is always fetched whole.
    pub(crate) bytes: usize,
    /// The time to wait for the leader, if it is shorter than the client's timeout.
    pub(crate) timeout: Option<Duration>,
}

/// The result of a [`Fetch`].
#[derive(Debug)]
pub(crate) struct Fetched<S> {
    /// The records. There are none only at the end of the partition, or in a gap that compaction or a transaction has
    /// left.
    pub(crate) decoded: Decoded<S>,
    /// The size of the fetched batches in bytes.
    pub(crate) bytes: usize,
    /// The offset after the fetched batches or the gap.
    pub(crate) next_offset: u64,
    /// The end of the partition for this isolation, or an offset before it. For a key, no record follows from here on.
    pub(crate) end_offset: u64,
}

/// The reason why a [`Fetch`] returns no record.
#[derive(Debug)]
pub(crate) enum FetchError {
    /// The first record cannot be decoded.
    Unreadable(Box<Unreadable>),
    Client(Error),
    Problem(Problem),
}

impl Fetch<'_> {
    /// Returns batches, and the offset at which this reader ends for now.
    async fn read_raw(self) -> Result<(RawBatches, u64), Error> {
        let Self { client, topic, partition, from, isolation, key, bytes, .. } = self;
        let Some(key) = key else {
            let read = client.read_raw_isolated(topic, partition, from, bytes, isolation).await?;
            return Ok((read.raw, read.end_offset));
        };
        let read = client.key(&topic.name, key.clone()).read_raw(topic, from, bytes, Duration::ZERO).await?;
        let end_offset =
            if read.is_complete { read.last_offset.map_or(read.raw.next_offset, |last| last + 1) } else { u64::MAX };
        Ok((read.raw, end_offset))
    }

    /// Passes records to `sink`. `expected` is the memory to claim in advance, in bytes.
    pub(crate) async fn run<S: Sink>(self, mut sink: S, mut expected: usize) -> Result<Fetched<S>, FetchError> {
        let Self { budget, client, topic, partition, from, timeout, .. } = self;
        let id = PartitionId { topic: topic.id, index: partition };
        loop {
            let claim = budget.claim(expected).await.map_err(FetchError::Problem)?;
            let reading = async {
                let (raw, end_offset) = self.read_raw().await?;
                if let Some(arrivals) = sink.arrivals() {
                    *arrivals = Arrivals::look_up(client, id, raw.batches.clone()).await?;
                }
                Ok((raw, end_offset))
            };
            let read = match timeout {
                Some(limit) => tokio::time::timeout(limit, reading).await.map_err(|_| {
                    FetchError::Problem(Problem::not_ready(format!("no leader responded within {limit:?}")))
                })?,
                None => reading.await,
            };
            let (raw, end_offset) = read.map_err(FetchError::Client)?;
            let bytes = raw.batches.len();
            let next_offset = raw.next_offset;
            let decoded = decode(budget, claim, raw.batches, from, sink).await.map_err(FetchError::Problem)?;
            match decoded {
                Decoded { count: 0, undecodable: Some(found), .. } => {
                    return Err(FetchError::Unreadable(Box::new(Unreadable::new(&topic.name, id, found))));
                }
                // The denied total exceeds the claim, so each attempt gets further.
                Decoded { count: 0, denied: Some(needed), sink: empty, .. } => {
                    sink = empty;
                    expected = needed;
                }
                decoded => return Ok(Fetched { decoded, bytes, next_offset, end_offset }),
            }
        }
    }
}
