//! Conversion of internal errors into error responses for clients.

use quorate_cluster_config::{
    PartitionId, SYSTEM_STREAM, TopicName,
    limits::{DELIVERY_TIMEOUT_MAX, OPEN_TRANSACTIONS_MAX, PRODUCERS_PER_PARTITION_MAX},
};
use quorate_metadata::MetadataRefusal;
use quorate_node_cluster::{ExecuteError, InviteError};
use quorate_protocol::{ApiError, ErrorCode};
use quorate_raft::{AppendError, FetchError, LookupError, Outcome, ProposeError};
use quorate_record::BatchError;

pub(crate) fn not_ready() -> ApiError {
    ApiError::new(ErrorCode::NotReady, "the node is not part of a cluster yet; try again")
}

pub(crate) fn system_topic(name: &TopicName) -> ApiError {
    let and_retention = if *name == TopicName::audit() { " and retention" } else { "" };
    let message = format!(
        "topic {name} is a system topic: only its replication factor{and_retention} can be changed; use a stream \
         other than {SYSTEM_STREAM}"
    );
    ApiError::new(ErrorCode::InvalidRequest, message)
}

pub(crate) fn timeout(what: &str) -> ApiError {
    ApiError::new(ErrorCode::Timeout, format!("{what} timed out; it may or may not have taken effect"))
}

pub(crate) fn of_proposal(partition: PartitionId, error: &ProposeError) -> ApiError {
    match error {
        ProposeError::NotLeader { leader } => {
            ApiError::not_leader(format!("this node does not lead partition {}", partition.index), *leader)
        }
        ProposeError::Unknown(why) => {
            ApiError::new(ErrorCode::Unavailable, format!("partition {}: outcome unknown: {why}", partition.index))
        }
        ProposeError::Stopped(why) => ApiError::new(
            ErrorCode::Storage,
            format!("the replica of partition {} has stopped: {why}", partition.index),
        ),
    }
}

pub(crate) fn of_lookup(partition: PartitionId, error: &LookupError) -> ApiError {
    match error {
        LookupError::Propose(error) => of_proposal(partition, error),
        LookupError::Fetch(FetchError::Missing(_)) => catching_up(partition),
        LookupError::Fetch(error) => ApiError::new(ErrorCode::Storage, format!("the log cannot be read: {error}")),
    }
}

/// The error for records that a replica does not have yet, or not any more. The client tries again, or elsewhere.
pub(crate) fn catching_up(partition: PartitionId) -> ApiError {
    let message = format!("this replica of partition {} is catching up; try again", partition.index);
    ApiError::new(ErrorCode::Unavailable, message)
}

pub(crate) fn of_append(partition: PartitionId, error: &AppendError) -> ApiError {
    let outcome = match error {
        AppendError::Propose(error) => return of_proposal(partition, error),
        AppendError::Refused(outcome) => outcome,
    };
    let index = partition.index;
    match outcome {
        Outcome::OutOfOrderSequence { expected } => ApiError::new(
            ErrorCode::OutOfOrderSequence,
            format!("partition {index}: the producer's next sequence is {expected}"),
        ),
        Outcome::Fenced { epoch } => ApiError::new(
            ErrorCode::ProducerFenced,
            format!("partition {index}: a producer of epoch {epoch} has taken over; this one must stop"),
        ),
        Outcome::UnknownProducer => ApiError::new(
            ErrorCode::UnknownProducer,
            format!("partition {index}: the producer is unknown and its batch does not start at sequence 0"),
        ),
        Outcome::TooManyProducers => ApiError::new(
            ErrorCode::TooManyProducers,
            format!(
                "partition {index} is tracking its maximum of {PRODUCERS_PER_PARTITION_MAX} producers and cannot \
                 evict any yet, because each may retry batches from the last {} minutes; reuse one producer for many \
                 records and close it when done, or use a producer that is not idempotent",
                DELIVERY_TIMEOUT_MAX.as_secs() / 60
            ),
        ),
        Outcome::KeyReused { base_offset } => ApiError::new(
            ErrorCode::KeyReused,
            format!(
                "partition {index} has different records under this idempotency key, starting at offset \
                 {base_offset}; resend the same records, or use another key"
            ),
        ),
        Outcome::EndOffsetMismatch { end_offset } => ApiError::new(
            ErrorCode::EndOffsetMismatch,
            format!("partition {index}: the end offset is {end_offset}, not the expected one"),
        ),
        // The retry asks the coordinator again, which knows the fate of the transaction.
        Outcome::TransactionClosed => ApiError::new(
            ErrorCode::Overloaded,
            format!("partition {index}: the batch's transaction has ended; try again"),
        ),
        Outcome::OtherTransaction => ApiError::new(
            ErrorCode::Overloaded,
            format!(
                "partition {index}: the batch does not belong to its producer's open transaction; end that, and try \
                 again"
            ),
        ),
        Outcome::TooManyTransactions => ApiError::new(
            ErrorCode::Overloaded,
            format!("partition {index} has its maximum of {OPEN_TRANSACTIONS_MAX} open transactions; try again"),
        ),
        Outcome::Noted
        | Outcome::Appended { .. }
        | Outcome::Duplicate { .. }
        | Outcome::Trimmed { .. }
        | Outcome::Expired { .. }
        | Outcome::Compacted { .. }
        | Outcome::StaleStep => {
            ApiError::new(ErrorCode::Unavailable, format!("partition {index}: the outcome was lost"))
        }
    }
}

