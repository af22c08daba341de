//! Metadata and DescribeConfigs.

use std::collections::BTreeMap;

use quorate_kafka_protocol::{ErrorCode, messages::*};

use crate::cluster::{Cluster, PORT, Topic, TopicKey, host};

const TOPIC_CONFIG_SOURCE: i8 = 1;
const DEFAULT_CONFIG_SOURCE: i8 = 5;

/// The topic defaults of Kafka 4.
const DEFAULTS: [(&str, &str); 33] = [
    ("cleanup.policy", "delete"),
    ("compression.gzip.level", "-1"),
    ("compression.lz4.level", "9"),
    ("compression.type", "producer"),
    ("compression.zstd.level", "3"),
    ("delete.retention.ms", "86400000"),
    ("file.delete.delay.ms", "60000"),
    ("flush.messages", "9223372036854775807"),
    ("flush.ms", "9223372036854775807"),
    ("follower.replication.throttled.replicas", ""),
    ("index.interval.bytes", "4096"),
    ("leader.replication.throttled.replicas", ""),
    ("local.retention.bytes", "-2"),
    ("local.retention.ms", "-2"),
    ("max.compaction.lag.ms", "9223372036854775807"),
    ("max.message.bytes", "1048588"),
    ("message.timestamp.after.max.ms", "3600000"),
    ("message.timestamp.before.max.ms", "9223372036854775807"),
    ("message.timestamp.type", "CreateTime"),
    ("min.cleanable.dirty.ratio", "0.5"),
    ("min.compaction.lag.ms", "0"),
    ("min.insync.replicas", "1"),
    ("preallocate", "false"),
    ("remote.log.copy.disable", "false"),
    ("remote.log.delete.on.disable", "false"),
    ("remote.storage.enable", "false"),
    ("retention.bytes", "-1"),
    ("retention.ms", "604800000"),
    ("segment.bytes", "1073741824"),
    ("segment.index.bytes", "10485760"),
    ("segment.jitter.ms", "0"),
    ("segment.ms", "604800000"),
    ("unclean.leader.election.enable", "false"),
];

pub(crate) fn metadata(cluster: &mut Cluster, request: MetadataRequest) -> MetadataResponse {
    let names_topics = request.topics.as_ref().is_some_and(|topics| !topics.is_empty());
    cluster.write_request_count += u64::from(request.allow_auto_topic_creation && names_topics);
    let names: Vec<String> = match request.topics {
        Some(topics) => topics.into_iter().filter_map(|topic| topic.name).collect(),
        None => cluster.names.keys().filter(|name| !cluster.denied.contains(*name)).cloned().collect(),
    };
    let running = cluster.running();
    let topics = names.into_iter().map(|name| match cluster.find(&TopicKey::named(&name)) {
        Ok((topic_id, topic)) => MetadataResponseTopic {
            is_internal: matches!(name.as_str(), "__consumer_offsets" | "__transaction_state" | "__share_group_state"),
            name: Some(name),
            topic_id,
            partitions: partitions(topic, &running),
            ..Default::default()
        },
        Err(error_code) => MetadataResponseTopic { error_code, name: Some(name), ..Default::default() },
    });
    let broker = |&id: &usize| MetadataResponseBroker { node_id: id as i32, host: host(id), port: PORT, rack: None };
    MetadataResponse {
        brokers: running.iter().map(broker).collect(),
        cluster_id: Some(cluster.id.clone()),
        topics: topics.collect(),
        ..Default::default()
    }
}

fn partitions(topic: &Topic, running: &[usize]) -> Vec<MetadataResponsePartition> {
    let partitions = topic.logs.iter().zip(0..).map(|(log, partition_index)| {
        let leader = running.contains(&log.leader).then_some(log.leader as i32);
        MetadataResponsePartition {
            error_code: leader.map_or(ErrorCode::LEADER_NOT_AVAILABLE, |_| ErrorCode::NONE),
            partition_index,
            leader_id: leader.unwrap_or(-1),
            leader_epoch: log.epoch,
            replica_nodes: vec![log.leader as i32],
            isr_nodes: Vec::from_iter(leader),
            offline_replicas: Vec::new(),
        }
    });
    partitions.collect()
}

pub(crate) fn describe_configs(cluster: &Cluster, request: DescribeConfigsRequest) -> DescribeConfigsResponse {
    let results = request.resources.into_iter().map(|resource| {
        let found = cluster.find(&TopicKey::named(&resource.resource_name)).map(|(_, topic)| configs(topic));
        DescribeConfigsResponseResource {
            error_code: found.as_ref().err().copied().unwrap_or_default(),
            error_message: None,
            resource_type: resource.resource_type,
            resource_name: resource.resource_name,
            configs: found.unwrap_or_default(),
        }
    });
    DescribeConfigsResponse { throttle_time_ms: 0, results: results.collect() }
}

fn configs(topic: &Topic) -> Vec<DescribeConfigsResponseConfig> {
    let mut configs = BTreeMap::from(DEFAULTS.map(|(name, value)| (name, (value, DEFAULT_CONFIG_SOURCE))));
    configs.extend(topic.configs.iter().map(|(name, value)| (name.as_str(), (value.as_str(), TOPIC_CONFIG_SOURCE))));
    let configs = configs.into_iter().map(|(name, (value, config_source))| DescribeConfigsResponseConfig {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        config_source,
        ..Default::default()
    });
    configs.collect()
}
