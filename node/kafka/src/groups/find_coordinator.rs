//! FindCoordinator: finds the node that coordinates a consumer group.

use std::{collections::HashMap, sync::Arc};

use quorate_cluster_config::{Name, PartitionIndex};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{FindCoordinatorRequest, FindCoordinatorResponse, FindCoordinatorResponseCoordinator},
};
use quorate_node_broker::coordinators;
use quorate_node_cluster::Member;
use quorate_protocol::coordinator_of;

use crate::{
    admin::describe_cluster::{self, brokers},
    groups,
    session::Session,
    wire::{
        error::KafkaError,
        request_limits::{default_deadline, distinct},
    },
};

const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

/// Handles the request. Up to version 3, it has one key and the response has one coordinator.
pub(crate) async fn handle(
    session: &Session,
    member: &Arc<Member>,
    version: i16,
    request: FindCoordinatorRequest,
) -> FindCoordinatorResponse {
    let keys = if version < 4 { vec![request.key] } else { distinct(request.coordinator_keys, String::clone) };
    let groups: Vec<_> = keys.iter().map(|key| group(session, member, request.key_type, key)).collect();
    // One lookup serves all keys, because it scans all replicas.
    let known =
        if groups.iter().any(Result::is_ok) { find_coordinators(session, member).await } else { Ok(HashMap::new()) };
    let find = |(key, group): (String, Result<Name, KafkaError>)| {
        let found = group.and_then(|group| {
            let coordinator = known.as_ref()?.get(&coordinator_of(&group));
            coordinator.cloned().ok_or_else(|| {
                KafkaError::new(ErrorCode::COORDINATOR_NOT_AVAILABLE, "the group currently has no coordinator")
            })
        });
        let found = found.unwrap_or_else(|KafkaError { code, message }| FindCoordinatorResponseCoordinator {
            node_id: -1,
            port: -1,
            error_code: code,
            error_message: message,
            ..FindCoordinatorResponseCoordinator::default()
        });
        FindCoordinatorResponseCoordinator { key, ..found }
    };
    let mut coordinators: Vec<_> = keys.into_iter().zip(groups).map(find).collect();
    if version >= 4 {
        return FindCoordinatorResponse { coordinators, ..FindCoordinatorResponse::default() };
    }
    let Some(only) = coordinators.pop() else { return FindCoordinatorResponse::default() };
    FindCoordinatorResponse {
        error_code: only.error_code,
        error_message: only.error_message,
        node_id: only.node_id,
        host: only.host,
        port: only.port,
        ..FindCoordinatorResponse::default()
    }
}

/// Returns the group that a coordinator key identifies.
fn group(session: &Session, member: &Member, kind: i8, key: &str) -> Result<Name, KafkaError> {
    match kind {
        GROUP => groups::parse(member, &session.names, ApiKey::FindCoordinator, key),
        // The only error code that all clients treat as fatal instead of retrying forever.
        TRANSACTION => {
            Err(KafkaError::new(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED, "transactions are not supported"))
        }
        _ => Err(KafkaError::new(ErrorCode::INVALID_REQUEST, "only consumer groups have coordinators")),
    }
}

/// Returns the coordinator for each partition of the internal consumer groups topic.
async fn find_coordinators(
    session: &Session,
    member: &Arc<Member>,
) -> Result<HashMap<PartitionIndex, FindCoordinatorResponseCoordinator>, KafkaError> {
    member.meet_others().await;
    member.metadata.state().kafka_batches().map_err(groups::not_upgraded)?;
    let groups = coordinators::topic(member, default_deadline()).await.map_err(groups::unavailable)?;
    let (nodes, topics) =
        describe_cluster::cluster_view(session, member, &member.metadata.state(), |topic| topic == groups);
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    let led = partitions.filter_map(|partition| {
        let (node, node_id) = brokers(&nodes).find(|(node, _)| Some(node.id) == partition.leader)?;
        let coordinator = FindCoordinatorResponseCoordinator {
            node_id,
            host: node.client_address.host().to_owned(),
            port: node.client_address.port().into(),
            ..FindCoordinatorResponseCoordinator::default()
        };
        Some((partition.index, coordinator))
    });
    Ok(led.collect())
}
