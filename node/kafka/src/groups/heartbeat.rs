//! Heartbeat: keeps the session of a member alive in the classic protocol.

use std::sync::Arc;

use quorate_coordinator::{Caller, KafkaRequest};
use quorate_kafka_protocol::{
    ApiKey,
    messages::{HeartbeatRequest, HeartbeatResponse},
};
use quorate_node_cluster::Member;

use crate::{groups, session::Session, wire::error::KafkaError};

pub(crate) async fn handle(member: &Arc<Member>, session: &Session, request: HeartbeatRequest) -> HeartbeatResponse {
    match beat(member, session, request).await {
        Ok(()) => HeartbeatResponse::default(),
        Err(error) => HeartbeatResponse { error_code: error.code, ..HeartbeatResponse::default() },
    }
}

async fn beat(member: &Arc<Member>, session: &Session, request: HeartbeatRequest) -> Result<(), KafkaError> {
    let group = groups::parse(member, &session.names, ApiKey::Heartbeat, &request.group_id)?;
    let caller =
        Caller { member: request.member_id, instance: request.group_instance_id, generation: request.generation_id };
    groups::send(member, session, &group, KafkaRequest::Heartbeat { group: group.clone(), caller }).await.map(drop)
}
