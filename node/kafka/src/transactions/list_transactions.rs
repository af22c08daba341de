//! ListTransactions: the transactional ids that this node coordinates and the client may see.

use std::collections::HashSet;

use quorate_cluster_config::{TopicName, limits::COORDINATOR_GROUPS};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{ListTransactionsRequest, ListTransactionsResponse, ListTransactionsResponseState},
};
use quorate_node_broker::transactions::{self, TransactionError, WallClock};
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{ErrorCode as ApiCode, TransactionInfo};

use super::state_name;
use crate::{
    session::Session,
    wire::{EncodedResponse, frames::Frame, memory::IncrementalClaim, request_limits::default_deadline},
};

/// Kafka's states of a transactional id without an unfinished transaction, and with one. The last of each never occurs.
const FINISHED: [&str; 4] = ["Empty", "CompleteCommit", "CompleteAbort", "Dead"];
const UNFINISHED: [&str; 4] = ["Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence"];

/// Handles the request and encodes the response.
pub(crate) async fn respond(session: &Session, joined: &JoinedNode, frame: Frame) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<ListTransactionsRequest>()?;
    let mut memory = session.memory().incremental();
    let listed = list(session, joined, &request, &mut memory).await;
    let mut unknown_state_filters = request.state_filters;
    unknown_state_filters.retain(|state| !FINISHED.contains(&state.as_str()) && !UNFINISHED.contains(&state.as_str()));
    let response = ListTransactionsResponse {
        // The only code after which the Java client retries.
        error_code: if listed.is_some() { ErrorCode::NONE } else { ErrorCode::COORDINATOR_LOAD_IN_PROGRESS },
        transaction_states: listed.unwrap_or_default(),
        unknown_state_filters,
        throttle_time_ms: 0,
    };
    drop(claim);
    memory.encode(&header, session.throttled(response)).await
}

/// Returns `None` if a coordinator on this node, or the memory for the response, is not available.
async fn list(
    session: &Session,
    joined: &JoinedNode,
    request: &ListTransactionsRequest,
    memory: &mut IncrementalClaim<'_>,
) -> Option<Vec<ListTransactionsResponseState>> {
    let mut listed = Vec::new();
    if joined.metadata.state().topic_named(&TopicName::transactions()).is_none() {
        return Some(listed);
    }
    let states: HashSet<&str> = request.state_filters.iter().map(String::as_str).collect();
    let producers: HashSet<i64> = request.producer_id_filters.iter().copied().collect();
    let began_before_ms =
        (request.duration_filter >= 0).then(|| joined.clock.now_ms().saturating_sub(request.duration_filter));
    let is_wanted = |found: &TransactionInfo| {
        (states.is_empty() || states.contains(state_name(found.state)))
            && (producers.is_empty() || producers.contains(&found.producer.id))
            && began_before_ms.is_none_or(|before_ms| found.started_at_ms.is_some_and(|at_ms| at_ms < before_ms))
    };
    let unfinished_only = !states.is_empty() && !FINISHED.iter().any(|state| states.contains(state));
    let deadline = default_deadline();
    for index in 0..COORDINATOR_GROUPS {
        let mut after = None;
        loop {
            let (mut page, next) =
                match transactions::list(&session.client, index, after.clone(), unfinished_only, deadline).await {
                    Ok(page) => page,
                    // The client sends the request to every node.
                    Err(TransactionError::Api(error)) if error.code == ApiCode::NotLeader && after.is_none() => break,
                    Err(_) => return None,
                };
            page.retain(is_wanted);
            memory.take(page.iter().map(|found| 32 + found.id.as_str().len()).sum()).await.ok()?;
            listed.extend(page.into_iter().map(|found| ListTransactionsResponseState {
                transactional_id: found.id.as_str().to_owned(),
                producer_id: found.producer.id,
                transaction_state: state_name(found.state).to_owned(),
            }));
            after = next;
            if after.is_none() {
                break;
            }
        }
    }
    Some(listed)
}
