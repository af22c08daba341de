//! Administration of topics.

use crate::{ErrorCode, codec::schema};

schema! {
    /// Creates topics.
    CreateTopicsRequest {
        /// The topics.
        topics: Vec<CreateTopicsRequestTopic>;
        /// How long the broker may wait until the topics exist.
        timeout_ms: i32 = 60_000;
        /// Whether to only validate the request.
        validate_only: bool;
    }

    /// A topic to create.
    CreateTopicsRequestTopic {
        /// The name of the topic.
        name: String;
        /// -1: the broker's default, or as in `assignments`.
        num_partitions: i32;
        /// -1: the broker's default, or as in `assignments`.
        replication_factor: i16;
        /// Where the replicas should be; empty: the brokers decide.
        assignments: Vec<CreateTopicsRequestAssignment>;
        /// Configurations that differ from the defaults.
        configs: Vec<CreateTopicsRequestConfig>;
    }

    /// The replicas of one partition.
    CreateTopicsRequestAssignment {
        /// The partition index.
        partition_index: i32;
        /// The ids of the brokers.
        broker_ids: Vec<i32>;
    }

    /// A configuration.
    CreateTopicsRequestConfig {
        /// Its name, such as `retention.ms`.
        name: String;
        /// Its value.
        value: Option<String>;
    }

    /// Reports which topics were created.
    CreateTopicsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The results, by topic.
        topics: Vec<CreateTopicsResponseTopic>;
    }

    /// The result of one topic.
    CreateTopicsResponseTopic {
        /// The name of the topic.
        name: String;
        /// The id of the topic.
        topic_id: u128, since 7;
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
        /// The number of partitions, or -1.
        num_partitions: i32 = -1, since 5;
        /// The number of replicas of each partition, or -1.
        replication_factor: i16 = -1, since 5;
        /// The configurations; null if the client may not see them.
        configs: Option<Vec<CreateTopicsResponseConfig>>, since 5;
        /// The error code.
        topic_config_error_code: ErrorCode, since 5, tag 0;
    }

    /// A configuration of the new topic.
    CreateTopicsResponseConfig {
        /// Its name.
        name: String;
        /// Its value.
        value: Option<String>;
        /// Whether it cannot be changed.
        read_only: bool;
        /// Where the value comes from, as in [`DescribeConfigsResponseConfig`](super::DescribeConfigsResponseConfig).
        config_source: i8 = -1;
        /// Whether the value is secret, and thus null.
        is_sensitive: bool;
    }

    /// Deletes topics.
    DeleteTopicsRequest {
        /// The topics, by name or id.
        topics: Vec<DeleteTopicsRequestTopic>, since 6;
        /// The names of the topics.
        topic_names: Vec<String>, until 5;
        /// How long the broker may wait until the topics are gone.
        timeout_ms: i32;
    }

    /// A topic to delete.
    DeleteTopicsRequestTopic {
        /// The name of the topic, or null if it is named by its id.
        name: Option<String>;
        /// The id of the topic, or 0 if it is named by its name.
        topic_id: u128;
    }

    /// Reports which topics were deleted.
    DeleteTopicsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The results, by topic.
        responses: Vec<DeleteTopicsResponseTopic>;
    }

    /// The result of one topic.
    DeleteTopicsResponseTopic {
        /// The name of the topic; null if an unknown id was given.
        name: Option<String>, null since 6;
        /// The id of the topic.
        topic_id: u128, since 6;
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>, since 5;
    }

    /// Adds partitions to topics.
    CreatePartitionsRequest {
        /// The topics.
        topics: Vec<CreatePartitionsRequestTopic>;
        /// How long the broker may wait until the partitions exist.
        timeout_ms: i32;
        /// Whether to only validate the request.
        validate_only: bool;
    }

    /// A topic that gets partitions.
    CreatePartitionsRequestTopic {
        /// The name of the topic.
        name: String;
        /// The number of partitions it should have, with those that exist.
        count: i32;
        /// Where the replicas of the new partitions should be; null: the brokers decide.
        assignments: Option<Vec<CreatePartitionsRequestAssignment>>;
    }

    /// The replicas of one new partition.
    CreatePartitionsRequestAssignment {
        /// The ids of the brokers.
        broker_ids: Vec<i32>;
    }

    /// Reports which topics got their partitions.
    CreatePartitionsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The results, by topic.
        results: Vec<CreatePartitionsResponseTopic>;
    }

    /// The result of one topic.
    CreatePartitionsResponseTopic {
        /// The name of the topic.
        name: String;
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
    }

    /// Deletes the records before an offset.
    DeleteRecordsRequest {
        /// The offsets, by topic.
        topics: Vec<DeleteRecordsRequestTopic>;
        /// How long the broker may wait until the records are gone.
        timeout_ms: i32;
    }

    /// The offsets of one topic.
    DeleteRecordsRequestTopic {
        /// The name of the topic.
        name: String;
        /// The offsets, by partition.
        partitions: Vec<DeleteRecordsRequestPartition>;
    }

    /// The offset of one partition.
    DeleteRecordsRequestPartition {
        /// The partition index.
        partition_index: i32;
        /// The first offset to keep; -1: the high watermark.
        offset: i64;
    }

    /// Reports where partitions begin now.
    DeleteRecordsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The results, by topic.
        topics: Vec<DeleteRecordsResponseTopic>;
    }

    /// The results of one topic.
    DeleteRecordsResponseTopic {
        /// The name of the topic.
        name: String;
        /// The results, by partition.
        partitions: Vec<DeleteRecordsResponsePartition>;
    }

    /// The result of one partition.
    DeleteRecordsResponsePartition {
        /// The partition index.
        partition_index: i32;
        /// The first offset of the partition.
        low_watermark: i64;
        /// The error code.
        error_code: ErrorCode;
    }
}
