//! A transactional producer that sends single requests, and the reads that check its effects.

use std::time::Duration;

use bytes::Bytes;
use quorate::Address;
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        AddPartitionsToTxnRequest, AddPartitionsToTxnRequestTopic, ApiVersionsRequest, DescribeTransactionsRequest,
        DescribeTransactionsResponseState, EndTxnRequest, FetchRequest, FindCoordinatorRequest, InitProducerIdRequest,
        ProduceRequest,
    },
};
use quorate_record::{ProducerStamp, is_transactional, layout};

use crate::{
    client::{Client, batch, fetch, produce, records},
    server::Server,
    support::until,
    validation::changed,
};

pub(super) const TOPIC: &str = "orders";
pub(super) const ID: &str = "billing 1";
pub(super) const OK: ErrorCode = ErrorCode::NONE;
/// Isolation levels.
pub(super) const UNCOMMITTED: i8 = 0;
pub(super) const COMMITTED: i8 = 1;

/// The versions of the requests that a kind of client sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Versions {
    pub(super) init: i16,
    pub(super) add: i16,
    pub(super) produce: i16,
    pub(super) offsets: i16,
    pub(super) end: i16,
}

/// Like kafkajs.
pub(super) const OLDEST: Versions = Versions { init: 1, add: 1, produce: 7, offsets: 1, end: 1 };
/// Like librdkafka, and Java before 4.0.
pub(super) const V1: Versions = Versions { init: 4, add: 3, produce: 9, offsets: 3, end: 3 };
/// Transaction version 2.
pub(super) const V2: Versions = Versions { init: 5, add: 3, produce: 12, offsets: 5, end: 5 };

pub(super) struct Producer {
    /// The connection to the coordinator.
    pub(super) client: Client,
    pub(super) versions: Versions,
    pub(super) name: String,
    pub(super) timeout_ms: i32,
    pub(super) id: i64,
    pub(super) epoch: i16,
    /// The next sequence number, by partition.
    pub(super) sequences: [i32; 2],
}

/// Starts a node that has [`TOPIC`] with two partitions, and returns it with a connection.
pub(super) async fn start() -> (Server, Client) {
    let server = Server::start().await;
    let client = server.with_topic(TOPIC, 2).await;
    (server, client)
}

/// Opens a connection on which the node has responded.
pub(super) async fn connect(address: &Address) -> Client {
    let mut client = Client::connect(address).await;
    client.call(3, &ApiVersionsRequest::default()).await;
    client
}

pub(super) fn find_coordinator(name: &str) -> FindCoordinatorRequest {
    FindCoordinatorRequest { key: name.to_owned(), key_type: 1, ..FindCoordinatorRequest::default() }
}

/// Waits until a node names the coordinator of a transactional id.
pub(super) async fn coordinator(bootstrap: &Address, name: &str) -> Address {
    let mut client = Client::connect(bootstrap).await;
    let request = find_coordinator(name);
    let found = until("the transactional id has a coordinator", async || {
        Some(client.call(3, &request).await).filter(|found| found.error_code == OK)
    })
    .await;
    Address::parse(&format!("{}:{}", found.host, found.port)).unwrap()
}

/// Returns `None` for the codes after which clients repeat a request to a coordinator.
pub(super) fn settled(code: ErrorCode) -> Option<ErrorCode> {
    let retried = [
        ErrorCode::NOT_COORDINATOR,
        ErrorCode::COORDINATOR_NOT_AVAILABLE,
        ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode::CONCURRENT_TRANSACTIONS,
    ];
    (!retried.contains(&code)).then_some(code)
}

impl Producer {
    /// Returns a producer that has no producer id yet.
    pub(super) fn new(client: Client, name: &str, versions: Versions) -> Self {
        Self { client, versions, name: name.to_owned(), timeout_ms: 60_000, id: -1, epoch: -1, sequences: [0; 2] }
    }

    pub(super) async fn start(bootstrap: &Address, name: &str, versions: Versions) -> Self {
        let mut producer = Self::new(connect(&coordinator(bootstrap, name).await).await, name, versions);
        assert_eq!(producer.init().await, OK);
        producer
    }

    pub(super) async fn init(&mut self) -> ErrorCode {
        let request = InitProducerIdRequest {
            transactional_id: Some(self.name.clone()),
            transaction_timeout_ms: self.timeout_ms,
            producer_id: self.id,
            producer_epoch: self.epoch,
        };
        let response = until("the coordinator responds to InitProducerId", async || {
            Some(self.client.call(self.versions.init, &request).await).filter(|got| settled(got.error_code).is_some())
        })
        .await;
        if response.error_code == OK {
            self.id = response.producer_id;
            self.epoch = response.producer_epoch;
            self.sequences = [0; 2];
        }
        response.error_code
    }

