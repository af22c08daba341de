//! Transactions in the native protocol: permissions, metrics, and clients and nodes of older builds.

use std::time::Duration;

use quorate::{Address, Client, PartitionId, Record, TopicConfig, TopicName, limits::CLIENT_FRAME_BYTES_MAX};
use quorate_cluster_config::{TopicId, TransactionalId};
use quorate_node::{Build, Levels};
use quorate_protocol::{
    ApiError, ErrorCode, FetchAnyRequest, FetchRequest, InTransaction, MessageTransport, ParkedFetch, ProduceRequest,
    ProducerEpoch, QuorateApiClient, ServeFrom, TRANSACTIONS_SINCE, TransactionOperation, TransactionRequest,
    TransactionResponse, connect_tcp, transaction_coordinator_of,
};
use quorate_record::{BatchBuilder, BatchHeader, Compression, ProducerStamp, split_batches};
use quorate_testing::Cluster;
use tarpc::{client::Config, context::Context};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::sleep,
};

use crate::{
    audit::Audit,
    metrics::Monitored,
    secured_cluster::{Closed, PATIENCE, first_user, grants, name},
    support::until,
};

fn within() -> Context {
    let mut context = tarpc::context::current();
    context.deadline = std::time::Instant::now() + PATIENCE;
    context
}

/// Connects without a login, as a client that supports only this version.
async fn connect_in(version: u16, address: &Address) -> QuorateApiClient {
    let mut stream = connect_tcp(address, PATIENCE).await.unwrap();
    let mut hello = [*b"QRTC", (u32::from(version) * 0x1_0001).to_be_bytes(), [0; 4]].concat();
    hello.extend(crc32c::crc32c(&hello).to_be_bytes());
    stream.write_all(&hello).await.unwrap();
    stream.read_exact(&mut hello).await.unwrap();
    assert_eq!(hello[4..6], version.to_be_bytes());
    QuorateApiClient::new(Config::default(), MessageTransport::new(stream, CLIENT_FRAME_BYTES_MAX)).spawn()
}

/// Creates the topic of the coordinators, and waits until each has a leader.
pub(crate) async fn transactions_topic(client: &Client, api: &QuorateApiClient) -> TopicId {
    let id =
        until("the topic of the coordinators exists", async || api.transactions_topic(within(), true).await.unwrap())
            .await
            .unwrap();
    until("each coordinator has a leader", async || match client.topic(&TopicName::transactions()).await {
        Ok(topic) if topic.partitions.iter().all(|partition| partition.leader.is_some()) => Ok(id),
        other => Err(other),
    })
    .await
}

async fn create_orders(client: &Client, partitions: u32) -> (TopicName, TopicId) {
    let orders = TopicName::parse("orders").unwrap();
    let config = TopicConfig { partitions, replication_factor: 1, ..TopicConfig::default() };
    let id = client.create_topic(&orders, config).await.unwrap().id;
    (orders, id)
}

async fn coordinate(
    api: &QuorateApiClient,
    coordinator: PartitionId,
    operation: TransactionOperation,
) -> Result<TransactionResponse, ApiError> {
    api.coordinate_transaction(within(), TransactionRequest { coordinator, operation }).await.unwrap()
}

/// Sends a request to each node until one accepts it.
async fn at_leader<T>(apis: &[QuorateApiClient], ask: impl AsyncFn(&QuorateApiClient) -> Result<T, ApiError>) -> T {
    until("a node accepts the request", async || {
        let mut errors = Vec::new();
        for api in apis {
            match ask(api).await {
                Ok(response) => return Ok(response),
                Err(error) => errors.push(error),
            }
        }
        Err(errors)
    })
    .await
}

/// A producer with one transaction.
struct Writer {
    id: TransactionalId,
    coordinator: PartitionId,
    producer: ProducerEpoch,
}

