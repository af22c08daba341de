//! DescribeGroups: describes groups in the format of the classic protocol.

use std::sync::Arc;

use quorate_coordinator::{KafkaAnswer, KafkaGroupInfo, KafkaMemberInfo, KafkaRequest};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        DescribeGroupsRequest, DescribeGroupsResponse, DescribeGroupsResponseGroup, DescribeGroupsResponseMember,
    },
};
use quorate_node_cluster::JoinedNode;

use super::topic_renaming::{CONSUMER_PROTOCOL_TYPE, Renaming};
use crate::{
    groups,
    session::{Session, names::Names},
    wire::{EncodedResponse, error::KafkaError, frames::Frame, memory::IncrementalClaim, request_limits::distinct},
};

/// The state of a group that does not exist.
const DEAD: &str = "Dead";

/// Handles the request and encodes the response.
pub(crate) async fn respond(session: &Session, joined: &Arc<JoinedNode>, frame: Frame) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<DescribeGroupsRequest>()?;
    let mut memory = session.memory().incremental();
    let response = handle(joined, session, &mut memory, header.version, request).await;
    drop(claim);
    memory.encode(&header, session.throttled(response)).await
}

async fn handle(
    joined: &Arc<JoinedNode>,
    session: &Session,
    memory: &mut IncrementalClaim<'_>,
    version: i16,
    request: DescribeGroupsRequest,
) -> DescribeGroupsResponse {
    let mut groups = Vec::new();
    for group_id in distinct(request.groups, String::clone) {
        let info = async {
            let info = describe(joined, session, &group_id).await?;
            memory.take(size(&info)).await.map(|()| info)
        };
        let response = match info.await {
            Ok(info) => DescribeGroupsResponseGroup {
                authorized_operations: groups::authorized_operations(
                    joined,
                    &session.names,
                    &group_id,
                    request.include_authorized_operations,
                ),
                ..described(&session.names, info)
            },
            Err(error) => {
                // Before version 6, only the state indicates that the group does not exist.
                let is_reported = version >= 6 || error.code != ErrorCode::GROUP_ID_NOT_FOUND;
                DescribeGroupsResponseGroup {
                    error_code: if is_reported { error.code } else { ErrorCode::NONE },
                    error_message: error.message,
                    group_state: DEAD.to_owned(),
                    ..DescribeGroupsResponseGroup::default()
                }
            }
        };
        groups.push(DescribeGroupsResponseGroup { group_id, ..response });
    }
    DescribeGroupsResponse { groups, ..DescribeGroupsResponse::default() }
}

async fn describe(joined: &Arc<JoinedNode>, session: &Session, group: &str) -> Result<KafkaGroupInfo, KafkaError> {
    let group = groups::parse(joined, &session.names, ApiKey::DescribeGroups, group)?;
    match groups::send(joined, session, &group, KafkaRequest::Describe { group: group.clone() }).await? {
        KafkaAnswer::Group(info) => Ok(info),
        other => Err(groups::unexpected(&other)),
    }
}

/// Returns an upper bound on the size of a group in a response, in bytes, before topics are renamed.
fn size(info: &KafkaGroupInfo) -> usize {
    let member = |member: &KafkaMemberInfo| {
        let texts = [&member.id, &member.client, &member.host].into_iter().chain(&member.instance).map(String::len);
        64 + texts.sum::<usize>() + member.metadata.len() + member.assignment.len()
    };
    64 + info.kind.len() + info.protocol.len() + info.members.iter().map(member).sum::<usize>()
}

fn described(names: &Names, info: KafkaGroupInfo) -> DescribeGroupsResponseGroup {
    let mut renaming = Renaming::for_member(names);
    let is_consumer = info.kind == CONSUMER_PROTOCOL_TYPE;
    let member = |member: KafkaMemberInfo| DescribeGroupsResponseMember {
        member_id: member.id,
        group_instance_id: member.instance,
        client_id: member.client,
        client_host: member.host,
        member_metadata: if is_consumer { renaming.subscription(member.metadata) } else { member.metadata },
        member_assignment: if is_consumer { renaming.assignment(member.assignment) } else { member.assignment },
    };
    DescribeGroupsResponseGroup {
        group_state: info.state.to_owned(),
        protocol_type: info.kind,
        protocol_data: info.protocol,
        members: info.members.into_iter().map(member).collect(),
        ..DescribeGroupsResponseGroup::default()
    }
}
