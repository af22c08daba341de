//! The requests about groups. A response fills the fields of all versions, and the codec picks those that it needs.

use bytes::{BufMut, Bytes};
use quorate_kafka_protocol::{ErrorCode, messages::*};

use crate::{
    GroupKind,
    cluster::{Cluster, PORT, host},
    groups::Group,
};

/// The first version of DescribeGroups that reports an unknown group as an error, and not as a dead one.
const NOT_FOUND_SINCE: i16 = 6;

pub(crate) fn find_coordinator(cluster: &Cluster, mut request: FindCoordinatorRequest) -> FindCoordinatorResponse {
    let key = request.coordinator_keys.pop().unwrap_or(request.key);
    let broker = cluster.coordinator(&key);
    let error_code = broker.map_or(ErrorCode::COORDINATOR_NOT_AVAILABLE, |_| ErrorCode::NONE);
    let node_id = broker.map_or(-1, |broker| broker as i32);
    let host = broker.map(host).unwrap_or_default();
    let port = PORT;
    let listed =
        FindCoordinatorResponseCoordinator { key, node_id, host: host.clone(), port, error_code, error_message: None };
    FindCoordinatorResponse { error_code, node_id, host, port, coordinators: vec![listed], ..Default::default() }
}

pub(crate) fn list_groups(cluster: &Cluster, broker: usize) -> ListGroupsResponse {
    let own = cluster.groups.iter().filter(|(name, _)| cluster.coordinator(name) == Some(broker));
    let groups = own.map(|(name, group)| {
        let [protocol_type, group_type] = types(group).map(str::to_owned);
        ListGroupsResponseGroup { group_id: name.clone(), protocol_type, group_state: group.state(), group_type }
    });
    ListGroupsResponse { groups: groups.collect(), ..Default::default() }
}

pub(crate) fn offset_fetch(cluster: &Cluster, broker: usize, request: OffsetFetchRequest) -> OffsetFetchResponse {
    let of = |group_id| offsets_of(cluster, broker, group_id, request.require_stable);
    let OffsetFetchResponseGroup { topics, error_code, .. } = of(request.group_id);
    let groups = request.groups.into_iter().map(|group| of(group.group_id)).collect();
    OffsetFetchResponse { throttle_time_ms: 0, topics, error_code, groups }
}

fn offsets_of(cluster: &Cluster, broker: usize, group_id: String, require_stable: bool) -> OffsetFetchResponseGroup {
    let group = find(cluster, broker, &group_id);
    let mut topics: Vec<OffsetFetchResponseTopic> = Vec::new();
    if let Ok(Some(group)) = group {
        for offset in group.offsets.values().filter(|offset| !cluster.denied.contains(&offset.topic)) {
            let is_pending =
                group.pending.iter().any(|of| of.topic == offset.topic && of.partition == offset.partition);
            let is_unstable = require_stable && is_pending;
            let partition = OffsetFetchResponsePartition {
                partition_index: offset.partition as i32,
                committed_offset: if is_unstable { -1 } else { offset.offset as i64 },
                committed_leader_epoch: -1,
                metadata: Some(if is_unstable { String::new() } else { offset.metadata.clone() }),
                error_code: if is_unstable { ErrorCode::UNSTABLE_OFFSET_COMMIT } else { ErrorCode::NONE },
            };
            let name = offset.topic.clone();
            match topics.last_mut() {
                Some(topic) if topic.name == name => topic.partitions.push(partition),
                _ => topics.push(OffsetFetchResponseTopic { name, topic_id: 0, partitions: vec![partition] }),
            }
        }
    }
    OffsetFetchResponseGroup { group_id, topics, error_code: group.err().unwrap_or_default() }
}

pub(crate) fn describe_groups(
    cluster: &Cluster,
    broker: usize,
    version: i16,
    request: DescribeGroupsRequest,
) -> DescribeGroupsResponse {
    let member = |topics: &Vec<String>| DescribeGroupsResponseMember {
        member_metadata: subscription(topics),
        ..Default::default()
    };
    let groups = request.groups.into_iter().map(|group_id| match find(cluster, broker, &group_id) {
        Ok(Some(group)) if cluster.is_kafka_2_3 || types(group)[1] == "classic" => DescribeGroupsResponseGroup {
            group_id,
            group_state: group.state(),
            protocol_type: types(group)[0].to_owned(),
            members: group.members.iter().map(member).collect(),
            ..Default::default()
        },
        found => {
            let unknown = if version >= NOT_FOUND_SINCE { ErrorCode::GROUP_ID_NOT_FOUND } else { ErrorCode::NONE };
            let error_code = found.err().unwrap_or(unknown);
            DescribeGroupsResponseGroup { error_code, group_id, group_state: "Dead".to_owned(), ..Default::default() }
        }
    });
    DescribeGroupsResponse { throttle_time_ms: 0, groups: groups.collect() }
}

pub(crate) fn describe_consumer_groups(
    cluster: &Cluster,
    broker: usize,
    request: ConsumerGroupDescribeRequest,
) -> ConsumerGroupDescribeResponse {
    let member = |topics: &Vec<String>| ConsumerGroupDescribeMember {
        subscribed_topic_names: topics.clone(),
        ..Default::default()
    };
    let groups = request.group_ids.into_iter().map(|group_id| match find(cluster, broker, &group_id) {
        Ok(Some(group)) if group.kind == GroupKind::Consumer => {
            let members = group.members.iter().map(member).collect();
            ConsumerGroupDescribeGroup { group_id, group_state: group.state(), members, ..Default::default() }
        }
        found => {
            let error_code = found.err().unwrap_or(ErrorCode::GROUP_ID_NOT_FOUND);
            ConsumerGroupDescribeGroup { error_code, group_id, ..Default::default() }
        }
    });
    ConsumerGroupDescribeResponse { throttle_time_ms: 0, groups: groups.collect() }
}

fn find<'a>(cluster: &'a Cluster, broker: usize, group: &str) -> Result<Option<&'a Group>, ErrorCode> {
    if cluster.coordinator(group) == Some(broker) {
        Ok(cluster.groups.get(group))
    } else {
        Err(ErrorCode::NOT_COORDINATOR)
    }
}

/// Returns the protocol type and the group type.
fn types(group: &Group) -> [&'static str; 2] {
    match group.kind {
        GroupKind::Classic => ["consumer", "classic"],
        GroupKind::Consumer => ["consumer", "consumer"],
        GroupKind::Streams => ["streams", "streams"],
        GroupKind::Share => ["share", "share"],
        GroupKind::Connect => ["connect", "classic"],
    }
}

/// Encodes version 0 of a consumer's subscription, without user data.
fn subscription(topics: &[String]) -> Bytes {
    let mut bytes = vec![0, 0];
    bytes.put_i32(topics.len() as i32);
    for topic in topics {
        bytes.put_i16(topic.len() as i16);
        bytes.put_slice(topic.as_bytes());
    }
    bytes.put_i32(-1);
    bytes.into()
}
