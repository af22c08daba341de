//! Reads of existing records, within the HTTP memory budget.

use axum::http::StatusCode;
use bytes::Bytes;
use quorate::{Client, Error, Isolation, PartitionIndex, TopicInfo, Unreadable};
use serde::Serialize;
use tokio::time::timeout;

use super::{
    cursor::Cursor,
    encode::{Encoder, Lines},
    fetch::{Fetch, FetchError, Fetched},
    outage,
    single::{Lookup, lookup},
};
use crate::{
    caller::Caller,
    problem::{Problem, UnreadableRecords},
};

/// The result of reading a partition from an offset.
#[derive(Debug)]
pub(super) enum Found {
    /// The records, none at the end of the partition or in a gap; and the end, or an offset before it.
    Records(Lines, u64),
    /// The offset has no record that can be read.
    Gap(Gap),
}

/// Offsets whose records cannot be read: they were deleted, the partition was recovered without them, or they cannot be
/// decoded. The gaps that compaction and transactions leave are not reported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, utoipa::ToSchema)]
pub(super) struct Gap {
    pub(super) partition: PartitionIndex,
    /// The offset that would have been read next.
    pub(super) from: u64,
    /// The offset at which reading resumes.
    pub(super) to: u64,
    /// Present if the records exist but cannot be decoded: their offsets and the cause, as text.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "as_text")]
    #[schema(value_type = Option<String>)]
    pub(super) unreadable: Option<Box<Unreadable>>,
}

fn as_text<S: serde::Serializer>(unreadable: &Option<Box<Unreadable>>, serializer: S) -> Result<S::Ok, S::Error> {
    unreadable.as_ref().map(ToString::to_string).serialize(serializer)
}

impl Gap {
    /// Returns the error of a request that began at `cursor`. `link` returns the URL of the same request for another
    /// cursor.
    pub(super) fn problem(self, mut cursor: Cursor, link: impl FnOnce(&str) -> String) -> Problem {
        let Some(found) = self.unreadable else { return out_of_range(self.partition, self.from, self.to) };
        cursor.set(self.partition, self.to);
        let next = cursor.to_string();
        unreadable(&found, &format!("to skip it, continue with from={next}"), link(&next), Some(next))
    }
}

fn out_of_range(partition: PartitionIndex, from: u64, to: u64) -> Problem {
    if from < to {
        let detail = format!(
            "offset {from} of partition {partition} is no longer available: records before {to} were deleted; resume \
             at {to}, or use from=first"
        );
        return Problem::new(StatusCode::GONE, "offset-out-of-range", detail);
    }
    Problem::malformed(format!(
        "offset {from} is out of range because partition {partition} ends at {to}: use from=last to read new records"
    ))
}

/// Returns the error for records that cannot be decoded. `link` and `next` lead past them.
pub(crate) fn unreadable(found: &Unreadable, remedy: &str, link: String, next: Option<String>) -> Problem {
    let mut problem =
        Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "unreadable-records", found.error(remedy).to_string());
    let partition = found.partition.index;
    let from = found.offsets.start;
    let to = found.offsets.end;
    problem.unreadable = Some(Box::new(UnreadableRecords { partition, from, to, next, link }));
    problem
}

/// The size limits of one read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    pub(super) text_bytes: usize,
    pub(super) records: usize,
}

/// Reads some records of one partition. Waits for memory, not for records.
///
/// Batches are always fetched whole. `expected` is the size of the previous fetch, so that enough memory is reserved in
/// advance.
pub(super) async fn read(fetch: Fetch<'_>, size: Size, expected: &mut usize) -> Result<Found, Problem> {
    let Fetch { topic, partition, from, .. } = fetch;
    let encoder = Encoder::new(topic.name.to_string(), partition, size.text_bytes, size.records);
    let (to, unreadable) = match fetch.run(encoder, fetch.bytes.max(*expected) + size.text_bytes).await {
        Ok(Fetched { decoded, bytes, next_offset, end_offset }) => {
            *expected = bytes;
            let lines = decoded.sink.finish(decoded.claim).unwrap_or_else(|| Lines::missing(partition, next_offset));
            // A read without progress is at the end for this reader, and must not be repeated.
            return Ok(Found::Records(lines, if next_offset > from { end_offset } else { next_offset }));
        }
        Err(FetchError::Client(Error::OffsetOutOfRange { log_start_offset, end_offset, .. })) => {
            (if from < log_start_offset { log_start_offset } else { end_offset }, None)
        }
        Err(FetchError::Unreadable(found)) => (found.offsets.end, Some(found)),
        Err(FetchError::Client(error)) => return Err(error.into()),
        Err(FetchError::Problem(problem)) => return Err(problem),
    };
    Ok(Found::Gap(Gap { partition, from, to, unreadable }))
}

