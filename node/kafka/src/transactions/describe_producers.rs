//! DescribeProducers: the producers that a partition remembers, and their open transactions.

use std::sync::Arc;

use futures::future::join_all;
use quorate_cluster_config::{PartitionId, TopicId};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        DescribeProducersRequest, DescribeProducersResponse, DescribeProducersResponsePartition,
        DescribeProducersResponseProducer, DescribeProducersResponseTopic,
    },
};
use quorate_node_broker::partitions::lookups;
use quorate_node_cluster::JoinedNode;
use tokio::time::Instant;

use crate::{
    session::{Session, names},
    wire::{
        EncodedResponse,
        error::KafkaError,
        frames::Frame,
        request_limits::{SeenPartitions, check_count, default_deadline},
    },
};

/// The number of concurrent lookups. Their results have no memory claim yet.
const LOOKUPS_MAX: usize = 16;
/// The size of a producer in a response, in bytes.
const PRODUCER_BYTES: usize = 37;

/// Handles the request and encodes the response.
pub(crate) async fn respond(session: &Session, joined: &Arc<JoinedNode>, frame: Frame) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<DescribeProducersRequest>()?;
    check_count(request.topics.iter().map(|topic| topic.partition_indexes.len()))?;
    let mut memory = session.memory().incremental();
    let deadline = default_deadline();
    let mut response = DescribeProducersResponse::default();
    let mut seen = SeenPartitions::default();
    for topic in request.topics {
        let ids = seen.find(
            session.names.find(&joined.metadata.state(), &topic.name, 0, ApiKey::DescribeProducers),
            topic.partition_indexes.iter().copied(),
        );
        let requested: Vec<_> = ids.into_iter().zip(topic.partition_indexes).collect();
        let mut partitions = Vec::with_capacity(requested.len());
        for chunk in requested.chunks(LOOKUPS_MAX) {
            let found = join_all(chunk.iter().map(|(id, number)| producers(joined, *id, *number, deadline))).await;
            for (&(_, partition_index), found) in chunk.iter().zip(found) {
                let claimed = memory.take(found.as_ref().map_or(0, Vec::len) * PRODUCER_BYTES).await;
                let (active_producers, KafkaError { code: error_code, message: error_message }) =
                    match claimed.and(found) {
                        Ok(producers) => (producers, ErrorCode::NONE.into()),
                        Err(error) => (Vec::new(), error),
                    };
                partitions.push(DescribeProducersResponsePartition {
                    partition_index,
                    error_code,
                    error_message,
                    active_producers,
                });
            }
        }
        response.topics.push(DescribeProducersResponseTopic { name: topic.name, partitions });
    }
    drop(claim);
    memory.encode(&header, session.throttled(response)).await
}

async fn producers(
    joined: &Arc<JoinedNode>,
    topic: Result<TopicId, ErrorCode>,
    number: i32,
    deadline: Instant,
) -> Result<Vec<DescribeProducersResponseProducer>, KafkaError> {
    let id = PartitionId { topic: topic?, index: names::partition(number)? };
    let described =
        lookups::producers(joined, id, deadline).await?.into_iter().map(|status| DescribeProducersResponseProducer {
            producer_id: status.producer_id,
            producer_epoch: status.epoch.into(),
            last_sequence: status.last_sequence,
            last_timestamp: status.last_time_ms,
            coordinator_epoch: -1,
            current_txn_start_offset: status.open_from.map_or(-1, u64::cast_signed),
        });
    Ok(described.collect())
}
