//! DeleteGroups: deletes consumer groups.

use std::sync::Arc;

use quorate_coordinator::KafkaRequest;
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{DeleteGroupsRequest, DeleteGroupsResponse, DeleteGroupsResponseGroup},
};
use quorate_node_cluster::JoinedNode;

use crate::{
    groups,
    session::Session,
    wire::{error::KafkaError, request_limits::distinct},
};

pub(crate) async fn handle(
    joined: &Arc<JoinedNode>,
    session: &Session,
    request: DeleteGroupsRequest,
) -> DeleteGroupsResponse {
    let mut results = Vec::with_capacity(request.groups_names.len());
    for group_id in distinct(request.groups_names, String::clone) {
        let error_code = delete(joined, session, &group_id).await.map_or_else(|error| error.code, |()| ErrorCode::NONE);
        results.push(DeleteGroupsResponseGroup { group_id, error_code });
    }
    DeleteGroupsResponse { results, ..DeleteGroupsResponse::default() }
}

async fn delete(joined: &Arc<JoinedNode>, session: &Session, group: &str) -> Result<(), KafkaError> {
    let group = groups::parse(joined, &session.names, ApiKey::DeleteGroups, group)?;
    groups::send(joined, session, &group, KafkaRequest::Delete { group: group.clone() }).await.map(drop)
}
