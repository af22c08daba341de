//! Clients receive the addresses of the listener that they connected to, and receive all nodes from startup on.

use std::{collections::BTreeSet, time::Duration};

use quorate::{Address, Name, Record, TopicConfig, TopicName};
use quorate_cluster_config::{ListenerConfig, NodeConfig};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{DescribeClusterRequest, FindCoordinatorRequest, MetadataRequest, MetadataResponsePartition},
};
use quorate_node::{Build, PeerVersions};
use quorate_record::ProducerStamp;
use quorate_testing::Cluster;
use tokio::time::Instant;

use crate::{
    client::{Client, PATIENCE, batch, fetch, produce},
    nodes::Nodes,
    support::until,
};

const NODES: u16 = 3;
const PAUSE: Duration = Duration::from_millis(20);

fn add_listener(config: &mut NodeConfig) {
    let port = quorate_testing::free_ports(1).unwrap()[0];
    config.listeners.push(ListenerConfig {
        name: Name::parse("outside").unwrap(),
        listen: Address::parse(&format!("127.0.0.1:{port}")).unwrap(),
        advertise: Some(Address::parse(&format!("localhost:{port}")).unwrap()),
        stream: None,
    });
}

fn address(host: &str, port: i32) -> Address {
    Address::parse(&format!("{host}:{port}")).unwrap()
}

async fn brokers(client: &mut Client) -> BTreeSet<Address> {
    let brokers = client.call(12, &MetadataRequest::default()).await.brokers;
    brokers.iter().map(|broker| address(&broker.host, broker.port)).collect()
}

async fn coordinator(client: &mut Client) -> Address {
    let request = FindCoordinatorRequest { key: "group".to_owned(), ..FindCoordinatorRequest::default() };
    until("the group has a coordinator", async || {
        let found = client.call(3, &request).await;
        if found.error_code == ErrorCode::NONE { Ok(address(&found.host, found.port)) } else { Err(found) }
    })
    .await
}

/// Waits until all partitions of the first topic meet a condition.
async fn wait_for_partitions(
    client: &mut Client,
    what: &str,
    is_expected: impl Fn(&MetadataResponsePartition) -> bool,
) {
    until(what, async || {
        client.call(12, &MetadataRequest::default()).await.topics[0].partitions.iter().all(&is_expected)
    })
    .await;
}

