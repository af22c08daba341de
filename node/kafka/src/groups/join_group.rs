//! JoinGroup.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use quorate_cluster_config::limits::REBALANCE_TIMEOUT_BOUNDS;
use quorate_coordinator::{CoordinatorState, KafkaAnswer, KafkaJoin, KafkaRequest};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{JoinGroupRequest, JoinGroupResponse, JoinGroupResponseMember},
};
use quorate_node_cluster::{Member, budget::Claim};

use super::topic_renaming::{CONSUMERS, Renaming};
use crate::{groups, session::Session, wire::error::KafkaError};

/// From this version on, clients join in two steps, so that an answer that got lost leaves no member behind.
const IN_TWO_STEPS: i16 = 4;
/// From this version on, leaders can be told to leave the assignment as it is.
const MAY_SKIP: i16 = 9;

pub(crate) async fn answer(
    session: &Session,
    member: &Arc<Member>,
    version: i16,
    request: JoinGroupRequest,
    claim: Claim,
) -> JoinGroupResponse {
    let own_id = request.member_id.clone();
    match join(session, member, version, request, claim).await {
        Ok(response) => response,
        Err((refusal, member_id)) => JoinGroupResponse {
            error_code: refusal.code,
            // Null from version 7 on, and empty before.
            protocol_name: (version < 7).then(String::new),
            member_id: member_id.unwrap_or(own_id),
            ..JoinGroupResponse::default()
        },
    }
}

/// Joins. A refusal may come with the id with which the client is to join again.
async fn join(
    session: &Session,
    member: &Arc<Member>,
    version: i16,
    request: JoinGroupRequest,
    claim: Claim,
) -> Result<JoinGroupResponse, (KafkaError, Option<String>)> {
    let group = groups::parse(member, &session.names, ApiKey::JoinGroup, &request.group_id);
    let group = group.map_err(|refusal| (refusal, None))?;
    let milliseconds = |ms: i32| Duration::from_millis(u64::try_from(ms).unwrap_or(0));
    let session_timeout = milliseconds(request.session_timeout_ms);
    let rebalance_timeout = match request.rebalance_timeout_ms {
        ..0 => session_timeout,
        ms => milliseconds(ms),
    };
    let client = session.client_name();
    let new_member = CoordinatorState::new_member_id(&client, rand::random());
    let mut renaming = Renaming::for_group(&session.names);
    let mut full = |metadata| match request.protocol_type == CONSUMERS {
        true => renaming.subscription(metadata),
        false => metadata,
    };
    // Copies, since the group keeps them for much longer than the request.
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
        // Some programs mean for ever, and there is no error for that.
        rebalance_timeout: rebalance_timeout.clamp(*REBALANCE_TIMEOUT_BOUNDS.start(), *REBALANCE_TIMEOUT_BOUNDS.end()),
        protocols: protocols.collect(),
        kind: request.protocol_type,
        in_two_steps: version >= IN_TWO_STEPS,
        may_skip: version >= MAY_SKIP,
    };
    let joined = groups::wait(member, session, &group, KafkaRequest::Join(join), claim).await.map_err(|refusal| {
        let id = (refusal.code == ErrorCode::MEMBER_ID_REQUIRED).then_some(new_member);
        (refusal, id)
    })?;
    let KafkaAnswer::Joined { generation, kind, protocol, leader, skip_assignment, member, members } = joined else {
        return Err((groups::unexpected(&joined), None));
    };
    let mut renaming = Renaming::for_member(&session.names);
    let is_consumer = kind == CONSUMERS;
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
