//! InitProducerId: allocates ids for idempotent producers.

use std::sync::Arc;

use quorate_kafka_protocol::{
    ErrorCode,
    messages::{InitProducerIdRequest, InitProducerIdResponse},
};
use quorate_node_broker::admin;
use quorate_node_cluster::Member;

use crate::{log, wire::request_limits::default_deadline};

/// Allocates a producer id. A producer that requests an epoch bump for its existing id gets a new id, which serves the
/// same purpose.
pub(crate) async fn handle(member: &Arc<Member>, request: InitProducerIdRequest) -> InitProducerIdResponse {
    let error_response = |error_code| InitProducerIdResponse { error_code, ..InitProducerIdResponse::default() };
    if let Some(id) = request.transactional_id {
        log::REJECTED_KAFKA_REQUEST.count(format_args!("transactional id {id:?}: transactions are not supported"));
        // The only error code that all clients treat as fatal instead of retrying forever.
        return error_response(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
    }
    match admin::allocate_producer_id(member, default_deadline()).await {
        Ok(id) => InitProducerIdResponse { producer_id: id.0.cast_signed(), ..InitProducerIdResponse::default() },
        Err(error) => {
            tracing::debug!(target: log::TARGET, %error, "cannot allocate a producer id for a Kafka client");
            // The client retries.
            error_response(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)
        }
    }
}