/// Checks for permanent errors, such as a missing permission, before a stream starts. Transient errors are ignored,
/// because a browser would not reconnect after an error status.
pub(super) async fn check(caller: &Caller, topic: &TopicInfo, cursor: &Cursor) -> Result<(), Problem> {
    let Some(partition) = cursor.partitions().next() else { return Ok(()) };
    let reading = caller.client.read_raw(topic, partition, cursor.get(partition).unwrap_or_default(), 1);
    match timeout(caller.host.extended(outage::PARTITION_TIMEOUT), reading).await {
        Ok(Err(error)) if !error.is_retryable() && !matches!(error, Error::OffsetOutOfRange { .. }) => {
            Err(error.into())
        }
        _ => Ok(()),
    }
}

/// The value of one record.
pub(super) async fn value(
    caller: &Caller,
    topic: &TopicInfo,
    partition: PartitionIndex,
    offset: u64,
    isolation: Isolation,
) -> Result<Option<Bytes>, Problem> {
    let client = &caller.client;
    match lookup(&caller.read_bytes, client, topic, partition, offset, isolation).await {
        Ok(Lookup::Record(record, claim)) => Ok(record.value.map(|value| claim.hold(value))),
        Ok(Lookup::Removed { next_offset }) => Err(removed(partition, offset, next_offset)),
        Ok(Lookup::End) => {
            let held_back = held_back(client, topic, partition, offset).await;
            Err(held_back.unwrap_or_else(|| not_yet(partition, offset, offset)))
        }
        Err(FetchError::Client(Error::OffsetOutOfRange { log_start_offset, end_offset, .. })) => {
            Err(match offset < log_start_offset {
                true => out_of_range(partition, offset, log_start_offset),
                false => not_yet(partition, offset, end_offset),
            })
        }
        Err(FetchError::Unreadable(found)) => {
            // The offset is the last segment of the path, so it is a relative reference to its record.
            let next = found.offsets.end.to_string();
            Err(unreadable(&found, &format!("continue at offset {next}"), next, None))
        }
        Err(FetchError::Client(error)) => Err(error.into()),
        Err(FetchError::Problem(problem)) => Err(problem),
    }
}

/// Returns the error for an offset in a gap that ends at `next_offset`.
pub(crate) fn removed(partition: PartitionIndex, offset: u64, next_offset: u64) -> Problem {
    let detail = format!(
        "record {offset} of partition {partition} was removed by compaction, was aborted, or is the end of a \
         transaction: continue at offset {next_offset}"
    );
    Problem::new(StatusCode::NOT_FOUND, "removed-record", detail)
}

/// Returns the error for an offset that is not readable yet, if the reason is an open transaction.
pub(crate) async fn held_back(
    client: &Client,
    topic: &TopicInfo,
    partition: PartitionIndex,
    offset: u64,
) -> Option<Problem> {
    let ends = client.partition_transactions(&topic.name, partition).await.ok()?;
    let stable = ends.last_stable_offset;
    (stable..ends.end_offset).contains(&offset).then(|| {
        let detail = format!(
            "an open transaction holds back partition {partition} from offset {stable}: read record {offset} after it \
             has ended"
        );
        let mut problem = Problem::new(StatusCode::NOT_FOUND, "unknown-record", detail);
        problem.retryable = true;
        problem
    })
}

fn not_yet(partition: PartitionIndex, offset: u64, end_offset: u64) -> Problem {
    let detail = format!("partition {partition} has no record {offset} yet: it ends at {end_offset}");
    Problem::new(StatusCode::NOT_FOUND, "unknown-record", detail)
}
