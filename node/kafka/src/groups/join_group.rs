//! JoinGroup: the first phase of a rebalance in the classic protocol.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use quorate_cluster_config::limits::REBALANCE_TIMEOUT_BOUNDS;
use quorate_coordinator::{CoordinatorState, KafkaAnswer, KafkaJoin, KafkaRequest};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{JoinGroupRequest, JoinGroupResponse, JoinGroupResponseMember},
};
use quorate_node_cluster::{JoinedNode, budget::Claim};

use super::topic_renaming::{CONSUMER_PROTOCOL_TYPE, Renaming};
use crate::{groups, session::Session, wire::error::KafkaError};

/// The first version in which clients join in two steps, so that a lost response leaves no orphaned member.
const TWO_STEP_JOIN_SINCE: i16 = 4;
/// The first version in which the group leader can be instructed to skip the assignment.
const SKIP_ASSIGNMENT_SINCE: i16 = 9;

pub(crate) async fn handle(
    session: &Session,
    joined: &Arc<JoinedNode>,
    version: i16,
    request: JoinGroupRequest,
    claim: Claim,
) -> JoinGroupResponse {
    let own_id = request.member_id.clone();
    match join(session, joined, version, request, claim).await {
        Ok(response) => response,
        Err((error, member_id)) => JoinGroupResponse {
            error_code: error.code,
            // Null from version 7 on, and empty before.
            protocol_name: (version < 7).then(String::new),
            member_id: member_id.unwrap_or(own_id),
            ..JoinGroupResponse::default()
        },
    }
}

/// Joins the group. An error may include the member id with which the client must rejoin.
async fn join(
    session: &Session,
    joined: &Arc<JoinedNode>,
    version: i16,
    request: JoinGroupRequest,
    claim: Claim,
) -> Result<JoinGroupResponse, (KafkaError, Option<String>)> {
    let group = groups::parse(joined, &session.names, ApiKey::JoinGroup, &request.group_id);
    let group = group.map_err(|error| (error, None))?;
    let milliseconds = |ms: i32| Duration::from_millis(u64::try_from(ms).unwrap_or(0));
    let session_timeout = milliseconds(request.session_timeout_ms);
    let rebalance_timeout = match request.rebalance_timeout_ms {
        ..0 => session_timeout,
        ms => milliseconds(ms),
    };
    let client = session.client_name();
    let new_member = CoordinatorState::new_member_id(&client, rand::random());
    let mut renaming = Renaming::for_group(&session.names);
    let mut full = |metadata| match request.protocol_type == CONSUMER_PROTOCOL_TYPE {
        true => renaming.subscription(metadata),
        false => metadata,
    };
    // Copied, because the group keeps the metadata much longer than the request lives.
    let protocols = request.protocols.into_iter();
    let protocols = protocols.map(|protocol| (protocol.name, full(Bytes::copy_from_slice(&protocol.metadata))));
    let join = KafkaJoin {
        group: group.clone(),
        member: request.member_id,
        new_member: new_member.clone(),
        instance: request.group_instance_id,
        client,
        host: String::new(),
        session_timeout,
        // Clamped, because some applications request an unlimited timeout and Kafka has no error code for that.
        rebalance_timeout: rebalance_timeout.clamp(*REBALANCE_TIMEOUT_BOUNDS.start(), *REBALANCE_TIMEOUT_BOUNDS.end()),
        protocols: protocols.collect(),
        kind: request.protocol_type,
        in_two_steps: version >= TWO_STEP_JOIN_SINCE,
        may_skip: version >= SKIP_ASSIGNMENT_SINCE,
    };
    let answer =
        groups::send_and_wait(joined, session, &group, KafkaRequest::Join(join), claim).await.map_err(|error| {
            let id = (error.code == ErrorCode::MEMBER_ID_REQUIRED).then_some(new_member);
            (error, id)
        })?;
    let KafkaAnswer::Joined { generation, kind, protocol, leader, skip_assignment, member, members } = answer else {
        return Err((groups::unexpected(&answer), None));
    };
    let mut renaming = Renaming::for_member(&session.names);
    let is_consumer = kind == CONSUMER_PROTOCOL_TYPE;
    let described = |(member_id, group_instance_id, metadata)| JoinGroupResponseMember {
        member_id,
        group_instance_id,
        metadata: if is_consumer { renaming.subscription(metadata) } else { metadata },
    };
    Ok(JoinGroupResponse {
        generation_id: generation,
        protocol_type: Some(kind),
        protocol_name: Some(protocol),
        leader,
        skip_assignment,
        member_id: member,
        members: members.into_iter().map(described).collect(),
        ..JoinGroupResponse::default()
    })
}
