//! The error type for records that were not, or may not have been, appended.

use std::time::Duration;

use quorate_cluster_config::{NodeId, PartitionIndex, TopicName};
use quorate_protocol::{ApiError, ErrorCode};

use super::record_limits::large_record_advice;
use crate::{
    error::{Error, advice, asked},
    place::Place,
};

/// The reason a record was not acknowledged. It displays as a single line that states what failed, why, and what to do
/// next.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProduceError {
    /// The record exceeds the record size limit; nothing was sent.
    #[error("the record is too large: {size} bytes encoded, the limit is {size_max}; {}", large_record_advice(*size_max))]
    RecordTooLarge {
        /// The encoded size of the key, value and headers, in bytes.
        size: usize,
        /// The limit, in bytes.
        size_max: usize,
    },
    /// The batch exceeds the batch size limit or the producer's buffer size; nothing was sent.
    #[error(
        "the batch is too large: {size} bytes, the limit is {size_max}; split it or increase the producer's \
         buffer_bytes"
    )]
    BatchTooLarge {
        /// The encoded size of the records before compression, in bytes.
        size: usize,
        /// The limit, in bytes.
        size_max: usize,
    },
    /// The batch contains no records; nothing was sent.
    #[error("the batch is empty: add at least one record")]
    EmptyBatch,
    /// The topic has no such partition; nothing was sent.
    #[error("{place} does not exist; valid partitions are 0 to {}", partition_count.saturating_sub(1))]
    UnknownPartition {
        /// The requested partition.
        place: Box<Place>,
        /// Number of partitions of the topic.
        partition_count: u32,
    },
    /// The producer's buffer stayed full for the whole delivery timeout; the record was not sent.
    #[error(
        "the producer buffer for {place} stayed full for {waited:.1?}: records are produced faster than the cluster \
         accepts them; reduce the rate or increase buffer_bytes"
    )]
    BufferFull {
        /// The topic.
        place: Box<Place>,
        /// The time that the record waited for buffer space.
        waited: Duration,
    },
    /// The delivery timeout expired.
    #[error(
        "no acknowledgment from {place} within {waited:.1?}{}; last error{}: {reason}; {}",
        unknown(*outcome_unknown), asked(place), advice(*code)
    )]
    TimedOut {
        /// The partition, and the last node contacted.
        place: Box<Place>,
        /// The delivery timeout.
        waited: Duration,
        /// A description of the last error.
        reason: String,
        /// The code of the last error, if a node returned it.
        code: Option<ErrorCode>,
        /// True if the record may have been appended.
        outcome_unknown: bool,
    },
    /// The response to the record's batch was lost. The producer is not idempotent, so the batch was not retried.
    #[error(
        "the response from {place} was lost{}: {reason}; it is unknown whether the records were appended; check the \
         end of the partition, or use an idempotent producer, which retries safely",
        asked(place)
    )]
    AnswerLost {
        /// The partition, and the node that was contacted.
        place: Box<Place>,
        /// The reason the response was lost.
        reason: String,
    },
    /// The partition's leader rejected the record's batch.
    #[error("{place} rejected the records: {message}{}", unknown(*outcome_unknown))]
    Refused {
        /// The partition, and the last node contacted.
        place: Box<Place>,
        /// The error code.
        code: ErrorCode,
        /// The node's error message.
        message: String,
        /// True if the record may have been appended by an earlier attempt.
        outcome_unknown: bool,
    },
    /// The partition's end offset is not the expected one, so this attempt did not append the batch.
    #[error(
        "{place} does not end at offset {expected}: {message}{}; read the new records before you retry",
        unknown(*outcome_unknown)
    )]
    EndOffsetMismatch {
        /// The partition, and the last node contacted.
        place: Box<Place>,
        /// The end offset the batch was conditional on.
        expected: u64,
        /// The node's error message.
        message: String,
        /// True if an earlier attempt, whose response was lost, may still be appended. To find out, read from the
        /// expected offset once there are records at it.
        outcome_unknown: bool,
    },
    /// An earlier batch failed, and appending this one would have left a gap.
    #[error(
        "delivery to {place} was aborted because an earlier batch failed{}; cause: {reason}",
        unknown(*outcome_unknown)
    )]
    EarlierBatchFailed {
        /// The partition, and the last node contacted.
        place: Box<Place>,
        /// The reason the earlier batch failed.
        reason: String,
        /// True if the record may have been appended.
        outcome_unknown: bool,
    },
    /// The batch could not be encoded; it was not sent.
    #[error("the record batch could not be encoded: {0}")]
    Encode(String),
    /// The producer could not get a producer id from the cluster; the record was not sent.
    #[error("the producer could not be initialized: {0}")]
    Setup(#[source] Error),
    /// The producer was closed; the record was not sent.
    #[error("the producer is closed; build another one to send more records")]
    Closed,
    /// The delivery task stopped, because the runtime shut down.
    #[error("delivery to {place} stopped before it was acknowledged; close the producer before the runtime shuts down")]
    Stopped {
        /// The partition, and the last node contacted.
        place: Box<Place>,
    },
}

fn unknown(outcome_unknown: bool) -> &'static str {
    if outcome_unknown { "; it is unknown whether the records were appended" } else { "" }
}

