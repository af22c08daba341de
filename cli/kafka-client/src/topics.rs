//! Topics, their configs and the leaders of their partitions.

use std::{collections::BTreeMap, sync::Arc};

use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        DescribeConfigsRequest, DescribeConfigsRequestResource, DescribeConfigsResponseResource, MetadataResponseTopic,
    },
};

use crate::{
    Error,
    brokers::Brokers,
    coalescer::{Partition, Results},
    connection::Endpoint,
    error::check,
};

const TOPIC_RESOURCE: i8 = 2;
const DEFAULT_CONFIG_SOURCE: i8 = 5;
const TOPIC_CONFIG_SOURCE: i8 = 1;
const CONFIG_TOPICS_PER_REQUEST_MAX: usize = 200;

/// A cluster and its topics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// The cluster id. Like all text from the source, it is untrusted.
    pub id: String,
    /// The topics that the user may describe.
    pub topics: Vec<Topic>,
}

/// A topic of the source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// The name.
    pub name: String,
    /// The topic id, or 0 if the source has none.
    pub id: u128,
    /// True for Kafka's own topics, such as `__consumer_offsets`.
    pub is_internal: bool,
    /// The number of partitions.
    pub partitions: u32,
}

/// An effective config of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The name, such as `retention.ms`.
    pub name: String,
    /// The value.
    pub value: String,
    /// True if this is the built-in default: neither the topic nor the broker sets it.
    pub is_default: bool,
    /// True if the topic itself sets it.
    pub is_of_topic: bool,
}

/// The leader of a partition in one epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    /// The id of its cluster.
    pub cluster_id: String,
    /// The topic id, or 0 if the source has none.
    pub topic_id: u128,
    /// The leader epoch, or -1 if the source has none.
    pub epoch: i32,
    pub(crate) partition: Partition,
    pub(crate) endpoint: Endpoint,
}

pub(crate) async fn cluster(brokers: &Brokers) -> Result<Cluster, Error> {
    let metadata = brokers.metadata(None).await?;
    // A topic has an error and no partitions while it is being created or deleted.
    let listed = metadata.response.topics.iter().filter(|topic| !topic.partitions.is_empty());
    let mut topics: Vec<Topic> = listed.filter_map(describe).collect();
    topics.sort_by(|left, right| left.name.cmp(&right.name));
    Ok(Cluster { id: metadata.cluster_id(), topics })
}

pub(crate) async fn topic(brokers: &Brokers, name: &str) -> Result<Topic, Error> {
    let metadata = brokers.metadata(Some(vec![name])).await?;
    let omitted = || Error::malformed(&metadata.from.address, format_args!("it omits topic {name}"));
    let found = metadata.response.topics.iter().find(|topic| topic.name.as_deref() == Some(name));
    let found = found.ok_or_else(omitted)?;
    check(found.error_code, format_args!("topic {name}"))?;
    describe(found).ok_or_else(omitted)
}

fn describe(topic: &MetadataResponseTopic) -> Option<Topic> {
    let partitions = u32::try_from(topic.partitions.len()).ok()?;
    Some(Topic { name: topic.name.clone()?, id: topic.topic_id, is_internal: topic.is_internal, partitions })
}

pub(crate) async fn leaders(brokers: Arc<Brokers>, wanted: BTreeMap<Partition, ()>) -> Result<Results<Leader>, Error> {
    let mut names: Vec<&str> = wanted.keys().map(|partition| &*partition.topic).collect();
    names.dedup();
    let metadata = brokers.metadata(Some(names)).await?;
    let endpoints = metadata.brokers();
    let topics = metadata.response.topics.iter().map(|topic| {
        let partitions: BTreeMap<_, _> = topic.partitions.iter().map(|found| (found.partition_index, found)).collect();
        (topic.name.as_deref(), (topic, partitions))
    });
    let topics: BTreeMap<_, _> = topics.collect();
    let leader = |partition: &Partition| {
        let rejected = |code| Error::rejected(partition, code);
        let found = topics.get(&Some(&*partition.topic));
        let (topic, partitions) = found.ok_or_else(|| rejected(ErrorCode::LEADER_NOT_AVAILABLE))?;
        check(topic.error_code, partition)?;
        let found = partitions.get(&partition.index).ok_or_else(|| rejected(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION))?;
        // The partition's error code may concern only a follower.
        let endpoint = endpoints.get(&found.leader_id).ok_or_else(|| rejected(ErrorCode::LEADER_NOT_AVAILABLE))?;
        Ok(Leader {
            cluster_id: metadata.cluster_id(),
            topic_id: topic.topic_id,
            epoch: found.leader_epoch,
            partition: partition.clone(),
            endpoint: endpoint.clone()?,
        })
    };
    Ok(wanted.keys().map(|partition| (partition.clone(), leader(partition))).collect())
}

pub(crate) async fn configs(
    brokers: &Brokers,
    topics: &[String],
) -> Result<BTreeMap<String, Result<Vec<Config>, Error>>, Error> {
    let mut configs = BTreeMap::new();
    for names in topics.chunks(CONFIG_TOPICS_PER_REQUEST_MAX) {
        let resource = |name: &String| DescribeConfigsRequestResource {
            resource_type: TOPIC_RESOURCE,
            resource_name: name.clone(),
            configuration_keys: None,
        };
        let request = DescribeConfigsRequest { resources: names.iter().map(resource).collect(), ..Default::default() };
        let (from, response) = brokers.send_to_any(&request).await?;
        for name in names {
            let found = response.results.iter().find(|result| result.resource_name == *name);
            let found = found.ok_or_else(|| Error::malformed(&from.address, format_args!("it omits topic {name}")));
            configs.insert(name.clone(), found.and_then(configs_of));
        }
    }
    Ok(configs)
}

fn configs_of(resource: &DescribeConfigsResponseResource) -> Result<Vec<Config>, Error> {
    check(resource.error_code, format_args!("the configs of topic {}", resource.resource_name))?;
    let configs = resource.configs.iter().filter(|config| !config.is_sensitive).filter_map(|config| {
        let is_default = config.config_source == DEFAULT_CONFIG_SOURCE;
        let is_of_topic = config.config_source == TOPIC_CONFIG_SOURCE;
        Some(Config { name: config.name.clone(), value: config.value.clone()?, is_default, is_of_topic })
    });
    let mut configs: Vec<Config> = configs.collect();
    configs.sort_by(|left, right| left.name.cmp(&right.name));
    Ok(configs)
}
