//! ListOffsets: the first offset, the end, and records by their own timestamps.
//!
//! Quorate's own clients ask by the time at which the leader has received the records: not here.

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
use quorate_node_cluster::Member;
use quorate_protocol::{OffsetQuery, OffsetsRequest};
use tokio::{task::consume_budget, time::Instant};

use crate::{
    session::{Session, names},
    wire::{
        EncodedResponse,
        error::KafkaError,
        frames::Frame,
        request_limits::{self, Named, default_deadline},
    },
};

/// Questions that stand in the place of a time.
const END: i64 = -1;
const FIRST: i64 = -2;
/// The record of the greatest timestamp.
const GREATEST: i64 = -3;
/// The first offset on the broker's own disks: all records are there.
const FIRST_LOCAL: i64 = -4;
/// The last offset in remote storage, of which there is none.
const LAST_REMOTE: i64 = -5;

/// Looks up the offsets, and encodes the answer.
pub(crate) async fn reply(session: &Session, member: &Arc<Member>, frame: Frame) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<ListOffsetsRequest>()?;
    request_limits::check_count(request.topics.iter().map(|topic| topic.partitions.len()))?;
    let deadline = default_deadline();
    let state = member.metadata.state();
    let mut named = Named::default();
    let topics = request.topics.into_iter().map(|topic| {
        let ids = named.find(
            session.names.find_for_group(&state, &topic.name, 0, ApiKey::ListOffsets),
            topic.partitions.iter().map(|asked| asked.partition_index),
        );
        of_topic(member, ids, topic, deadline)
    });
    let topics = join_all(topics);
    drop(state);
    let topics = topics.await;
    drop(claim);
    session.encode(&header, ListOffsetsResponse { topics, ..ListOffsetsResponse::default() }, 0).await
}

/// `ids` has the topic for each of the partitions.
async fn of_topic(
    member: &Arc<Member>,
    ids: Vec<Result<TopicId, ErrorCode>>,
    asked: ListOffsetsRequestTopic,
    deadline: Instant,
) -> ListOffsetsResponseTopic {
    let ListOffsetsRequestTopic { name, partitions } = asked;
    let found = partitions.into_iter().zip(ids).map(async |(partition, id)| {
        consume_budget().await;
        let found = find(member, id, &partition, deadline).await;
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

/// The offset with what is known of its record, -1 for what there is not.
async fn find(
    member: &Arc<Member>,
    topic: Result<TopicId, ErrorCode>,
    asked: &ListOffsetsRequestPartition,
    deadline: Instant,
) -> Result<ListOffsetsResponsePartition, KafkaError> {
    let id = PartitionId { topic: topic?, index: names::partition(asked.partition_index)? };
    let place = async |query| {
        let request = OffsetsRequest { topic: id.topic, partition: id.index, query };
        let offset = lookups::offsets(member, request, deadline).await?.offset.cast_signed();
        Ok::<_, KafkaError>(ListOffsetsResponsePartition { offset, ..ListOffsetsResponsePartition::default() })
    };
    let record = async |wanted| {
        let Some(found) = lookups::record_at(member, id, wanted, deadline).await? else {
            return Ok::<_, KafkaError>(ListOffsetsResponsePartition::default());
        };
        Ok(ListOffsetsResponsePartition {
            offset: found.offset.cast_signed(),
            timestamp: found.timestamp_ms,
            leader_epoch: i32::try_from(found.term).unwrap_or(-1),
            ..ListOffsetsResponsePartition::default()
        })
    };
    match asked.timestamp {
        END => place(OffsetQuery::Last).await,
        FIRST | FIRST_LOCAL => place(OffsetQuery::First).await,
        LAST_REMOTE => Ok(ListOffsetsResponsePartition::default()),
        GREATEST => record(RecordTime::Greatest).await,
        time_ms if time_ms >= 0 => record(RecordTime::From(time_ms)).await,
        _ => Err(ErrorCode::UNSUPPORTED_VERSION.into()),
    }
}
