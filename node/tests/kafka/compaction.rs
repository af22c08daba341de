//! Compacted topics on a whole node: when passes run, what Kafka clients read afterward, and what operators see.

use std::time::Duration;

use quorate::{Address, ProducerRecord, Record, TopicName};
use quorate_cluster_config::NodeConfig;
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        DeleteRecordsRequest, DeleteRecordsRequestPartition, DeleteRecordsRequestTopic, FetchRequest,
        InitProducerIdRequest,
    },
};
use quorate_record::{Compression, DecodeLimits, ProducerStamp, decode_batch, filler, split_batches};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::sleep,
};

use crate::{
    client::{Client, PATIENCE, fetch, leader_epoch},
    lookups::ask,
    server::Server,
    support::until,
    topic_configs::{change, create},
    validation::{batch_of, fetch_as_older_client},
};

const TOPIC: &str = "orders";
const COMPACT: (&str, &str) = ("cleanup.policy", "compact");
/// Makes a pass due shortly after each write.
const EAGER: (&str, &str) = ("max.compaction.lag.ms", "100");
/// The time after which a pass that was due would have run.
const MANY_CHECKS: Duration = Duration::from_secs(3);

/// A node with one partition.
struct Partition {
    server: Server,
    client: Client,
    http: Address,
}

/// Parses `key=value`, `key` for a tombstone, or `=value` for a record without a key.
fn record(text: &str, timestamp_ms: i64) -> Record {
    let (key, value) = text.split_once('=').map_or((text, None), |(key, value)| (key, Some(value)));
    let bytes = |text: &str| text.to_owned().into();
    Record { key: (!key.is_empty()).then(|| bytes(key)), value: value.map(bytes), ..Record::new("", timestamp_ms) }
}

fn is_filler(batches: &[u8], offset: i64) -> bool {
    leader_epoch(batches) > 0 && *batches == filler(offset, offset, leader_epoch(batches))
}

impl Partition {
    async fn start(options: &[(&str, &str)]) -> Self {
        Self::configured(options, |_| {}).await
    }

    async fn configured(options: &[(&str, &str)], configure: impl FnOnce(&mut NodeConfig)) -> Self {
        let http = Address::parse(&format!("127.0.0.1:{}", quorate_testing::free_ports(1).unwrap()[0])).unwrap();
        let server = Server::configured(|config| {
            config.http_listen = Some(http.clone());
            config.compaction.check_interval = Duration::from_millis(200);
            config.retention.check_interval = Duration::from_millis(400);
            configure(config);
        });
        let server = server.await;
        let mut client = Client::connect(&server.address).await;
        assert_eq!(create(&mut client, TOPIC, options).await, (ErrorCode::NONE, String::new()));
        client.wait_for_leaders(TOPIC).await;
        client.wait_for_level(TOPIC).await;
        Self { server, client, http }
    }

    async fn set(&mut self, (name, value): (&str, &str)) {
        assert_eq!(change(&mut self.client, &[(name, 0, value)], false).await, ErrorCode::NONE);
    }

    async fn append(&mut self, records: &[Record]) {
        let response = self.client.produce(TOPIC, 0, batch_of(records, Compression::None, ProducerStamp::NONE)).await;
        assert_eq!(response.error_code, ErrorCode::NONE, "{response:?}");
    }

    /// Appends a batch of records that are separated by spaces.
    async fn write(&mut self, records: &str) {
        self.append(&records.split(' ').map(|text| record(text, 0)).collect::<Vec<_>>()).await;
    }

    /// Reads as a Kafka consumer until its position is the end offset. Shows the offset and the key of each record, a
    /// `-` after a tombstone, and `|` with the offset of a filler.
    async fn read(&mut self) -> String {
        let mut position = ask(&mut self.client, TOPIC, -2).await.1;
        let mut found = Vec::new();
        let end = ask(&mut self.client, TOPIC, -1).await.1;
        while position < end {
            let response = self.client.fetch(&fetch(TOPIC, [(0, position)], PATIENCE)).await.remove(0);
            if response.error_code == ErrorCode::OFFSET_OUT_OF_RANGE {
                return "deleted during the read".to_owned();
            }
            let batches = response.records.unwrap().into_bytes();
            let before = position;
            if is_filler(&batches, end - 1) {
                found.push(format!("|{}", end - 1));
                break;
            }
            for batch in split_batches(batches) {
                for decoded in decode_batch(batch.unwrap(), &DecodeLimits::default()).unwrap().map(Result::unwrap) {
                    let key = String::from_utf8(decoded.record.key.unwrap_or_default().to_vec()).unwrap();
                    let mark = if decoded.record.value.is_none() { "-" } else { "" };
                    found.extend((decoded.offset >= position).then(|| format!("{}{key}{mark}", decoded.offset)));
                    position = position.max(decoded.offset + 1);
                }
            }
            assert!(position > before, "the consumer is stuck at {position}: {:?}", response.error_code);
        }
        found.join(" ")
    }

