//! OffsetForLeaderEpoch: returns the end offset of a leader epoch.
//!
//! Consumers send this request after a leader change, and treat a position beyond the returned offset as log
//! truncation. If the result is not certain, the request therefore fails and they retry.
//!
//! ListOffsets does not validate the client's leader epoch: committed records are never lost, so they are the same in
//! every epoch.

use std::sync::Arc;

use futures::future::join_all;
use quorate_cluster_config::{PartitionId, TopicId};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        OffsetForLeaderEpochRequest, OffsetForLeaderEpochRequestPartition, OffsetForLeaderEpochRequestTopic,
        OffsetForLeaderEpochResponse, OffsetForLeaderEpochResponsePartition, OffsetForLeaderEpochResponseTopic,
    },
};
use quorate_node_broker::partitions::lookups;
use quorate_node_cluster::JoinedNode;
use tokio::{task::consume_budget, time::Instant};

use crate::{
    session::{Session, names},
    wire::{
        EncodedResponse,
        error::KafkaError,
        frames::Frame,
        request_limits::{self, SeenPartitions, default_deadline},
    },
};

/// Handles the request and encodes the response.
pub(crate) async fn respond(session: &Session, joined: &Arc<JoinedNode>, frame: Frame) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<OffsetForLeaderEpochRequest>()?;
    request_limits::check_count(request.topics.iter().map(|topic| topic.partitions.len()))?;
    let deadline = default_deadline();
    let state = joined.metadata.state();
    let mut seen = SeenPartitions::default();
    let topics = request.topics.into_iter().map(|topic| {
        let ids = seen.find(
            session.names.find(&state, &topic.topic, 0, ApiKey::OffsetForLeaderEpoch),
            topic.partitions.iter().map(|requested| requested.partition),
        );
        for_topic(joined, ids, topic, deadline)
    });
    let topics = join_all(topics);
    drop(state);
    let response = OffsetForLeaderEpochResponse { topics: topics.await, ..OffsetForLeaderEpochResponse::default() };
    drop(claim);
    session.encode(&header, response, 0).await
}

/// Handles the partitions of one topic. `ids` contains the topic id, or an error, for each partition.
async fn for_topic(
    joined: &JoinedNode,
    ids: Vec<Result<TopicId, ErrorCode>>,
    requested: OffsetForLeaderEpochRequestTopic,
    deadline: Instant,
) -> OffsetForLeaderEpochResponseTopic {
    let OffsetForLeaderEpochRequestTopic { topic, partitions } = requested;
    let found = partitions.into_iter().zip(ids).map(async |(requested, id)| {
        consume_budget().await;
        let partition = requested.partition;
        match find(joined, id, &requested, deadline).await {
            // Both are -1 if there was no such epoch, as in Kafka.
            Ok((leader_epoch, end_offset)) => OffsetForLeaderEpochResponsePartition {
                partition,
                leader_epoch,
                end_offset,
                ..OffsetForLeaderEpochResponsePartition::default()
            },
            Err(KafkaError { code: error_code, .. }) => OffsetForLeaderEpochResponsePartition {
                partition,
                error_code,
                ..OffsetForLeaderEpochResponsePartition::default()
            },
        }
    });
    OffsetForLeaderEpochResponseTopic { partitions: join_all(found).await, topic }
}

/// Returns a leader epoch and its end offset.
async fn find(
    joined: &JoinedNode,
    topic: Result<TopicId, ErrorCode>,
    requested: &OffsetForLeaderEpochRequestPartition,
    deadline: Instant,
) -> Result<(i32, i64), KafkaError> {
    let id = PartitionId { topic: topic?, index: names::partition(requested.partition)? };
    // A negative epoch is unknown, like a future one.
    let epoch = u64::try_from(requested.leader_epoch).unwrap_or(u64::MAX);
    let lookups::EpochEnd { current, end } = lookups::end_of_epoch(joined, id, epoch, deadline).await?;
    // The client's leader epoch is older or newer than this leader's.
    match u64::try_from(requested.current_leader_epoch) {
        Ok(known) if known < current => return Err(ErrorCode::FENCED_LEADER_EPOCH.into()),
        Ok(known) if known > current => return Err(ErrorCode::UNKNOWN_LEADER_EPOCH.into()),
        _ => {}
    }
    let Some((epoch, end_offset)) = end else { return Ok((-1, -1)) };
    // Records of later terms all carry the maximum epoch, so their end offsets cannot be distinguished.
    let epoch = i32::try_from(epoch).map_err(|_| ErrorCode::UNKNOWN_LEADER_EPOCH)?;
    Ok((epoch, end_offset.cast_signed()))
}