    pub(super) fn adding(&self, topic: &str, partitions: &[i32]) -> AddPartitionsToTxnRequest {
        let topic = AddPartitionsToTxnRequestTopic { name: topic.to_owned(), partitions: partitions.to_vec() };
        AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.name.clone(),
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![topic],
        }
    }

    pub(super) async fn add(&mut self, topic: &str, partitions: &[i32]) -> Vec<ErrorCode> {
        let request = self.adding(topic, partitions);
        let added = self.client.call(self.versions.add, &request).await.results_by_topic_v3_and_below.remove(0);
        added.results_by_partition.iter().map(|partition| partition.partition_error_code).collect()
    }

    /// Returns the request for the next record of a partition.
    pub(super) fn producing(&self, index: i32, value: &str) -> ProduceRequest {
        let base_sequence = self.sequences[index as usize];
        let plain = batch([value], ProducerStamp { producer_id: self.id, producer_epoch: self.epoch, base_sequence });
        let flagged = changed(&plain, |batch| batch[layout::ATTRIBUTES + 1] |= 1 << 4);
        assert!(is_transactional(&flagged));
        ProduceRequest { transactional_id: Some(self.name.clone()), ..produce(TOPIC, [(index, flagged)], -1) }
    }

    /// Sends only a Produce request, and returns the offset.
    pub(super) async fn produce(&mut self, index: i32, value: &str) -> Result<i64, ErrorCode> {
        let request = self.producing(index, value);
        let response = self.client.call(self.versions.produce, &request).await;
        let appended = &response.responses[0].partition_responses[0];
        if appended.error_code != OK {
            assert_eq!(appended.base_offset, -1);
            return Err(appended.error_code);
        }
        self.sequences[index as usize] += 1;
        Ok(appended.base_offset)
    }

    /// Adds the partition if the protocol requires that, and appends a record.
    pub(super) async fn write(&mut self, index: i32, value: &str) -> i64 {
        if self.versions != V2 {
            assert_eq!(self.add(TOPIC, &[index]).await, [OK]);
        }
        self.produce(index, value).await.unwrap()
    }

    pub(super) fn ending(&self, committed: bool) -> EndTxnRequest {
        EndTxnRequest {
            transactional_id: self.name.clone(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            committed,
        }
    }

    pub(super) async fn end(&mut self, committed: bool) -> ErrorCode {
        let request = self.ending(committed);
        let response = self.client.call(self.versions.end, &request).await;
        if response.error_code == OK && self.versions == V2 {
            self.id = response.producer_id;
            self.epoch = response.producer_epoch;
            self.sequences = [0; 2];
        }
        response.error_code
    }
}

pub(super) async fn describe(client: &mut Client, name: &str) -> DescribeTransactionsResponseState {
    let request = DescribeTransactionsRequest { transactional_ids: vec![name.to_owned()] };
    client.call(0, &request).await.transaction_states.remove(0)
}

pub(super) fn fetching(index: i32, offset: i64, isolation_level: i8, max_wait: Duration) -> FetchRequest {
    FetchRequest { isolation_level, ..fetch(TOPIC, [(index, offset)], max_wait) }
}

/// Reads a partition as a consumer does, until its position is at the end. Returns the values.
pub(super) async fn read(client: &mut Client, index: i32, isolation: i8) -> Vec<String> {
    let field = |batch: &Bytes, at: usize, size: usize| {
        batch[at..at + size].iter().fold(0, |number, byte| number << 8 | i64::from(*byte))
    };
    let mut position = 0;
    let mut values = Vec::new();
    loop {
        let mut found = client.fetch(&fetching(index, position, isolation, Duration::ZERO)).await.remove(0);
        assert_eq!((found.error_code, found.aborted_transactions.take().unwrap_or_default()), (OK, Vec::new()));
        let end = if isolation == COMMITTED { found.last_stable_offset } else { found.high_watermark };
        let before = position;
        let mut bytes = found.records.take().unwrap().into_bytes();
        while !bytes.is_empty() {
            let batch = bytes.split_to(12 + field(&bytes, 8, 4) as usize);
            position = field(&batch, 0, 8) + field(&batch, layout::LAST_OFFSET_DELTA, 4) + 1;
            let is_control = field(&batch, layout::ATTRIBUTES, 2) & 1 << 5 != 0;
            if !is_control {
                found.records = Some(batch.into());
                values.extend(records(&found).into_iter().map(|(_, value)| value));
            }
        }
        if position >= end {
            assert_eq!(position, end);
            return values;
        }
        assert!(position > before, "the consumer is stuck at {position}, before {end}");
    }
}
