//! DeleteRecords.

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
    partitions::{lookups, trim},
};
use quorate_node_cluster::Member;
use quorate_protocol::{OffsetQuery, OffsetsRequest, TrimRequest};
use tokio::{task::consume_budget, time::Instant};

use crate::{
    session::{Session, names},
    wire::{
        EncodedResponse,
        error::KafkaError,
        frames::Frame,
        request_limits::{self, Named, deadline},
    },
};

/// Stands for the end of the partition.
const END: i64 = -1;

/// Deletes the records, and encodes the answer.
pub(crate) async fn reply(session: &Session, member: &Arc<Member>, frame: Frame) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<DeleteRecordsRequest>()?;
    request_limits::check_count(request.topics.iter().map(|topic| topic.partitions.len()))?;
    let deadline = deadline(request.timeout_ms);
    let state = member.metadata.state();
    let mut named = Named::default();
    let topics = request.topics.into_iter().map(|topic| {
        let ids = named.find(
            session.names.find(&state, &topic.name, 0, ApiKey::DeleteRecords),
            topic.partitions.iter().map(|asked| asked.partition_index),
        );
        of_topic(member, session.names.access(), ids, topic, deadline)
    });
    let topics = join_all(topics);
    drop(state);
    let topics = topics.await;
    drop(claim);
    session.encode(&header, DeleteRecordsResponse { topics, ..DeleteRecordsResponse::default() }, 0).await
}

/// `ids` has the topic for each of the partitions.
async fn of_topic(
    member: &Arc<Member>,
    access: &Access,
    ids: Vec<Result<TopicId, ErrorCode>>,
    asked: DeleteRecordsRequestTopic,
    deadline: Instant,
) -> DeleteRecordsResponseTopic {
    let DeleteRecordsRequestTopic { name, partitions } = asked;
    let deleted = partitions.into_iter().zip(ids).map(async |(partition, id)| {
        consume_budget().await;
        let deleted = delete(member, access, id, &partition, deadline).await;
        let (low_watermark, error_code) = match deleted {
            Ok(offset) => (offset.cast_signed(), ErrorCode::NONE),
            Err(refusal) => (-1, refusal.code),
        };
        DeleteRecordsResponsePartition { partition_index: partition.partition_index, low_watermark, error_code }
    });
    DeleteRecordsResponseTopic { partitions: join_all(deleted).await, name }
}

/// Deletes the records before an offset; returns where the partition begins now.
async fn delete(
    member: &Arc<Member>,
    access: &Access,
    topic: Result<TopicId, ErrorCode>,
    asked: &DeleteRecordsRequestPartition,
    deadline: Instant,
) -> Result<u64, KafkaError> {
    let (topic, partition) = (topic?, names::partition(asked.partition_index)?);
    let before = match asked.offset {
        END => {
            let last = OffsetsRequest { topic, partition, query: OffsetQuery::Last };
            lookups::offsets(member, last, deadline).await?.offset
        }
        offset => u64::try_from(offset).map_err(|_| ErrorCode::OFFSET_OUT_OF_RANGE)?,
    };
    let request = TrimRequest { topic, partition, before };
    Ok(trim::trim(member, access, request, deadline).await?.log_start_offset)
}
