//! Polls a consumer, and adds the results to the history.

use std::{collections::BTreeMap, time::Duration};

use rdkafka::{
    Message,
    consumer::{BaseConsumer, Consumer, ConsumerContext},
    error::{KafkaError, RDKafkaErrorCode},
};

use super::Process;
use crate::{
    chaos::options::TOPICS,
    history::{Call, Outcome, PartitionKey, Read, Value},
};

const POLL_WAIT: Duration = Duration::from_millis(100);
/// The maximum number of records of one operation of the history.
const RECORDS_MAX: usize = 500;

/// The number of the run's topic with this name.
pub(super) fn topic(name: &str) -> Option<u32> {
    TOPICS.iter().position(|(topic, _)| *topic == name).map(|at| at as u32)
}

/// The positions of a consumer.
#[derive(Debug, Default)]
pub(super) struct Reader {
    /// The next offset of each partition, once it is known.
    pub(super) next: BTreeMap<PartitionKey, u64>,
    /// True if its client has had a fatal error.
    pub(super) has_given_up: bool,
}

impl Reader {
    /// Takes the records that are there, or waits for some. A change of the assignment comes after all records of a poll. Returns the
    /// partitions of the records.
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
                    let place = topic(record.topic()).zip(u32::try_from(record.partition()).ok());
                    let Some(((topic, index), offset)) = place.zip(u64::try_from(record.offset()).ok()) else {
                        process
                            .defects
                            .add(format!("consumer {} received an unexpected record: {record:?}", process.number));
                        continue;
                    };
                    records.push((PartitionKey { topic, index }, (offset, record.payload().and_then(Value::decode))));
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
        self.record(process, invoked_ns, &records)
    }

    /// Adds the records to the history, one operation for each range of offsets.
    fn record(&mut self, process: &Process, invoked_ns: u64, records: &[(PartitionKey, Read)]) -> Vec<PartitionKey> {
        let mut read = Vec::new();
        let follows = |one: &(PartitionKey, Read), next: &(PartitionKey, Read)| {
            one.0 == next.0 && one.1.0.checked_add(1) == Some(next.1.0)
        };
        for range in records.chunk_by(follows) {
            let (partition, (first, _)) = range[0];
            let next = self.next.insert(partition, range[range.len() - 1].1.0.saturating_add(1));
            // These clients silently resume at the first remaining record. This counts as a seek to the deleted record,
            // after which only deleted records may be missing.
            if let Some(offset) = next.filter(|next| *next < first) {
                process.recorder.record(process.number, partition, invoked_ns, Call::Seek { offset });
            }
            let reads = range.iter().map(|(_, read)| *read).collect();
            process.recorder.record(process.number, partition, invoked_ns, Call::Poll { outcome: Outcome::Ok(reads) });
            read.push(partition);
        }
        read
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
