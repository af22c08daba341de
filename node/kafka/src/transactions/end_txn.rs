//! EndTxn: commits or aborts a transaction. The response is sent once all participants have the outcome.

use quorate_kafka_protocol::{
    ApiKey,
    messages::{EndTxnRequest, EndTxnResponse},
};
use quorate_node_broker::transactions;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::ProducerEpoch;

use super::failure::Failure;
use crate::{
    session::Session,
    wire::{close_reason::CloseReason, request_limits::default_deadline},
};

const FENCED_SINCE: i16 = 2;
/// The first version whose response gives the producer a new epoch.
const RAISES_EPOCH_SINCE: i16 = 5;

pub(crate) async fn handle(
    session: &Session,
    joined: &JoinedNode,
    version: i16,
    request: EndTxnRequest,
) -> Result<EndTxnResponse, CloseReason> {
    let name = &request.transactional_id;
    let raises_epoch = version >= RAISES_EPOCH_SINCE;
    let producer = ProducerEpoch { id: request.producer_id, epoch: request.producer_epoch };
    let ended = async {
        let id = session.names.transactional_id(&joined.metadata.state(), name, ApiKey::EndTxn)?;
        let next =
            transactions::end(&session.client, &id, producer, request.committed, raises_epoch, default_deadline());
        Ok::<_, Failure>(next.await?)
    };
    Ok(match ended.await {
        Ok(next) => EndTxnResponse { producer_id: next.id, producer_epoch: next.epoch, ..EndTxnResponse::default() },
        Err(failure) => {
            EndTxnResponse { error_code: failure.code(name, version >= FENCED_SINCE)?, ..EndTxnResponse::default() }
        }
    })
}
