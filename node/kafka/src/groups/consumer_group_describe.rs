//! ConsumerGroupDescribe: describes groups that use the consumer protocol (KIP-848).

use std::sync::Arc;

use quorate_cluster_config::PartitionId;
use quorate_coordinator::{KafkaAnswer, KafkaRequest, ModernGroupInfo, ModernMemberInfo};
use quorate_kafka_protocol::{
    ApiKey,
    messages::{
        ConsumerGroupDescribeAssignment, ConsumerGroupDescribeGroup, ConsumerGroupDescribeMember,
        ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, ConsumerGroupDescribeTopic,
    },
};
use quorate_metadata::MetadataState;
use quorate_node_cluster::JoinedNode;

use crate::{
    groups,
    session::{Session, names::Names},
    wire::{EncodedResponse, error::KafkaError, frames::Frame, memory::IncrementalClaim, request_limits::distinct},
};

/// The member type for the consumer protocol.
const CONSUMER_MEMBER_TYPE: i8 = 1;

/// Handles the request and encodes the response.
pub(crate) async fn respond(session: &Session, joined: &Arc<JoinedNode>, frame: Frame) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<ConsumerGroupDescribeRequest>()?;
    let mut memory = session.memory().incremental();
    let response = handle(joined, session, &mut memory, header.version, request).await;
    drop(claim);
    memory.encode(&header, session.throttled(response)).await
}

async fn handle(
    joined: &Arc<JoinedNode>,
    session: &Session,
    memory: &mut IncrementalClaim<'_>,
    version: i16,
    request: ConsumerGroupDescribeRequest,
) -> ConsumerGroupDescribeResponse {
    let mut groups = Vec::new();
    for group_id in distinct(request.group_ids, String::clone) {
        let described = async {
            let info = describe(joined, session, &group_id).await?;
            let described = group(&joined.metadata.state(), &session.names, version, info);
            memory.take(size(&described)).await.map(|()| described)
        };
        let described = match described.await {
            Ok(described) => ConsumerGroupDescribeGroup {
                authorized_operations: groups::authorized_operations(
                    joined,
                    &session.names,
                    &group_id,
                    request.include_authorized_operations,
                ),
                ..described
            },
            Err(KafkaError { code: error_code, message: error_message }) => {
                ConsumerGroupDescribeGroup { error_code, error_message, ..ConsumerGroupDescribeGroup::default() }
            }
        };
        groups.push(ConsumerGroupDescribeGroup { group_id, ..described });
    }
    ConsumerGroupDescribeResponse { groups, ..ConsumerGroupDescribeResponse::default() }
}

async fn describe(joined: &Arc<JoinedNode>, session: &Session, group: &str) -> Result<ModernGroupInfo, KafkaError> {
    let group = groups::parse(joined, &session.names, ApiKey::ConsumerGroupDescribe, group)?;
    match groups::send(joined, session, &group, KafkaRequest::DescribeModern { group: group.clone() }).await? {
        KafkaAnswer::ModernGroup(info) => Ok(info),
        other => Err(groups::unexpected(&other)),
    }
}

fn group(state: &MetadataState, names: &Names, version: i16, info: ModernGroupInfo) -> ConsumerGroupDescribeGroup {
    let member = |member: ModernMemberInfo| ConsumerGroupDescribeMember {
        member_id: member.id,
        instance_id: member.instance,
        rack_id: member.rack,
        member_epoch: member.epoch,
        client_id: member.client,
        client_host: String::new(),
        subscribed_topic_names: member.topics.iter().map(|name| names.local_name(name)).collect(),
        subscribed_topic_regex: Some(member.pattern.unwrap_or_default()),
        assignment: assignment(state, names, &member.assigned),
        target_assignment: assignment(state, names, &member.target),
        member_type: if version >= 1 { CONSUMER_MEMBER_TYPE } else { -1 },
    };
    ConsumerGroupDescribeGroup {
        group_state: info.state.to_owned(),
        group_epoch: info.epoch,
        assignment_epoch: info.epoch,
        assignor_name: info.assignor.to_owned(),
        members: info.members.into_iter().map(member).collect(),
        ..ConsumerGroupDescribeGroup::default()
    }
}

/// Returns an upper bound on the size of a group in a response, in bytes.
fn size(group: &ConsumerGroupDescribeGroup) -> usize {
    let topic = |topic: &ConsumerGroupDescribeTopic| 32 + topic.topic_name.len() + 4 * topic.partitions.len();
    let assignment =
        |assigned: &ConsumerGroupDescribeAssignment| assigned.topic_partitions.iter().map(topic).sum::<usize>();
    let member = |member: &ConsumerGroupDescribeMember| {
        let further = [&member.instance_id, &member.rack_id, &member.subscribed_topic_regex].into_iter().flatten();
        let texts = [&member.member_id, &member.client_id].into_iter().chain(further).map(String::len);
        let topics = member.subscribed_topic_names.iter().map(|name| 4 + name.len());
        64 + texts.sum::<usize>()
            + topics.sum::<usize>()
            + assignment(&member.assignment)
            + assignment(&member.target_assignment)
    };
    64 + group.members.iter().map(member).sum::<usize>()
}

/// Groups sorted partitions by topic, omitting deleted topics.
fn assignment(state: &MetadataState, names: &Names, partitions: &[PartitionId]) -> ConsumerGroupDescribeAssignment {
    let for_topic = |partitions: &[PartitionId]| {
        let topic = state.topic(partitions.first()?.topic)?;
        Some(ConsumerGroupDescribeTopic {
            topic_id: names.uuid(state, topic.id),
            topic_name: names.local_name(&topic.name.to_string()),
            partitions: partitions.iter().map(|partition| partition.index.cast_signed()).collect(),
        })
    };
    let topics = partitions.chunk_by(|one, other| one.topic == other.topic);
    ConsumerGroupDescribeAssignment { topic_partitions: topics.filter_map(for_topic).collect() }
}
