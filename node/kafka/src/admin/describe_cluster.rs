//! DescribeCluster, and the view of the cluster that it shares with Metadata and FindCoordinator.

use std::sync::Arc;

use quorate_cluster_config::{NodeId, TopicId};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{DescribeClusterRequest, DescribeClusterResponse, DescribeClusterResponseBroker},
};
use quorate_metadata::MetadataState;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{NodeInfo, NodeState, ReplicaInfo, ReplicaRole, TopicInfo};

use crate::session::{Session, names::broker, operations};

/// The endpoint type of brokers, as opposed to controllers.
const BROKERS: i8 = 1;

pub(crate) async fn handle(
    session: &Session,
    joined: &JoinedNode,
    request: DescribeClusterRequest,
) -> DescribeClusterResponse {
    let response = DescribeClusterResponse {
        endpoint_type: request.endpoint_type,
        cluster_id: joined.identity.cluster.to_string(),
        ..DescribeClusterResponse::default()
    };
    if request.endpoint_type != BROKERS {
        let error_message = Some("all nodes are brokers; there are no separate controllers".to_owned());
        return DescribeClusterResponse { error_code: ErrorCode::UNSUPPORTED_ENDPOINT_TYPE, error_message, ..response };
    }
    joined.wait_for_peer_statuses().await;
    let state = joined.metadata.state();
    let (nodes, _) = cluster_view(session, joined, &state, []);
    // Nodes that are down correspond to fenced brokers.
    let mut fenced = if request.include_fenced_brokers { joined.look_at_topics(&state, []).0 } else { Vec::new() };
    fenced.retain(|node| node.state != NodeState::Up && nodes.iter().all(|listed| listed.id != node.id));
    let fenced = session.client.listener.reachable(joined, fenced);
    let described = |(node, broker_id): (&NodeInfo, i32)| DescribeClusterResponseBroker {
        broker_id,
        host: node.client_address.host().to_owned(),
        port: node.client_address.port().into(),
        rack: node.rack.as_ref().map(ToString::to_string),
        is_fenced: request.include_fenced_brokers && node.state != NodeState::Up,
    };
    DescribeClusterResponse {
        controller_id: controller(joined, &nodes),
        brokers: brokers(&nodes).chain(brokers(&fenced)).map(described).collect(),
        cluster_authorized_operations: match request.include_cluster_authorized_operations {
            true => operations::on_cluster(&state, session.names.access()),
            false => operations::NOT_REQUESTED,
        },
        ..response
    }
}

/// Returns the cluster as it is reported to a client: the live nodes with their addresses for the client's listener,
/// and the selected topics.
///
/// If this node cannot reach a majority, the other nodes may still be serving. Clients forget brokers that a response
/// omits and would never find those nodes, so in that case the response lists all brokers. For each partition without a
/// reachable majority, it also reports each replica in turn as the leader: that replica may have newer information, and
/// clients that know of a newer leader keep using it.
///
/// A turn lasts one second, because rapid changes leave librdkafka at the wrong broker: see `session/misdirected.rs`.
pub(crate) fn cluster_view(
    session: &Session,
    joined: &JoinedNode,
    state: &Arc<MetadataState>,
    wanted: impl IntoIterator<Item = TopicId>,
) -> (Vec<NodeInfo>, Vec<TopicInfo>) {
    let (mut nodes, mut topics) = joined.look_at_topics(state, wanted);
    let is_up = |node: &NodeInfo| node.state == NodeState::Up;
    if 2 * nodes.iter().filter(|node| is_up(node)).count() > nodes.len() {
        nodes.retain(is_up);
    } else {
        let turn = (joined.replicas.environment().clock.now_ms() / 1_000) as usize;
        let partitions = topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        for partition in partitions.filter(|partition| !has_majority(&partition.replicas)) {
            let mut replicas: Vec<NodeId> = partition.replicas.iter().map(|replica| replica.node).collect();
            replicas.sort_unstable();
            partition.leader = replicas.get(turn % replicas.len().max(1)).copied();
        }
    }
    (session.client.listener.reachable(joined, nodes), topics)
}

pub(super) fn has_majority(replicas: &[ReplicaInfo]) -> bool {
    let seen = replicas.iter().filter(|replica| matches!(replica.role, ReplicaRole::Leader | ReplicaRole::Follower));
    2 * seen.count() > replicas.len()
}

/// Returns the nodes with their broker ids.
pub(crate) fn brokers(nodes: &[NodeInfo]) -> impl Iterator<Item = (&NodeInfo, i32)> {
    nodes.iter().filter_map(|node| Some((node, broker(node.id)?)))
}

/// Returns the controller id. Every node accepts the requests that Kafka clients send to the controller, but all nodes
/// should report the same id.
pub(super) fn controller(joined: &JoinedNode, nodes: &[NodeInfo]) -> i32 {
    let leader: Option<NodeId> = joined.metadata.raft().status().leader_node;
    let up = brokers(nodes).find(|(node, _)| Some(node.id) == leader);
    up.map(|(_, number)| number).or_else(|| broker(joined.identity.node)).unwrap_or(-1)
}
