//! DeleteRecords: advances the log start offset of partitions.

use std::sync::Arc;

use futures::future::join_all;
use quorate_cluster_config::TopicId;
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        DeleteRecordsRequest, DeleteRecordsRequestPartition, DeleteRecordsRequestTopic, DeleteRecordsResponse,
        DeleteRecordsResponsePartition, DeleteRecordsResponseTopic,
    },
};
use quorate_node_broker::{
    access::Access,
    partitions::{
        lookups,
        trim::{self, Trimmable},
    },
};
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{OffsetQuery, OffsetsRequest, TrimRequest};
use tokio::{task::consume_budget, time::Instant};

use crate::{
    session::{Session, names},
    wire::{
        EncodedResponse,
        error::KafkaError,
        frames::Frame,
        request_limits::{self, SeenPartitions, deadline},
    },
};

/// The special offset that selects the high watermark.
const HIGH_WATERMARK: i64 = -1;

/// Handles the request and encodes the response.
pub(crate) async fn respond(session: &Session, joined: &Arc<JoinedNode>, frame: Frame) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<DeleteRecordsRequest>()?;
    request_limits::check_count(request.topics.iter().map(|topic| topic.partitions.len()))?;
    let deadline = deadline(request.timeout_ms);
    let state = joined.metadata.state();
    let mut seen = SeenPartitions::default();
    let topics = request.topics.into_iter().map(|topic| {
        let ids = seen.find(
            session.names.find(&state, &topic.name, 0, ApiKey::DeleteRecords),
            topic.partitions.iter().map(|requested| requested.partition_index),
        );
        for_topic(joined, session.names.access(), ids, topic, deadline)
    });
    let topics = join_all(topics);
    drop(state);
    let topics = topics.await;
    drop(claim);
    session.encode(&header, DeleteRecordsResponse { topics, ..DeleteRecordsResponse::default() }, 0).await
}

/// Handles the partitions of one topic. `ids` contains the topic id, or an error, for each partition.
async fn for_topic(
    joined: &Arc<JoinedNode>,
    access: &Access,
    ids: Vec<Result<TopicId, ErrorCode>>,
    requested: DeleteRecordsRequestTopic,
    deadline: Instant,
) -> DeleteRecordsResponseTopic {
    let DeleteRecordsRequestTopic { name, partitions } = requested;
    let deleted = partitions.into_iter().zip(ids).map(async |(partition, id)| {
        consume_budget().await;
        let deleted = delete(joined, access, id, &partition, deadline).await;
        let (low_watermark, error_code) = match deleted {
            Ok(offset) => (offset.cast_signed(), ErrorCode::NONE),
            Err(error) => (-1, error.code),
        };
        DeleteRecordsResponsePartition { partition_index: partition.partition_index, low_watermark, error_code }
    });
    DeleteRecordsResponseTopic { partitions: join_all(deleted).await, name }
}

/// Deletes the records before an offset and returns the new log start offset.
async fn delete(
    joined: &Arc<JoinedNode>,
    access: &Access,
    topic: Result<TopicId, ErrorCode>,
    requested: &DeleteRecordsRequestPartition,
    deadline: Instant,
) -> Result<u64, KafkaError> {
    let topic = topic?;
    let partition = names::partition(requested.partition_index)?;
    let before = match requested.offset {
        HIGH_WATERMARK => {
            let last = OffsetsRequest { topic, partition, query: OffsetQuery::Last };
            lookups::offsets(joined, last, deadline).await?.offset
        }
        offset => u64::try_from(offset).map_err(|_| ErrorCode::OFFSET_OUT_OF_RANGE)?,
    };
    let request = TrimRequest { topic, partition, before };
    match trim::trim(joined, access, request, Trimmable::WithRetention, deadline).await.map_err(KafkaError::from) {
        Ok(trimmed) => Ok(trimmed.log_start_offset),
        Err(error) if error.code == ErrorCode::INVALID_REQUEST => Err(ErrorCode::POLICY_VIOLATION.into()),
        Err(error) => Err(error),
    }
}
