//! The Kafka APIs for cluster metadata, topics, replica placement and configuration.

mod alter_topic;
mod assignments;
mod auto_create;
pub(crate) mod configs;
pub(crate) mod create_partitions;
pub(crate) mod create_topics;
pub(crate) mod delete_topics;
pub(crate) mod describe_cluster;
pub(crate) mod describe_quorum;
pub(crate) mod elect_leaders;
pub(crate) mod log_dirs;
pub(crate) mod metadata;
pub(crate) mod other_configs;
pub(crate) mod reassignments;
mod topic_configs;
pub(crate) mod validate_only;
