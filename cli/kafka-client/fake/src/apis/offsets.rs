//! ListOffsets, for the start and the end only, and OffsetForLeaderEpoch.

use quorate_kafka_protocol::{ErrorCode, messages::*};

use crate::cluster::{Cluster, TopicKey};

pub(crate) fn list_offsets(cluster: &Cluster, broker: usize, request: ListOffsetsRequest) -> ListOffsetsResponse {
    let topics = request.topics.into_iter().map(|topic| {
        let key = TopicKey::named(&topic.name);
        let partitions = topic.partitions.iter().map(|query| {
            let log = cluster.led_log(broker, &key, query.partition_index, query.current_leader_epoch);
            let offset = log.and_then(|log| match (query.timestamp, request.isolation_level) {
                (-2, _) => Ok(log.start),
                (-1, 0) => Ok(log.end),
                (-1, _) => Ok(log.bounds().last_stable),
                _ => Err(ErrorCode::INVALID_REQUEST),
            });
            ListOffsetsResponsePartition {
                partition_index: query.partition_index,
                error_code: offset.err().unwrap_or_default(),
                offset: offset.map_or(-1, |offset| offset as i64),
                ..Default::default()
            }
        });
        ListOffsetsResponseTopic { partitions: partitions.collect(), name: topic.name }
    });
    ListOffsetsResponse { throttle_time_ms: 0, topics: topics.collect() }
}

pub(crate) fn epoch_ends(
    cluster: &Cluster,
    broker: usize,
    request: OffsetForLeaderEpochRequest,
) -> OffsetForLeaderEpochResponse {
    let topics = request.topics.into_iter().map(|topic| {
        let key = TopicKey::named(&topic.topic);
        let partitions = topic.partitions.iter().map(|query| {
            let log = cluster.led_log(broker, &key, query.partition, query.current_leader_epoch);
            let end = log.ok().and_then(|log| log.epoch_end(query.leader_epoch));
            OffsetForLeaderEpochResponsePartition {
                error_code: log.err().unwrap_or_default(),
                partition: query.partition,
                leader_epoch: end.map_or(-1, |(epoch, _)| epoch),
                end_offset: end.map_or(-1, |(_, offset)| offset as i64),
            }
        });
        OffsetForLeaderEpochResponseTopic { partitions: partitions.collect(), topic: topic.topic }
    });
    OffsetForLeaderEpochResponse { throttle_time_ms: 0, topics: topics.collect() }
}
