//! The failures of a transactional producer's requests, and their Kafka error codes.

use quorate_coordinator::{KafkaRefusal, TransactionRefusal};
use quorate_kafka_protocol::ErrorCode;
use quorate_node_broker::transactions::TransactionError;

use crate::{
    groups, log,
    wire::{close_reason::CloseReason, error::KafkaError},
};

/// The failure of a request.
#[derive(Debug)]
pub(super) enum Failure {
    Rejected(KafkaError),
    /// The request may have been delayed on a connection that its client has abandoned. A response would make a live
    /// client fail, whereas it retries after a disconnect.
    StaleConnection,
}

impl Failure {
    /// Returns the error code of the response. `knows_fenced` is true if its version has `PRODUCER_FENCED`.
    pub(super) fn code(self, id: &str, knows_fenced: bool) -> Result<ErrorCode, CloseReason> {
        let Self::Rejected(KafkaError { code, message }) = self else { return Err(CloseReason::StaleConnection) };
        let reason = message.unwrap_or_default();
        match code {
            // The responses have no field for the reason.
            ErrorCode::INVALID_TRANSACTION_TIMEOUT
            | ErrorCode::INVALID_TXN_STATE
            | ErrorCode::POLICY_VIOLATION
            | ErrorCode::UNKNOWN_SERVER_ERROR => {
                log::REJECTED_KAFKA_REQUEST.count(format_args!("transactional id {id:?}: {code}: {reason}"));
            }
            _ => tracing::debug!(target: log::TARGET, id, %code, reason, "rejected a Kafka transaction request"),
        }
        Ok(if knows_fenced && code == ErrorCode::INVALID_PRODUCER_EPOCH { ErrorCode::PRODUCER_FENCED } else { code })
    }
}

impl From<KafkaError> for Failure {
    fn from(error: KafkaError) -> Self {
        Self::Rejected(error)
    }
}

impl From<TransactionError> for Failure {
    fn from(error: TransactionError) -> Self {
        Self::Rejected(match error {
            TransactionError::Refused(TransactionRefusal::StaleConnection) => return Self::StaleConnection,
            TransactionError::Refused(rejection) => (&rejection).into(),
            // Producers abort after this code, and treat the usual codes of these rejections as fatal.
            TransactionError::KafkaGroup(
                rejection @ (KafkaRefusal::StaleEpoch | KafkaRefusal::FencedEpoch | KafkaRefusal::UnknownGroup),
            ) => KafkaError::new(ErrorCode::ILLEGAL_GENERATION, rejection.to_string()),
            TransactionError::KafkaGroup(rejection) => rejection.into(),
            TransactionError::Group(rejection) => KafkaError::new(ErrorCode::POLICY_VIOLATION, rejection.to_string()),
            TransactionError::Api(error) => groups::unavailable(error),
        })
    }
}
