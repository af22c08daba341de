//! Metadata: the brokers, and the topics with their partition leaders.

use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    sync::Arc,
};

use quorate_cluster_config::{NodeId, PartitionId, TopicId};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseBroker, MetadataResponsePartition,
        MetadataResponseTopic,
    },
};
use quorate_node_broker::limits::MemoryTimeout;
use quorate_node_cluster::{JoinedNode, budget::Claim};
use quorate_protocol::{PartitionInfo, ReplicaInfo, ReplicaRole, TopicInfo};
use tokio::time::Instant;

use super::{
    auto_create,
    describe_cluster::{brokers, cluster_view, controller, has_majority},
};
use crate::{
    session::{Session, names::broker, operations},
    wire::{EncodedResponse, frames::Frame, request_limits::distinct},
};

/// The first version in which clients understand `LISTENER_NOT_FOUND`.
const LISTENER_ERRORS_SINCE: i16 = 6;
/// The estimated sizes in a response, in bytes: of a partition with a few replicas, and of a topic without its
/// partitions.
const PARTITION_BYTES: usize = 64;
const TOPIC_BYTES: usize = 64;

/// Handles the request and encodes the response.
pub(crate) async fn respond(session: &Session, joined: &Arc<JoinedNode>, frame: Frame) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<MetadataRequest>()?;
    let (response, claim) = handle(session, joined, header.version, request, claim).await?;
    session.memory().encode_claimed(&header, session.throttled(response), claim).await
}

