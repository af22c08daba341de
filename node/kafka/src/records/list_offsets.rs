//! ListOffsets: looks up the earliest offset, the latest offset, or an offset by record timestamp.
//!
//! Lookups by time use the producers' timestamps, never the time at which the leader received the records. For
//! `read_committed`, a partition ends at its last stable offset.

use std::sync::Arc;

use futures::future::join_all;
use quorate_cluster_config::{PartitionId, TopicId};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        ListOffsetsRequest, ListOffsetsRequestPartition, ListOffsetsRequestTopic, ListOffsetsResponse,
        ListOffsetsResponsePartition, ListOffsetsResponseTopic,
    },
};
use quorate_log_engine::RecordTime;
use quorate_node_broker::partitions::lookups;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{Isolation, OffsetQuery, OffsetsRequest};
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

/// Special timestamp values.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
/// The record with the largest timestamp.
const MAX_TIMESTAMP: i64 = -3;
/// The earliest offset on the broker's local disks.
const EARLIEST_LOCAL: i64 = -4;
/// The latest offset that is read from the archive once it has left the disks.
const LATEST_TIERED: i64 = -5;

/// Handles the request and encodes the response.
pub(crate) async fn respond(session: &Session, joined: &Arc<JoinedNode>, frame: Frame) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<ListOffsetsRequest>()?;
    request_limits::check_count(request.topics.iter().map(|topic| topic.partitions.len()))?;
    let isolation = super::isolation(request.isolation_level);
    let deadline = default_deadline();
    let state = joined.metadata.state();
    let mut seen = SeenPartitions::default();
    let topics = request.topics.into_iter().map(|topic| {
        let ids = seen.find(
            session.names.find_for_group(&state, &topic.name, 0, ApiKey::ListOffsets),
            topic.partitions.iter().map(|requested| requested.partition_index),
        );
        for_topic(joined, ids, topic, isolation, deadline)
    });
    let topics = join_all(topics);
    drop(state);
    let topics = topics.await;
    drop(claim);
    session.encode(&header, ListOffsetsResponse { topics, ..ListOffsetsResponse::default() }, 0).await
}

/// Handles the partitions of one topic. `ids` contains the topic id, or an error, for each partition.
async fn for_topic(
    joined: &Arc<JoinedNode>,
    ids: Vec<Result<TopicId, ErrorCode>>,
    requested: ListOffsetsRequestTopic,
    isolation: Isolation,
    deadline: Instant,
) -> ListOffsetsResponseTopic {
    let ListOffsetsRequestTopic { name, partitions } = requested;
    let found = partitions.into_iter().zip(ids).map(async |(partition, id)| {
        consume_budget().await;
        let found = find(joined, id, &partition, isolation, deadline).await;
        let partition_index = partition.partition_index;
        match found {
            Ok(found) => ListOffsetsResponsePartition { partition_index, ..found },
            Err(KafkaError { code, .. }) => ListOffsetsResponsePartition {
                partition_index,
                error_code: code,
                ..ListOffsetsResponsePartition::default()
            },
        }
    });
    ListOffsetsResponseTopic { partitions: join_all(found).await, name }
}

/// Returns the offset with the timestamp and leader epoch of its record. Unknown values are -1.
async fn find(
    joined: &Arc<JoinedNode>,
    topic: Result<TopicId, ErrorCode>,
    requested: &ListOffsetsRequestPartition,
    isolation: Isolation,
    deadline: Instant,
) -> Result<ListOffsetsResponsePartition, KafkaError> {
    let id = PartitionId { topic: topic?, index: names::partition(requested.partition_index)? };
    let boundary = async |query| {
        let request = OffsetsRequest { topic: id.topic, partition: id.index, query };
        let offset = lookups::offsets(joined, request, deadline).await?.offset.cast_signed();
        Ok::<_, KafkaError>(ListOffsetsResponsePartition { offset, ..ListOffsetsResponsePartition::default() })
    };
    let is_committed = isolation == Isolation::Committed;
    let stable_end = async || lookups::transactions(joined, id, deadline).await.map(|found| found.last_stable_offset);
    let record = async |wanted| {
        let Some(found) = lookups::record_at(joined, id, wanted, deadline).await? else {
            return Ok::<_, KafkaError>(ListOffsetsResponsePartition::default());
        };
        if is_committed && found.offset >= stable_end().await? {
            return Ok(ListOffsetsResponsePartition::default());
        }
        Ok(ListOffsetsResponsePartition {
            offset: found.offset.cast_signed(),
            timestamp: found.timestamp_ms,
            leader_epoch: i32::try_from(found.term).unwrap_or(-1),
            ..ListOffsetsResponsePartition::default()
        })
    };
    match requested.timestamp {
        LATEST if is_committed => {
            let offset = stable_end().await?.cast_signed();
            Ok(ListOffsetsResponsePartition { offset, ..ListOffsetsResponsePartition::default() })
        }
        LATEST => boundary(OffsetQuery::Last).await,
        EARLIEST => boundary(OffsetQuery::First).await,
        EARLIEST_LOCAL | LATEST_TIERED => {
            let (first_local, last_tiered) = lookups::tiers(joined, id)?;
            let offset = if requested.timestamp == LATEST_TIERED { last_tiered } else { Some(first_local) };
            Ok(ListOffsetsResponsePartition { offset: offset.map_or(-1, u64::cast_signed), ..Default::default() })
        }
        MAX_TIMESTAMP => record(RecordTime::Greatest).await,
        time_ms if time_ms >= 0 => record(RecordTime::From(time_ms)).await,
        _ => Err(ErrorCode::UNSUPPORTED_VERSION.into()),
    }
}
