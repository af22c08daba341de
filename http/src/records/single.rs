//! The lookup of a single record by its offset.

use quorate::{Client, Isolation, PartitionIndex, Record, TopicInfo, limits::RECORD_BYTES_MAX};

use super::fetch::{Added, Fetch, FetchError, Fetched, Memory, Sink};
use crate::budget::{ReadersBudget, ReadersClaim};

/// The contents of an offset.
#[derive(Debug)]
pub(crate) enum Lookup {
    /// The record, and the reservation for its memory.
    Record(Record, Box<ReadersClaim>),
    /// Compaction or transactions have left a gap from this offset up to `next_offset`.
    Removed { next_offset: u64 },
    /// The partition ends at this offset, or an open transaction holds it back.
    End,
}

/// Reads the record at `offset`, and never another one.
pub(crate) async fn lookup(
    budget: &ReadersBudget,
    client: &Client,
    topic: &TopicInfo,
    partition: PartitionIndex,
    offset: u64,
    isolation: Isolation,
) -> Result<Lookup, FetchError> {
    let fetch = Fetch { budget, client, topic, partition, from: offset, isolation, key: None, bytes: 1, timeout: None };
    match fetch.run(FirstRecord(None), RECORD_BYTES_MAX).await {
        Ok(Fetched { decoded, next_offset, .. }) => Ok(match decoded.sink.0 {
            Some((found, record)) if found == offset => Lookup::Record(record, Box::new(decoded.claim)),
            Some((next_offset, _)) => Lookup::Removed { next_offset },
            None if next_offset > offset => Lookup::Removed { next_offset },
            None => Lookup::End,
        }),
        Err(FetchError::Unreadable(found)) if found.offsets.start > offset => {
            Ok(Lookup::Removed { next_offset: found.offsets.start })
        }
        Err(error) => Err(error),
    }
}

/// A sink for the first record and its offset.
pub(super) struct FirstRecord(pub(super) Option<(u64, Record)>);

impl Sink for FirstRecord {
    const KEPT_RECORD_BYTES_MIN: usize = 0;

    fn add(&mut self, offset: u64, record: Record, memory: &mut Memory) -> Added {
        memory.keep_record();
        self.0 = Some((offset, record));
        Added::Last
    }
}
