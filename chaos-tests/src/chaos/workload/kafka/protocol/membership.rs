//! The requests of a member to the coordinator of its group, in the classic group protocol.

use std::{collections::BTreeMap, time::Duration};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::{
    ResponseError,
    messages::{
        ConsumerProtocolAssignment, ConsumerProtocolSubscription, FindCoordinatorRequest, GroupId, HeartbeatRequest,
        JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, OffsetCommitRequest, OffsetFetchRequest,
        SyncGroupRequest,
        consumer_protocol_assignment::TopicPartition,
        join_group_request::JoinGroupRequestProtocol,
        leave_group_request::MemberIdentity,
        offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
        offset_fetch_request::OffsetFetchRequestTopic,
        sync_group_request::SyncGroupRequestAssignment,
    },
    protocol::{Decodable, Encodable, StrBytes},
};

use super::{
    super::GROUP,
    connection::Connections,
    error::{Error, check},
    topics,
};
use crate::{
    chaos::{cluster::partitions, workload::Process},
    history::PartitionKey,
};

const SESSION_TIMEOUT_MS: i32 = 4_000;
/// The time that the others wait for a member that does not join again.
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(6);
/// The version of subscriptions and assignments.
const CONSUMER_PROTOCOL_VERSION: i16 = 0;

/// The identity of a member, and its connection to the coordinator.
pub(super) struct Membership {
    connections: Connections,
    pub(super) group: GroupId,
    /// The partitions of the topics that the members read.
    partitions: Vec<PartitionKey>,
    /// The address of the coordinator. Empty while it is unknown.
    pub(super) coordinator: String,
    /// Empty until the coordinator assigns one.
    pub(super) member_id: StrBytes,
    instance_id: Option<StrBytes>,
    pub(super) generation: i32,
}

impl Membership {
    pub(super) fn new(process: &Process, instance_id: Option<String>) -> Self {
        Self { instance_id: instance_id.map(Into::into), ..Self::of_group(process, GROUP.name, partitions().collect()) }
    }

    pub(super) fn of_group(process: &Process, group: &'static str, partitions: Vec<PartitionKey>) -> Self {
        let connections = Connections::new(process);
        let group = GroupId(group.into());
        let coordinator = String::new();
        let member_id = StrBytes::new();
        Self { connections, group, partitions, coordinator, member_id, instance_id: None, generation: -1 }
    }

    pub(super) async fn find_coordinator(&mut self, broker: &str) -> Result<(), Error> {
        let found =
            self.connections.call(broker, FindCoordinatorRequest::default().with_key(self.group.0.clone())).await?;
        check(found.error_code)?;
        self.coordinator = format!("{}:{}", found.host, found.port);
        Ok(())
    }

    /// Joins the next generation, and returns the assigned partitions.
    pub(super) async fn join(&mut self) -> Result<Vec<PartitionKey>, Error> {
        let topics = topics::by_topic(self.partitions.iter().map(|key| (*key, ())), |name, _| name.0);
        let subscription = encode(&ConsumerProtocolSubscription::default().with_topics(topics))?;
        let protocol = JoinGroupRequestProtocol::default().with_name("roundrobin".into()).with_metadata(subscription);
        let request = JoinGroupRequest::default()
            .with_group_id(self.group.clone())
            .with_session_timeout_ms(SESSION_TIMEOUT_MS)
            .with_rebalance_timeout_ms(REBALANCE_TIMEOUT.as_millis() as i32)
            .with_member_id(self.member_id.clone())
            .with_group_instance_id(self.instance_id.clone())
            .with_protocol_type("consumer".into())
            .with_protocols(vec![protocol]);
        let joined = self.connections.call_waiting(&self.coordinator, request, REBALANCE_TIMEOUT).await?;
        if [0, ResponseError::MemberIdRequired.code()].contains(&joined.error_code) {
            self.member_id = joined.member_id.clone();
        }
        check(joined.error_code)?;
        self.generation = joined.generation_id;
        let request = SyncGroupRequest::default()
            .with_group_id(self.group.clone())
            .with_generation_id(self.generation)
            .with_member_id(self.member_id.clone())
            .with_group_instance_id(self.instance_id.clone())
            .with_assignments(assign(&joined, &self.partitions)?)
            .with_protocol_type(joined.protocol_type)
            .with_protocol_name(joined.protocol_name);
        let synced = self.connections.call_waiting(&self.coordinator, request, REBALANCE_TIMEOUT).await?;
        check(synced.error_code)?;
        let mut bytes = synced.assignment;
        let version = bytes.try_get_i16().map_err(|_| Error::protocol("the assignment is empty"))?;
        let assignment = ConsumerProtocolAssignment::decode(&mut bytes, version).map_err(Error::protocol)?;
        let assigned = assignment.assigned_partitions.iter();
        assigned.flat_map(|of| of.partitions.iter().map(|index| topics::key(&of.topic, *index))).collect()
    }

