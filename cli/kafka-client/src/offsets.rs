//! The bounds of partitions, and the ends of their leader epochs.

use std::{collections::BTreeMap, sync::Arc};

use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        ListOffsetsRequest, ListOffsetsRequestPartition, ListOffsetsRequestTopic, OffsetForLeaderEpochRequest,
        OffsetForLeaderEpochRequestPartition, OffsetForLeaderEpochRequestTopic,
    },
};

use crate::{
    Error,
    brokers::Brokers,
    coalescer::{Partition, Results, by_topic},
    connection::Endpoint,
    error::check,
    requests::{CONSUMER, READ_COMMITTED, READ_UNCOMMITTED},
};

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
/// The time that a broker may spend on remote storage.
const REMOTE_TIMEOUT_MS: i32 = 15_000;

/// The offsets of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The first offset.
    pub log_start: u64,
    /// The first offset of the oldest open transaction, or else the high watermark.
    pub last_stable: u64,
    /// The offset after the last replicated record.
    pub high_watermark: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Epochs {
    pub(crate) current: i32,
    pub(crate) requested: i32,
}

/// Reads the bounds of partitions, each with its current leader epoch.
pub(crate) async fn bounds(
    brokers: Arc<Brokers>,
    leader: Endpoint,
    partitions: BTreeMap<Partition, i32>,
) -> Result<Results<Bounds>, Error> {
    // The offsets only grow, so reading the lowest first keeps them in order.
    let starts = list(&brokers, &leader, &partitions, EARLIEST, READ_UNCOMMITTED).await?;
    let stable = list(&brokers, &leader, &partitions, LATEST, READ_COMMITTED).await?;
    let ends = list(&brokers, &leader, &partitions, LATEST, READ_UNCOMMITTED).await?;
    let bounds = |partition: &Partition| {
        let omitted = || Err(Error::malformed(&leader.address, format_args!("it omits {partition}")));
        let of = |offsets: &Results<u64>| offsets.get(partition).cloned().unwrap_or_else(omitted);
        Ok(Bounds { log_start: of(&starts)?, last_stable: of(&stable)?, high_watermark: of(&ends)? })
    };
    Ok(partitions.keys().map(|partition| (partition.clone(), bounds(partition))).collect())
}

async fn list(
    brokers: &Brokers,
    leader: &Endpoint,
    partitions: &BTreeMap<Partition, i32>,
    timestamp: i64,
    isolation_level: i8,
) -> Result<Results<u64>, Error> {
    let topics = by_topic(partitions.iter().map(|(partition, &current_leader_epoch)| {
        let query = ListOffsetsRequestPartition { partition_index: partition.index, current_leader_epoch, timestamp };
        (&*partition.topic, query)
    }));
    let topics = topics.into_iter().map(|(name, partitions)| ListOffsetsRequestTopic { name: name.into(), partitions });
    let topics = topics.collect();
    let request = ListOffsetsRequest { replica_id: CONSUMER, isolation_level, topics, timeout_ms: REMOTE_TIMEOUT_MS };
    let mut results = Results::new();
    for topic in brokers.pool.send(leader, &request).await?.topics {
        let name: Arc<str> = topic.name.into();
        for found in topic.partitions {
            let partition = Partition { topic: name.clone(), index: found.partition_index };
            let offset = check(found.error_code, &partition).and_then(|()| {
                u64::try_from(found.offset).map_err(|_| Error::rejected(&partition, ErrorCode::OFFSET_NOT_AVAILABLE))
            });
            results.insert(partition, offset);
        }
    }
    Ok(results)
}

pub(crate) async fn epoch_ends(
    brokers: Arc<Brokers>,
    leader: Endpoint,
    partitions: BTreeMap<Partition, Epochs>,
) -> Result<Results<Option<u64>>, Error> {
    let topics = by_topic(partitions.iter().map(|(partition, epochs)| {
        let query = OffsetForLeaderEpochRequestPartition {
            partition: partition.index,
            current_leader_epoch: epochs.current,
            leader_epoch: epochs.requested,
        };
        (&*partition.topic, query)
    }));
    let topics = topics
        .into_iter()
        .map(|(name, partitions)| OffsetForLeaderEpochRequestTopic { topic: name.into(), partitions });
    let request = OffsetForLeaderEpochRequest { replica_id: CONSUMER, topics: topics.collect() };
    let mut results = Results::new();
    for topic in brokers.pool.send(&leader, &request).await?.topics {
        let name: Arc<str> = topic.topic.into();
        for found in topic.partitions {
            let partition = Partition { topic: name.clone(), index: found.partition };
            let end = check(found.error_code, &partition).map(|()| u64::try_from(found.end_offset).ok());
            results.insert(partition, end);
        }
    }
    Ok(results)
}
