//! TxnOffsetCommit: stores offsets that become the committed offsets of a group if the transaction commits.

use quorate_coordinator::Caller;
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        OffsetCommitRequestTopic, TxnOffsetCommitRequest, TxnOffsetCommitResponse, TxnOffsetCommitResponseTopic,
    },
};
use quorate_node_broker::transactions::{self, OffsetsOf, Writer};
use quorate_node_cluster::JoinedNode;
use quorate_protocol::ProducerEpoch;

use super::failure::Failure;
use crate::{
    groups::{self, offset_commit},
    session::Session,
    wire::{close_reason::CloseReason, request_limits::default_deadline},
};

/// The first version that needs no AddOffsetsToTxn.
const ADDS_SINCE: i16 = 5;

pub(crate) async fn handle(
    session: &Session,
    joined: &JoinedNode,
    version: i16,
    request: TxnOffsetCommitRequest,
) -> Result<TxnOffsetCommitResponse, CloseReason> {
    let name = &request.transactional_id;
    let api = ApiKey::TxnOffsetCommit;
    let state = joined.metadata.state();
    let mut offsets = Vec::new();
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(Into::into).collect();
        let topic = OffsetCommitRequestTopic { name: topic.name, topic_id: 0, partitions };
        offset_commit::check(&session.names, &state, api, topic, &mut offsets)
    });
    let mut topics: Vec<_> = topics.collect();
    let id = session.names.transactional_id(&state, name, api);
    drop(state);
    let producer = ProducerEpoch { id: request.producer_id, epoch: request.producer_epoch };
    let caller =
        Caller { member: request.member_id, instance: request.group_instance_id, generation: request.generation_id };
    let committed = async {
        let writer = Writer { id: id?, adds: version >= ADDS_SINCE };
        let group = groups::parse(joined, &session.names, api, &request.group_id)?;
        let of = OffsetsOf::Kafka(caller);
        let deadline = default_deadline();
        Ok::<_, Failure>(
            transactions::commit_offsets(&session.client, writer, producer, group, of, offsets, deadline).await?,
        )
    };
    if let Err(failure) = committed.await {
        let code = match failure.code(name, false)? {
            // Not all clients retry after the former in this response.
            ErrorCode::CONCURRENT_TRANSACTIONS => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
            code => code,
        };
        offset_commit::fail(&mut topics, code);
    }
    let topics =
        topics.into_iter().map(|topic| TxnOffsetCommitResponseTopic { name: topic.name, partitions: topic.partitions });
    Ok(TxnOffsetCommitResponse { topics: topics.collect(), throttle_time_ms: 0 })
}
