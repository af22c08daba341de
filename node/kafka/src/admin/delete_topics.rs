//! DeleteTopics: deletes topics by name or by id.

use std::sync::Arc;

use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{DeleteTopicsRequest, DeleteTopicsRequestTopic, DeleteTopicsResponse, DeleteTopicsResponseTopic},
};
use quorate_metadata::{MetadataState, TopicRow};
use quorate_node_broker::{
    admin,
    archive::{ArchiveService, backup_deadline},
};
use quorate_node_cluster::JoinedNode;
use quorate_protocol::DeleteTopicRequest;
use tokio::time::Instant;

use crate::{
    session::names::Names,
    wire::{
        error::KafkaError,
        request_limits::{deadline, reject_duplicates},
    },
};

pub(crate) async fn handle(
    archive: &Arc<ArchiveService>,
    joined: &Arc<JoinedNode>,
    names: &Names,
    request: DeleteTopicsRequest,
) -> DeleteTopicsResponse {
    let deadline = deadline(request.timeout_ms);
    let named = |name| DeleteTopicsRequestTopic { name: Some(name), ..DeleteTopicsRequestTopic::default() };
    // Older versions have only a list of names.
    let requested = request.topics.into_iter().chain(request.topic_names.into_iter().map(named));
    let state = joined.metadata.state();
    let requested = requested.map(|topic| (find(&state, names, &topic), topic)).collect();
    let requested =
        reject_duplicates(requested, |(found, topic): &(Result<&TopicRow, KafkaError>, DeleteTopicsRequestTopic)| {
            found.as_ref().map(|found| found.id).map_err(|_| (topic.name.clone(), topic.topic_id))
        });
    let requested: Vec<_> = requested.into_iter().map(|(unique, (found, topic))| (unique.and(found), topic)).collect();
    let ids: Vec<_> = requested.iter().flat_map(|(found, _)| found).map(|found| found.id).collect();
    archive.back_up(joined, &ids, false, backup_deadline(deadline)).await;
    let mut responses = Vec::new();
    for (found, topic) in requested {
        let deleted = match found {
            Ok(found) => delete(joined, names, &topic, found, deadline).await,
            Err(error) => Err(error),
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

fn find<'a>(
    state: &'a MetadataState,
    names: &Names,
    topic: &DeleteTopicsRequestTopic,
) -> Result<&'a TopicRow, KafkaError> {
    let name = topic.name.as_deref().unwrap_or_default();
    // With both, the name may now belong to another topic than the client means.
    if (topic.topic_id == 0 && topic.name.is_none()) || (topic.topic_id != 0 && !name.is_empty()) {
        return Err(KafkaError::new(ErrorCode::INVALID_REQUEST, "specify either the name or the id of the topic"));
    }
    Ok(names.find(state, name, topic.topic_id, ApiKey::DeleteTopics)?)
}

/// Deletes a topic and returns its client-visible name and its UUID.
async fn delete(
    joined: &Arc<JoinedNode>,
    names: &Names,
    requested: &DeleteTopicsRequestTopic,
    topic: &TopicRow,
    deadline: Instant,
) -> Result<(String, u128), KafkaError> {
    let request = DeleteTopicRequest { id: topic.id, name: topic.name.clone() };
    let uuid = names.uuid(&joined.metadata.state(), topic.id);
    let name = requested.name.clone().or_else(|| names.visible_name(&topic.name)).unwrap_or_default();
    let deleted = admin::delete_topic(joined, names.access(), request, deadline).await;
    deleted.map_err(|error| KafkaError::of_deletion(error, &joined.metadata.state(), topic.id))?;
    Ok((name, uuid))
}
