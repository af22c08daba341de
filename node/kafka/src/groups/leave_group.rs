//! LeaveGroup: removes members from a group in the classic protocol.

use std::sync::Arc;

use quorate_coordinator::{KafkaAnswer, KafkaRefusal, KafkaRequest};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{LeaveGroupRequest, LeaveGroupRequestMember, LeaveGroupResponse, LeaveGroupResponseMember},
};
use quorate_node_cluster::JoinedNode;

use crate::{groups, session::Session, wire::error::KafkaError};

pub(crate) async fn handle(
    joined: &Arc<JoinedNode>,
    session: &Session,
    version: i16,
    request: LeaveGroupRequest,
) -> LeaveGroupResponse {
    let leaving = match version {
        // A single member, whose result is the result of the request.
        ..3 => vec![LeaveGroupRequestMember { member_id: request.member_id, ..LeaveGroupRequestMember::default() }],
        _ => request.members,
    };
    let left = match leave(joined, session, &request.group_id, &leaving).await {
        Ok(left) => left,
        Err(error) => return LeaveGroupResponse { error_code: error.code, ..LeaveGroupResponse::default() },
    };
    let code =
        |left: Result<(), KafkaRefusal>| left.map_or_else(|error| KafkaError::from(error).code, |()| ErrorCode::NONE);
    let mut codes = left.into_iter().map(code);
    if version < 3 {
        return LeaveGroupResponse { error_code: codes.next().unwrap_or_default(), ..LeaveGroupResponse::default() };
    }
    let result = |(member, error_code): (LeaveGroupRequestMember, ErrorCode)| LeaveGroupResponseMember {
        member_id: member.member_id,
        group_instance_id: member.group_instance_id,
        error_code,
    };
    LeaveGroupResponse {
        members: leaving.into_iter().zip(codes).map(result).collect(),
        ..LeaveGroupResponse::default()
    }
}

async fn leave(
    joined: &Arc<JoinedNode>,
    session: &Session,
    group: &str,
    leaving: &[LeaveGroupRequestMember],
) -> Result<Vec<Result<(), KafkaRefusal>>, KafkaError> {
    let group = groups::parse(joined, &session.names, ApiKey::LeaveGroup, group)?;
    let members = leaving.iter().map(|member| (member.member_id.clone(), member.group_instance_id.clone())).collect();
    match groups::send(joined, session, &group, KafkaRequest::Leave { group: group.clone(), members }).await? {
        KafkaAnswer::Left(left) => Ok(left),
        other => Err(groups::unexpected(&other)),
    }
}
