//! The unacknowledged batches of an idempotent producer for one partition.

use std::{collections::VecDeque, ops::Range};

use bytes::{Bytes, BytesMut};
use kafka_protocol::records::{
    Compression, NO_PARTITION_LEADER_EPOCH, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};
use tokio::time::Instant;

use super::error::Error;
use crate::{
    chaos::workload::{Process, producers::TIMESTAMP_MS},
    history::{Call, Outcome, PartitionKey, PendingOperation, Value},
};

/// The number of batches of a producer that a partition can deduplicate.
const IN_FLIGHT_MAX: usize = 5;

struct Batch {
    /// The number and the send of each record. Empty once the batch has an outcome.
    records: Vec<(u64, PendingOperation)>,
    deadline: Instant,
    /// Set when the batch is first sent. Retries send the same bytes.
    encoded: Option<Bytes>,
}

impl Batch {
    /// Ends the sends. `outcome` gets the position of a record in the batch.
    fn end(&mut self, process: &Process, outcome: impl Fn(u64) -> Outcome<u64>) {
        for (at, (number, send)) in (0..).zip(self.records.drain(..)) {
            process.recorder.end(send, Call::Send { number, outcome: outcome(at) });
        }
    }
}

/// A queue of batches whose first one has no outcome. Its deadlines bound its length.
#[derive(Default)]
pub(super) struct Batches {
    queue: VecDeque<Batch>,
    epoch: i16,
    next_sequence: i32,
}

impl Batches {
    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Begins the sends of a batch with the records that have these numbers.
    pub(super) fn push(&mut self, process: &Process, partition: PartitionKey, numbers: Range<u64>, deadline: Instant) {
        let begin = |number| {
            let call = Call::Send { number, outcome: Outcome::unseen() };
            (number, process.recorder.begin(process.number, partition, call))
        };
        self.queue.push_back(Batch { records: numbers.map(begin).collect(), deadline, encoded: None });
    }

    /// Returns the batches to send or to retry, in order.
    pub(super) fn encode(
        &mut self,
        process: &Process,
        producer_id: i64,
        compression: Compression,
    ) -> Result<Vec<Bytes>, Error> {
        let mut encoded = Vec::new();
        for batch in self.queue.iter_mut().take(IN_FLIGHT_MAX).filter(|batch| !batch.records.is_empty()) {
            if batch.encoded.is_none() {
                let record = |(at, (number, _)): (i32, &(u64, _))| Record {
                    transactional: false,
                    control: false,
                    delete_horizon: false,
                    partition_leader_epoch: NO_PARTITION_LEADER_EPOCH,
                    producer_id,
                    producer_epoch: self.epoch,
                    timestamp_type: TimestampType::Creation,
                    offset: at.into(),
                    sequence: self.next_sequence + at,
                    timestamp: TIMESTAMP_MS,
                    key: None,
                    value: Some(Value { process: process.number, number: *number }.encode()),
                    headers: Default::default(),
                };
                let records: Vec<Record> = (0..).zip(&batch.records).map(record).collect();
                let mut bytes = BytesMut::new();
                let options = RecordEncodeOptions { version: 2, compression };
                RecordBatchEncoder::encode(&mut bytes, &records, &options).map_err(Error::protocol)?;
                self.next_sequence += records.len() as i32;
                batch.encoded = Some(bytes.freeze());
            }
            encoded.extend(batch.encoded.clone());
        }
        Ok(encoded)
    }

    /// Acknowledges the oldest batch without an outcome, after skipping the `rejected` ones before it.
    pub(super) fn acknowledge(&mut self, process: &Process, rejected: usize, base_offset: i64) -> Result<(), Error> {
        let batch = self.queue.iter_mut().filter(|batch| !batch.records.is_empty()).nth(rejected);
        let batch = batch.filter(|batch| batch.encoded.is_some());
        let batch = batch.ok_or_else(|| Error::protocol("a batch was acknowledged that was not sent"))?;
        batch.end(process, |at| match u64::try_from(base_offset) {
            Ok(base_offset) => Outcome::Ok(base_offset + at),
            Err(_) => Outcome::Info("acknowledged without an offset".to_owned()),
        });
        while self.queue.pop_front_if(|batch| batch.records.is_empty()).is_some() {}
        Ok(())
    }

    /// Gives up the batches whose deadline has passed. None may be in flight.
    pub(super) fn expire(&mut self, process: &Process) {
        let is_expired = |batch: &Batch| batch.deadline <= Instant::now();
        if self.queue.front().is_some_and(|batch| is_expired(batch) && batch.encoded.is_some()) {
            // The batch may leave a gap in the sequence, so a new epoch begins, as in the Java client. Batches that
            // were sent after it are given up too: in the new epoch, they would not be deduplicated.
            while let Some(mut batch) = self.queue.pop_front_if(|batch| batch.encoded.is_some()) {
                batch.end(process, |_| Outcome::Info("the delivery timed out".to_owned()));
            }
            self.epoch += 1;
            self.next_sequence = 0;
        }
        while let Some(mut batch) = self.queue.pop_front_if(|batch| is_expired(batch) && batch.encoded.is_none()) {
            batch.end(process, |_| Outcome::Fail("the delivery timed out before the record was sent".to_owned()));
        }
    }
}
