//! Client connections: requests on one connection do not block each other, and no client can lock others out.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::time::{Duration, Instant};

use quorate::{Address, NodeId, Record, TopicConfig, TopicInfo, TopicName, limits::CLIENT_FRAME_BYTES_MAX};
use quorate_protocol::{
    AlterTopicRequest, ApiError, DeleteTopicRequest, ErrorCode, FetchRequest, MessageTransport, ProduceRequest,
    QuorateApiClient, ServeFrom, TrimRequest, connect_client, connect_tcp,
};
use quorate_record::{BatchBuilder, Compression, ProducerStamp};
use quorate_testing::Cluster;
use tarpc::context::Context;

const TIMEOUT: Duration = Duration::from_secs(20);

fn within() -> Context {
    let mut context = tarpc::context::current();
    context.deadline = Instant::now() + TIMEOUT;
    context
}

/// Builds an append of one record. With an expected end offset, it succeeds only if the partition ends there.
fn append(topic: &TopicInfo, partition: u32, expected_end_offset: Option<u64>) -> ProduceRequest {
    let mut batch = BatchBuilder::new(Compression::None);
    batch.push(&Record::new("one", 0));
    let batch = batch.build(ProducerStamp::NONE).unwrap();
    ProduceRequest { topic: topic.id, partition, batch, expected_end_offset, timeout: TIMEOUT }
}

async fn connect(address: &Address) -> QuorateApiClient {
    let mut stream = connect_tcp(address, TIMEOUT).await.unwrap();
    connect_client(&mut stream, TIMEOUT).await.unwrap();
    QuorateApiClient::new(tarpc::client::Config::default(), MessageTransport::new(stream, CLIENT_FRAME_BYTES_MAX))
        .spawn()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_append_that_waits_for_its_place_holds_up_nothing_else_of_its_connection() {
    let mut cluster = Cluster::start(3).await.unwrap();
    let client = cluster.client().await.unwrap();
    let create = async |name, config| client.create_topic(&TopicName::parse(name).unwrap(), config).await.unwrap();
    let stuck = create("stuck", TopicConfig::default()).await;
    let alone = create("alone", TopicConfig { partitions: 3, replication_factor: 1, ..TopicConfig::default() }).await;
    let leader = stuck.partitions[0].leader.unwrap();
    let here = alone.partitions.iter().find(|partition| partition.leader == Some(leader)).unwrap().index;

    let info = client.cluster_info().await.unwrap();
    let address = info.nodes.into_iter().find(|node| node.id == leader).unwrap().client_address;
    let api = connect(&address).await;
    api.produce(within(), append(&stuck, 0, None)).await.unwrap().unwrap();

    // A leader rejects an append permanently only after confirming its leadership, so this append waits for a majority
    // that does not respond.
    let NodeId(node) = leader;
    cluster.isolate(u16::try_from(node).unwrap()).unwrap();
    let began = Instant::now();
    let answered = async |answer: Result<(), ApiError>| (answer.map_err(|error| error.code), began.elapsed());
    let (waits, behind, other, info) = tokio::join!(
        async { answered(api.produce(within(), append(&stuck, 0, Some(0))).await.unwrap().map(drop)).await },
        async { answered(api.produce(within(), append(&stuck, 0, Some(0))).await.unwrap().map(drop)).await },
        async { answered(api.produce(within(), append(&alone, here, None)).await.unwrap().map(drop)).await },
        async { answered(api.cluster_info(within()).await.unwrap().map(drop)).await },
    );
    println!("waits {waits:?}, behind it {behind:?}, other partition {other:?}, cluster {info:?}");
    assert!(matches!(waits.0, Err(ErrorCode::NotLeader | ErrorCode::Overloaded)), "{waits:?}");
    assert_eq!((other.0, info.0), (Ok(()), Ok(())));
    assert!(waits.1 <= behind.1, "{waits:?} {behind:?}");
    assert!(other.1 < waits.1 && info.1 < waits.1, "{waits:?} {other:?} {info:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_read_the_topics_of_the_cluster_itself_and_change_nothing_there() {
    let cluster = Cluster::start(1).await.unwrap();
    let client = cluster.client().await.unwrap();
    let api = connect(&client.cluster_info().await.unwrap().nodes[0].client_address).await;
    let id = api.consumer_groups_topic(within()).await.unwrap().unwrap();
    let own = loop {
        match client.topic(&TopicName::consumer_groups()).await.unwrap() {
            topic if topic.partitions.iter().all(|partition| partition.leader.is_some()) => break topic,
            _ => tokio::time::sleep(Duration::from_millis(10)).await,
        }
    };
    assert_eq!(own.id, id);

    let code = |answer: Result<(), ApiError>| answer.map_err(|error| error.code);
    let name = own.name.clone();
    let alteration = AlterTopicRequest {
        id,
        name: name.clone(),
        partitions: None,
        replication_factor: None,
        retention_time: Some(Some(Duration::from_secs(60))),
        retention_bytes: None,
    };
    let other = TopicName::parse("orders").unwrap();
    let refused = [
        code(api.produce(within(), append(&own, 0, None)).await.unwrap().map(drop)),
        code(api.trim(within(), TrimRequest { topic: id, partition: 0, before: 0 }).await.unwrap().map(drop)),
        code(api.alter_topic(within(), alteration).await.unwrap().map(drop)),
        code(api.delete_topic(within(), DeleteTopicRequest { id, name }).await.unwrap().map(drop)),
    ];
    assert_eq!(refused, [Err(ErrorCode::InvalidRequest); 4]);
    let disguised = api.delete_topic(within(), DeleteTopicRequest { id, name: other }).await.unwrap();
    assert_eq!(code(disguised.map(drop)), Err(ErrorCode::UnknownTopic));
    let fetch = FetchRequest {
        topic: id,
        partition: 0,
        offset: 0,
        max_bytes: 1,
        min_bytes: 0,
        max_wait: Duration::ZERO,
        serve_from: ServeFrom::Leader,
    };
    assert_eq!(code(api.fetch(within(), fetch).await.unwrap().map(drop)), Ok(()));
}

mod peer_port {
    use std::net::SocketAddr;

    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::{TcpSocket, TcpStream},
        time::timeout,
    };

    use super::*;

    /// Connects to the peer port from a local address, like a node that is looking for a cluster.
    async fn greet(from: &str, to: SocketAddr) -> TcpStream {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(from.parse().unwrap()).unwrap();
        let mut stream = socket.connect(to).await.unwrap();
        let mut greeting = [0; 64];
        greeting[..8].copy_from_slice(b"QRTP\0\x07\0\x09");
        // The node may have closed the connection already.
        drop(stream.write_all(&greeting).await);
        stream
    }

    #[tokio::test(flavor = "multi_thread")]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs Linux: a second loopback address")]
    async fn one_address_does_not_keep_nodes_from_the_peer_port() {
        let cluster = Cluster::start(1).await.unwrap();
        let nodes = cluster.client().await.unwrap().cluster_info().await.unwrap().nodes;
        let port = SocketAddr::from(([127, 0, 0, 1], nodes[0].peer_address.port()));
        let mut greedy = Vec::new();
        for _ in 0..600 {
            greedy.push(greet("127.0.0.1:0", port).await);
        }
        let mut answer = [0; 64];
        let mut other = greet("127.0.0.2:0", port).await;
        timeout(TIMEOUT, other.read_exact(&mut answer)).await.unwrap().unwrap();
        assert_eq!(&answer[..4], b"QRTP");
    }
}