pub(crate) fn of_batch(error: &BatchError) -> ApiError {
    let code = match error {
        BatchError::TooLarge { .. }
        | BatchError::TooManyRecords { .. }
        | BatchError::DecompressedTooLarge { .. }
        | BatchError::ForeignTooLarge { .. } => ErrorCode::TooLarge,
        _ => ErrorCode::CorruptBatch,
    };
    let cause = match error {
        BatchError::MalformedRecord { index, source } => format!("record {index} would be unreadable: {source}"),
        error => error.to_string(),
    };
    let advice = if code == ErrorCode::TooLarge { "; send fewer or smaller records" } else { "" };
    ApiError::new(code, format!("the record batch was rejected: {cause}{advice}"))
}

/// Returns the error for a feature that needs a higher metadata level.
pub(crate) fn below_level(not_yet: &quorate_metadata::LevelTooLow) -> ApiError {
    // If no node is too old, the metadata level is about to be raised.
    let code = if not_yet.older.is_empty() { ErrorCode::NotReady } else { ErrorCode::NotUpgraded };
    ApiError::new(code, not_yet.to_string())
}

/// Converts the rejection of a metadata command.
pub fn of_refusal(rejection: &MetadataRefusal) -> ApiError {
    let code = match rejection {
        MetadataRefusal::TopicExists(_) => ErrorCode::TopicExists,
        MetadataRefusal::UnknownTopic(_) => ErrorCode::UnknownTopic,
        MetadataRefusal::UnknownNode(_) => ErrorCode::UnknownNode,
        MetadataRefusal::NodeRemoved(_) => ErrorCode::NodeRemoved,
        MetadataRefusal::NotEnoughNodes { .. } | MetadataRefusal::TooFewNodesLeft { .. } => ErrorCode::NotEnoughNodes,
        MetadataRefusal::TooManyTopics(_)
        | MetadataRefusal::TooManyPartitions(_)
        | MetadataRefusal::NoSuchReplica { .. }
        | MetadataRefusal::NotUnderstood { .. }
        | MetadataRefusal::InvalidConfig(_)
        | MetadataRefusal::FewerPartitions { .. }
        | MetadataRefusal::NoSuchMove(_)
        | MetadataRefusal::MoveTooFar(_)
        | MetadataRefusal::Invalid(_) => ErrorCode::InvalidRequest,
    };
    ApiError::new(code, rejection.to_string())
}

pub(crate) fn of_execution(error: &ExecuteError) -> ApiError {
    let code = match error {
        ExecuteError::NoLeader | ExecuteError::Withdrawn => ErrorCode::Unavailable,
        ExecuteError::Unknown(_) => ErrorCode::Timeout,
    };
    ApiError::new(code, error.to_string())
}

pub(crate) fn of_invitation(error: &InviteError) -> ApiError {
    let code = match error {
        InviteError::Unreachable(_) => ErrorCode::NodeUnreachable,
        InviteError::Refused { .. } => ErrorCode::InvalidRequest,
        InviteError::Unknown(..) => ErrorCode::Timeout,
    };
    ApiError::new(code, error.to_string())
}
