//! DescribeCluster, and the brokers that Metadata names as well.

use quorate_cluster_config::{NodeId, TopicId};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{DescribeClusterRequest, DescribeClusterResponse, DescribeClusterResponseBroker},
};
use quorate_metadata::MetadataState;
use quorate_node_cluster::Member;
use quorate_protocol::{NodeInfo, NodeState, ReplicaInfo, ReplicaRole, TopicInfo};

use crate::session::{Session, names::broker};

/// The endpoints of brokers, in contrast to those of controllers.
const BROKERS: i8 = 1;

pub(crate) async fn answer(
    session: &Session,
    member: &Member,
    request: DescribeClusterRequest,
) -> DescribeClusterResponse {
    let response = DescribeClusterResponse {
        endpoint_type: request.endpoint_type,
        cluster_id: member.identity.cluster.to_string(),
        ..DescribeClusterResponse::default()
    };
    if request.endpoint_type != BROKERS {
        let error_message = Some("all nodes are brokers; there are no controllers beside them".to_owned());
        return DescribeClusterResponse { error_code: ErrorCode::UNSUPPORTED_ENDPOINT_TYPE, error_message, ..response };
    }
    member.meet_others().await;
    let (nodes, _) = look(session, member, &member.metadata.state(), |_| false);
    let described = |(node, broker_id): (&NodeInfo, i32)| DescribeClusterResponseBroker {
        broker_id,
        host: node.client_address.host().to_owned(),
        port: node.client_address.port().into(),
        rack: node.rack.as_ref().map(ToString::to_string),
        is_fenced: false,
    };
    DescribeClusterResponse {
        controller_id: controller(member, &nodes),
        brokers: brokers(&nodes).map(described).collect(),
        ..response
    }
}

/// What a client is told of the cluster: the nodes that are up, with their addresses for it, and the wanted topics.
///
/// The others may serve on without a node that sees no majority. Clients forget the brokers that an answer does not name, and would
/// never find them. So such a node names all brokers. It also names any replica as the leader of a partition of which it sees no majority
/// either: that one knows more, and clients that have heard of a newer leader stay with it.
pub(crate) fn look(
    session: &Session,
    member: &Member,
    state: &MetadataState,
    is_wanted: impl Fn(TopicId) -> bool,
) -> (Vec<NodeInfo>, Vec<TopicInfo>) {
    let (mut nodes, mut topics) = member.look_at_topics(state, is_wanted);
    let is_up = |node: &NodeInfo| node.state == NodeState::Up;
    if 2 * nodes.iter().filter(|node| is_up(node)).count() > nodes.len() {
        nodes.retain(is_up);
    } else {
        let partitions = topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        for partition in partitions.filter(|partition| !has_majority(&partition.replicas)) {
            let any = rand::random::<u32>() as usize % partition.replicas.len().max(1);
            partition.leader = partition.replicas.get(any).map(|replica| replica.node);
        }
    }
    (session.client.listener.reachable(member, nodes), topics)
}

fn has_majority(replicas: &[ReplicaInfo]) -> bool {
    let seen = replicas.iter().filter(|replica| matches!(replica.role, ReplicaRole::Leader | ReplicaRole::Follower));
    2 * seen.count() > replicas.len()
}

/// The nodes with their numbers.
pub(crate) fn brokers(nodes: &[NodeInfo]) -> impl Iterator<Item = (&NodeInfo, i32)> {
    nodes.iter().filter_map(|node| Some((node, broker(node.id)?)))
}

/// Any node takes the requests that Kafka's clients send to the controller. All nodes should name the same one, though.
pub(super) fn controller(member: &Member, nodes: &[NodeInfo]) -> i32 {
    let leader: Option<NodeId> = member.metadata.raft().status().leader_node;
    let up = brokers(nodes).find(|(node, _)| Some(node.id) == leader);
    up.map(|(_, number)| number).or_else(|| broker(member.identity.node)).unwrap_or(-1)
}
