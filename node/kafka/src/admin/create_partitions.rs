//! CreatePartitions.

use std::sync::Arc;

use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        CreatePartitionsRequest, CreatePartitionsRequestTopic, CreatePartitionsResponse, CreatePartitionsResponseTopic,
    },
};
use quorate_metadata::TopicAlteration;
use tokio::time::Instant;

use super::{alteration::alter, names::Names, refusal::Refusal, requests::deadline};
use crate::cluster::Member;

pub(super) async fn answer(
    member: &Arc<Member>,
    names: &Names,
    request: CreatePartitionsRequest,
) -> CreatePartitionsResponse {
    let deadline = deadline(request.timeout_ms);
    let mut results = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let (error_code, error_message) = match create(member, names, &topic, request.validate_only, deadline).await {
            Ok(()) => (ErrorCode::NONE, None),
            Err(Refusal { code, message }) => (code, message),
        };
        results.push(CreatePartitionsResponseTopic { name: topic.name, error_code, error_message });
    }
    CreatePartitionsResponse { results, ..CreatePartitionsResponse::default() }
}

async fn create(
    member: &Arc<Member>,
    names: &Names,
    asked: &CreatePartitionsRequestTopic,
    validate_only: bool,
    deadline: Instant,
) -> Result<(), Refusal> {
    if asked.assignments.as_ref().is_some_and(|assignments| !assignments.is_empty()) {
        let message = "the cluster itself places replicas: give the number of partitions only";
        return Err(Refusal::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message));
    }
    let state = member.metadata.state();
    let topic = names.find(&state, &asked.name, 0, ApiKey::CreatePartitions)?;
    let (now, wanted) = (topic.config.partitions, u32::try_from(asked.count).unwrap_or(0));
    if wanted <= now {
        let message =
            format!("the topic has {now} partitions, and their number can only grow; {} is no more", asked.count);
        return Err(Refusal::new(ErrorCode::INVALID_PARTITIONS, message));
    }
    let alteration = TopicAlteration { partitions: Some(wanted), ..TopicAlteration::default() };
    alter(member, names.access(), topic, alteration, validate_only, deadline).await.map_err(|refusal| {
        match refusal.code {
            ErrorCode::INVALID_REQUEST => Refusal { code: ErrorCode::INVALID_PARTITIONS, ..refusal },
            _ => refusal,
        }
    })
}
