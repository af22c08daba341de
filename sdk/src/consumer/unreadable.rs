//! Stored records that cannot be decoded.

use std::{fmt, ops::Range, sync::Arc};

use quorate_cluster_config::{PartitionId, TopicName};
use quorate_protocol::ErrorCode;
use quorate_record::Undecodable;

use crate::{error::Error, place::Place};

/// Consecutive records that are stored as their producer wrote them, but are malformed or exceed the limits of readers.
/// Every replica has the same bytes, so reading them again does not help.
///
/// It displays as in "offsets 3 to 7 of partition 0 of topic orders: " followed by the cause.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Unreadable {
    /// The topic.
    pub topic: Arc<TopicName>,
    /// The topic's id and the partition.
    pub partition: PartitionId,
    /// The offsets of the records. Reading can continue at the end of the range.
    pub offsets: Range<u64>,
    /// The reason why the records cannot be decoded.
    pub reason: String,
    code: ErrorCode,
}

impl Unreadable {
    /// Describes the records at which a [`RecordReader`](crate::RecordReader) has stopped.
    #[must_use]
    pub fn new(topic: &TopicName, partition: PartitionId, found: Undecodable) -> Self {
        let code = if found.exceeds_limit() { ErrorCode::TooLarge } else { ErrorCode::CorruptBatch };
        Self { topic: Arc::new(topic.clone()), partition, reason: found.to_string(), offsets: found.offsets, code }
    }

    /// Returns the error that reports these records. `remedy` says how to skip them.
    #[must_use]
    pub fn error(&self, remedy: &str) -> Error {
        Error::Refused {
            action: format!("read {}", self.location()),
            place: self.place(),
            code: self.code,
            message: format!(
                "{}; the producer wrote the data this way, so a retry does not help; {remedy}",
                self.reason
            ),
            outcome_unknown: false,
        }
    }

    fn place(&self) -> Box<Place> {
        Place::of_partition(Some(&self.topic), self.partition.index)
    }

    fn location(&self) -> String {
        match self.offsets {
            Range { start, end } if end > start + 1 => format!("offsets {start} to {} of {}", end - 1, self.place()),
            Range { start, .. } => format!("offset {start} of {}", self.place()),
        }
    }
}

impl fmt::Display for Unreadable {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.location(), self.reason)
    }
}