    async fn wait_for(&mut self, expected: &str) {
        until(&format!("the partition holds {expected:?}"), async || {
            let found = self.read().await;
            if found == expected { Ok(()) } else { Err(found) }
        })
        .await;
    }

    async fn keeps(&mut self, expected: &str) {
        sleep(MANY_CHECKS).await;
        assert_eq!(self.read().await, expected);
    }

    /// Returns the value of the series `quorate_compaction_{name}`.
    async fn metric(&self, name: &str) -> Option<f64> {
        let mut stream = TcpStream::connect((self.http.host(), self.http.port())).await.unwrap();
        stream.write_all(b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n").await.unwrap();
        let mut text = String::new();
        stream.read_to_string(&mut text).await.unwrap();
        let prefix = format!("quorate_compaction_{name} ");
        text.lines().find_map(|line| line.strip_prefix(&prefix)).map(|value| value.parse().unwrap())
    }

    /// Waits until the node reports the condition with this text, or no longer reports it.
    async fn wait_for_condition(&self, text: Option<&str>) {
        let sdk = self.server.sdk().await;
        until(&format!("the compaction condition is {text:?}"), async || {
            let conditions = sdk.conditions().await.unwrap();
            let found = conditions.iter().find(|condition| condition.kind == "compaction");
            assert!(found.is_none_or(|condition| !condition.unhealthy));
            let is_expected = |text| found.is_some_and(|condition| condition.message.contains(text));
            text.map_or(found.is_none(), is_expected).then_some(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sealed_segments_are_compacted_once_the_dirty_ratio_is_reached() {
    let mut partition = Partition::start(&[COMPACT, ("segment.bytes", "1048576")]).await;
    // Each of these batches fills a segment.
    let large = |key: &str| {
        [record(&format!("{key}={}", "x".repeat(700_000)), 0), record(&format!("{key}={}", "y".repeat(700_000)), 0)]
    };
    partition.write("a=1 a=2").await;
    partition.keeps("0a 1a").await;
    assert_eq!(partition.metric("dirty_ratio{topic=\"orders\"}").await, Some(1.0));
    partition.append(&large("b")).await;
    partition.write("c=1").await;
    partition.wait_for("1a 3b 4c").await;
    until("two records are counted as removed", async || {
        partition.metric("removed_records_total").await.filter(|count| *count == 2.0)
    })
    .await;
    assert!(partition.metric("clean_bytes{topic=\"orders\"}").await > Some(700_000.0));
    assert!(partition.metric("read_bytes_total").await > partition.metric("written_bytes_total").await);

    partition.set(("min.cleanable.dirty.ratio", "0.9")).await;
    partition.append(&large("b")).await;
    partition.write("d=1").await;
    partition.keeps("1a 3b 4c 5b 6b 7d").await;
    partition.set(("min.cleanable.dirty.ratio", "0.5")).await;
    partition.wait_for("1a 4c 6b 7d").await;
    partition.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_lags_decide_when_the_active_segment_is_compacted_without_new_writes() {
    let lags = [COMPACT, ("min.compaction.lag.ms", "30000"), ("max.compaction.lag.ms", "30000")];
    let mut partition = Partition::start(&lags).await;
    partition.write("a=1 a=2 b=1").await;
    sleep(Duration::from_secs(17)).await;
    partition.write("b=2 b=3").await;
    partition.keeps("0a 1a 2b 3b 4b").await;
    partition.wait_for("1a 2b 3b 4b").await;
    partition.wait_for("1a 4b").await;
    partition.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tombstones_expire_and_consumers_cross_the_gaps_at_both_ends() {
    let mut partition = Partition::start(&[COMPACT, EAGER, ("delete.retention.ms", "15000")]).await;
    partition.write("a=1 b=1 c=1 a c").await;
    partition.wait_for("1b 3a- 4c-").await;
    partition.keeps("1b 3a- 4c-").await;
    partition.wait_for("1b |4").await;
    // A client that would deliver a marker gets one before its position.
    for (client, version, max_bytes, marker) in
        [("kafka-python", 4, 50 << 20, 3), ("kafka-go", 10, 1 << 20, 3), ("Sarama", 10, 50 << 20, 4)]
    {
        let request = FetchRequest { max_bytes, ..fetch(TOPIC, [(0, 4)], PATIENCE) };
        let old = partition.client.call(version, &request).await.responses.remove(0).partitions.remove(0);
        let batches = old.records.unwrap().into_bytes();
        assert_eq!(batches, filler(marker, 4, leader_epoch(&batches)), "{client}");
    }
    // The filler does not wait for `min_bytes`, and a consumer at the end gets none.
    let request = FetchRequest { min_bytes: 1 << 20, ..fetch(TOPIC, [(0, 2)], 2 * PATIENCE) };
    let response = partition.client.fetch(&request).await.remove(0);
    assert_eq!((response.log_start_offset, response.high_watermark), (0, 5));
    assert!(is_filler(&response.records.unwrap().into_bytes(), 4));
    let response = partition.client.fetch(&fetch(TOPIC, [(0, 5)], Duration::ZERO)).await.remove(0);
    assert!(response.records.unwrap().is_empty());
    partition.write("b").await;
    partition.wait_for("|5").await;
    partition.write("d=1").await;
    assert_eq!(partition.read().await, "6d");
    partition.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lookups_by_timestamp_find_only_the_records_that_remain() {
    let mut partition = Partition::start(&[COMPACT, EAGER]).await;
    partition.append(&[record("a=1", 10), record("b=1", 20), record("c=1", 90)]).await;
    partition.append(&[record("a=2", 40), record("c=2", 30)]).await;
    partition.wait_for("1b 3a 4c").await;
    for (wanted, offset, time_ms) in [(0, 1, 20), (21, 3, 40), (41, -1, -1), (-3, 3, 40), (-2, 0, -1), (-1, 5, -1)] {
        assert_eq!(ask(&mut partition.client, TOPIC, wanted).await, (ErrorCode::NONE, offset, time_ms), "{wanted}");
    }
    partition.set(("max.compaction.lag.ms", "3600000")).await;
    partition.append(&[record("a=3", 50)]).await;
    for wanted in [41, -3] {
        assert_eq!(ask(&mut partition.client, TOPIC, wanted).await, (ErrorCode::NONE, 5, 50), "{wanted}");
    }
    partition.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn records_without_a_key_are_rejected_by_position_and_producers_continue() {
    let mut partition = Partition::start(&[COMPACT]).await;
    let producer_id = partition.client.call(4, &InitProducerIdRequest::default()).await.producer_id;
    let stamp = ProducerStamp { producer_id, producer_epoch: 0, base_sequence: 0 };
    let value = "x".repeat(200);
    for (codec, count) in [(Compression::None, 4), (Compression::Lz4, 4), (Compression::Zstd, 3_000)] {
        let records: Vec<_> = (0..count).map(|at| record(&format!("{}={value}", ["k", ""][at % 2]), 0)).collect();
        let response = partition.client.produce(TOPIC, 0, batch_of(&records, codec, stamp)).await;
        let listed: Vec<_> = response.record_errors.iter().map(|error| error.batch_index as usize).collect();
        assert_eq!(listed, (1..count).step_by(2).take(1_000).collect::<Vec<_>>());
        assert_eq!(response.error_code, ErrorCode::INVALID_RECORD);
        assert!(response.error_message.unwrap().contains("record 1 has no key, but the topic is compacted"));
    }
    let empty_key = batch_of(&[Record::new("1", 0).with_key("")], Compression::None, stamp);
    assert_eq!(partition.client.produce(TOPIC, 0, empty_key).await.base_offset, 0);

    let sdk = partition.server.sdk().await;
    let producer = sdk.producer(&TopicName::parse(TOPIC).unwrap()).build().await.unwrap();
    let error = producer.send(ProducerRecord::from(record("=1", 0))).await.unwrap().await.unwrap_err();
    assert!(error.to_string().contains("give every record a key") && !error.is_retryable(), "{error}");
    producer.send(ProducerRecord::from(record("a=1", 0))).await.unwrap().await.unwrap();
    assert_eq!(partition.read().await, "0 1a");
    partition.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_policy_of_a_topic_changes_in_both_directions() {
    let mut partition = Partition::start(&[EAGER]).await;
    partition.write("a=1 =1 a=2").await;
    partition.keeps("0a 1 2a").await;
    partition.set(COMPACT).await;
    partition.set(("retention.ms", "1000")).await;
    partition.wait_for("1 2a").await;
    partition.keeps("1 2a").await;

    partition.set(("retention.ms", "-1")).await;
    partition.set(("cleanup.policy", "delete")).await;
    partition.write("a=3 =2").await;
    partition.keeps("1 2a 3a 4").await;
    partition.set(("retention.ms", "1000")).await;
    partition.wait_for("").await;
    partition.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn with_both_policies_compacted_records_also_expire() {
    let mut partition =
        Partition::start(&[("cleanup.policy", "compact,delete"), EAGER, ("retention.ms", "30000")]).await;
    partition.write("a=1 b=1 a=2").await;
    partition.wait_for("1b 2a").await;
    sleep(Duration::from_secs(15)).await;
    partition.write("c=1 c=2").await;
    partition.wait_for("1b 2a 4c").await;
    partition.wait_for("4c").await;
    partition.wait_for("").await;
    assert_eq!(ask(&mut partition.client, TOPIC, -2).await.1, 5);
    partition.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_native_client_is_told_to_upgrade_at_the_first_gap() {
    let mut partition = Partition::start(&[COMPACT, EAGER]).await;
    for records in ["a=1", "b=1", "b=2"] {
        partition.write(records).await;
    }
    partition.wait_for("0a 2b").await;
    for offset in [0, 2] {
        let batch = fetch_as_older_client(&partition.server, TOPIC, offset).await.unwrap();
        let first = decode_batch(batch, &DecodeLimits::default()).unwrap().next().unwrap().unwrap();
        assert_eq!(first.offset as u64, offset);
    }
    let error = fetch_as_older_client(&partition.server, TOPIC, 1).await.unwrap_err();
    assert!(error.message.contains("upgrade the client") && !error.is_retryable(), "{error}");
    partition.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_pass_raises_a_condition_and_is_retried() {
    let mut partition = Partition::configured(&[COMPACT], |config| config.log.reserve_bytes = 1 << 30).await;
    partition.write("a=1 a=2").await;
    partition.server.disk.set_capacity(Some(512 << 20));
    // The node measures the free space periodically.
    let sdk = partition.server.sdk().await;
    until("the node reports a full disk", async || {
        sdk.conditions().await.unwrap().into_iter().find(|found| found.kind == "disk_full")
    })
    .await;
    partition.set(EAGER).await;
    partition.wait_for_condition(Some("partition 0 of orders has failed and will be retried: the disk")).await;
    assert_eq!(partition.metric("failed_partitions").await, Some(1.0));
    assert!(partition.metric("failures_total").await >= Some(1.0));
    assert_eq!(partition.read().await, "0a 1a");
    partition.server.disk.set_capacity(None);
    partition.wait_for("1a").await;
    partition.wait_for_condition(None).await;
    partition.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_pass_becomes_overdue_and_is_cancelled_with_its_policy_or_its_topic() {
    let slow = |config: &mut NodeConfig| {
        config.compaction.bytes_per_second = 1 << 10;
        config.compaction.overdue_after = Duration::from_secs(1);
    };
    let mut partition = Partition::configured(&[COMPACT, EAGER], slow).await;
    // A pass reads these records twice, in 30 s.
    partition.write(&format!("a={} a=2", "x".repeat(15_000))).await;
    let is_overdue = async |partition: &Partition| {
        partition.wait_for_condition(Some("longer than compaction.overdue_after")).await;
        assert_eq!(partition.metric("overdue_partitions").await, Some(1.0));
        assert!(partition.metric("progress_ratio{topic=\"orders\",partition=\"0\"}").await.is_some());
    };
    is_overdue(&partition).await;
    partition.set(("cleanup.policy", "delete")).await;
    partition.wait_for_condition(None).await;
    sleep(Duration::from_secs(35)).await;
    assert_eq!(partition.read().await, "0a 1a");

    partition.set(COMPACT).await;
    is_overdue(&partition).await;
    partition.server.sdk().await.delete_topic(&TopicName::parse(TOPIC).unwrap()).await.unwrap();
    partition.wait_for_condition(None).await;
    sleep(Duration::from_secs(35)).await;
    assert_eq!([partition.metric("passes_total").await, partition.metric("failures_total").await], [Some(0.0); 2]);
    partition.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn records_are_deleted_on_request_only_if_the_policy_includes_deletion() {
    for (policy, code, left) in
        [("compact", ErrorCode::POLICY_VIOLATION, "0a 1b"), ("compact,delete", ErrorCode::NONE, "1b")]
    {
        let mut partition = Partition::start(&[("cleanup.policy", policy)]).await;
        partition.write("a=1").await;
        partition.write("b=1").await;
        let partitions = vec![DeleteRecordsRequestPartition { partition_index: 0, offset: 1 }];
        let topics = vec![DeleteRecordsRequestTopic { name: TOPIC.to_owned(), partitions }];
        let deleted = partition.client.call(2, &DeleteRecordsRequest { topics, timeout_ms: 10_000 }).await;
        assert_eq!((deleted.topics[0].partitions[0].error_code, partition.read().await.as_str()), (code, left));
        partition.server.stop().await;
    }
}
