//! DeleteTopics: deletes topics by name or by id.

use std::sync::Arc;

use quorate_kafka_protocol::{
    ApiKey,
    messages::{DeleteTopicsRequest, DeleteTopicsRequestTopic, DeleteTopicsResponse, DeleteTopicsResponseTopic},
};
use quorate_node_broker::{
    admin,
    archive::{ArchiveService, backup_deadline},
};
use quorate_node_cluster::Member;
use quorate_protocol::DeleteTopicRequest;
use tokio::time::Instant;

use crate::{
    session::names::Names,
    wire::{error::KafkaError, request_limits::deadline},
};

pub(crate) async fn handle(
    archive: &Arc<ArchiveService>,
    member: &Arc<Member>,
    names: &Names,
    request: DeleteTopicsRequest,
) -> DeleteTopicsResponse {
    let deadline = deadline(request.timeout_ms);
    let named = |name| DeleteTopicsRequestTopic { name: Some(name), ..DeleteTopicsRequestTopic::default() };
    // Older versions have only a list of names.
    let requested = request.topics.into_iter().chain(request.topic_names.into_iter().map(named));
    let state = member.metadata.state();
    let find = |topic: DeleteTopicsRequestTopic| {
        let name = topic.name.as_deref().unwrap_or_default();
        (names.find(&state, name, topic.topic_id, ApiKey::DeleteTopics).map(|found| found.id), topic)
    };
    let (requested, mut responses) = (requested.map(find).collect::<Vec<_>>(), Vec::new());
    let ids: Vec<_> = requested.iter().flat_map(|(id, _)| id).copied().collect();
    archive.back_up(member, &ids, false, backup_deadline(deadline)).await;
    for (id, topic) in requested {
        let deleted = match id {
            Ok(_) => delete(member, names, &topic, deadline).await,
            Err(code) => Err(code.into()),
        };
        responses.push(match deleted {
            Ok((name, topic_id)) => {
                DeleteTopicsResponseTopic { name: Some(name), topic_id, ..DeleteTopicsResponseTopic::default() }
            }
            Err(KafkaError { code, message }) => DeleteTopicsResponseTopic {
                name: topic.name,
                topic_id: topic.topic_id,
                error_code: code,
                error_message: message,
            },
        });
    }
    DeleteTopicsResponse { responses, ..DeleteTopicsResponse::default() }
}

/// Deletes a topic and returns its client-visible name and its UUID.
async fn delete(
    member: &Arc<Member>,
    names: &Names,
    requested: &DeleteTopicsRequestTopic,
    deadline: Instant,
) -> Result<(String, u128), KafkaError> {
    let state = member.metadata.state();
    let topic =
        names.find(&state, requested.name.as_deref().unwrap_or_default(), requested.topic_id, ApiKey::DeleteTopics)?;
    let request = DeleteTopicRequest { id: topic.id, name: topic.name.clone() };
    let uuid = names.uuid(&state, topic.id);
    let name = requested.name.clone().or_else(|| names.visible_name(&topic.name)).unwrap_or_default();
    let deleted = admin::delete_topic(member, names.access(), request, deadline).await;
    deleted.map_err(|error| KafkaError::of_deletion(error, &member.metadata.state(), topic.id))?;
    Ok((name, uuid))
}
