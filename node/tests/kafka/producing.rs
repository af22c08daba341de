//! Produce: independent partitions, acknowledgments, retries and idempotent producers.

use std::{
    fs,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use futures::{FutureExt, future::BoxFuture};
use quorate::{NodeId, Position, ProducerRecord, Record, TopicConfig, TopicName};
use quorate_faulty_vfs::{Fault, Filter, OperationKind};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{InitProducerIdRequest, MetadataRequest, ProduceRequestPartition, ProduceRequestTopic, ProduceResponse},
};
use quorate_node::{Build, Levels};
use quorate_record::ProducerStamp;
use quorate_testing::Cluster;
use tokio::io::AsyncWriteExt;

use crate::{
    client::{Client, PATIENCE, PRODUCE, batch, fetch, produce, records},
    nodes::Nodes,
    server::Server,
    support::until,
};

fn one() -> bytes::Bytes {
    batch(["one"], ProducerStamp::NONE)
}

fn codes(response: &ProduceResponse) -> Vec<ErrorCode> {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    partitions.map(|partition| partition.error_code).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_wrong_with_one_partition_does_not_concern_the_others() {
    let server = Server::start().await;
    let mut client = server.with_topic("many", 5).await;
    let mut damaged = one().to_vec();
    *damaged.last_mut().unwrap() ^= 1;
    let twice = [one(), one()].concat();
    let cut = one().slice(..40);
    let batches =
        [(0, one()), (1, damaged.into()), (2, twice.into()), (7, one()), (-1, one()), (3, cut), (4, one()), (0, one())];
    let mut request = produce("many", batches, -1);
    let other = |name: &str| ProduceRequestTopic { name: name.to_owned(), ..request.topic_data[0].clone() };
    let unknown = ["unknown", "_quorate/consumer-groups"].map(other);
    request.topic_data.extend(unknown);
    request.topic_data[1].partition_data.truncate(1);
    request.topic_data[2].partition_data.truncate(1);
    request.topic_data[2].partition_data.push(ProduceRequestPartition { index: 1, records: None });
    let response: ProduceResponse = client.call(PRODUCE, &request).await;
    let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    let expected = [
        [ErrorCode::NONE, ErrorCode::CORRUPT_MESSAGE, ErrorCode::INVALID_RECORD].as_slice(),
        &[unknown, unknown, ErrorCode::INVALID_RECORD, ErrorCode::NONE, ErrorCode::INVALID_REQUEST],
        &[unknown; 3],
    ];
    assert_eq!(codes(&response), expected.concat(), "{response:#?}");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_without_acknowledgements_gets_no_answer_and_a_closed_connection_after_a_failure() {
    let server = Server::start().await;
    let mut client = server.with_topic("silent", 1).await;
    for _ in 0..10 {
        client.send(PRODUCE, &produce("silent", [(0, one())], 0)).await;
    }
    // The next response belongs to the next request that expects one.
    assert_eq!(client.produce("silent", 0, one()).await.base_offset, 10);
    client.send(PRODUCE, &produce("silent", [(1, one())], 0)).await;
    assert_eq!(client.frame().await, None);
    // Batches sent before the client disconnected are still appended.
    let mut client = Client::connect(&server.address).await;
    for _ in 0..10 {
        client.send(PRODUCE, &produce("silent", [(0, one())], 0)).await;
    }
    drop(client);
    let mut client = Client::connect(&server.address).await;
    let mut found = 0;
    while found < 21 {
        found += records(&client.fetch(&fetch("silent", [(0, found as i64)], PATIENCE)).await[0]).len();
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn other_acknowledgements_are_refused_by_name() {
    let server = Server::start().await;
    let mut client = server.with_topic("refused", 1).await;
    let response: ProduceResponse = client.call(PRODUCE, &produce("refused", [(0, one())], 2)).await;
    assert_eq!(codes(&response), [ErrorCode::INVALID_REQUIRED_ACKS]);
    assert_eq!(client.produce("refused", 0, one()).await.base_offset, 0, "nothing was appended");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_above_the_frame_limit_is_too_large_and_the_next_one_is_served() {
    let server = Server::start().await;
    let mut client = server.with_topic("large", 2).await;
    let topic_id = client.call(12, &MetadataRequest::default()).await.topics[0].topic_id;
    let mut request = produce("large", [(0, vec![0; 17 << 20].into()), (1, one())], -1);
    request.topic_data[0].topic_id = topic_id;
    // Classic lengths, compact lengths, and topics by UUID.
    let versions = ApiKey::Produce.versions();
    for (offset, version) in (0..).zip([*versions.start(), PRODUCE, *versions.end()]) {
        let response: ProduceResponse = client.call(version, &request).await;
        let partitions = response.responses[0].partition_responses.iter();
        let found: Vec<_> = partitions.map(|partition| (partition.index, partition.error_code)).collect();
        assert_eq!(found, [(0, ErrorCode::MESSAGE_TOO_LARGE), (1, ErrorCode::MESSAGE_TOO_LARGE)], "v{version}");
        assert_eq!(client.produce("large", 1, one()).await.base_offset, offset, "v{version}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_that_is_sent_again_is_there_once() {
    let server = Server::start().await;
    let mut client = server.with_topic("once", 1).await;
    let given = client.call(4, &InitProducerIdRequest::default()).await;
    assert_eq!((given.error_code, given.producer_epoch), (ErrorCode::NONE, 0));
    let stamp = |base_sequence| ProducerStamp { producer_id: given.producer_id, producer_epoch: 0, base_sequence };
    let first = batch(["a", "b"], stamp(0));
    let second = batch(["c"], stamp(2));
    for (batch, offset) in [(&first, 0), (&second, 2), (&first, 0), (&second, 2)] {
        let appended = client.produce("once", 0, batch.clone()).await;
        assert_eq!((appended.error_code, appended.base_offset), (ErrorCode::NONE, offset));
    }
    let gap = client.produce("once", 0, batch(["e"], stamp(4))).await;
    assert_eq!(gap.error_code, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_of_all_clients_are_taken_as_they_are() {
    let server = Server::start().await;
    let mut client = server.with_topic("clients", 1).await;
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../log-engine/record/tests/clients");
    let mut count = 0;
    for file in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        // The idempotent producers were different ones with the same id.
        let name = file.to_str().unwrap();
        if name.ends_with(".batch") && !name.contains("idempotent") {
            let appended = client.produce("clients", 0, fs::read(&file).unwrap().into()).await;
            assert_eq!(
                (appended.error_code, appended.base_offset),
                (ErrorCode::NONE, 3 * count),
                "{appended:?} {name}"
            );
            count += 1;
        }
    }
    assert_eq!(count, 33);
    // The SDK reads all of them.
    let sdk = server.sdk().await;
    let mut consumer = sdk.consumer(&TopicName::parse("clients").unwrap()).from(Position::First).build().await.unwrap();
    let mut offsets = Vec::new();
    while offsets.len() < 99 {
        let records = consumer.poll(PATIENCE).await.unwrap();
        assert!(!records.is_empty());
        offsets.extend(records.iter().map(|record| record.offset));
    }
    assert_eq!(offsets, Vec::from_iter(0..99));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_that_is_not_known_any_more_goes_on_and_in_order() {
    let server = Server::start().await;
    let mut client = server.with_topic("forgotten", 2).await;
    let producer_id = client.call(4, &InitProducerIdRequest::default()).await.producer_id;
    let of = |base_sequence| batch(["a"], ProducerStamp { producer_id, producer_epoch: 0, base_sequence });
    let mut damaged = of(7).to_vec();
    *damaged.last_mut().unwrap() ^= 1;
    // The first batch arrives corrupted. The others were sent before the client learns that.
    let sent = [(0, damaged.into()), (0, of(8)), (1, of(8)), (0, of(9)), (0, of(7)), (0, of(8)), (0, of(9))];
    let mut waiting = Vec::new();
    for (partition, batch) in sent {
        waiting.push(client.send(PRODUCE, &produce("forgotten", [(partition, batch)], -1)).await);
    }
    let mut found = Vec::new();
    for sent in &waiting {
        let answer: ProduceResponse = client.receive(sent).await;
        let partition = &answer.responses[0].partition_responses[0];
        found.push((partition.error_code, partition.base_offset));
    }
    let taken = ErrorCode::NONE;
    let again = (ErrorCode::NOT_ENOUGH_REPLICAS, -1);
    let damaged = (ErrorCode::CORRUPT_MESSAGE, -1);
    assert_eq!(found, [damaged, again, (taken, 0), again, (taken, 0), (taken, 1), (taken, 2)]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_batch_overtakes_the_first_one_that_went_to_the_previous_leader() {
    let mut nodes = Nodes::start(1, |_, _, _| {}).await;
    let address = nodes.config(0).listen.clone();
    let config = TopicConfig { partitions: 1, replication_factor: 1, ..TopicConfig::default() };
    nodes.sdk(&address).await.create_topic(&TopicName::parse("orders").unwrap(), config).await.unwrap();
    // Some clients reconnect for each retry.
    let send = async |stamp| Client::connect(&address).await.produce("orders", 0, batch(["a"], stamp)).await.error_code;
    let is_led = async || (send(ProducerStamp::NONE).await == ErrorCode::NONE).then_some(());
    until("the partition accepts records", &is_led).await;
    let mut client = Client::connect(&address).await;
    let init = InitProducerIdRequest::default();
    let new = client.call(4, &init).await.producer_id;
    let evicted = client.call(4, &init).await.producer_id;
    nodes.restart(0).await;
    until("the partition accepts records again", &is_led).await;
    let appended = ErrorCode::NONE;
    let retry = ErrorCode::NOT_ENOUGH_REPLICAS;
    let steps = [(new, 1, retry), (evicted, 7, retry), (new, 0, appended), (new, 1, appended), (evicted, 7, appended)];
    for (producer_id, base_sequence, expected) in steps {
        assert_eq!(
            send(ProducerStamp { producer_id, producer_epoch: 0, base_sequence }).await,
            expected,
            "{base_sequence}"
        );
    }
    nodes.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gap_behind_a_batch_without_an_outcome_is_retriable() {
    let server = Server::start().await;
    let mut client = server.with_topic("gap", 1).await;
    let producer_id = client.call(4, &InitProducerIdRequest::default()).await.producer_id;
    let of = |base_sequence| {
        produce("gap", [(0, batch(["a"], ProducerStamp { producer_id, producer_epoch: 0, base_sequence }))], -1)
    };
    assert_eq!(codes(&client.call(PRODUCE, &of(0)).await), [ErrorCode::NONE]);
    server.disk.close_syncs();
    let first = client.send(PRODUCE, &of(1)).await;
    let second = client.send(PRODUCE, &of(3)).await;
    let answered = tokio::time::timeout(Duration::from_secs(2), client.stream.peek(&mut [0])).await;
    assert!(answered.is_err(), "the first batch waits for the disk");
    server.disk.open_gates();
    assert_eq!(codes(&client.receive(&first).await), [ErrorCode::NONE]);
    assert_eq!(codes(&client.receive(&second).await), [ErrorCode::NOT_ENOUGH_REPLICAS]);
    assert_eq!(codes(&client.call(PRODUCE, &of(3)).await), [ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_come_again_until_all_nodes_are_upgraded() {
    let build = Build { levels: Levels { min: 1, max: 1 }, ..Build::default() };
    let server = Server::built(build, |_| {}).await;
    let config = TopicConfig { partitions: 1, replication_factor: 1, ..TopicConfig::default() };
    server.sdk().await.create_topic(&TopicName::parse("early").unwrap(), config).await.unwrap();
    let mut client = Client::connect(&server.address).await;
    client.wait_for_leaders("early").await;
    let refused = client.produce("early", 0, one()).await;
    assert_eq!(refused.error_code, ErrorCode::NOT_ENOUGH_REPLICAS);
    assert!(refused.error_message.unwrap().contains("upgrade node 1"));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_that_do_not_arrive_take_nothing_from_other_producers() {
    let server = Server::configured(|config| config.limits.append_bytes_in_flight = 16 << 20).await;
    let mut client = server.with_topic("shared", 1).await;
    let mut stalled = Vec::new();
    for _ in 0..2 {
        let mut client = Client::connect(&server.address).await;
        // The size of the largest append, its API and version, and nothing more.
        client.stream.write_all(&[1, 0, 0, 0, 0, 0, 0, 9]).await.unwrap();
        stalled.push(client);
    }
    tokio::time::sleep(Duration::from_millis(100)).await;
    let producer = server.sdk().await.producer(&TopicName::parse("shared").unwrap()).build().await.unwrap();
    producer.send(ProducerRecord::from(Record::new("from the SDK", 0))).await.unwrap().await.unwrap();
    assert_eq!(client.produce("shared", 0, one()).await.base_offset, 1);
    assert!(stalled.iter().all(Client::is_waiting), "the appends have waited for their timeouts");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_keep_their_order_when_there_are_more_than_the_node_has_memory_for() {
    let server = Server::configured(|config| config.limits.append_bytes_in_flight = 16 << 20).await;
    let mut client = server.with_topic("many", 1).await;
    let large = batch([vec![0; 1 << 20]], ProducerStamp::NONE);
    // Until the disk resumes, only a few of them fit in memory.
    server.disk.close_syncs();
    let disk = server.disk.clone();
    let goes_on = tokio::spawn(async move {
        tokio::time::sleep(Duration::from_millis(500)).await;
        disk.open_gates();
    });
    let mut waiting = Vec::new();
    for _ in 0..100 {
        waiting.push(client.send(PRODUCE, &produce("many", [(0, large.clone())], -1)).await);
    }
    let mut offsets = Vec::new();
    for sent in &waiting {
        let answer: ProduceResponse = client.receive(sent).await;
        assert_eq!(codes(&answer), [ErrorCode::NONE]);
        offsets.push(answer.responses[0].partition_responses[0].base_offset);
    }
    assert_eq!(offsets, Vec::from_iter(0..100));
    goes_on.await.unwrap();
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partition_that_takes_nothing_holds_up_no_other_one_of_its_connection() {
    let mut cluster = Cluster::start(3).await.unwrap();
    let sdk = cluster.client().await.unwrap();
    let create = async |name, config| sdk.create_topic(&TopicName::parse(name).unwrap(), config).await.unwrap();
    let stuck = create("stuck", TopicConfig::default()).await;
    let alone = create("alone", TopicConfig { partitions: 3, replication_factor: 1, ..TopicConfig::default() }).await;
    let leader = stuck.partitions[0].leader.unwrap();
    let here = alone.partitions.iter().find(|partition| partition.leader == Some(leader)).unwrap().index as i32;
    let nodes = sdk.cluster_info().await.unwrap().nodes;
    let address = nodes.into_iter().find(|node| node.id == leader).unwrap().client_address;
    let mut client = Client::connect(&address).await;
    let mut other = Client::connect(&address).await;

    client.wait_for_level("stuck").await;
    let producer_id = client.call(4, &InitProducerIdRequest::default()).await.producer_id;
    let stamp = |base_sequence| ProducerStamp { producer_id, producer_epoch: 0, base_sequence };
    assert_eq!(client.produce("stuck", 0, batch(["a"], stamp(0))).await.error_code, ErrorCode::NONE);
    // A leader rejects a batch permanently only after confirming its leadership, so this batch waits for a majority
    // that does not respond.
    let NodeId(node) = leader;
    cluster.isolate(u16::try_from(node).unwrap()).unwrap();
    let waiting = client.send(PRODUCE, &produce("stuck", [(0, batch(["c"], stamp(2)))], -1)).await;
    let behind = client.send(PRODUCE, &produce("alone", [(here, one())], -1)).await;
    let timed = async |end: BoxFuture<'_, ()>| {
        end.await;
        Instant::now()
    };
    let mut found = Vec::new();
    let mut waited = ProduceResponse::default();
    let (appended, refused) = tokio::join!(
        timed(async { found = other.fetch(&fetch("alone", [(here, 0)], PATIENCE)).await }.boxed()),
        timed(async { waited = client.receive(&waiting).await }.boxed()),
    );
    assert_eq!(records(&found[0]).len(), 1);
    assert!(appended < refused, "it waited for the other partition");
    let retried = [ErrorCode::NOT_LEADER_OR_FOLLOWER, ErrorCode::NOT_ENOUGH_REPLICAS, ErrorCode::REQUEST_TIMED_OUT];
    assert!(retried.contains(&codes(&waited)[0]), "{waited:?}");
    assert_eq!(codes(&client.receive::<ProduceResponse>(&behind).await), [ErrorCode::NONE]);
    client.call(1, &MetadataRequest::default()).await;
}

/// The node runs on the thread of the test, so that the subscriber sees its errors. Each attempt logs one.
#[tokio::test]
async fn a_node_with_a_broken_disk_pauses_between_attempts_to_reserve_producer_ids() {
    let errors = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&errors);
    let subscriber = tracing_subscriber::fmt().with_max_level(tracing::Level::ERROR).with_writer(move || {
        counted.fetch_add(1, Relaxed);
        std::io::sink()
    });
    let _subscribed = tracing::subscriber::set_default(subscriber.finish());
    let server = Server::start().await;
    let mut client = server.with_topic("orders", 1).await;
    server.disk.inject(Filter::on(OperationKind::Write), Fault::Broken);
    let response = client.call(4, &InitProducerIdRequest::default()).await;
    assert_eq!(response.error_code, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
    let errors = errors.load(Relaxed);
    assert!((1..1_000).contains(&errors), "the node logged {errors} errors");
    server.stop().await;
}
