//! InitProducerId.

use std::sync::Arc;

use quorate_kafka_protocol::{
    ErrorCode,
    messages::{InitProducerIdRequest, InitProducerIdResponse},
};
use quorate_node_broker::admin;
use quorate_node_cluster::Member;

use crate::{log, wire::request_limits::default_deadline};

/// Gives out a producer id. A producer that has one already asks for a greater epoch, and is as well served with a new id.
pub(crate) async fn answer(member: &Arc<Member>, request: InitProducerIdRequest) -> InitProducerIdResponse {
    let refused = |error_code| InitProducerIdResponse { error_code, ..InitProducerIdResponse::default() };
    if let Some(id) = request.transactional_id {
        log::REFUSED_KAFKA_REQUEST.count(format_args!("transactional id {id:?}: there are no transactions"));
        // The one code after which all clients stop, instead of asking again for ever.
        return refused(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
    }
    match admin::allocate_producer_id(member, default_deadline()).await {
        Ok(id) => InitProducerIdResponse { producer_id: id.0.cast_signed(), ..InitProducerIdResponse::default() },
        Err(error) => {
            tracing::debug!(target: log::TARGET, %error, "there is no producer id for a Kafka client");
            // The client asks again.
            refused(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)
        }
    }
}
