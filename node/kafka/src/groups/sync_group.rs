//! SyncGroup.

use std::sync::Arc;

use bytes::Bytes;
use quorate_coordinator::{Caller, KafkaAnswer, KafkaRequest, KafkaSync};
use quorate_kafka_protocol::{
    ApiKey,
    messages::{SyncGroupRequest, SyncGroupResponse},
};
use quorate_node_cluster::{Member, budget::Claim};

use super::topic_renaming::{CONSUMERS, Renaming};
use crate::{groups, session::Session, wire::error::KafkaError};

pub(crate) async fn answer(
    member: &Arc<Member>,
    session: &Session,
    request: SyncGroupRequest,
    claim: Claim,
) -> SyncGroupResponse {
    let refused = |refusal: KafkaError| SyncGroupResponse { error_code: refusal.code, ..SyncGroupResponse::default() };
    sync(member, session, request, claim).await.unwrap_or_else(refused)
}

async fn sync(
    member: &Arc<Member>,
    session: &Session,
    request: SyncGroupRequest,
    claim: Claim,
) -> Result<SyncGroupResponse, KafkaError> {
    let group = groups::parse(member, &session.names, ApiKey::SyncGroup, &request.group_id)?;
    let mut renaming = Renaming::for_group(&session.names);
    // Older clients do not say of what kind they are. What other kinds are told has another form.
    let may_name_topics = request.protocol_type.as_deref().is_none_or(|kind| kind == CONSUMERS);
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
        // Copies, since the group keeps them for much longer than the request.
        assignments: request
            .assignments
            .into_iter()
            .map(|assigned| (assigned.member_id, full(Bytes::copy_from_slice(&assigned.assignment))))
            .collect(),
    };
    match groups::wait(member, session, &group, KafkaRequest::Sync(sync), claim).await? {
        KafkaAnswer::Assigned { kind, protocol, assignment } => Ok(SyncGroupResponse {
            assignment: match kind == CONSUMERS {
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
