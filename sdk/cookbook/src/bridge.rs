//! A bridge between two topics, exactly once: between clusters, or to reshape what another team writes.
//!
//! Each record is copied to the partition of the same number, with its source offset in a header. A new bridge reads
//! the last record of the destination to learn how far its predecessor has come. It appends only if the destination
//! still ends there, so two bridges at the same time copy nothing twice.

use std::time::Duration;

use quorate::{Client, ConsumedRecord, ErrorCode, Header, OffsetQuery, PartitionIndex, Position, Record, TopicName};

use crate::Error;

/// The header that holds the offset in the source, eight bytes, big-endian.
pub const SOURCE_OFFSET: &str = "source-offset";
const READ_WAIT: Duration = Duration::from_secs(10);
/// The most records in a batch, and the most bytes of their keys and values. A larger record goes alone.
const BATCH_RECORDS: usize = 1_000;
const BATCH_BYTES: usize = 1 << 20;

/// The two topics of a bridge.
#[derive(Clone, Debug)]
pub struct Bridge {
    /// The cluster and topic to read.
    pub source: (Client, TopicName),
    /// The cluster and topic to write. The topic needs as many partitions, and no other writers.
    pub destination: (Client, TopicName),
}

impl Bridge {
    /// Copies the records of one partition that are not copied yet; returns how many.
    ///
    /// # Errors
    /// If one of the topics cannot be read or written. Records copied until then stay, and are not copied again.
    pub async fn copy(&self, partition: PartitionIndex) -> Result<u64, Error> {
        let (to, to_topic) = &self.destination;
        let producer = to.producer(to_topic).build().await?;
        let mut copied = 0;
        'anew: loop {
            let mut end = to.offset(to_topic, partition, OffsetQuery::Last).await?;
            let next = self.next_source_offset(partition, end).await?;
            let (from, from_topic) = &self.source;
            let consumer = from.consumer(from_topic).partitions(vec![partition]);
            let mut consumer = consumer.from(next).until(Position::Last).build().await?;
            while !consumer.is_done() {
                let polled = consumer.poll(READ_WAIT).await?;
                let mut polled = polled.into_iter().peekable();
                while polled.peek().is_some() {
                    let (mut records, mut bytes) = (Vec::new(), 0);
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
                        // Another bridge was quicker: look again where the destination ends.
                        Err(error) if error.code() == Some(ErrorCode::EndOffsetMismatch) => continue 'anew,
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
        let record = polled.iter().find(|record| record.offset == last).ok_or("the last copied record could not be read")?;
        // The last one is ours: another bridge may have marked the source's records, too.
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
