//! Heartbeat.

use std::sync::Arc;

use quorate_coordinator::{Caller, KafkaRequest};
use quorate_kafka_protocol::{
    ApiKey,
    messages::{HeartbeatRequest, HeartbeatResponse},
};

use super::{groups, names::Names, refusal::Refusal};
use crate::cluster::Member;

pub(super) async fn answer(member: &Arc<Member>, names: &Names, request: HeartbeatRequest) -> HeartbeatResponse {
    match beat(member, names, request).await {
        Ok(()) => HeartbeatResponse::default(),
        Err(refusal) => HeartbeatResponse { error_code: refusal.code, ..HeartbeatResponse::default() },
    }
}

async fn beat(member: &Arc<Member>, names: &Names, request: HeartbeatRequest) -> Result<(), Refusal> {
    let group = groups::parse(member, names, ApiKey::Heartbeat, &request.group_id)?;
    let caller =
        Caller { member: request.member_id, instance: request.group_instance_id, generation: request.generation_id };
    groups::ask(member, names, &group, KafkaRequest::Heartbeat { group: group.clone(), caller }).await.map(drop)
}
