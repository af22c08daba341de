//! ListGroups: the groups that this node coordinates.

use std::sync::Arc;

use futures::future::join_all;
use quorate_cluster_config::limits::COORDINATOR_GROUPS;
use quorate_coordinator::{KafkaAnswer, KafkaGroupSummary, KafkaRequest, Requester};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{ListGroupsRequest, ListGroupsResponse, ListGroupsResponseGroup},
};
use quorate_metadata::GroupAccess;
use quorate_node_broker::coordinators::KafkaCall;
use quorate_node_cluster::JoinedNode;

use crate::{
    groups,
    session::Session,
    wire::{EncodedResponse, error::KafkaError, frames::Frame, request_limits::default_deadline},
};

/// Group types. Kafka's tools choose the API for describing a group by its type. Every group can be described as a
/// classic group.
const CLASSIC: &str = "classic";
const CONSUMER: &str = "consumer";

fn type_of(group: &KafkaGroupSummary) -> &'static str {
    if group.is_modern { CONSUMER } else { CLASSIC }
}

/// The estimated size of a group in a response, in bytes.
const GROUP_BYTES: usize = 64;

/// Handles the request and encodes the response.
pub(crate) async fn respond(session: &Session, joined: &Arc<JoinedNode>, frame: Frame) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<ListGroupsRequest>()?;
    let groups = usize::try_from(session.client.broker.coordinators.counts(joined).groups).unwrap_or(usize::MAX);
    let claim = session.memory().extend(claim, groups.saturating_mul(GROUP_BYTES)).await?;
    let response = handle(joined, session, request).await;
    session.memory().encode_claimed(&header, session.throttled(response), claim).await
}

async fn handle(joined: &Arc<JoinedNode>, session: &Session, request: ListGroupsRequest) -> ListGroupsResponse {
    let is_wanted = |filter: &[String], value: &str| {
        filter.is_empty() || filter.iter().any(|wanted| wanted.eq_ignore_ascii_case(value))
    };
    let summaries = match list(joined, session).await {
        Ok(summaries) => summaries,
        Err(error) => return ListGroupsResponse { error_code: error.code, ..ListGroupsResponse::default() },
    };
    let state = joined.metadata.state();
    let is_seen = |group: &KafkaGroupSummary| session.names.access().on_group(&state, &group.name) >= GroupAccess::See;
    let wanted = summaries.into_iter().filter(is_seen).filter(|group| {
        is_wanted(&request.states_filter, group.state) && is_wanted(&request.types_filter, type_of(group))
    });
    let listed = |group: KafkaGroupSummary| ListGroupsResponseGroup {
        group_type: type_of(&group).to_owned(),
        group_id: group.name.as_str().to_owned(),
        protocol_type: group.kind,
        group_state: group.state.to_owned(),
    };
    ListGroupsResponse { groups: wanted.map(listed).collect(), ..ListGroupsResponse::default() }
}

async fn list(joined: &Arc<JoinedNode>, session: &Session) -> Result<Vec<KafkaGroupSummary>, KafkaError> {
    let deadline = default_deadline();
    let list = || KafkaCall { by: Requester::default(), request: KafkaRequest::List };
    let lists = (0..COORDINATOR_GROUPS)
        .map(|index| groups::send_to_coordinator(joined, session, index, list(), deadline, None));
    let mut all = Vec::new();
    for list in join_all(lists).await {
        match list {
            Ok(KafkaAnswer::Groups(groups)) => all.extend(groups),
            Ok(other) => return Err(groups::unexpected(&other)),
            // The client sends the request to every node.
            Err(error) if error.code == ErrorCode::NOT_COORDINATOR => {}
            Err(error) => return Err(error),
        }
    }
    Ok(all)
}
