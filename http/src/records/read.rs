//! Reads of existing records, within the HTTP memory budget.

use axum::http::StatusCode;
use bytes::Bytes;
use quorate::{
    BatchError, Client, DecodeLimits, DecodedRecord, Error, PartitionIndex, Record, TopicInfo, decode_batch,
    limits::RECORD_BYTES_MAX, split_batches,
};
use serde::Serialize;
use tokio::time::timeout;

use super::{cursor::Cursor, encode::Lines, outage};
use crate::{Shared, budget::ReadersBudget, problem::Problem};

/// The result of reading a partition from an offset.
#[derive(Debug)]
pub(super) enum Found {
    /// The records, none at the end of the partition; and the end, or an offset before it.
    Records(Lines, u64),
    /// The offset has no record any more, or not yet.
    Gap(Gap),
}

/// Offsets whose records cannot be read: they were deleted, or the partition was recovered without them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, utoipa::ToSchema)]
pub(super) struct Gap {
    pub(super) partition: PartitionIndex,
    /// The offset that would have been read next.
    pub(super) from: u64,
    /// The offset at which reading resumes.
    pub(super) to: u64,
}

impl Gap {
    pub(super) fn problem(self) -> Problem {
        let Self { partition, from, to } = self;
        if from < to {
            let detail = format!(
                "offset {from} of partition {partition} is no longer available: records before {to} were deleted; resume at {to}, or use from=first"
            );
            return Problem::new(StatusCode::GONE, "offset-out-of-range", detail);
        }
        Problem::malformed(format!(
            "offset {from} is out of range because partition {partition} ends at {to}: use from=last to read new records"
        ))
    }
}

/// The size limits of one read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    pub(super) read_bytes: usize,
    pub(super) text_bytes: usize,
    pub(super) records: usize,
}

/// Reads some records of one partition. Waits for memory, not for records.
///
/// Batches are always returned whole. `expected` is the size of the previous read, so that enough memory is reserved in
/// advance.
pub(super) async fn read(
    budget: &ReadersBudget,
    client: &Client,
    topic: &TopicInfo,
    partition: PartitionIndex,
    from: u64,
    size: Size,
    expected: &mut usize,
) -> Result<Found, Problem> {
    loop {
        let claimed = size.read_bytes.max(*expected);
        let claim = budget.claim(claimed + size.text_bytes).await?;
        let read = match client.read_raw(topic, partition, from, size.read_bytes).await {
            Ok(read) => read,
            Err(Error::OffsetOutOfRange { log_start_offset, end_offset, .. }) => {
                let to = if from < log_start_offset { log_start_offset } else { end_offset };
                return Ok(Found::Gap(Gap { partition, from, to }));
            }
            Err(error) => return Err(error.into()),
        };
        *expected = read.raw.batches.len();
        if *expected > claimed {
            // Release the data before waiting for more memory, to avoid deadlock.
            continue;
        }
        let mut damage = None;
        let records =
            records(read.raw.batches, from).map_while(|record| record.map_err(|error| damage = Some(error)).ok());
        let lines = Lines::write(&topic.name.to_string(), partition, from, size.text_bytes, records.take(size.records));
        // Return the records before the corruption first.
        if let Some(error) = damage.filter(|_| lines.len() == 0) {
            return Err(damaged(partition, from, &error));
        }
        let lines = if lines.len() == 0 { lines } else { lines.held(claim) };
        return Ok(Found::Records(lines, read.end_offset));
    }
}

/// The records from an offset on, decoded one by one: a batch can have far more than are wanted.
///
/// One batch is decompressed at a time and may expand a thousandfold, so callers must not wait while holding the
/// iterator.
pub(crate) fn records(batches: Bytes, from: u64) -> impl Iterator<Item = Result<Record, BatchError>> {
    decoded(batches, from).map(|record| record.map(|decoded| decoded.record))
}

/// The same with their offsets.
pub(super) fn decoded(batches: Bytes, from: u64) -> impl Iterator<Item = Result<DecodedRecord, BatchError>> {
    let limits = DecodeLimits::default();
    let decoded = split_batches(batches).map(move |batch| batch.and_then(|batch| decode_batch(batch, &limits)));
    let records = decoded.flat_map(|batch| {
        let (records, error) = match batch {
            Ok(records) => (Some(records), None),
            Err(error) => (None, Some(Err(error))),
        };
        records.into_iter().flatten().chain(error)
    });
    let is_wanted = move |record: &Result<DecodedRecord, _>| {
        record.as_ref().map_or(true, |record| u64::try_from(record.offset).is_ok_and(|offset| offset >= from))
    };
    records.filter(is_wanted)
}

/// Checks for permanent errors, such as a missing permission, before a stream starts. Transient errors are ignored,
/// because a browser would not reconnect after an error status.
pub(super) async fn check(client: &Client, topic: &TopicInfo, cursor: &Cursor) -> Result<(), Problem> {
    let Some(partition) = cursor.partitions().next() else { return Ok(()) };
    let reading = client.read_raw(topic, partition, cursor.get(partition).unwrap_or_default(), 1);
    match timeout(outage::PARTITION_TIMEOUT, reading).await {
        Ok(Err(error)) if !error.is_retryable() && !matches!(error, Error::OffsetOutOfRange { .. }) => {
            Err(error.into())
        }
        _ => Ok(()),
    }
}

/// The value of one record.
pub(super) async fn value(
    shared: &Shared,
    client: &Client,
    topic: &TopicInfo,
    partition: PartitionIndex,
    offset: u64,
) -> Result<Option<Bytes>, Problem> {
    let claim = shared.read_bytes.claim(RECORD_BYTES_MAX).await?;
    match client.read_raw(topic, partition, offset, 1).await {
        Ok(read) => match records(read.raw.batches, offset).next() {
            // Copy the value, so that it does not keep its whole batch in memory.
            Some(Ok(record)) => Ok(record.value.map(|value| claim.hold(Bytes::copy_from_slice(&value)))),
            Some(Err(error)) => Err(damaged(partition, offset, &error)),
            None => Err(not_yet(partition, offset, read.end_offset)),
        },
        Err(Error::OffsetOutOfRange { log_start_offset, end_offset, .. }) if offset >= log_start_offset => {
            Err(not_yet(partition, offset, end_offset))
        }
        Err(Error::OffsetOutOfRange { log_start_offset: to, .. }) => Err(Gap { partition, from: offset, to }.problem()),
        Err(error) => Err(error.into()),
    }
}

pub(super) fn damaged(partition: PartitionIndex, offset: u64, error: &BatchError) -> Problem {
    let detail = format!("received corrupt data for partition {partition} at offset {offset}: {error}; retry the read");
    Problem::new(StatusCode::BAD_GATEWAY, "corrupt-batch", detail)
}

fn not_yet(partition: PartitionIndex, offset: u64, end_offset: u64) -> Problem {
    let detail = format!("partition {partition} has no record {offset} yet: it ends at {end_offset}");
    Problem::new(StatusCode::NOT_FOUND, "unknown-record", detail)
}
