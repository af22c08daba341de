//! Heartbeat: keeps the session of a member alive in the classic protocol.

use std::sync::Arc;

use quorate_coordinator::{Caller, KafkaRequest};
use quorate_kafka_protocol::{
    ApiKey,
    messages::{HeartbeatRequest, HeartbeatResponse},
};
use quorate_node_cluster::JoinedNode;

use crate::{groups, session::Session, wire::error::KafkaError};

pub(crate) async fn handle(
    joined: &Arc<JoinedNode>,
    session: &Session,
    request: HeartbeatRequest,
) -> HeartbeatResponse {
    match beat(joined, session, request).await {
        Ok(()) => HeartbeatResponse::default(),
        Err(error) => HeartbeatResponse { error_code: error.code, ..HeartbeatResponse::default() },
    }
}

async fn beat(joined: &Arc<JoinedNode>, session: &Session, request: HeartbeatRequest) -> Result<(), KafkaError> {
    let group = groups::parse(joined, &session.names, ApiKey::Heartbeat, &request.group_id)?;
    let caller =
        Caller { member: request.member_id, instance: request.group_instance_id, generation: request.generation_id };
    groups::send(joined, session, &group, KafkaRequest::Heartbeat { group: group.clone(), caller }).await.map(drop)
}
