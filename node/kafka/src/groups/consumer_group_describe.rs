//! ConsumerGroupDescribe.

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
use quorate_node_cluster::Member;

use crate::{
    groups,
    session::{
        Session,
        names::{self, Names},
    },
    wire::{EncodedResponse, error::KafkaError, frames::Frame, memory::Growing, request_limits::distinct},
};

/// The type of members that use the newer protocol.
const MODERN: i8 = 1;

/// Describes the groups, and encodes the answer.
pub(crate) async fn reply(session: &Session, member: &Arc<Member>, frame: Frame) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<ConsumerGroupDescribeRequest>()?;
    let mut memory = session.memory().growing();
    let response = answer(member, session, &mut memory, header.version, request).await;
    drop(claim);
    memory.encode(&header, session.throttled(response)).await
}

async fn answer(
    member: &Arc<Member>,
    session: &Session,
    memory: &mut Growing<'_>,
    version: i16,
    request: ConsumerGroupDescribeRequest,
) -> ConsumerGroupDescribeResponse {
    let mut groups = Vec::new();
    for group_id in distinct(request.group_ids, String::clone) {
        let described = async {
            let info = describe(member, session, &group_id).await?;
            let described = group(&member.metadata.state(), &session.names, version, info);
            memory.take(size(&described)).await.map(|()| described)
        };
        let described = match described.await {
            Ok(described) => described,
            Err(KafkaError { code: error_code, message: error_message }) => {
                ConsumerGroupDescribeGroup { error_code, error_message, ..ConsumerGroupDescribeGroup::default() }
            }
        };
        groups.push(ConsumerGroupDescribeGroup { group_id, ..described });
    }
    ConsumerGroupDescribeResponse { groups, ..ConsumerGroupDescribeResponse::default() }
}

async fn describe(member: &Arc<Member>, session: &Session, group: &str) -> Result<ModernGroupInfo, KafkaError> {
    let group = groups::parse(member, &session.names, ApiKey::ConsumerGroupDescribe, group)?;
    match groups::ask(member, session, &group, KafkaRequest::DescribeModern { group: group.clone() }).await? {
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
        subscribed_topic_names: member.topics.iter().map(|name| names.own_name(name)).collect(),
        subscribed_topic_regex: member.pattern,
        assignment: assignment(state, names, &member.assigned),
        target_assignment: assignment(state, names, &member.target),
        member_type: if version >= 1 { MODERN } else { -1 },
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

/// The most bytes that a group takes in an answer.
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

/// The partitions by topic, without those of deleted ones. They come in order.
fn assignment(state: &MetadataState, names: &Names, partitions: &[PartitionId]) -> ConsumerGroupDescribeAssignment {
    let of_topic = |partitions: &[PartitionId]| {
        let topic = state.topic(partitions.first()?.topic)?;
        Some(ConsumerGroupDescribeTopic {
            topic_id: names::uuid(topic.id),
            topic_name: names.own_name(&topic.name.to_string()),
            partitions: partitions.iter().map(|partition| partition.index.cast_signed()).collect(),
        })
    };
    let topics = partitions.chunk_by(|one, other| one.topic == other.topic);
    ConsumerGroupDescribeAssignment { topic_partitions: topics.filter_map(of_topic).collect() }
}
