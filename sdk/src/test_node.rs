//! A fake node for unit tests. The test chooses its responses and its protocol version.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::{
    net::Ipv4Addr,
    time::{Duration, Instant},
};

use futures::{StreamExt, future::ready};
use quorate_cluster_config::{
    Address, ClusterId, NodeId, ReplicaId, TopicConfig, TopicId, limits::CLIENT_FRAME_BYTES_MAX,
};
use quorate_protocol::{
    ApiError, ClusterInfo, ErrorCode, IDENTITY_SINCE, MessageTransport, NodeIdentity, NodeInfo, NodeState,
    PartitionInfo, QuorateApiRequest, QuorateApiResponse, ReplicaInfo, ReplicaRole, TopicInfo, TopicsResponse,
};
use tarpc::server::{BaseChannel, Channel, serve};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

use crate::{Client, routing::Refreshed};

/// Starts a node that runs at most `requests_max` requests of a connection concurrently; returns its address.
pub(crate) fn start(
    version: u16,
    requests_max: usize,
    answer: impl Fn(QuorateApiRequest) -> QuorateApiResponse + Clone + Send + 'static,
) -> Address {
    start_as(NodeIdentity { cluster: ClusterId(1), node: NodeId(1) }, version, requests_max, answer)
}

/// Like [`start`], for a node with this identity.
pub(crate) fn start_as(
    identity: NodeIdentity,
    version: u16,
    requests_max: usize,
    answer: impl Fn(QuorateApiRequest) -> QuorateApiResponse + Clone + Send + 'static,
) -> Address {
    let answer = move |request| match request {
        QuorateApiRequest::Identity {} if version >= IDENTITY_SINCE => QuorateApiResponse::Identity(Ok(identity)),
        QuorateApiRequest::ClusterInfo {} => QuorateApiResponse::ClusterInfo(Ok(cluster_info(identity))),
        request => answer(request),
    };
    // Below the ephemeral ports, which the system gives to other sockets.
    let bound = (26_000..27_000).find_map(|port| std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok());
    let listener = bound.unwrap();
    listener.set_nonblocking(true).unwrap();
    let address = Address::parse(&listener.local_addr().unwrap().to_string()).unwrap();
    let listener = TcpListener::from_std(listener).unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            shake_hands(&mut stream, version).await;
            let transport = MessageTransport::new(stream, CLIENT_FRAME_BYTES_MAX);
            let requests = BaseChannel::with_defaults(transport).max_concurrent_requests(requests_max).requests();
            let answer = answer.clone();
            tokio::spawn(requests.for_each(move |request| {
                let answer = answer.clone();
                // A response leaves while others are worked on.
                tokio::spawn(request.unwrap().execute(serve(move |_, request| async move { Ok(answer(request)) })));
                ready(())
            }));
        }
    });
    address
}

fn cluster_info(identity: NodeIdentity) -> ClusterInfo {
    ClusterInfo {
        cluster_id: identity.cluster,
        answered_by: identity.node,
        metadata_leader: None,
        metadata_index: 0,
        nodes: Vec::new(),
        topic_count: 0,
        partition_count: 0,
        leaderless_partition_count: 0,
        under_replicated_partition_count: 0,
        metadata_level: 1,
        metadata_recoveries: Vec::new(),
    }
}

/// Performs the node's side of the handshake, without the optional checksum.
async fn shake_hands(stream: &mut TcpStream, version: u16) {
    let mut hello = [0; 16];
    stream.read_exact(&mut hello).await.unwrap();
    let mut answer = *b"QRTN\0\0\0\0\0\0\0\0\0\0\0\0";
    answer[4..6].copy_from_slice(&version.to_be_bytes());
    stream.write_all(&answer).await.unwrap();
}

/// One node that leads the only partition of topic `orders`.
pub(crate) fn topics(address: &Address) -> TopicsResponse {
    let node = NodeId(1);
    let id = ReplicaId(1);
    let node_info = NodeInfo {
        id: node,
        client_address: address.clone(),
        peer_address: address.clone(),
        state: NodeState::Up,
        rack: None,
        drained: false,
        leaving: None,
        metadata_voter: true,
        replica_count: 1,
        leader_count: 1,
        failed_replica_count: 0,
    };
    let role = ReplicaRole::Leader;
    let detail = None;
    let replica = ReplicaInfo { id, node, role, log_start_offset: 0, log_end_offset: 1, log_bytes: 1, detail };
    let leader = Some(node);
    let replicas = vec![replica];
    let partition = PartitionInfo { index: 0, leader, leader_epoch: 1, high_watermark: 1, replicas };
    let topic = TopicInfo {
        id: TopicId(1),
        name: "orders".parse().unwrap(),
        config: TopicConfig::default(),
        created_at: 1,
        partitions: vec![partition],
        recoveries: Vec::new(),
    };
    TopicsResponse { metadata_index: 1, nodes: vec![node_info], topics: vec![topic] }
}

/// The response of a node that has not applied the creation of a topic, or hides that topic.
pub(crate) fn unknown_topic() -> QuorateApiResponse {
    QuorateApiResponse::Topics(Err(ApiError::new(ErrorCode::UnknownTopic, "no topic has the id")))
}

/// Returns true if a refresh concludes that a topic no longer exists.
pub(crate) async fn is_gone(client: &Client, topic: TopicId) -> bool {
    let deadline = Instant::now() + Duration::from_secs(60);
    matches!(client.router().refresh(topic, deadline).await, Refreshed::Gone(_))
}
