//! SyncGroup: distributes the group leader's assignment in the classic protocol.

use std::sync::Arc;

use bytes::Bytes;
use quorate_coordinator::{Caller, KafkaAnswer, KafkaRequest, KafkaSync};
use quorate_kafka_protocol::{
    ApiKey,
    messages::{SyncGroupRequest, SyncGroupResponse},
};
use quorate_node_cluster::{JoinedNode, budget::Claim};

use super::topic_renaming::{CONSUMER_PROTOCOL_TYPE, Renaming};
use crate::{groups, session::Session, wire::error::KafkaError};

pub(crate) async fn handle(
    joined: &Arc<JoinedNode>,
    session: &Session,
    request: SyncGroupRequest,
    claim: Claim,
) -> SyncGroupResponse {
    let error_response =
        |error: KafkaError| SyncGroupResponse { error_code: error.code, ..SyncGroupResponse::default() };
    sync(joined, session, request, claim).await.unwrap_or_else(error_response)
}

async fn sync(
    joined: &Arc<JoinedNode>,
    session: &Session,
    request: SyncGroupRequest,
    claim: Claim,
) -> Result<SyncGroupResponse, KafkaError> {
    let group = groups::parse(joined, &session.names, ApiKey::SyncGroup, &request.group_id)?;
    let mut renaming = Renaming::for_group(&session.names);
    // Older clients do not send their protocol type. Other protocol types have a different assignment format.
    let may_name_topics = request.protocol_type.as_deref().is_none_or(|kind| kind == CONSUMER_PROTOCOL_TYPE);
    let mut full = |assignment| if may_name_topics { renaming.assignment(assignment) } else { assignment };
    let sync = KafkaSync {
        group: group.clone(),
        caller: Caller {
            member: request.member_id,
            instance: request.group_instance_id,
            generation: request.generation_id,
        },
        kind: request.protocol_type,
        protocol: request.protocol_name,
        // Copied, because the group keeps the assignments much longer than the request lives.
        assignments: request
            .assignments
            .into_iter()
            .map(|assigned| (assigned.member_id, full(Bytes::copy_from_slice(&assigned.assignment))))
            .collect(),
    };
    match groups::send_and_wait(joined, session, &group, KafkaRequest::Sync(sync), claim).await? {
        KafkaAnswer::Assigned { kind, protocol, assignment } => Ok(SyncGroupResponse {
            assignment: match kind == CONSUMER_PROTOCOL_TYPE {
                true => Renaming::for_member(&session.names).assignment(assignment),
                false => assignment,
            },
            protocol_type: Some(kind),
            protocol_name: Some(protocol),
            ..SyncGroupResponse::default()
        }),
        other => Err(groups::unexpected(&other)),
    }
}