impl Writer {
    async fn init(apis: &[QuorateApiClient], topic: TopicId, id: &str) -> Self {
        let id = TransactionalId::parse(id).unwrap();
        let coordinator = PartitionId { topic, index: transaction_coordinator_of(&id) };
        let init = TransactionOperation::Init { id: id.clone(), timeout: Duration::from_secs(600) };
        let response = at_leader(apis, async |api| coordinate(api, coordinator, init.clone()).await).await;
        let TransactionResponse::Producer(producer) = response else { panic!("{response:?}") };
        Self { id, coordinator, producer }
    }

    /// Appends the transaction's first batch to a partition. It has two records.
    async fn append(&self, api: &QuorateApiClient, topic: TopicId, partition: u32) -> Result<(), ApiError> {
        let mut batch = BatchBuilder::new(Compression::None);
        for value in ["debit", "credit"] {
            batch.push(&Record::new(value, 0));
        }
        let ProducerEpoch { id: producer_id, epoch: producer_epoch } = self.producer;
        let batch = batch.build(ProducerStamp { producer_id, producer_epoch, base_sequence: 0 }).unwrap();
        let request = ProduceRequest { topic, partition, batch, expected_end_offset: None, timeout: PATIENCE };
        let request = InTransaction { id: self.id.clone(), request };
        api.produce_in_transaction(within(), request).await.unwrap().map(drop)
    }

