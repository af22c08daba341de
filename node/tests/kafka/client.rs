//! A minimal Kafka client, and the requests that the tests send.

use std::time::Duration;

use bytes::Bytes;
use quorate::{Address, Record};
use quorate_kafka_protocol::{
    ErrorCode, Request, RequestHeader, Response, decode_response, encode_request,
    messages::{
        FetchRequest, FetchRequestPartition, FetchRequestTopic, FetchResponse, FetchResponsePartition, MetadataRequest,
        MetadataRequestTopic, ProduceRequest, ProduceRequestPartition, ProduceRequestTopic, ProduceResponse,
        ProduceResponsePartition,
    },
};
use quorate_record::{BatchBuilder, Compression, DecodeLimits, ProducerStamp, decode_batch, split_batches};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

use crate::support::until;

/// A timeout much longer than any response takes.
pub(crate) const PATIENCE: Duration = Duration::from_secs(20);
/// Memory for a decoded response.
const MEMORY_MAX: usize = 64 << 20;
/// Bytes that are not a valid batch.
pub(crate) const NO_BATCH: Bytes = Bytes::from_static(&[0; 80]);
/// Versions that identify topics by name.
pub(crate) const PRODUCE: i16 = 9;
pub(crate) const FETCH: i16 = 12;

pub(crate) struct Client {
    pub(crate) stream: TcpStream,
    sent: i32,
}

impl Client {
    pub(crate) async fn connect(address: &Address) -> Self {
        let stream = TcpStream::connect((address.host(), address.port())).await.unwrap();
        stream.set_nodelay(true).unwrap();
        Self { stream, sent: 0 }
    }

    /// Sends a request, and returns its correlation ID.
    pub(crate) async fn send<R: Request>(&mut self, version: i16, request: &R) -> RequestHeader {
        self.sent += 1;
        let client_id = Some("test".to_owned());
        let header = RequestHeader { api: R::API, version, correlation_id: self.sent, client_id };
        self.stream.write_all(&encode_request(&header, request).unwrap().concat()).await.unwrap();
        header
    }

    pub(crate) async fn receive<R: Response>(&mut self, header: &RequestHeader) -> R {
        decode_response(header, self.frame().await.unwrap(), MEMORY_MAX).unwrap()
    }

    /// Returns true if the node has neither sent anything nor closed the connection.
    pub(crate) fn is_waiting(&self) -> bool {
        self.stream.try_read(&mut [0]).is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock)
    }

    pub(crate) async fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        let header = self.send(version, request).await;
        self.receive(&header).await
    }

    /// The next frame; `None` if the node has closed the connection.
    pub(crate) async fn frame(&mut self) -> Option<Bytes> {
        let read = async {
            let size = self.stream.read_u32().await.ok()?;
            let mut frame = vec![0; size as usize];
            self.stream.read_exact(&mut frame).await.ok()?;
            Some(frame.into())
        };
        timeout(PATIENCE, read).await.unwrap()
    }

    /// Appends one batch, and returns the response for its partition.
    pub(crate) async fn produce(&mut self, topic: &str, index: i32, batch: Bytes) -> ProduceResponsePartition {
        let mut response: ProduceResponse = self.call(PRODUCE, &produce(topic, [(index, batch)], -1)).await;
        response.responses.remove(0).partition_responses.remove(0)
    }

    pub(crate) async fn fetch(&mut self, request: &FetchRequest) -> Vec<FetchResponsePartition> {
        let mut response: FetchResponse = self.call(FETCH, request).await;
        response.responses.remove(0).partitions
    }

    /// Polls until every partition of a topic has a leader.
    pub(crate) async fn wait_for_leaders(&mut self, topic: &str) {
        let name = MetadataRequestTopic { name: Some(topic.to_owned()), ..MetadataRequestTopic::default() };
        let request = MetadataRequest { topics: Some(vec![name]), ..MetadataRequest::default() };
        until(&format!("all partitions of {topic} have a leader"), async || {
            let found = self.call(12, &request).await.topics.remove(0);
            let is_led = |partition: &_| partition_error(partition) == ErrorCode::NONE;
            found.error_code == ErrorCode::NONE && found.partitions.iter().all(is_led)
        })
        .await;
    }
}

impl Client {
    /// Waits until partitions accept Kafka batches, which happens shortly after a cluster forms.
    pub(crate) async fn wait_for_level(&mut self, topic: &str) {
        until(&format!("{topic} accepts Kafka batches"), async || {
            self.produce(topic, 0, NO_BATCH).await.error_code != ErrorCode::NOT_ENOUGH_REPLICAS
        })
        .await;
    }
}

fn partition_error(partition: &quorate_kafka_protocol::messages::MetadataResponsePartition) -> ErrorCode {
    partition.error_code
}

/// The leader epoch of the first batch.
pub(crate) fn leader_epoch(batches: &[u8]) -> i32 {
    i32::from_be_bytes(batches[12..16].try_into().unwrap())
}

/// A batch of records with these values.
pub(crate) fn batch<V: Into<Vec<u8>>>(values: impl IntoIterator<Item = V>, stamp: ProducerStamp) -> Bytes {
    let mut batch = BatchBuilder::new(Compression::None);
    for value in values {
        batch.push(&Record::new(value.into(), 0));
    }
    batch.build(stamp).unwrap()
}

pub(crate) fn produce(topic: &str, batches: impl IntoIterator<Item = (i32, Bytes)>, acks: i16) -> ProduceRequest {
    let partition = |(index, records): (i32, Bytes)| ProduceRequestPartition { index, records: Some(records.into()) };
    let partition_data = batches.into_iter().map(partition).collect();
    let topic = ProduceRequestTopic { name: topic.to_owned(), partition_data, ..ProduceRequestTopic::default() };
    ProduceRequest { acks, timeout_ms: 10_000, topic_data: vec![topic], ..ProduceRequest::default() }
}

/// Fetches from these partitions and offsets.
pub(crate) fn fetch(topic: &str, from: impl IntoIterator<Item = (i32, i64)>, max_wait: Duration) -> FetchRequest {
    let partition = |(partition, fetch_offset)| FetchRequestPartition {
        partition,
        fetch_offset,
        partition_max_bytes: 1 << 20,
        ..FetchRequestPartition::default()
    };
    let partitions = from.into_iter().map(partition).collect();
    let topic = FetchRequestTopic { topic: topic.to_owned(), partitions, ..FetchRequestTopic::default() };
    let max_wait_ms = max_wait.as_millis().try_into().unwrap();
    FetchRequest { max_wait_ms, min_bytes: 1, max_bytes: 50 << 20, topics: vec![topic], ..FetchRequest::default() }
}

/// Returns the offsets and values of the records in a response.
pub(crate) fn records(partition: &FetchResponsePartition) -> Vec<(u64, String)> {
    let records = partition.records.clone().unwrap().into_bytes();
    let mut found = Vec::new();
    for batch in split_batches(records) {
        for record in decode_batch(batch.unwrap(), &DecodeLimits::default()).unwrap() {
            let record = record.unwrap();
            found.push((record.offset as u64, String::from_utf8(record.record.value.unwrap().to_vec()).unwrap()));
        }
    }
    found
}
