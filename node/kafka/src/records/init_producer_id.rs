//! InitProducerId: allocates ids for idempotent producers.

use std::sync::Arc;

use quorate_kafka_protocol::{
    ErrorCode,
    messages::{InitProducerIdRequest, InitProducerIdResponse},
};
use quorate_node_broker::admin;
use quorate_node_cluster::JoinedNode;

use crate::{
    log,
    session::Session,
    transactions::init_producer,
    wire::{close_reason::CloseReason, request_limits::default_deadline},
};

/// Allocates a producer id. Without a transactional id, a producer that requests an epoch bump for its existing id gets
/// a new id, which serves the same purpose.
pub(crate) async fn handle(
    session: &Session,
    joined: &Arc<JoinedNode>,
    version: i16,
    request: InitProducerIdRequest,
) -> Result<InitProducerIdResponse, CloseReason> {
    if let Some(id) = &request.transactional_id {
        return init_producer::handle(session, joined, version, id, &request).await;
    }
    Ok(match admin::allocate_producer_id(joined, default_deadline()).await {
        Ok(id) => InitProducerIdResponse { producer_id: id.0.cast_signed(), ..InitProducerIdResponse::default() },
        Err(error) => {
            tracing::debug!(target: log::TARGET, %error, "cannot allocate a producer id for a Kafka client");
            // The client retries.
            let error_code = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
            InitProducerIdResponse { error_code, ..InitProducerIdResponse::default() }
        }
    })
}
