//! DescribeTransactions: the state of transactional ids that this node coordinates.

use std::collections::BTreeMap;

use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        DescribeTransactionsRequest, DescribeTransactionsResponse, DescribeTransactionsResponseState,
        DescribeTransactionsResponseTopic,
    },
};
use quorate_node_broker::transactions;
use quorate_node_cluster::JoinedNode;
use tokio::time::Instant;

use super::{failure::Failure, state_name};
use crate::{
    session::Session,
    wire::{
        EncodedResponse,
        error::KafkaError,
        frames::Frame,
        request_limits::{default_deadline, distinct},
    },
};

/// Handles the request and encodes the response.
pub(crate) async fn respond(session: &Session, joined: &JoinedNode, frame: Frame) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<DescribeTransactionsRequest>()?;
    let mut memory = session.memory().incremental();
    let deadline = default_deadline();
    let mut response = DescribeTransactionsResponse::default();
    for transactional_id in distinct(request.transactional_ids, String::clone) {
        let found = async {
            let found = describe(session, joined, &transactional_id, deadline).await?;
            let topics = found.topics.iter().map(|topic| 8 + topic.topic.len() + 4 * topic.partitions.len());
            memory.take(64 + transactional_id.len() + topics.sum::<usize>()).await?;
            Ok::<_, Failure>(found)
        };
        let found = match found.await {
            Ok(found) => found,
            Err(failure) => DescribeTransactionsResponseState {
                error_code: failure.code(&transactional_id, true)?,
                ..DescribeTransactionsResponseState::default()
            },
        };
        response.transaction_states.push(DescribeTransactionsResponseState { transactional_id, ..found });
    }
    drop(claim);
    memory.encode(&header, session.throttled(response)).await
}

async fn describe(
    session: &Session,
    joined: &JoinedNode,
    name: &str,
    deadline: Instant,
) -> Result<DescribeTransactionsResponseState, Failure> {
    let names = &session.names;
    let id = names.transactional_id(&joined.metadata.state(), name, ApiKey::DescribeTransactions)?;
    let found = transactions::describe(&session.client, &id, deadline).await?;
    let found = found.ok_or(KafkaError::from(ErrorCode::TRANSACTIONAL_ID_NOT_FOUND))?;
    let state = joined.metadata.state();
    let mut by_topic = BTreeMap::<_, Vec<_>>::new();
    for partition in found.participants {
        by_topic.entry(partition.topic).or_default().extend(i32::try_from(partition.index));
    }
    let topics = by_topic.into_iter().filter_map(|(topic, partitions)| {
        let topic = state.topic(topic).filter(|topic| names.is_visible(&state, topic))?;
        Some(DescribeTransactionsResponseTopic { topic: names.visible_name(&topic.name)?, partitions })
    });
    Ok(DescribeTransactionsResponseState {
        transaction_state: state_name(found.state).to_owned(),
        transaction_timeout_ms: i32::try_from(found.timeout.as_millis()).unwrap_or(i32::MAX),
        transaction_start_time_ms: found.started_at_ms.unwrap_or(-1),
        producer_id: found.producer.id,
        producer_epoch: found.producer.epoch,
        topics: topics.collect(),
        ..DescribeTransactionsResponseState::default()
    })
}