async fn handle(
    session: &Session,
    joined: &Arc<JoinedNode>,
    version: i16,
    request: MetadataRequest,
    claim: Claim,
) -> Result<(MetadataResponse, Claim), MemoryTimeout> {
    let names = &session.names;
    joined.wait_for_peer_statuses().await;
    // In version 0, an empty list requests all topics.
    let requested = request.topics.filter(|topics| version > 0 || !topics.is_empty());
    let requested = requested.map(|requested| distinct(requested, |topic| (topic.name.clone(), topic.topic_id)));
    if let Some(requested) = &requested
        && request.allow_auto_topic_creation
    {
        auto_create::create(joined, names, requested.iter().filter_map(|topic| topic.name.as_deref())).await;
    }
    let state = joined.metadata.state();
    let find = |topic: &MetadataRequestTopic| {
        let name = topic.name.as_deref().unwrap_or_default();
        names.find_for_group(&state, name, topic.topic_id, ApiKey::Metadata).map(|topic| topic.id)
    };
    let found: Option<Vec<_>> = requested.as_ref().map(|requested| requested.iter().map(find).collect());
    let wanted: HashSet<TopicId> = match &found {
        Some(found) => found.iter().filter_map(|found| found.ok()).collect(),
        None => state.topics().filter(|topic| names.is_visible(&state, topic)).map(|topic| topic.id).collect(),
    };
    let sizes = wanted.iter().filter_map(|id| state.topic(*id)).map(|topic| topic.partitions.len());
    let bytes = sizes.map(|partitions| TOPIC_BYTES + PARTITION_BYTES * partitions).sum();
    // Without this claim, slow clients that request all topics of a large cluster could exhaust memory.
    let claim = session.memory().extend(claim, bytes).await?;
    let (nodes, mut topics) = cluster_view(session, joined, &state, wanted);
    release_stuck(session, joined.identity.node, &mut topics);
    let reachable = Reachable { version, nodes: nodes.iter().map(|node| node.id).collect() };
    let described = |topic: &TopicInfo, name: Option<String>| {
        let row = state.topic(topic.id).filter(|_| request.include_topic_authorized_operations);
        let allowed = row.map_or(operations::NOT_REQUESTED, |row| operations::on_topic(&state, names.access(), row));
        MetadataResponseTopic {
            topic_authorized_operations: allowed,
            ..described(topic, name, names.uuid(&state, topic.id), &reachable)
        }
    };
    let topics = match (requested, found) {
        (Some(requested), Some(found)) => {
            let topics: BTreeMap<TopicId, TopicInfo> = topics.into_iter().map(|topic| (topic.id, topic)).collect();
            let describe = |(requested, found): (MetadataRequestTopic, Result<TopicId, ErrorCode>)| {
                let known = found.and_then(|id| topics.get(&id).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
                match known {
                    // The client expects the name that it requested.
                    Ok(topic) => described(topic, requested.name.or_else(|| names.visible_name(&topic.name))),
                    Err(error_code) => MetadataResponseTopic {
                        error_code,
                        name: requested.name,
                        topic_id: requested.topic_id,
                        ..MetadataResponseTopic::default()
                    },
                }
            };
            requested.into_iter().zip(found).map(describe).collect()
        }
        _ => {
            let seen = topics.iter().filter_map(|topic| Some((topic, names.visible_name(&topic.name)?)));
            seen.map(|(topic, name)| described(topic, Some(name))).collect()
        }
    };
    let described = |(node, node_id): (&quorate_protocol::NodeInfo, i32)| MetadataResponseBroker {
        node_id,
        host: node.client_address.host().to_owned(),
        port: node.client_address.port().into(),
        rack: node.rack.as_ref().map(ToString::to_string),
    };
    let response = MetadataResponse {
        brokers: brokers(&nodes).map(described).collect(),
        cluster_id: Some(joined.identity.cluster.to_string()),
        controller_id: controller(joined, &nodes),
        topics,
        cluster_authorized_operations: match request.include_cluster_authorized_operations {
            true => operations::on_cluster(&state, names.access()),
            false => operations::NOT_REQUESTED,
        },
        ..MetadataResponse::default()
    };
    Ok((response, claim))
}

/// Names this node as the leader of the partitions for which the client is stuck here: see `session/misdirected.rs`.
fn release_stuck(session: &Session, own: NodeId, topics: &mut [TopicInfo]) {
    let mut misdirected = session.misdirected.lock();
    let now = Instant::now();
    for topic in topics {
        for partition in &mut topic.partitions {
            let id = PartitionId { topic: topic.id, index: partition.index };
            let is_led = partition.leader.is_some() && has_majority(&partition.replicas);
            if is_led && misdirected.take_if_stuck(id, partition.leader_epoch, now) {
                partition.leader = Some(own);
            }
        }
    }
}

/// The nodes that the client can connect to.
struct Reachable {
    /// The version of the request.
    version: i16,
    nodes: BTreeSet<NodeId>,
}

impl Reachable {
    /// Returns the leader of a partition, or the error that makes the client wait for one.
    fn leader(&self, partition: &PartitionInfo) -> Result<i32, ErrorCode> {
        let leader = partition.leader.ok_or(ErrorCode::LEADER_NOT_AVAILABLE)?;
        match self.nodes.contains(&leader) {
            true => broker(leader).ok_or(ErrorCode::LEADER_NOT_AVAILABLE),
            false if self.version < LISTENER_ERRORS_SINCE => Err(ErrorCode::LEADER_NOT_AVAILABLE),
            false => Err(ErrorCode::LISTENER_NOT_FOUND),
        }
    }
}

fn described(topic: &TopicInfo, name: Option<String>, topic_id: u128, reachable: &Reachable) -> MetadataResponseTopic {
    MetadataResponseTopic {
        name,
        topic_id,
        // Consumers that subscribe to all topics skip internal ones.
        is_internal: topic.name.is_system(),
        partitions: topic.partitions.iter().map(|one| partition(one, reachable)).collect(),
        ..MetadataResponseTopic::default()
    }
}

fn partition(partition: &PartitionInfo, reachable: &Reachable) -> MetadataResponsePartition {
    let nodes = |is_wanted: fn(ReplicaRole) -> bool| {
        let replicas = partition.replicas.iter().filter(|replica| is_wanted(replica.role));
        replicas.filter_map(|replica: &ReplicaInfo| broker(replica.node)).collect()
    };
    let leader = reachable.leader(partition);
    MetadataResponsePartition {
        error_code: leader.err().unwrap_or(ErrorCode::NONE),
        partition_index: partition.index.cast_signed(),
        leader_id: leader.unwrap_or(-1),
        leader_epoch: leader.ok().and_then(|_| i32::try_from(partition.leader_epoch).ok()).unwrap_or(-1),
        replica_nodes: nodes(|_| true),
        isr_nodes: nodes(|role| matches!(role, ReplicaRole::Leader | ReplicaRole::Follower)),
        offline_replicas: nodes(|role| matches!(role, ReplicaRole::Unknown | ReplicaRole::Failed)),
    }
}