    async fn end(&self, api: &QuorateApiClient, commit: bool) -> Result<TransactionResponse, ApiError> {
        let end = TransactionOperation::End { id: self.id.clone(), producer: self.producer, commit };
        coordinate(api, self.coordinator, end).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_neither_sees_nor_joins_the_transaction_of_another() {
    let closed = Closed::start(1).await;
    let (_, orders) = create_orders(&closed.admin, 1).await;
    let shop = [closed.api("shop", &["write transaction:shop-*", "write orders"]).await];
    let bank = [closed.api("bank", &["write transaction:bank-*", "write orders"]).await];
    let topic = transactions_topic(&closed.admin, &shop[0]).await;
    let of_shop = Writer::init(&shop, topic, "shop-1").await;
    let of_bank = Writer::init(&bank, topic, "bank-1").await;
    at_leader(&shop, async |api| of_shop.append(api, orders, 0).await).await;

    // The permission on its own id does not cover the producer of another id, even where that is enlisted already.
    let mut batch = BatchBuilder::new(Compression::None);
    batch.push(&Record::new("not the shop's", 0));
    let ProducerEpoch { id: producer_id, epoch: producer_epoch } = of_shop.producer;
    let batch = batch.build(ProducerStamp { producer_id, producer_epoch, base_sequence: 2 }).unwrap();
    let request = ProduceRequest { topic: orders, partition: 0, batch, expected_end_offset: None, timeout: PATIENCE };
    let request = InTransaction { id: of_bank.id.clone(), request };
    bank[0].produce_in_transaction(within(), request).await.unwrap().unwrap_err();
    assert_eq!(of_shop.end(&bank[0], false).await.unwrap_err().code, ErrorCode::NotAuthorized);

    let monitor = closed.api("monitor", &["monitor"]).await;
    for (api, is_listed) in [(&shop[0], true), (&monitor, true), (&bank[0], false)] {
        let list = TransactionOperation::List { after: None, unfinished_only: true };
        let response = coordinate(api, of_shop.coordinator, list).await.unwrap();
        let TransactionResponse::Listed { transactions, .. } = response else { panic!("{response:?}") };
        assert_eq!(transactions.len(), usize::from(is_listed), "{transactions:?}");
        let describe = TransactionOperation::Describe { id: of_shop.id.clone() };
        let error = coordinate(api, of_shop.coordinator, describe).await.err().map(|error| error.code);
        assert_eq!(error, (!is_listed).then_some(ErrorCode::NotAuthorized));
    }
    let partition = PartitionId { topic: orders, index: 0 };
    let held = monitor.partition_transactions(within(), partition).await.unwrap().unwrap();
    assert_eq!((held.last_stable_offset, held.end_offset, held.open.len()), (0, 2, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forced_abort_is_audited() {
    let closed = Closed::start(1).await;
    let (_, orders) = create_orders(&closed.admin, 1).await;
    let shop = [closed.api("shop", &["write transaction:shop-*", "write orders"]).await];
    let writer = Writer::init(&shop, transactions_topic(&closed.admin, &shop[0]).await, "shop-1").await;
    at_leader(&shop, async |api| writer.append(api, orders, 0).await).await;

    let abort = || TransactionOperation::Abort { id: writer.id.clone() };
    let monitor = closed.api("monitor", &["monitor"]).await;
    let operator = closed.api("operator", &["admin"]).await;
    let error = coordinate(&monitor, writer.coordinator, abort()).await.unwrap_err();
    assert!(error.message.contains("write transaction:shop-1"), "{error}");
    assert_eq!(coordinate(&operator, writer.coordinator, abort()).await, Ok(TransactionResponse::Aborted(true)));
    assert_eq!(writer.end(&shop[0], true).await.unwrap_err().code, ErrorCode::ProducerFenced);
    let expected = [
        ["monitor", "write", "transaction:shop-1", "refused"],
        ["operator", "transaction.abort", "transaction:shop-1", "done"],
    ];
    Audit::open(&closed.admin).await.wait_for(&expected).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_client_reads_up_to_the_first_transaction_and_is_then_told_to_upgrade() {
    let cluster = Cluster::start(1).await.unwrap();
    let client = cluster.client().await.unwrap();
    let address = Address::parse(&cluster.servers()).unwrap();
    let (orders, topic) = create_orders(&client, 1).await;
    client.append(&orders).records([Record::new("plain", 0)]).await.unwrap();
    let new = [connect_in(TRANSACTIONS_SINCE, &address).await];
    let old = connect_in(TRANSACTIONS_SINCE - 1, &address).await;
    let writer = Writer::init(&new, transactions_topic(&client, &new[0]).await, "billing").await;

    let serve_from = ServeFrom::Leader;
    let park = async |offset| {
        let fetches = vec![ParkedFetch { number: offset, topic, partition: 0, offset, max_bytes: 1 << 20, serve_from }];
        let request = FetchAnyRequest { restart: true, fetches, max_wait: PATIENCE / 2 };
        let response = old.fetch_any(within(), request).await.unwrap().unwrap();
        assert_eq!(response.answers.len(), 1, "{response:?}");
        response.batches
    };
    let fetch = async |offset| {
        let max_bytes = 1 << 20;
        let max_wait = Duration::ZERO;
        let request = FetchRequest { topic, partition: 0, offset, max_bytes, min_bytes: 1, max_wait, serve_from };
        let sparse = old.fetch_sparse(within(), request.clone()).await.unwrap().map(|sparse| sparse.response);
        [old.fetch(within(), request).await.unwrap(), sparse]
    };
    let offsets = |batches: quorate_protocol::Payload| -> Vec<u64> {
        let last_offset = |batch: Result<bytes::Bytes, _>| BatchHeader::parse(&batch.unwrap()).unwrap().last_offset();
        split_batches(batches.into_bytes()).map(last_offset).map(|offset| offset.try_into().unwrap()).collect()
    };

    // This fetch is parked when the transaction arrives. It ends without batches, so that the client fetches again.
    let write = async {
        sleep(Duration::from_millis(100)).await;
        at_leader(&new, async |api| writer.append(api, topic, 0).await).await;
        writer.end(&new[0], false).await.unwrap();
    };
    assert!(offsets(tokio::join!(park(1), write).0).is_empty());
    client.append(&orders).records([Record::new("later", 0)]).await.unwrap();

    assert!(offsets(park(1).await).is_empty());
    assert!(offsets(park(0).await).iter().all(|offset| *offset == 0));
    for response in fetch(0).await {
        assert_eq!(offsets(response.unwrap().batches), [0]);
    }
    // The aborted records, and their marker.
    for offset in 1..=3 {
        for error in fetch(offset).await.map(Result::unwrap_err) {
            assert!(error.message.contains("upgrade") && !error.is_retryable(), "at {offset}: {error}");
        }
    }
    for response in fetch(4).await {
        assert_eq!(offsets(response.unwrap().batches), [4]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_are_rejected_until_the_cluster_has_reached_their_level() {
    let node = Monitored::built(Build { levels: Levels { min: 1, max: 8 }, ..Build::default() }, |_| {}).await;
    let client = Client::connect(&node.client.to_string()).await.unwrap();
    first_user(&client).await;
    let (orders, topic) = create_orders(&client, 1).await;
    client.append(&orders).records([Record::new("plain", 0)]).await.unwrap();
    let api = connect_in(TRANSACTIONS_SINCE, &node.client).await;
    let id = TransactionalId::parse("billing").unwrap();
    let partition = PartitionId { topic, index: 0 };
    let writer = Writer { id, coordinator: partition, producer: ProducerEpoch { id: 1, epoch: 0 } };
    for message in [
        api.transactions_topic(within(), true).await.unwrap().unwrap_err().message,
        writer.append(&api, topic, 0).await.unwrap_err().message,
        client.create_user(&name("bob"), &grants(&["write transaction:*"]), None).await.err().unwrap().to_string(),
    ] {
        assert!(message.contains("need metadata level 9"), "{message}");
    }
    assert_eq!(api.transactions_topic(within(), false).await.unwrap(), Ok(None));
    assert_eq!(api.partition_transactions(within(), partition).await.unwrap().unwrap().end_offset, 1);
}

/// Returns the sum of a metric's series on both nodes.
async fn total(cluster: &Cluster, metric: &str) -> f64 {
    let mut text = String::new();
    for node in 1..=2 {
        let mut stream = TcpStream::connect(cluster.http_address(node).unwrap()).await.unwrap();
        stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").await.unwrap();
        stream.read_to_string(&mut text).await.unwrap();
    }
    let series = text.lines().filter(|line| line.split([' ', '{']).next() == Some(&format!("quorate_{metric}")));
    series.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_show_what_an_open_transaction_holds_back_and_lag_leaves_it_out() {
    let cluster = Cluster::start(2).await.unwrap();
    let client = cluster.client().await.unwrap();
    // Each node has one partition, so the group's coordinator has no replica of the other.
    let (orders, topic) = create_orders(&client, 2).await;
    let mut apis = Vec::new();
    for server in cluster.servers().split(',') {
        apis.push(connect_in(TRANSACTIONS_SINCE, &Address::parse(server).unwrap()).await);
    }
    let writer = Writer::init(&apis, transactions_topic(&client, &apis[0]).await, "billing").await;
    client.append(&orders).records([Record::new("plain", 0)]).await.unwrap();
    for index in 0..2 {
        at_leader(&apis, async |api| writer.append(api, topic, index).await).await;
        client.reset_group(&name("readers"), &[(PartitionId { topic, index }, Some(0))]).await.unwrap();
    }
    let shows = async |expected: [f64; 3]| {
        until(&format!("the metrics are {expected:?}"), async || {
            let mut found = Vec::new();
            for metric in ["partition_open_transactions", "partition_held_back_records", "consumer_group_lag"] {
                found.push(total(&cluster, metric).await);
            }
            if found == expected { Ok(()) } else { Err(found) }
        })
        .await;
    };
    // By then, each node knows the other's high watermark.
    sleep(Duration::from_secs(3)).await;
    shows([2.0, 4.0, 1.0]).await;
    assert!(total(&cluster, "oldest_transaction_age_seconds").await > 0.0);

    let committed = total(&cluster, "transactions_committed_total").await;
    at_leader(&apis, async |api| writer.end(api, true).await).await;
    shows([0.0, 0.0, 5.0]).await;
    assert!(total(&cluster, "transactions_committed_total").await > committed);
    assert!(total(&cluster, "oldest_transaction_age_seconds").await < f64::EPSILON);
}
