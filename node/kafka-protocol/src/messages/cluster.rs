//! Discovery messages: brokers, partition leaders and coordinators.

use crate::{ErrorCode, codec::schema};

schema! {
    /// Requests the brokers, and for the topics with their leaders.
    MetadataRequest {
        /// Null asks for all topics. Version 0 has no null: there, an empty list does.
        topics: Option<Vec<MetadataRequestTopic>>, null since 1;
        /// Whether the broker may create topics that do not exist.
        allow_auto_topic_creation: bool = true, since 4;
        /// Whether to include the authorized operations on the cluster.
        include_cluster_authorized_operations: bool, since 8, until 10;
        /// Whether to include the authorized operations on each topic.
        include_topic_authorized_operations: bool, since 8;
    }

    /// A topic that is asked for.
    MetadataRequestTopic {
        /// The id of the topic, or 0 if it is asked for by its name.
        topic_id: u128, since 10;
        /// The name of the topic, or null if it is asked for by its id.
        name: Option<String>, null since 10;
    }

    /// Brokers, topics and their leaders.
    MetadataResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32, since 3;
        /// All brokers that are up.
        brokers: Vec<MetadataResponseBroker>;
        /// The id of the cluster.
        cluster_id: Option<String>, since 2;
        /// The id of the broker for administration, or -1.
        controller_id: i32 = -1, since 1;
        /// The topics.
        topics: Vec<MetadataResponseTopic>;
        /// A bit field of the authorized operations on the cluster.
        cluster_authorized_operations: i32 = i32::MIN, since 8, until 10;
        /// The top-level error code.
        error_code: ErrorCode, since 13;
    }

    /// A broker.
    MetadataResponseBroker {
        /// The id of the broker.
        node_id: i32;
        /// A name or an IP address.
        host: String;
        /// The TCP port.
        port: i32;
        /// The rack.
        rack: Option<String>, since 1;
    }

    /// A topic.
    MetadataResponseTopic {
        /// The error code of the topic.
        error_code: ErrorCode;
        /// The name of the topic; null if an unknown id was asked for.
        name: Option<String>, null since 12;
        /// The id of the topic.
        topic_id: u128, since 10;
        /// Whether the topic is internal.
        is_internal: bool, since 1;
        /// The partitions.
        partitions: Vec<MetadataResponsePartition>;
        /// A bit field of the authorized operations on the topic.
        topic_authorized_operations: i32 = i32::MIN, since 8;
    }

    /// A partition.
    MetadataResponsePartition {
        /// The error code of the partition.
        error_code: ErrorCode;
        /// The partition index.
        partition_index: i32;
        /// The id of the broker that leads it, or -1.
        leader_id: i32;
        /// The epoch of the leader, or -1.
        leader_epoch: i32 = -1, since 7;
        /// The ids of the brokers that have a replica.
        replica_nodes: Vec<i32>;
        /// The ids of the brokers whose replicas are in sync.
        isr_nodes: Vec<i32>;
        /// The ids of the brokers whose replicas are down.
        offline_replicas: Vec<i32>, since 5;
    }

    /// Requests the brokers.
    DescribeClusterRequest {
        /// Whether to include the authorized operations on the cluster.
        include_cluster_authorized_operations: bool;
        /// 1: brokers, 2: controllers.
        endpoint_type: i8 = 1, since 1;
        /// Whether to name brokers that are fenced off, too.
        include_fenced_brokers: bool, since 2;
    }

    /// The brokers.
    DescribeClusterResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
        /// 1: brokers, 2: controllers.
        endpoint_type: i8 = 1, since 1;
        /// The id of the cluster.
        cluster_id: String;
        /// The id of the broker for administration, or -1.
        controller_id: i32 = -1;
        /// The brokers.
        brokers: Vec<DescribeClusterResponseBroker>;
        /// A bit field of the authorized operations on the cluster.
        cluster_authorized_operations: i32 = i32::MIN;
    }

    /// A broker.
    DescribeClusterResponseBroker {
        /// The id of the broker.
        broker_id: i32;
        /// A name or an IP address.
        host: String;
        /// The TCP port.
        port: i32;
        /// The rack.
        rack: Option<String>;
        /// Whether the broker is fenced off.
        is_fenced: bool, since 2;
    }

    /// Requests the coordinators of groups or transactions.
    FindCoordinatorRequest {
        /// The name of the group or the transactional id.
        key: String, until 3;
        /// 0: groups, 1: transactions, 2: share groups.
        key_type: i8, since 1;
        /// The names of the groups or the transactional ids.
        coordinator_keys: Vec<String>, since 4;
    }

    /// The coordinators: one up to version 3, a list since.
    FindCoordinatorResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32, since 1;
        /// The error code.
        error_code: ErrorCode, until 3;
        /// The error message.
        error_message: Option<String>, since 1, until 3;
        /// The id of the broker, or -1.
        node_id: i32, until 3;
        /// A name or an IP address.
        host: String, until 3;
        /// The TCP port.
        port: i32, until 3;
        /// The coordinators, by key.
        coordinators: Vec<FindCoordinatorResponseCoordinator>, since 4;
    }

    /// The coordinator of one key.
    FindCoordinatorResponseCoordinator {
        /// The name of the group or the transactional id.
        key: String;
        /// The id of the broker, or -1.
        node_id: i32;
        /// A name or an IP address.
        host: String;
        /// The TCP port.
        port: i32;
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
    }
}
