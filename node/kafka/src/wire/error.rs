//! The mapping of errors to Kafka error codes.
//!
//! Codes are chosen by how clients react to them. All clients retry after codes 6, 7, 19 and 56 without losing data.
//! Some clients fail immediately on other codes that Kafka's documentation lists as retriable.

use quorate_coordinator::TransactionRefusal;
use quorate_kafka_protocol::ErrorCode;
use quorate_node_broker::{counters::COUNTERS, partitions::append::AppendRejection};
use quorate_protocol::{ApiError, ErrorCode as ApiCode};
use quorate_record::BatchError;

/// A Kafka error code, with a one-line message for the responses that have a field for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KafkaError {
    pub(crate) code: ErrorCode,
    pub(crate) message: Option<String>,
}

impl KafkaError {
    /// Converts the error of a request that deletes records of a topic, which may be protected.
    pub(crate) fn of_deletion(
        error: ApiError,
        state: &quorate_metadata::MetadataState,
        topic: quorate_cluster_config::TopicId,
    ) -> Self {
        let error = Self::from(error);
        let is_protected = error.code == ErrorCode::INVALID_REQUEST && state.topic_options(topic).is_protected();
        if is_protected { Self { code: ErrorCode::POLICY_VIOLATION, ..error } } else { error }
    }

    pub(crate) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: Some(message.into()) }
    }
}

impl From<ErrorCode> for KafkaError {
    fn from(code: ErrorCode) -> Self {
        Self { code, message: None }
    }
}

impl From<&Self> for KafkaError {
    fn from(error: &Self) -> Self {
        error.clone()
    }
}

impl From<ApiError> for KafkaError {
    fn from(error: ApiError) -> Self {
        COUNTERS.count_error(error.code);
        Self::new(error_code(error.code), error.message)
    }
}

impl From<AppendRejection> for KafkaError {
    fn from(rejection: AppendRejection) -> Self {
        let code = match &rejection {
            // The only batch error that a retry can fix.
            AppendRejection::Batch(BatchError::CrcMismatch { .. }) => Some(ErrorCode::CORRUPT_MESSAGE),
            AppendRejection::Batch(BatchError::UnsupportedCompression { .. }) => {
                Some(ErrorCode::UNSUPPORTED_COMPRESSION_TYPE)
            }
            AppendRejection::ReadOnly(_) => Some(ErrorCode::POLICY_VIOLATION),
            AppendRejection::Timestamp(_) => Some(ErrorCode::INVALID_TIMESTAMP),
            AppendRejection::NoKey(_) | AppendRejection::MisplacedKey(_) => Some(ErrorCode::INVALID_RECORD),
            AppendRejection::Transaction(TransactionRefusal::Busy | TransactionRefusal::StaleConnection) => {
                Some(ErrorCode::NOT_ENOUGH_REPLICAS)
            }
            AppendRejection::Transaction(rejection) => Some(Self::from(rejection).code),
            _ => None,
        };
        let error = Self::from(ApiError::from(rejection));
        Self { code: code.unwrap_or(error.code), ..error }
    }
}

impl From<&TransactionRefusal> for KafkaError {
    fn from(rejection: &TransactionRefusal) -> Self {
        let code = match rejection {
            // Kafka also fences the producer of a transaction that has timed out. Kafka Streams recovers from that, but
            // not from `TRANSACTION_ABORTABLE`.
            TransactionRefusal::Fenced | TransactionRefusal::Aborted => ErrorCode::INVALID_PRODUCER_EPOCH,
            TransactionRefusal::UnknownProducer => ErrorCode::INVALID_PRODUCER_ID_MAPPING,
            TransactionRefusal::InvalidState(_) => ErrorCode::INVALID_TXN_STATE,
            TransactionRefusal::Busy | TransactionRefusal::StaleConnection => ErrorCode::CONCURRENT_TRANSACTIONS,
            TransactionRefusal::InvalidTimeout(_) => ErrorCode::INVALID_TRANSACTION_TIMEOUT,
            TransactionRefusal::LimitReached(_) => ErrorCode::POLICY_VIOLATION,
        };
        Self::new(code, rejection.to_string())
    }
}

/// Returns the usual Kafka error code for an error of the broker layer.
#[must_use]
pub fn error_code(code: ApiCode) -> ErrorCode {
    match code {
        ApiCode::UnknownTopic | ApiCode::TopicDeleted | ApiCode::UnknownPartition => {
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        }
        ApiCode::TopicExists => ErrorCode::TOPIC_ALREADY_EXISTS,
        // If the replica is still starting, the client also looks up the leader again.
        ApiCode::NotLeader | ApiCode::NotReady => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        // The request may or may not have taken effect.
        ApiCode::Unavailable | ApiCode::Timeout => ErrorCode::REQUEST_TIMED_OUT,
        ApiCode::Overloaded | ApiCode::DiskFull => ErrorCode::NOT_ENOUGH_REPLICAS,
        ApiCode::Storage => ErrorCode::KAFKA_STORAGE_ERROR,
        ApiCode::CorruptBatch => ErrorCode::INVALID_RECORD,
        ApiCode::TooLarge => ErrorCode::MESSAGE_TOO_LARGE,
        ApiCode::NotEnoughNodes => ErrorCode::INVALID_REPLICATION_FACTOR,
        ApiCode::OutOfOrderSequence => ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
        ApiCode::ProducerFenced => ErrorCode::INVALID_PRODUCER_EPOCH,
        ApiCode::UnknownProducer => ErrorCode::UNKNOWN_PRODUCER_ID,
        ApiCode::TooManyProducers | ApiCode::LimitReached => ErrorCode::POLICY_VIOLATION,
        ApiCode::OffsetOutOfRange => ErrorCode::OFFSET_OUT_OF_RANGE,
        ApiCode::UnknownGroup => ErrorCode::GROUP_ID_NOT_FOUND,
        ApiCode::UnknownMember => ErrorCode::UNKNOWN_MEMBER_ID,
        ApiCode::MemberFenced => ErrorCode::FENCED_MEMBER_EPOCH,
        ApiCode::GroupNotEmpty => ErrorCode::NON_EMPTY_GROUP,
        ApiCode::NotAuthenticated => ErrorCode::SASL_AUTHENTICATION_FAILED,
        ApiCode::NotAuthorized => ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        // Conditional appends, idempotency keys and node management are not part of the Kafka protocol.
        ApiCode::InvalidRequest
        | ApiCode::KeyReused
        | ApiCode::NotUpgraded
        | ApiCode::EndOffsetMismatch
        | ApiCode::UnknownNode
        | ApiCode::NodeRemoved
        | ApiCode::NodeUnreachable => ErrorCode::INVALID_REQUEST,
    }
}
