//! InitProducerId with a transactional id: fences earlier producers, and ends their transaction.

use std::time::Duration;

use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{InitProducerIdRequest, InitProducerIdResponse},
};
use quorate_node_broker::transactions;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::ProducerEpoch;

use super::failure::Failure;
use crate::{
    session::Session,
    wire::{close_reason::CloseReason, error::KafkaError, request_limits::default_deadline},
};

/// The first version in which a producer can name its current epoch (KIP-360). Its clients also retry on a new
/// connection, so the coordinator may close a stale one.
const CURRENT_EPOCH_SINCE: i16 = 3;
const FENCED_SINCE: i16 = 4;

pub(crate) async fn handle(
    session: &Session,
    joined: &JoinedNode,
    version: i16,
    name: &str,
    request: &InitProducerIdRequest,
) -> Result<InitProducerIdResponse, CloseReason> {
    let initialized = async {
        let id = session.names.transactional_id(&joined.metadata.state(), name, ApiKey::InitProducerId)?;
        let current = match (request.producer_id, request.producer_epoch) {
            (-1, -1) => None,
            (id @ 0.., epoch @ 0..) => Some(ProducerEpoch { id, epoch }),
            _ => return Err(KafkaError::from(ErrorCode::INVALID_REQUEST).into()),
        };
        let timeout = Duration::from_millis(u64::try_from(request.transaction_timeout_ms).unwrap_or(0));
        let is_ordered = version >= CURRENT_EPOCH_SINCE;
        Ok::<_, Failure>(
            transactions::init(&session.client, &id, timeout, current, is_ordered, default_deadline()).await?,
        )
    };
    let (error_code, producer_id, producer_epoch) = match initialized.await {
        Ok(producer) => (ErrorCode::NONE, producer.id, producer.epoch),
        Err(failure) => (failure.code(name, version >= FENCED_SINCE)?, -1, -1),
    };
    Ok(InitProducerIdResponse { error_code, producer_id, producer_epoch, ..InitProducerIdResponse::default() })
}
