//! The writes of all other clients, before and after the promotion.

use quorate::{Address, Record, TopicAlteration, TopicConfig, mirror::Mirrors};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{DeleteRecordsRequest, DeleteRecordsRequestPartition, DeleteRecordsRequestTopic, InitProducerIdRequest},
};
use quorate_record::ProducerStamp;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use super::{batches_at, copy, create, first_partition, mirrored, promote};
use crate::{
    client::{Client, PRODUCE, batch, produce},
    server::Server,
    support::{TestCluster, free_addresses, until},
    topic_configs::change,
};

/// Returns the response to an append over HTTP.
async fn post(http: &Address) -> String {
    let mut stream = TcpStream::connect((http.host(), http.port())).await.unwrap();
    let request = "POST /v1/topics/orders/records HTTP/1.0\r\nHost: localhost\r\nContent-Length: 1\r\n\r\na";
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

#[tokio::test(flavor = "multi_thread")]
async fn every_write_fails_on_a_mirror_and_succeeds_after_its_promotion() {
    let [http] = free_addresses();
    let server = Server::configured(|config| config.http_listen = Some(http.clone())).await;
    let sdk = server.sdk().await;
    let topic = create(&sdk, "orders", mirrored().index_keys()).await;
    let unindexed = create(&sdk, "prices", mirrored()).await;
    let name = &topic.name;
    let partition = first_partition(&topic);
    copy(&sdk, partition, 0..10, batches_at(&[4]), 0).await.unwrap();
    let record = || Record::new("value", 1).with_key("key");
    let producer = sdk.producer(name).build().await.unwrap();
    let mut transactional = sdk.transactional("billing").build().await.unwrap();
    let mut kafka = Client::connect(&server.address).await;
    let producer_id = kafka.call(4, &InitProducerIdRequest::default()).await.producer_id;
    assert_eq!(change(&mut kafka, &[("mirror.source", 0, "other/topic")], false).await, ErrorCode::INVALID_CONFIG);
    assert_eq!(change(&mut kafka, &[("mirror.source", 1, "")], false).await, ErrorCode::INVALID_CONFIG);

    for is_promoted in [false, true] {
        if is_promoted {
            assert_eq!(Mirrors::of(&sdk).position(partition).await.unwrap().end_offset, 10);
            promote(&sdk, &unindexed, None).await;
            promote(&sdk, &topic, None).await;
        }
        let check = |way: &str, error: Option<String>| match error {
            Some(error) => assert!(!is_promoted && error.contains("read-only mirror"), "{way}: {error}"),
            None => assert!(is_promoted, "{way}"),
        };
        let append = || sdk.append(name).records([record()]);
        for (way, append) in [
            ("expected end", append().partition(0).expect_end(10)),
            ("plain", append()),
            ("idempotency key", append().idempotency_key("once")),
            ("key condition", sdk.key(name, "new").append([Record::new("value", 1)]).if_new()),
        ] {
            check(way, append.await.err().map(|error| error.to_string()));
        }
        check("producer", producer.send(record().into()).await.unwrap().await.err().map(|error| error.to_string()));
        let mut transaction = transactional.begin();
        let committed = match transaction.send_to(name, 0, record()).await {
            Ok(()) => transaction.commit().await.err().map(|error| error.to_string()),
            Err(error) => Some(error.to_string()),
        };
        check("transaction", committed);
        for stamp in [ProducerStamp::NONE, ProducerStamp { producer_id, producer_epoch: 0, base_sequence: 0 }] {
            let response = kafka.produce("orders", 0, batch(["value"], stamp)).await;
            assert_eq!(response.error_code, if is_promoted { ErrorCode::NONE } else { ErrorCode::POLICY_VIOLATION });
            check("Kafka", response.error_message);
        }
        let response = post(&http).await;
        assert!(response.contains(if is_promoted { " 200 " } else { " 400 " }), "{response}");
        check("HTTP", (!is_promoted).then_some(response));

        check("trim", sdk.trim(name, 0, 1).await.err().map(|error| error.to_string()));
        let partitions = vec![DeleteRecordsRequestPartition { partition_index: 0, offset: 2 }];
        let topics = vec![DeleteRecordsRequestTopic { name: name.to_string(), partitions }];
        let deleted = kafka.call(2, &DeleteRecordsRequest { topics, timeout_ms: 10_000 }).await;
        let code = deleted.topics[0].partitions[0].error_code;
        assert_eq!(code, if is_promoted { ErrorCode::NONE } else { ErrorCode::POLICY_VIOLATION });
        let grown = sdk.alter_topic(&unindexed.name, &TopicAlteration::default().partitions(2)).await;
        check("more partitions", grown.err().map(|error| error.to_string()));
    }

    let position = Mirrors::of(&sdk).position(partition).await.unwrap();
    assert_eq!((position.log_start_offset, position.mirrored_end_offset), (2, 10));
    let end = position.end_offset;
    copy(&sdk, partition, end..end + 1, batches_at(&[end]), 0).await.unwrap_err();
    assert_eq!(change(&mut kafka, &[("mirror.source", 0, super::SOURCE)], false).await, ErrorCode::INVALID_CONFIG);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_does_not_know_of_the_promotion_yet_accepts_writes() {
    let cluster = TestCluster::start(3, |_, node| node).await;
    cluster.until_up(3).await;
    let sdk = cluster.nodes[0].client().await;
    until("the cluster supports mirrors", async || Mirrors::of(&sdk).list().await).await;
    let metadata_leader = sdk.cluster_info().await.unwrap().metadata_leader.unwrap();
    let sdk = cluster.nodes[metadata_leader.0 as usize - 1].client().await;
    let config = TopicConfig { partitions: 3, replication_factor: 1, ..TopicConfig::default() };
    let topic = sdk.create_topic_with_options(&"orders".parse().unwrap(), config, mirrored()).await.unwrap();
    let partition = topic.partitions.iter().find(|partition| partition.replicas[0].node != metadata_leader).unwrap();
    let node = &cluster.nodes[partition.replicas[0].node.0 as usize - 1];
    let lagging = node.owner().await;
    let mut kafka = Client::connect(&node.config.listen).await;
    let request = produce("orders", [(partition.index.cast_signed(), batch(["value"], ProducerStamp::NONE))], -1);
    until("the leader rejects the write", async || {
        kafka.call(PRODUCE, &request).await.responses[0].partition_responses[0].error_code
            == ErrorCode::POLICY_VIOLATION
    })
    .await;

    // A node applies an entry of the metadata only after it has written the previous one.
    node.disk.close_writes();
    sdk.alter_topic(&topic.name, &TopicAlteration::default().option("flush.ms", 1)).await.unwrap();
    promote(&sdk, &topic, None).await;
    let promoted_at = sdk.cluster_info().await.unwrap().metadata_index;
    let sent = kafka.send(PRODUCE, &request).await;
    let known = lagging.cluster_info().await.unwrap().metadata_index;
    node.disk.open_gates();
    assert!(known < promoted_at, "{known} {promoted_at}");
    let response: quorate_kafka_protocol::messages::ProduceResponse = kafka.receive(&sent).await;
    assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
    cluster.stop().await;
}
