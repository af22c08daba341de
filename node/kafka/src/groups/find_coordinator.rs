//! FindCoordinator: finds the node that coordinates a consumer group or a transactional id.

use std::{collections::HashMap, sync::Arc, time::Duration};

use quorate_cluster_config::{PartitionIndex, TopicId};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{FindCoordinatorRequest, FindCoordinatorResponse, FindCoordinatorResponseCoordinator},
};
use quorate_node_broker::{coordinators, transactions};
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{coordinator_of, transaction_coordinator_of};
use tokio::time::{Instant, sleep};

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

/// The longest wait for the election of a transaction coordinator. The first request creates the transactions topic,
/// and some clients give up after a few quick attempts.
const ELECTION_WAIT_MAX: Duration = Duration::from_secs(2);
const ELECTION_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The known coordinators, by partition of their topic.
type Coordinators = HashMap<PartitionIndex, FindCoordinatorResponseCoordinator>;

/// Handles the request. Up to version 3, it has one key and the response has one coordinator.
pub(crate) async fn handle(
    session: &Session,
    joined: &Arc<JoinedNode>,
    version: i16,
    request: FindCoordinatorRequest,
) -> FindCoordinatorResponse {
    let keys = if version < 4 { vec![request.key] } else { distinct(request.coordinator_keys, String::clone) };
    let indexes: Vec<_> = keys.iter().map(|key| index(session, joined, request.key_type, key)).collect();
    // One lookup serves all keys, because it scans all replicas.
    let wanted: Vec<_> = indexes.iter().flatten().copied().collect();
    let known = match request.key_type {
        _ if wanted.is_empty() => Ok(Coordinators::new()),
        GROUP => of_groups(session, joined).await,
        _ => of_transactions(session, joined, &wanted).await,
    };
    let subject = if request.key_type == GROUP { "group" } else { "transactional id" };
    let find = |(key, index): (String, Result<PartitionIndex, KafkaError>)| {
        let found = index.and_then(|index| {
            known.as_ref()?.get(&index).cloned().ok_or_else(|| {
                let message = format!("the {subject} currently has no coordinator");
                KafkaError::new(ErrorCode::COORDINATOR_NOT_AVAILABLE, message)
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
    let mut coordinators: Vec<_> = keys.into_iter().zip(indexes).map(find).collect();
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

/// Returns the partition that coordinates a key.
fn index(session: &Session, joined: &JoinedNode, kind: i8, key: &str) -> Result<PartitionIndex, KafkaError> {
    let names = &session.names;
    let api = ApiKey::FindCoordinator;
    match kind {
        GROUP => Ok(coordinator_of(&groups::parse(joined, names, api, key)?)),
        TRANSACTION => Ok(transaction_coordinator_of(&names.transactional_id(&joined.metadata.state(), key, api)?)),
        _ => {
            Err(KafkaError::new(ErrorCode::INVALID_REQUEST, "only consumer groups and transactions have coordinators"))
        }
    }
}

async fn of_groups(session: &Session, joined: &Arc<JoinedNode>) -> Result<Coordinators, KafkaError> {
    joined.wait_for_peer_statuses().await;
    joined.metadata.state().kafka_batches().map_err(groups::not_upgraded)?;
    let topic = coordinators::topic(joined, default_deadline()).await.map_err(groups::unavailable)?;
    Ok(leaders(session, joined, topic))
}

async fn of_transactions(
    session: &Session,
    joined: &Arc<JoinedNode>,
    wanted: &[PartitionIndex],
) -> Result<Coordinators, KafkaError> {
    joined.wait_for_peer_statuses().await;
    let topic = transactions::topic(joined, default_deadline()).await;
    // Clients do not retry this request after `NOT_COORDINATOR`.
    let topic = topic.map_err(|error| KafkaError::new(ErrorCode::COORDINATOR_NOT_AVAILABLE, error.message))?;
    let until = Instant::now() + joined.delays.extended(ELECTION_WAIT_MAX);
    loop {
        let known = leaders(session, joined, topic);
        if wanted.iter().all(|index| known.contains_key(index)) || Instant::now() >= until {
            return Ok(known);
        }
        sleep(ELECTION_POLL_INTERVAL).await;
    }
}

/// Returns the leaders of the partitions of an internal topic.
fn leaders(session: &Session, joined: &JoinedNode, topic: TopicId) -> Coordinators {
    let (nodes, topics) = describe_cluster::cluster_view(session, joined, &joined.metadata.state(), [topic]);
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
    led.collect()
}
