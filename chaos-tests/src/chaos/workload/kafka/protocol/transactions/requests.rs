//! The requests of a transactional producer.

use std::collections::BTreeMap;

use bytes::BytesMut;
use kafka_protocol::{
    messages::{
        AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, InitProducerIdRequest, ProduceRequest,
        ProduceResponse, TxnOffsetCommitRequest,
        add_partitions_to_txn_request::AddPartitionsToTxnTopic,
        produce_request::{PartitionProduceData, TopicProduceData},
        txn_offset_commit_request::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic},
    },
    records::{Compression, NO_PARTITION_LEADER_EPOCH, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType},
};

use super::{
    super::{error::Error, topics},
    Producer, TransactionalClient,
    transport::To,
};
use crate::chaos::{options::LEDGER, workload::transactions::transaction_timeout};

/// The first attempt of one in this many requests is delayed. The client retries an EndTxn, and half of the others.
const END_DELAYED_ONCE_IN: u64 = 4;
const OFFSETS_DELAYED_ONCE_IN: u64 = 8;
const PRODUCE_DELAYED_ONCE_IN: u64 = 12;
/// The time that a leader may wait for replication. It is below the request timeout.
const REPLICATION_TIMEOUT_MS: i32 = 2_000;

/// Returns the first error code of a response with several.
fn first_error(mut codes: impl Iterator<Item = i16>) -> i16 {
    codes.find(|code| *code != 0).unwrap_or_default()
}

impl TransactionalClient {
    /// Starts a new producer, or raises the epoch of the current one.
    pub(super) async fn init_producer(&mut self, current: Option<Producer>) -> Result<(), Error> {
        let mut request = InitProducerIdRequest::default()
            .with_transactional_id(Some(self.transport.id.clone()))
            .with_transaction_timeout_ms(transaction_timeout().as_millis() as i32);
        if let Some(Producer { id, epoch }) = current {
            request = request.with_producer_id(id).with_producer_epoch(epoch);
        }
        let response = self.transport.call(To::Coordinator, request, |response| response.error_code).await?;
        self.producer = Producer { id: response.producer_id, epoch: response.producer_epoch };
        self.sequences = BTreeMap::new();
        self.is_unresolved = false;
        Ok(())
    }

    pub(super) async fn add_partition(&mut self, index: u32) -> Result<(), Error> {
        let topic = AddPartitionsToTxnTopic::default().with_name(topics::name(LEDGER));
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(self.transport.id.clone())
            .with_v3_and_below_producer_id(self.producer.id)
            .with_v3_and_below_producer_epoch(self.producer.epoch)
            .with_v3_and_below_topics(vec![topic.with_partitions(vec![index.cast_signed()])]);
        let added = self.transport.call(To::Coordinator, request, |response| {
            let results = response.results_by_topic_v3_and_below.iter().flat_map(|topic| &topic.results_by_partition);
            first_error(results.map(|result| result.partition_error_code))
        });
        added.await.map(drop)
    }

    /// Sends a batch of one record. Returns its offset, or `None` if the client has given up on a delayed attempt.
    pub(super) async fn produce(
        &mut self,
        index: u32,
        sequence: i32,
        record: quorate::Record,
    ) -> Result<Option<u64>, Error> {
        let record = Record {
            transactional: true,
            control: false,
            delete_horizon: false,
            partition_leader_epoch: NO_PARTITION_LEADER_EPOCH,
            producer_id: self.producer.id.0,
            producer_epoch: self.producer.epoch,
            timestamp_type: TimestampType::Creation,
            offset: 0,
            sequence,
            timestamp: record.timestamp_ms,
            key: record.key,
            value: record.value,
            headers: Default::default(),
        };
        let mut bytes = BytesMut::new();
        let options = RecordEncodeOptions { version: 2, compression: Compression::None };
        RecordBatchEncoder::encode(&mut bytes, &[record], &options).map_err(Error::protocol)?;
        let data = PartitionProduceData::default().with_index(index.cast_signed()).with_records(Some(bytes.freeze()));
        let topic = TopicProduceData::default().with_name(topics::name(LEDGER)).with_partition_data(vec![data]);
        let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(REPLICATION_TIMEOUT_MS);
        let request = request.with_transactional_id(Some(self.transport.id.clone())).with_topic_data(vec![topic]);
        let is_delayed = self.transport.maybe_delay(PRODUCE_DELAYED_ONCE_IN, To::Leader(index), request.clone()).await;
        if is_delayed && self.transport.random.chance(1, 2) {
            return Ok(None);
        }
        let result = |response: &ProduceResponse| {
            let found = response.responses.iter().flat_map(|topic| &topic.partition_responses).next();
            found.map_or((0, -1), |found| (found.error_code, found.base_offset))
        };
        let response = self.transport.call(To::Leader(index), request, |response| result(response).0).await?;
        let offset = u64::try_from(result(&response).1);
        offset.map(Some).map_err(|_| Error::protocol("a batch was acknowledged without an offset"))
    }

    /// Adds offsets to the transaction. Returns false if the client has given up on a delayed attempt.
    pub(super) async fn commit_offsets(&mut self, positions: &BTreeMap<u32, u64>) -> Result<bool, Error> {
        let Some(membership) = self.consumer.as_ref().map(|consumer| &consumer.membership) else { return Ok(true) };
        let add = AddOffsetsToTxnRequest::default()
            .with_transactional_id(self.transport.id.clone())
            .with_producer_id(self.producer.id)
            .with_producer_epoch(self.producer.epoch)
            .with_group_id(membership.group.clone());
        let entries = positions.iter().map(|(index, offset)| {
            let entry = TxnOffsetCommitRequestPartition::default().with_partition_index(index.cast_signed());
            entry.with_committed_offset(offset.cast_signed())
        });
        let topic = TxnOffsetCommitRequestTopic::default().with_name(topics::name(LEDGER));
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(self.transport.id.clone())
            .with_producer_id(self.producer.id)
            .with_producer_epoch(self.producer.epoch)
            .with_group_id(membership.group.clone())
            .with_generation_id_or_member_epoch(membership.generation)
            .with_member_id(membership.member_id.clone())
            .with_topics(vec![topic.with_partitions(entries.collect())]);
        self.transport.call(To::Coordinator, add, |response| response.error_code).await?;
        self.transport.maybe_deliver().await;
        let is_delayed =
            self.transport.maybe_delay(OFFSETS_DELAYED_ONCE_IN, To::GroupCoordinator, request.clone()).await;
        if is_delayed && self.transport.random.chance(1, 2) {
            return Ok(false);
        }
        // A second attempt that is given up can land in the next transaction of the epoch; see the known gaps.
        self.is_unresolved = true;
        let committed = self.transport.call(To::GroupCoordinator, request, |response| {
            first_error(response.topics.iter().flat_map(|topic| &topic.partitions).map(|result| result.error_code))
        });
        committed.await?;
        self.is_unresolved = false;
        Ok(true)
    }

    pub(super) async fn end(&mut self, commit: bool) -> Result<(), Error> {
        let request = EndTxnRequest::default()
            .with_transactional_id(self.transport.id.clone())
            .with_producer_id(self.producer.id)
            .with_producer_epoch(self.producer.epoch)
            .with_committed(commit);
        self.transport.maybe_delay(END_DELAYED_ONCE_IN, To::Coordinator, request.clone()).await;
        self.transport.call(To::Coordinator, request, |response| response.error_code).await.map(drop)
    }
}
