//! Requests from producers that are outdated, late or on another connection, and transactions during elections.

use quorate::{Address, TopicConfig, TopicName};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{MetadataRequest, MetadataRequestTopic},
};
use quorate_testing::Cluster;

use super::producer::{
    COMMITTED, ID, OK, OLDEST, Producer, TOPIC, V1, V2, connect, coordinator, describe, read, settled, start,
};
use crate::{client::Client, support::until};

#[tokio::test(flavor = "multi_thread")]
async fn a_new_producer_aborts_the_open_transaction_and_fences_the_old_one() {
    let (server, mut client) = start().await;
    for (versions, fenced) in [
        (OLDEST, ErrorCode::INVALID_PRODUCER_EPOCH),
        (V1, ErrorCode::PRODUCER_FENCED),
        (V2, ErrorCode::PRODUCER_FENCED),
    ] {
        let mut old = Producer::start(&server.address, ID, versions).await;
        old.write(0, "old").await;
        let mut new = Producer::start(&server.address, ID, versions).await;
        assert!(new.id == old.id && new.epoch > old.epoch);
        for index in [0, 1] {
            assert_eq!(old.produce(index, "zombie").await, Err(ErrorCode::INVALID_PRODUCER_EPOCH), "{versions:?}");
        }
        assert_eq!((old.add(TOPIC, &[1]).await, old.end(true).await), (vec![fenced], fenced), "{versions:?}");
        if versions != OLDEST {
            assert_eq!(old.init().await, fenced, "it cannot take the id back");
        }
        new.write(0, "new").await;
        assert_eq!(new.end(true).await, OK);
        new.id += 1_000_000;
        assert_eq!(new.add(TOPIC, &[0]).await, [ErrorCode::INVALID_PRODUCER_ID_MAPPING]);
    }
    assert_eq!(read(&mut client, 0, COMMITTED).await, ["new"; 3]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_raises_its_own_epoch_once_even_if_it_retries() {
    let (server, mut client) = start().await;
    let mut producer = Producer::start(&server.address, ID, V1).await;
    producer.write(0, "aborted").await;
    let before = (producer.id, producer.epoch);
    assert_eq!(producer.init().await, OK);
    let raised = (producer.id, producer.epoch);
    assert!(raised > before);
    (producer.id, producer.epoch) = before;
    assert_eq!((producer.init().await, (producer.id, producer.epoch)), (OK, raised));
    producer.write(0, "committed").await;
    assert_eq!(producer.end(true).await, OK);
    assert_eq!(read(&mut client, 0, COMMITTED).await, ["committed"]);
    producer.epoch = -1;
    assert_eq!(producer.init().await, ErrorCode::INVALID_REQUEST);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_is_aborted_after_its_timeout_and_the_producer_can_recover() {
    for versions in [V1, V2] {
        let (server, mut client) = start().await;
        let mut producer = Producer::start(&server.address, ID, versions).await;
        producer.timeout_ms = 2_000;
        producer.id = -1;
        producer.epoch = -1;
        assert_eq!(producer.init().await, OK);
        producer.write(0, "late").await;
        until("the transaction is aborted", async || {
            describe(&mut client, ID).await.transaction_state == "CompleteAbort"
        })
        .await;
        assert_eq!(producer.produce(0, "later").await, Err(ErrorCode::INVALID_PRODUCER_EPOCH));
        assert_eq!(producer.end(true).await, ErrorCode::PRODUCER_FENCED);
        producer.timeout_ms = 60_000;
        assert_eq!(producer.init().await, OK, "no other producer has the id");
        producer.write(0, "in time").await;
        assert_eq!(producer.end(true).await, OK);
        assert_eq!(read(&mut client, 0, COMMITTED).await, ["in time"]);
        server.stop().await;
    }
}

/// Flink commits with the producer id and epoch of a checkpoint, and may do so more than once.
#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_is_committed_from_a_new_connection() {
    for versions in [V1, V2] {
        let (server, mut client) = start().await;
        let mut producer = Producer::start(&server.address, ID, versions).await;
        producer.write(0, "saved").await;
        let commit = producer.ending(true);
        drop(producer);
        // This client does not wait for the response.
        connect(&server.address).await.send(versions.end, &commit).await;
        until("the record is committed", async || read(&mut client, 0, COMMITTED).await == ["saved"]).await;
        assert_eq!(connect(&server.address).await.call(versions.end, &commit).await.error_code, OK);
        server.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delayed_commit_does_not_end_the_next_transaction() {
    for versions in [V1, V2] {
        let (server, mut client) = start().await;
        let mut producer = Producer::start(&server.address, ID, versions).await;
        producer.write(0, "first").await;
        let delayed = producer.ending(true);
        let mut abandoned = std::mem::replace(&mut producer.client, connect(&server.address).await);
        assert_eq!(producer.end(true).await, OK);
        producer.write(0, "second").await;
        abandoned.send(versions.end, &delayed).await;
        assert_eq!(abandoned.frame().await.is_none(), versions == V1, "only the old protocol needs the disconnect");
        assert_eq!(describe(&mut client, ID).await.transaction_state, "Ongoing", "{versions:?}");
        assert_eq!(producer.end(false).await, OK);
        assert_eq!(read(&mut client, 0, COMMITTED).await, ["first"]);
        server.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_oldest_clients_may_use_any_connection() {
    let (server, mut client) = start().await;
    let mut producer = Producer::start(&server.address, ID, OLDEST).await;
    producer.write(0, "value").await;
    assert_eq!(client.call(OLDEST.end, &producer.ending(true)).await.error_code, OK);
    assert_eq!(read(&mut client, 0, COMMITTED).await, ["value"]);
    server.stop().await;
}

/// Connects to the leader of a partition, as a node currently reports it.
async fn leader(bootstrap: &Address, index: i32) -> Option<Client> {
    let topic = MetadataRequestTopic { name: Some(TOPIC.to_owned()), ..MetadataRequestTopic::default() };
    let request = MetadataRequest { topics: Some(vec![topic]), ..MetadataRequest::default() };
    let found = Client::connect(bootstrap).await.call(12, &request).await;
    let leader = found.topics[0].partitions.iter().find(|partition| partition.partition_index == index)?.leader_id;
    let broker = found.brokers.iter().find(|broker| broker.node_id == leader)?;
    tokio::net::TcpStream::connect((&*broker.host, broker.port as u16)).await.ok()?;
    Some(Client::connect(&Address::parse(&format!("{}:{}", broker.host, broker.port)).unwrap()).await)
}

/// Appends a record to both partitions, through their leaders.
async fn write_to_leaders(producer: &mut Producer, bootstrap: &Address, value: &str) {
    for index in [0, 1] {
        let version = producer.versions.produce;
        let request = producer.producing(index, value);
        until("the leader appends the record", async || {
            let response = leader(bootstrap, index).await?.call(version, &request).await;
            (response.responses[0].partition_responses[0].error_code == OK).then_some(())
        })
        .await;
        producer.sequences[index as usize] += 1;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_continues_after_its_coordinator_is_killed() {
    for versions in [V1, V2] {
        let mut cluster = Cluster::start(3).await.unwrap();
        let config = TopicConfig { partitions: 2, replication_factor: 3, ..TopicConfig::default() };
        cluster.client().await.unwrap().create_topic(&TopicName::parse(TOPIC).unwrap(), config).await.unwrap();
        let servers: Vec<_> = cluster.servers().split(',').map(|server| Address::parse(server).unwrap()).collect();
        let mut producer = Producer::start(&servers[0], ID, versions).await;
        if versions == V1 {
            until("the partitions are added", async || producer.add(TOPIC, &[0, 1]).await == [OK; 2]).await;
        }
        write_to_leaders(&mut producer, &servers[0], "before").await;
        let port = producer.client.stream.peer_addr().unwrap().port();
        let killed = servers.iter().position(|server| server.port() == port).unwrap();
        cluster.kill(killed as u16 + 1).unwrap();

        let bootstrap = &servers[(killed + 1) % 3];
        write_to_leaders(&mut producer, bootstrap, "after").await;
        let commit = producer.ending(true);
        let ended = until("a new coordinator ends the transaction", async || {
            let found = Some(coordinator(bootstrap, ID).await).filter(|found| found.port() != port)?;
            let mut client = connect(&found).await;
            let header = client.send(versions.end, &commit).await;
            // The new coordinator closes a connection that is older than its term.
            let response: quorate_kafka_protocol::messages::EndTxnResponse =
                quorate_kafka_protocol::decode_response(&header, client.frame().await?, 1 << 20).unwrap();
            settled(response.error_code)
        });
        assert_eq!(ended.await, OK, "{versions:?}");
        for index in [0, 1] {
            let mut client = until("the partition has a leader", async || leader(bootstrap, index).await).await;
            assert_eq!(read(&mut client, index, COMMITTED).await, ["before", "after"], "{versions:?}");
        }
    }
}
