//! Bridge: copies one topic to another exactly once, for example between clusters or to transform another team's
//! records.
//!
//! Each record is copied to the partition with the same number, with its source offset in a header. On startup, a
//! bridge reads the last record of the destination to find where the previous run stopped. It appends only if the
//! destination's end offset is unchanged, so two concurrent bridges never copy a record twice.

use std::time::Duration;

use quorate::{Client, ConsumedRecord, ErrorCode, Header, OffsetQuery, PartitionIndex, Position, Record, TopicName};

use crate::Error;

/// The header that holds the offset in the source, eight bytes, big-endian.
pub const SOURCE_OFFSET: &str = "source-offset";
const READ_WAIT: Duration = Duration::from_secs(10);
/// The maximum number of records in a batch, and the maximum size of their keys and values. A larger record is sent
/// alone.
const BATCH_RECORDS: usize = 1_000;
const BATCH_BYTES: usize = 1 << 20;

/// The two topics of a bridge.
#[derive(Clone, Debug)]
pub struct Bridge {
    /// The cluster and topic to read.
    pub source: (Client, TopicName),
    /// The cluster and topic to write. The topic must have as many partitions as the source, and no other writers.
    pub destination: (Client, TopicName),
}

impl Bridge {
    /// Copies the remaining records of one partition and returns their number.
    ///
    /// # Errors
    /// Fails if either topic cannot be read or written. Records that were already copied are kept and are not copied
    /// again.
    pub async fn copy(&self, partition: PartitionIndex) -> Result<u64, Error> {
        let (to, to_topic) = &self.destination;
        let producer = to.producer(to_topic).build().await?;
        let mut copied = 0;
        'restart: loop {
            let mut end = to.offset(to_topic, partition, OffsetQuery::Last).await?;
            let next = self.next_source_offset(partition, end).await?;
            let (from, from_topic) = &self.source;
            let consumer = from.consumer(from_topic).partitions(vec![partition]);
            let mut consumer = consumer.from(next).until(Position::Last).build().await?;
            while !consumer.is_done() {
                let polled = consumer.poll(READ_WAIT).await?;
                let mut polled = polled.into_iter().peekable();
                while polled.peek().is_some() {
                    let mut records = Vec::new();
                    let mut bytes = 0;
                    while records.len() < BATCH_RECORDS
                        && let Some(record) =
                            polled.next_if(|record| records.is_empty() || bytes + size(record) <= BATCH_BYTES)
                    {
                        bytes += size(&record);
                        records.push(marked(record.record, record.offset));
                    }
                    match producer.send_batch_at(partition, end, &records).await {
                        Ok(_) => {
                            end += records.len() as u64;
                            copied += records.len() as u64;
                        }
                        // Another bridge appended first: reread the destination's end offset.
                        Err(error) if error.code() == Some(ErrorCode::EndOffsetMismatch) => continue 'restart,
                        Err(error) => return Err(error.into()),
                    }
                }
            }
            return Ok(copied);
        }
    }

    /// The source position after the last record that was copied to the destination before `end`.
    async fn next_source_offset(&self, partition: PartitionIndex, end: u64) -> Result<Position, Error> {
        let Some(last) = end.checked_sub(1) else { return Ok(Position::First) };
        let (to, topic) = &self.destination;
        let consumer = to.consumer(topic).partitions(vec![partition]).from(Position::Offset(last));
        let polled = consumer.build().await?.poll(READ_WAIT).await?;
        let record =
            polled.iter().find(|record| record.offset == last).ok_or("the last copied record could not be read")?;
        // Use the last header: another bridge may have added one to the source's records.
        let header = record.record.headers.iter().rfind(|header| header.key == SOURCE_OFFSET);
        let offset = header.and_then(|header| header.value.as_deref()?.try_into().ok().map(u64::from_be_bytes));
        let offset = offset.ok_or_else(|| format!("the record at offset {last} was not written by a bridge"))?;
        Ok(Position::Offset(offset + 1))
    }
}

fn size(record: &ConsumedRecord) -> usize {
    let Record { key, value, .. } = &record.record;
    key.as_ref().map_or(0, |key| key.len()) + value.as_ref().map_or(0, |value| value.len())
}

fn marked(mut record: Record, offset: u64) -> Record {
    let value = Some(offset.to_be_bytes().to_vec().into());
    record.headers.push(Header { key: SOURCE_OFFSET.to_owned(), value });
    record
}
