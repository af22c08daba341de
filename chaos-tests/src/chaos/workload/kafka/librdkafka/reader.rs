//! Polls a consumer, and adds the results to the history.

use std::{collections::BTreeMap, time::Duration};

use rdkafka::{
    Message,
    consumer::{BaseConsumer, Consumer, ConsumerContext},
    error::{KafkaError, RDKafkaErrorCode},
};

use super::{Process, partition_key, record_reads};
use crate::history::{PartitionKey, Read, Value};

const POLL_WAIT: Duration = Duration::from_millis(100);
/// The maximum number of records of one operation of the history.
const RECORDS_MAX: usize = 500;

/// The positions of a consumer.
#[derive(Debug, Default)]
pub(super) struct Reader {
    /// The next offset of each partition, once it is known.
    pub(super) next: BTreeMap<PartitionKey, u64>,
    /// True if its client has had a fatal error.
    pub(super) has_given_up: bool,
}

impl Reader {
    /// Takes the records that are there, or waits for some. A change of the assignment comes after all records of a
    /// poll. Returns the partitions of the records.
    pub(super) fn poll<C: ConsumerContext>(
        &mut self,
        process: &Process,
        consumer: &BaseConsumer<C>,
    ) -> Vec<PartitionKey> {
        let invoked_ns = process.recorder.now_ns();
        let mut records: Vec<(PartitionKey, Read)> = Vec::new();
        let mut wait = POLL_WAIT;
        while records.len() < RECORDS_MAX {
            match consumer.poll(wait) {
                Some(Ok(record)) => {
                    let place = partition_key(record.topic(), record.partition());
                    let Some((partition, offset)) = place.zip(u64::try_from(record.offset()).ok()) else {
                        process
                            .defects
                            .add(format!("consumer {} received an unexpected record: {record:?}", process.number));
                        continue;
                    };
                    records.push((partition, (offset, record.payload().and_then(Value::decode))));
                }
                Some(Err(error)) => note(process, &error),
                None => break,
            }
            wait = Duration::ZERO;
        }
        if !self.has_given_up
            && let Some((code, why)) = consumer.client().fatal_error()
        {
            self.has_given_up = true;
            // A static member whose coordinator is silent for too long joins again under a new id. If a commit is still
            // under way under the old one, it is rejected, and librdkafka fails its consumer. The application must
            // create a new one.
            if code != RDKafkaErrorCode::FencedInstanceId {
                process.defects.add(format!("Kafka consumer {} had a fatal error: {why}", process.number));
            }
        }
        // Those of a partition keep their order.
        records.sort_by_key(|(partition, _)| *partition);
        record_reads(process, &mut self.next, invoked_ns, &records)
    }
}

/// Handles a failed poll. Most failures are harmless, as the client tries again.
fn note(process: &Process, error: &KafkaError) {
    use RDKafkaErrorCode::{BadCompression, BadMessage, InvalidMessage, InvalidMessageSize, Underflow};
    match error.rdkafka_error_code() {
        Some(BadCompression | BadMessage | InvalidMessage | InvalidMessageSize | Underflow) => {
            process.defects.add(format!("Kafka consumer {}: {error}", process.number));
        }
        _ => tracing::debug!(consumer = process.number, %error),
    }
}
