//! Fetches records from assigned partitions, and adds them to the history.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use kafka_protocol::{
    ResponseError,
    messages::{
        BrokerId, FetchRequest, ListOffsetsRequest,
        fetch_request::{FetchPartition, FetchTopic},
        list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic},
    },
    records::RecordBatchDecoder,
};
use tokio::time::sleep;

use super::{
    super::record_reads,
    error::{Error, check},
    router::Router,
    topics,
};
use crate::{
    chaos::workload::{Process, paced},
    history::{Call, PartitionKey, Read, Value},
};

/// The duration of a poll.
const PACE: Duration = Duration::from_millis(10);
/// The time that a leader waits for records.
pub(super) const FETCH_WAIT: Duration = Duration::from_secs(2);
const PARTITION_BYTES_MAX: i32 = 1 << 20;
/// The timestamp with which ListOffsets returns the first offset.
const EARLIEST: i64 = -2;

pub(super) struct Reader {
    process: Process,
    pub(super) router: Router<FetchRequest>,
    /// The offset to fetch from, for each assigned partition.
    positions: BTreeMap<PartitionKey, u64>,
    /// The next offset of each partition according to the history. It does not follow an offset reset.
    next: BTreeMap<PartitionKey, u64>,
}

impl Reader {
    pub(super) fn new(process: &Process) -> Self {
        let router = Router::new(process);
        Self { process: process.clone(), router, positions: BTreeMap::new(), next: BTreeMap::new() }
    }

    /// Replaces the assigned partitions and their positions.
    pub(super) fn assign(&mut self, positions: BTreeMap<PartitionKey, u64>) {
        self.router.cancel();
        self.positions = positions;
        self.next = BTreeMap::new();
    }

    /// Assigns a partition, or changes the position in one for which the last poll returned records. Others may have a
    /// fetch in flight.
    pub(super) fn seek(&mut self, partition: PartitionKey, offset: u64) {
        let Process { number, recorder, .. } = &self.process;
        recorder.record(*number, partition, recorder.now_ns(), Call::Seek { offset });
        self.positions.insert(partition, offset);
        self.next.insert(partition, offset);
    }

    /// Takes the records that arrive within one interval. Returns their partitions, each with its next offset.
    pub(super) async fn poll(&mut self) -> Result<Vec<(PartitionKey, u64)>, Error> {
        let invoked_ns = self.process.recorder.now_ns();
        let assigned = self.positions.keys().copied().collect();
        self.router.send(assigned, FETCH_WAIT, |partitions| Ok(vec![request(&self.positions, partitions)]))?;
        sleep(paced(PACE)).await;
        let mut records = Vec::new();
        for response in self.router.received()? {
            check(response.error_code).or_else(Error::retriable)?;
            for topic in response.responses {
                for data in topic.partitions {
                    let partition = topics::key(&topic.topic, data.partition_index)?;
                    let fetched = match check(data.error_code) {
                        Ok(()) => self.decode(partition, data.records.unwrap_or_default(), &mut records),
                        Err(Error::Response(ResponseError::OffsetOutOfRange)) => self.reset(partition).await,
                        Err(error) => Err(error),
                    };
                    fetched.or_else(|error| self.router.retry(partition, error))?;
                }
            }
        }
        let read = record_reads(&self.process, &mut self.next, invoked_ns, &records);
        let read: Vec<_> = read.into_iter().filter_map(|key| Some((key, *self.next.get(&key)?))).collect();
        self.positions.extend(read.iter().copied());
        Ok(read)
    }

    fn decode(
        &self,
        partition: PartitionKey,
        mut batches: Bytes,
        records: &mut Vec<(PartitionKey, Read)>,
    ) -> Result<(), Error> {
        let invalid = |why: String| Error::Protocol(format!("invalid records of {partition}: {why}"));
        let position = *self.positions.get(&partition).ok_or_else(|| invalid("it is not assigned".to_owned()))?;
        let batches = RecordBatchDecoder::decode_all(&mut batches).map_err(|error| invalid(error.to_string()))?;
        let reads = batches.iter().flat_map(|batch| &batch.records);
        let reads =
            reads.map(|record| (record.offset.cast_unsigned(), record.value.as_deref().and_then(Value::decode)));
        // The first batch may begin before the position.
        records.extend(reads.skip_while(|(offset, _)| *offset < position).map(|read| (partition, read)));
        Ok(())
    }

    /// Continues at the first record of a partition, like `auto.offset.reset=earliest`.
    async fn reset(&mut self, partition: PartitionKey) -> Result<(), Error> {
        self.positions.extend(first_offset(&self.router, partition).await?.map(|first| (partition, first)));
        Ok(())
    }
}

/// Returns the first offset of a partition, or `None` if its leader is not known.
pub(super) async fn first_offset(router: &Router<FetchRequest>, partition: PartitionKey) -> Result<Option<u64>, Error> {
    let Some(leader) = router.leader(partition) else { return Ok(None) };
    let entry = ListOffsetsPartition::default().with_partition_index(partition.index.cast_signed());
    let topic = ListOffsetsTopic::default().with_name(topics::name(partition.topic));
    let topic = topic.with_partitions(vec![entry.with_timestamp(EARLIEST)]);
    let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic]);
    let response = router.connections.call(leader, request).await?;
    let Some(found) = response.topics.iter().flat_map(|topic| &topic.partitions).next() else { return Ok(None) };
    check(found.error_code)?;
    u64::try_from(found.offset).map(Some).map_err(Error::protocol)
}

pub(super) fn request(positions: &BTreeMap<PartitionKey, u64>, partitions: &[PartitionKey]) -> FetchRequest {
    let entries =
        positions.iter().filter(|(partition, _)| partitions.contains(partition)).map(|(partition, offset)| {
            let entry = FetchPartition::default().with_partition(partition.index.cast_signed());
            (*partition, entry.with_fetch_offset(offset.cast_signed()).with_partition_max_bytes(PARTITION_BYTES_MAX))
        });
    let topics = topics::by_topic(entries, |name, of| FetchTopic::default().with_topic(name).with_partitions(of));
    FetchRequest::default().with_max_wait_ms(FETCH_WAIT.as_millis() as i32).with_min_bytes(1).with_topics(topics)
}
