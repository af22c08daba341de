//! The Kafka APIs for cluster metadata, topics and configuration.

mod alter_topic;
mod auto_create;
pub(crate) mod configs;
pub(crate) mod create_partitions;
pub(crate) mod create_topics;
pub(crate) mod delete_topics;
pub(crate) mod describe_cluster;
pub(crate) mod metadata;
mod topic_configs;
pub(crate) mod validate_only;
