//! OffsetForLeaderEpoch: where the records of a leader epoch end.
//!
//! Consumers ask when a partition gets another leader. They compare their position with the answer, and take a position behind it for
//! records that were lost. So a question without a sure answer is refused, and they ask again.
//!
//! Fetches and ListOffsets do not compare the leader epoch that a client knows: committed records are never lost here, so they are the
//! same in every epoch.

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
use quorate_node_cluster::Member;
use quorate_raft::EpochEnd;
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

/// Looks up the ends, and encodes the answer.
pub(crate) async fn reply(session: &Session, member: &Arc<Member>, frame: Frame) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<OffsetForLeaderEpochRequest>()?;
    request_limits::check_count(request.topics.iter().map(|topic| topic.partitions.len()))?;
    let deadline = default_deadline();
    let state = member.metadata.state();
    let mut named = Named::default();
    let topics = request.topics.into_iter().map(|topic| {
        let ids = named.find(
            session.names.find(&state, &topic.topic, 0, ApiKey::OffsetForLeaderEpoch),
            topic.partitions.iter().map(|asked| asked.partition),
        );
        of_topic(member, ids, topic, deadline)
    });
    let topics = join_all(topics);
    drop(state);
    let response = OffsetForLeaderEpochResponse { topics: topics.await, ..OffsetForLeaderEpochResponse::default() };
    drop(claim);
    session.encode(&header, response, 0).await
}

/// `ids` has the topic for each of the partitions.
async fn of_topic(
    member: &Member,
    ids: Vec<Result<TopicId, ErrorCode>>,
    asked: OffsetForLeaderEpochRequestTopic,
    deadline: Instant,
) -> OffsetForLeaderEpochResponseTopic {
    let OffsetForLeaderEpochRequestTopic { topic, partitions } = asked;
    let found = partitions.into_iter().zip(ids).map(async |(asked, id)| {
        consume_budget().await;
        let partition = asked.partition;
        match find(member, id, &asked, deadline).await {
            // Both are -1 if there was no such epoch, as with Kafka.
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

/// An epoch and the offset after it.
async fn find(
    member: &Member,
    topic: Result<TopicId, ErrorCode>,
    asked: &OffsetForLeaderEpochRequestPartition,
    deadline: Instant,
) -> Result<(i32, i64), KafkaError> {
    let id = PartitionId { topic: topic?, index: names::partition(asked.partition)? };
    let epoch = u64::try_from(asked.leader_epoch).map_err(|_| ErrorCode::INVALID_REQUEST)?;
    let EpochEnd { current, end } = lookups::end_of_epoch(member, id, epoch, deadline).await?;
    // The client has heard of another leader than this one, or not yet of this one.
    match u64::try_from(asked.current_leader_epoch) {
        Ok(known) if known < current => return Err(ErrorCode::FENCED_LEADER_EPOCH.into()),
        Ok(known) if known > current => return Err(ErrorCode::UNKNOWN_LEADER_EPOCH.into()),
        _ => {}
    }
    let Some((epoch, end_offset)) = end else { return Ok((-1, -1)) };
    // Records of later terms have the greatest epoch that there is, so their ends cannot be told apart.
    let epoch = i32::try_from(epoch).map_err(|_| ErrorCode::UNKNOWN_LEADER_EPOCH)?;
    Ok((epoch, end_offset.cast_signed()))
}
