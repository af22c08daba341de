//! DescribeLogDirs and AlterReplicaLogDirs. A node keeps all its logs in one directory.

use std::collections::{HashMap, HashSet};

use quorate_cluster_config::{PartitionId, TopicId};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse, AlterReplicaLogDirsResponsePartition,
        AlterReplicaLogDirsResponseTopic, DescribeLogDirsRequest, DescribeLogDirsResponse,
        DescribeLogDirsResponseDirectory, DescribeLogDirsResponsePartition, DescribeLogDirsResponseTopic,
    },
};
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{PartitionInfo, ReplicaRole, TopicInfo};

use crate::session::names::{Names, partition_of};

/// Returns the absolute path of the directory that holds this node's logs.
pub(super) fn directory(joined: &JoinedNode) -> String {
    let directory = &joined.replicas.environment().directory;
    std::path::absolute(directory).as_ref().unwrap_or(directory).to_string_lossy().into_owned()
}

/// Handles DescribeLogDirs. As in Kafka, partitions without a replica on this node are omitted.
pub(crate) async fn describe(
    joined: &JoinedNode,
    names: &Names,
    request: DescribeLogDirsRequest,
) -> DescribeLogDirsResponse {
    let state = joined.metadata.state();
    if let Err(error) = names.check_cluster(&state, ApiKey::DescribeLogDirs) {
        return DescribeLogDirsResponse { error_code: error.code, ..DescribeLogDirsResponse::default() };
    }
    let wanted = request.topics.map(|topics| {
        let mut wanted: HashMap<TopicId, HashSet<i32>> = HashMap::new();
        for topic in topics {
            if let Ok(row) = names.find(&state, &topic.topic, 0, ApiKey::DescribeLogDirs) {
                wanted.entry(row.id).or_default().extend(topic.partitions);
            }
        }
        wanted
    });
    let ids: Vec<TopicId> = match &wanted {
        Some(wanted) => wanted.keys().copied().collect(),
        None => state.topics().map(|topic| topic.id).collect(),
    };
    let (_, topics) = joined.look_at_topics(&state, ids);
    let described = |topic: &TopicInfo| {
        let indexes = wanted.as_ref().and_then(|wanted| wanted.get(&topic.id));
        let partitions = topic.partitions.iter().filter_map(|partition| own_replica(joined, partition));
        let partitions: Vec<_> =
            partitions.filter(|own| indexes.is_none_or(|indexes| indexes.contains(&own.partition_index))).collect();
        let name = names.visible_name(&topic.name).filter(|_| !partitions.is_empty())?;
        Some(DescribeLogDirsResponseTopic { name, partitions })
    };
    let directory = DescribeLogDirsResponseDirectory {
        error_code: ErrorCode::NONE,
        log_dir: directory(joined),
        topics: topics.iter().filter_map(described).collect(),
        total_bytes: joined.disk_size_bytes().map_or(-1, signed),
        usable_bytes: joined.disk_available_bytes().map_or(-1, signed),
    };
    DescribeLogDirsResponse { results: vec![directory], ..DescribeLogDirsResponse::default() }
}

fn own_replica(joined: &JoinedNode, partition: &PartitionInfo) -> Option<DescribeLogDirsResponsePartition> {
    let mut created = partition.replicas.iter().filter(|replica| replica.role != ReplicaRole::Unknown);
    let replica = created.find(|replica| replica.node == joined.identity.node)?;
    Some(DescribeLogDirsResponsePartition {
        partition_index: partition.index.cast_signed(),
        partition_size: signed(replica.log_bytes),
        offset_lag: signed(partition.high_watermark.saturating_sub(replica.log_end_offset)),
        is_future_key: false,
    })
}

fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

/// Handles AlterReplicaLogDirs, which succeeds only for the node's one directory. The rollback files that Kafka's
/// reassignment tool prints name it.
pub(crate) async fn alter(
    joined: &JoinedNode,
    names: &Names,
    request: AlterReplicaLogDirsRequest,
) -> AlterReplicaLogDirsResponse {
    let state = joined.metadata.state();
    let api = ApiKey::AlterReplicaLogDirs;
    let us = joined.identity.node;
    let allowed = names.check_cluster(&state, api).map_err(|error| error.code);
    let own = directory(joined);
    let mut results = Vec::new();
    for destination in request.dirs {
        let exists = if destination.path == own { Ok(()) } else { Err(ErrorCode::LOG_DIR_NOT_FOUND) };
        for topic in destination.topics {
            let row = allowed.and(exists).and_then(|()| names.find(&state, &topic.name, 0, api));
            let check = |index: i32| {
                let partition = partition_of(row?, index)?;
                let is_placed = row?.partitions[partition.index as usize].iter().any(|placed| placed.node == us);
                let is_coming = |at: PartitionId| state.reassignment(at).is_some_and(|to| to.adding.contains(&us));
                if is_placed || is_coming(partition) { Ok(()) } else { Err(ErrorCode::REPLICA_NOT_AVAILABLE) }
            };
            let result = |partition_index| AlterReplicaLogDirsResponsePartition {
                partition_index,
                error_code: check(partition_index).err().unwrap_or(ErrorCode::NONE),
            };
            let partitions = topic.partitions.iter().copied().map(result).collect();
            results.push(AlterReplicaLogDirsResponseTopic { topic_name: topic.name, partitions });
        }
    }
    AlterReplicaLogDirsResponse { results, ..AlterReplicaLogDirsResponse::default() }
}