/// Clients forget brokers that are missing from the metadata. This node's clients would then never find the other
/// nodes, which keep serving without it.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_cut_off_from_the_others_still_names_them() {
    let mut cluster = Cluster::start(NODES).await.unwrap();
    let config = TopicConfig { partitions: 3, replication_factor: NODES.into(), ..TopicConfig::default() };
    let all: BTreeSet<Address> = cluster.servers().split(',').map(|server| Address::parse(server).unwrap()).collect();
    let topic = TopicName::parse("spread").unwrap();
    cluster.client().await.unwrap().create_topic(&topic, config).await.unwrap();
    let first = cluster.servers().split(',').next().map(Address::parse).unwrap().unwrap();
    let mut client = Client::connect(&first).await;
    client.wait_for_leaders("spread").await;
    assert_eq!(brokers(&mut client).await, all);
    let own = client.call(12, &MetadataRequest::default()).await.brokers;
    let own = own.iter().find(|broker| broker.port == i32::from(first.port())).unwrap().node_id;
    // A new cluster has Kafka group coordinators once all nodes have reported their supported levels.
    coordinator(&mut client).await;
    cluster.isolate(1).unwrap();
    // The node considers the others dead, but still advertises them to clients.
    wait_for_partitions(&mut client, "the other replicas are offline", |partition| {
        partition.offline_replicas.len() == all.len() - 1
    })
    .await;
    wait_for_partitions(&mut client, "other nodes are named as leaders", |partition| {
        partition.leader_id != own && partition.error_code == ErrorCode::NONE
    })
    .await;
    let began = Instant::now();
    let mut leaders = Vec::new();
    for _ in 0..50 {
        leaders.push(client.call(12, &MetadataRequest::default()).await.topics[0].partitions[0].leader_id);
    }
    leaders.dedup();
    assert!(leaders.len() as u64 <= began.elapsed().as_secs() + 2, "rapid changes confuse librdkafka: {leaders:?}");
    assert_eq!(brokers(&mut client).await, all);
    assert_eq!(client.call(2, &DescribeClusterRequest::default()).await.brokers.len(), all.len());
    let coordinator = coordinator(&mut client).await;
    assert!(all.contains(&coordinator), "{coordinator}");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_client_is_told_the_addresses_of_the_listener_that_it_came_by() {
    let nodes = Nodes::start(NODES, |_, config, _| add_listener(config)).await;
    let configs = || (0..usize::from(NODES)).map(|number| nodes.config(number));
    let inside: BTreeSet<Address> = configs().map(|config| config.listen.clone()).collect();
    let outside: BTreeSet<Address> = configs().map(|config| config.listeners[0].advertised().clone()).collect();
    for (name, expected) in [("inside", &inside), ("outside", &outside)] {
        let server = expected.first().unwrap();
        let mut client = Client::connect(server).await;
        assert_eq!(brokers(&mut client).await, *expected);
        let described = client.call(2, &DescribeClusterRequest::default()).await.brokers;
        assert_eq!(
            described.iter().map(|broker| address(&broker.host, broker.port)).collect::<BTreeSet<_>>(),
            *expected
        );
        assert!(expected.contains(&coordinator(&mut client).await));

        let sdk = nodes.sdk(server).await;
        let told = sdk.cluster_info().await.unwrap().nodes.into_iter().map(|node| node.client_address);
        assert_eq!(told.collect::<BTreeSet<_>>(), *expected);
        let topic = TopicName::parse(name).unwrap();
        sdk.create_topic(&topic, TopicConfig { partitions: 6, ..TopicConfig::default() }).await.unwrap();
        let producer = sdk.producer(&topic).build().await.unwrap();
        for key in 0..20 {
            producer.send(Record::new("value", 0).with_key(key.to_string()).into()).await.unwrap().await.unwrap();
        }
    }
    nodes.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_the_listener_is_left_out_and_may_run_an_older_build() {
    const OLDER: usize = 2;
    let nodes = Nodes::start(NODES, |number, config, build: &mut Build| match number {
        OLDER => build.peer_versions = PeerVersions { max: 8, ..build.peer_versions },
        _ => add_listener(config),
    })
    .await;
    let listener = nodes.config(0).listeners[0].listen.clone();
    let older = nodes.config(OLDER).listen.clone();
    let sdk = nodes.sdk(&listener).await;
    let config = TopicConfig { partitions: 12, replication_factor: 1, ..TopicConfig::default() };
    sdk.create_topic(&TopicName::parse("spread").unwrap(), config).await.unwrap();
    let told = sdk.cluster_info().await.unwrap().nodes;
    assert!(told.iter().any(|node| node.client_address == older), "the SDK takes the first address: {told:?}");

    let mut inside = Client::connect(&older).await;
    let mut outside = Client::connect(&listener).await;
    inside.wait_for_leaders("spread").await;
    wait_for_partitions(&mut outside, "all partitions have a leader", |partition| {
        partition.error_code != ErrorCode::LEADER_NOT_AVAILABLE
    })
    .await;
    assert_eq!((brokers(&mut inside).await.len(), brokers(&mut outside).await.len()), (3, 2));
    for (version, code) in [(5, ErrorCode::LEADER_NOT_AVAILABLE), (12, ErrorCode::LISTENER_NOT_FOUND)] {
        let metadata = outside.call(version, &MetadataRequest::default()).await;
        let partitions = &metadata.topics[0].partitions;
        let (led, others): (Vec<_>, Vec<_>) =
            partitions.iter().partition(|partition| partition.error_code == ErrorCode::NONE);
        assert_eq!((led.len(), others.len()), (8, 4), "{partitions:?}");
        assert!(others.iter().all(|partition| (partition.error_code, partition.leader_id) == (code, -1)), "{others:?}");
        let ids: Vec<i32> = metadata.brokers.iter().map(|broker| broker.node_id).collect();
        assert!(
            led.iter().all(|partition| ids.contains(&partition.leader_id)) && ids.contains(&metadata.controller_id)
        );
    }
    nodes.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_has_just_started_names_all_brokers_and_leaders() {
    let mut nodes = Nodes::start(NODES, |_, config, _| add_listener(config)).await;
    let first = nodes.config(0).listen.clone();
    assert_eq!(brokers(&mut Client::connect(&first).await).await.len(), 3, "of a new cluster");
    let config = TopicConfig { partitions: 6, replication_factor: 3, ..TopicConfig::default() };
    nodes.sdk(&first).await.create_topic(&TopicName::parse("led").unwrap(), config).await.unwrap();
    Client::connect(&first).await.wait_for_leaders("led").await;
    nodes.restart(0).await;
    let mut clients = Vec::new();
    for listener in [&first, &nodes.config(0).listeners[0].listen] {
        clients.push(Client::connect(listener).await);
    }
    let began = Instant::now();
    for client in &mut clients {
        let metadata = client.call(12, &MetadataRequest::default()).await;
        assert_eq!(metadata.brokers.len(), 3, "{:?}", metadata.brokers);
        let codes: Vec<_> = metadata.topics[0].partitions.iter().map(|partition| partition.error_code).collect();
        assert_eq!(codes, [ErrorCode::NONE; 6]);
    }
    println!("answered after {:?}", began.elapsed());
    nodes.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_asks_the_wrong_node_hears_where_the_leader_is() {
    let nodes = Nodes::start(2, |_, config, _| add_listener(config)).await;
    let outside = nodes.config(0).listeners[0].listen.clone();
    let config = TopicConfig { partitions: 4, replication_factor: 2, ..TopicConfig::default() };
    nodes.sdk(&outside).await.create_topic(&TopicName::parse("led").unwrap(), config).await.unwrap();
    let mut client = Client::connect(&outside).await;
    client.wait_for_leaders("led").await;
    client.wait_for_level("led").await;
    let own = nodes.config(0).listeners[0].advertised().port();
    let metadata = client.call(12, &MetadataRequest::default()).await;
    let other = metadata.brokers.iter().find(|broker| broker.port != i32::from(own)).unwrap();
    let partitions = &metadata.topics[0].partitions;
    let elsewhere = partitions.iter().find(|partition| partition.leader_id == other.node_id).unwrap();
    let index = elsewhere.partition_index;
    let expected = (ErrorCode::NOT_LEADER_OR_FOLLOWER, other.node_id, elsewhere.leader_epoch);

    let produced = client.call(12, &produce("led", [(index, batch(["one"], ProducerStamp::NONE))], -1)).await;
    let found = &produced.responses[0].partition_responses[0];
    assert_eq!((found.error_code, found.current_leader.leader_id, found.current_leader.leader_epoch), expected);
    let mut request = fetch("", [(index, 0)], PATIENCE);
    request.topics[0].topic_id = metadata.topics[0].topic_id;
    let fetched = client.call(17, &request).await;
    let found = &fetched.responses[0].partitions[0];
    assert_eq!((found.error_code, found.current_leader.leader_id, found.current_leader.leader_epoch), expected);
    for endpoints in [&produced.node_endpoints, &fetched.node_endpoints] {
        let found: Vec<_> = endpoints.iter().map(|node| (node.node_id, &*node.host, node.port)).collect();
        assert_eq!(found, [(other.node_id, "localhost", other.port)]);
    }
    nodes.stop().await;
}

/// librdkafka can get stuck at a follower, and then moves only if the leader changes.
#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_ignores_the_leader_sees_it_change_once() {
    let nodes = Nodes::start(2, |_, _, _| {}).await;
    let server = nodes.config(0).listen.clone();
    let config = TopicConfig { partitions: 4, replication_factor: 1, ..TopicConfig::default() };
    nodes.sdk(&server).await.create_topic(&TopicName::parse("led").unwrap(), config).await.unwrap();
    let mut client = Client::connect(&server).await;
    client.wait_for_leaders("led").await;
    client.wait_for_level("led").await;
    let metadata = client.call(12, &MetadataRequest::default()).await;
    let own = metadata.brokers.iter().find(|broker| broker.port == i32::from(server.port())).unwrap().node_id;
    let elsewhere = metadata.topics[0].partitions.iter().find(|partition| partition.leader_id != own).unwrap();
    let index = elsewhere.partition_index;
    let leader = async |client: &mut Client| {
        let metadata = client.call(12, &MetadataRequest::default()).await;
        let partition = &metadata.topics[0].partitions[index as usize];
        (partition.leader_id, partition.leader_epoch)
    };
    for is_producer in [true, false] {
        until("the node names itself as the leader", async || {
            let code = match is_producer {
                true => client.produce("led", index, batch(["one"], ProducerStamp::NONE)).await.error_code,
                false => client.fetch(&fetch("led", [(index, 0)], PAUSE)).await[0].error_code,
            };
            assert_eq!(code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
            (leader(&mut client).await == (own, elsewhere.leader_epoch)).then_some(())
        })
        .await;
        assert_eq!(leader(&mut client).await, (elsewhere.leader_id, elsewhere.leader_epoch));
    }
    nodes.stop().await;
}
