//! DeleteGroups.

use std::sync::Arc;

use quorate_coordinator::KafkaRequest;
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{DeleteGroupsRequest, DeleteGroupsResponse, DeleteGroupsResponseGroup},
};

use super::{groups, names::Names, refusal::Refusal};
use crate::cluster::Member;

pub(super) async fn answer(member: &Arc<Member>, names: &Names, request: DeleteGroupsRequest) -> DeleteGroupsResponse {
    let mut results = Vec::with_capacity(request.groups_names.len());
    for group_id in request.groups_names {
        let error_code =
            delete(member, names, &group_id).await.map_or_else(|refusal| refusal.code, |()| ErrorCode::NONE);
        results.push(DeleteGroupsResponseGroup { group_id, error_code });
    }
    DeleteGroupsResponse { results, ..DeleteGroupsResponse::default() }
}

async fn delete(member: &Arc<Member>, names: &Names, group: &str) -> Result<(), Refusal> {
    let group = groups::parse(member, names, ApiKey::DeleteGroups, group)?;
    groups::ask(member, names, &group, KafkaRequest::Delete { group: group.clone() }).await.map(drop)
}