impl ProduceError {
    /// Returns true if resending the record may succeed. Resending may create a duplicate unless
    /// [`has_no_side_effects`](Self::has_no_side_effects) is true.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::BufferFull { .. }
            | Self::TimedOut { .. }
            | Self::AnswerLost { .. }
            | Self::EarlierBatchFailed { .. } => true,
            Self::Refused { code, .. } => {
                // The producer continues under a new producer id.
                ApiError::new(*code, "").is_retryable()
                    || matches!(code, ErrorCode::OutOfOrderSequence | ErrorCode::UnknownProducer)
            }
            Self::Setup(error) => error.is_retryable(),
            Self::RecordTooLarge { .. }
            | Self::BatchTooLarge { .. }
            | Self::EmptyBatch
            | Self::EndOffsetMismatch { .. }
            | Self::UnknownPartition { .. }
            | Self::Encode(_)
            | Self::Closed
            | Self::Stopped { .. } => false,
        }
    }

    /// Returns true if the record is guaranteed not to have been appended.
    #[must_use]
    pub fn has_no_side_effects(&self) -> bool {
        match self {
            Self::TimedOut { outcome_unknown, .. }
            | Self::Refused { outcome_unknown, .. }
            | Self::EndOffsetMismatch { outcome_unknown, .. }
            | Self::EarlierBatchFailed { outcome_unknown, .. } => !outcome_unknown,
            Self::AnswerLost { .. } | Self::Stopped { .. } => false,
            Self::RecordTooLarge { .. }
            | Self::BatchTooLarge { .. }
            | Self::EmptyBatch
            | Self::UnknownPartition { .. }
            | Self::BufferFull { .. }
            | Self::Encode(_)
            | Self::Setup(_)
            | Self::Closed => true,
        }
    }

    /// Returns the record's topic and partition and the last node contacted, where known.
    #[must_use]
    pub fn place(&self) -> Option<&Place> {
        match self {
            Self::UnknownPartition { place, .. }
            | Self::BufferFull { place, .. }
            | Self::TimedOut { place, .. }
            | Self::AnswerLost { place, .. }
            | Self::Refused { place, .. }
            | Self::EndOffsetMismatch { place, .. }
            | Self::EarlierBatchFailed { place, .. }
            | Self::Stopped { place } => Some(place),
            Self::Setup(error) => error.place(),
            Self::RecordTooLarge { .. }
            | Self::BatchTooLarge { .. }
            | Self::EmptyBatch
            | Self::Encode(_)
            | Self::Closed => None,
        }
    }

    /// Returns the record's topic.
    #[must_use]
    pub fn topic(&self) -> Option<&TopicName> {
        self.place()?.topic.as_ref()
    }

    /// Returns the record's partition.
    #[must_use]
    pub fn partition(&self) -> Option<PartitionIndex> {
        self.place()?.partition
    }

    /// Returns the last node contacted.
    #[must_use]
    pub fn node(&self) -> Option<NodeId> {
        self.place()?.node
    }

    /// Returns the error code, if a node rejected the record.
    #[must_use]
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused { code, .. } => Some(*code),
            Self::TimedOut { code, .. } => *code,
            Self::Setup(error) => error.code(),
            Self::RecordTooLarge { .. } | Self::BatchTooLarge { .. } => Some(ErrorCode::TooLarge),
            Self::EndOffsetMismatch { .. } => Some(ErrorCode::EndOffsetMismatch),
            Self::UnknownPartition { .. } => Some(ErrorCode::UnknownPartition),
            _ => None,
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn place() -> Place {
        Place { topic: Some(TopicName::parse("orders").unwrap()), partition: Some(3), node: Some(NodeId(2)) }
    }

    #[test]
    fn a_timeout_says_that_the_outcome_is_unknown_only_where_it_is() {
        let timed_out = |outcome_unknown| ProduceError::TimedOut {
            place: Box::new(place()),
            waited: Duration::from_secs(30),
            reason: "no leader".into(),
            code: None,
            outcome_unknown,
        };
        assert_eq!(
            timed_out(true).to_string(),
            "no acknowledgment from partition 3 of topic orders within 30.0s; it is unknown whether the records were \
             appended; last error (node 2): no leader; check which nodes are up with `quorate node list`, or \
             increase the timeout"
        );
        let error = timed_out(false);
        assert!(!error.to_string().contains("unknown"));
        assert_eq!((error.topic().unwrap().to_string().as_str(), error.partition()), ("orders", Some(3)));
        assert_eq!(error.node(), Some(NodeId(2)));
        assert!(timed_out(false).has_no_side_effects() && !timed_out(true).has_no_side_effects());
    }

    #[test]
    fn a_mismatch_is_no_reason_to_send_the_same_again_and_says_what_to_do() {
        let mismatch = |outcome_unknown| ProduceError::EndOffsetMismatch {
            place: Box::new(place()),
            expected: 42,
            message: "its end offset is 43".into(),
            outcome_unknown,
        };
        assert_eq!(
            mismatch(false).to_string(),
            "partition 3 of topic orders does not end at offset 42: its end offset is 43; read the new records \
             before you retry"
        );
        assert!(mismatch(true).to_string().contains("it is unknown whether the records were appended"));
        assert!(!mismatch(false).is_retryable() && mismatch(false).has_no_side_effects());
        assert!(!mismatch(true).has_no_side_effects());
        assert_eq!(mismatch(true).code(), Some(ErrorCode::EndOffsetMismatch));
    }

    #[test]
    fn a_record_that_is_too_large_is_refused_for_good() {
        let error = ProduceError::RecordTooLarge { size: 2_000_000, size_max: 1_048_576 };
        assert_eq!(
            error.to_string(),
            "the record is too large: 2000000 bytes encoded, the limit is 1048576; split it, store a reference, or set \
             the topic's max.message.bytes to 8388608"
        );
        for (size_max, can_be_raised) in [(65_475, true), (8_388_546, true), (8_388_547, false)] {
            let text = ProduceError::RecordTooLarge { size: 9_000_000, size_max }.to_string();
            assert_eq!(text.contains("max.message.bytes"), can_be_raised, "{text}");
        }
        assert!(!error.is_retryable() && error.has_no_side_effects());
        assert_eq!(error.code(), Some(ErrorCode::TooLarge));
    }
}