    pub(super) async fn heartbeat(&self) -> Result<(), Error> {
        let request = HeartbeatRequest::default()
            .with_group_id(self.group.clone())
            .with_generation_id(self.generation)
            .with_member_id(self.member_id.clone())
            .with_group_instance_id(self.instance_id.clone());
        check(self.connections.call(&self.coordinator, request).await?.error_code)
    }

    /// Returns the committed offsets of these partitions, or 0 where there is none.
    pub(super) async fn committed(&self, partitions: &[PartitionKey]) -> Result<BTreeMap<PartitionKey, u64>, Error> {
        let topic = |name, indexes| OffsetFetchRequestTopic::default().with_name(name).with_partition_indexes(indexes);
        let topics = topics::by_topic(partitions.iter().map(|key| (*key, key.index.cast_signed())), topic);
        let request = OffsetFetchRequest::default()
            .with_group_id(self.group.clone())
            .with_topics(Some(topics))
            .with_require_stable(true);
        let response = self.connections.call(&self.coordinator, request).await?;
        check(response.error_code)?;
        let mut offsets = BTreeMap::new();
        for topic in &response.topics {
            for found in &topic.partitions {
                check(found.error_code)?;
                let offset = u64::try_from(found.committed_offset).unwrap_or(0);
                offsets.insert(topics::key(&topic.name, found.partition_index)?, offset);
            }
        }
        Ok(offsets)
    }

    /// Commits offsets. Returns the first error of any partition.
    pub(super) async fn commit(&self, offsets: &BTreeMap<PartitionKey, u64>) -> Result<(), Error> {
        let entries = offsets.iter().map(|(partition, offset)| {
            let entry = OffsetCommitRequestPartition::default().with_partition_index(partition.index.cast_signed());
            (*partition, entry.with_committed_offset(offset.cast_signed()))
        });
        let topic = |name, entries| OffsetCommitRequestTopic::default().with_name(name).with_partitions(entries);
        let request = OffsetCommitRequest::default()
            .with_group_id(self.group.clone())
            .with_generation_id_or_member_epoch(self.generation)
            .with_member_id(self.member_id.clone())
            .with_group_instance_id(self.instance_id.clone())
            .with_topics(topics::by_topic(entries, topic));
        let response = self.connections.call(&self.coordinator, request).await?;
        response.topics.iter().flat_map(|topic| &topic.partitions).try_for_each(|found| check(found.error_code))
    }

    pub(super) async fn leave(&self) -> Result<(), Error> {
        let member = MemberIdentity::default().with_member_id(self.member_id.clone());
        let request = LeaveGroupRequest::default().with_group_id(self.group.clone()).with_members(vec![member]);
        let response = self.connections.call(&self.coordinator, request).await?;
        check(response.error_code)?;
        response.members.iter().try_for_each(|member| check(member.error_code))
    }
}

/// Distributes the partitions round-robin, if this member is the group leader. All members read all topics.
fn assign(joined: &JoinGroupResponse, partitions: &[PartitionKey]) -> Result<Vec<SyncGroupRequestAssignment>, Error> {
    let is_assigning = joined.leader == joined.member_id && !joined.skip_assignment;
    let members = joined.members.iter().filter(|_| is_assigning).enumerate();
    let assignments = members.map(|(at, member)| {
        let own =
            partitions.iter().copied().skip(at).step_by(joined.members.len()).map(|key| (key, key.index.cast_signed()));
        let own = topics::by_topic(own, |name, of| TopicPartition::default().with_topic(name).with_partitions(of));
        let assignment = encode(&ConsumerProtocolAssignment::default().with_assigned_partitions(own))?;
        Ok(SyncGroupRequestAssignment::default().with_member_id(member.member_id.clone()).with_assignment(assignment))
    });
    assignments.collect()
}

/// Encodes a subscription or an assignment.
fn encode(message: &impl Encodable) -> Result<Bytes, Error> {
    let mut bytes = BytesMut::new();
    bytes.put_i16(CONSUMER_PROTOCOL_VERSION);
    message.encode(&mut bytes, CONSUMER_PROTOCOL_VERSION).map_err(Error::protocol)?;
    Ok(bytes.freeze())
}
