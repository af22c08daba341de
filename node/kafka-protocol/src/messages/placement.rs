//! The placement of replicas and leaders: reassignments and leader elections.

use crate::{ErrorCode, codec::schema};

schema! {
    /// Starts or cancels reassignments.
    AlterPartitionReassignmentsRequest {
        /// How long the client waits.
        timeout_ms: i32 = 60_000;
        /// Whether the number of replicas may change.
        allow_replication_factor_change: bool = true, since 1;
        /// The topics.
        topics: Vec<AlterPartitionReassignmentsRequestTopic>;
    }

    /// A topic to reassign.
    AlterPartitionReassignmentsRequestTopic {
        /// The name of the topic.
        name: String;
        /// The partitions.
        partitions: Vec<AlterPartitionReassignmentsRequestPartition>;
    }

    /// A partition to reassign.
    AlterPartitionReassignmentsRequestPartition {
        /// The partition index.
        partition_index: i32;
        /// The ids of its new brokers, the preferred leader first. Null cancels its reassignment.
        replicas: Option<Vec<i32>>;
    }

    /// The results of starting or canceling reassignments.
    AlterPartitionReassignmentsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// As in the request.
        allow_replication_factor_change: bool = true, since 1;
        /// The top-level error code.
        error_code: ErrorCode;
        /// The top-level error message.
        error_message: Option<String>;
        /// The results, by topic.
        responses: Vec<AlterPartitionReassignmentsResponseTopic>;
    }

    /// The results of a topic.
    AlterPartitionReassignmentsResponseTopic {
        /// The name of the topic.
        name: String;
        /// The results, by partition.
        partitions: Vec<AlterPartitionReassignmentsResponsePartition>;
    }

    /// The result of a partition.
    AlterPartitionReassignmentsResponsePartition {
        /// The partition index.
        partition_index: i32;
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
    }

    /// Requests the reassignments in progress.
    ListPartitionReassignmentsRequest {
        /// How long the client waits.
        timeout_ms: i32 = 60_000;
        /// Null asks for all topics.
        topics: Option<Vec<ListPartitionReassignmentsRequestTopic>>;
    }

    /// A topic that is asked for.
    ListPartitionReassignmentsRequestTopic {
        /// The name of the topic.
        name: String;
        /// The partition indexes.
        partition_indexes: Vec<i32>;
    }

    /// The reassignments in progress.
    ListPartitionReassignmentsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
        /// The topics that have reassignments.
        topics: Vec<ListPartitionReassignmentsResponseTopic>;
    }

    /// The reassignments of a topic.
    ListPartitionReassignmentsResponseTopic {
        /// The name of the topic.
        name: String;
        /// The reassignments.
        partitions: Vec<ListPartitionReassignmentsResponsePartition>;
    }

    /// A reassignment.
    ListPartitionReassignmentsResponsePartition {
        /// The partition index.
        partition_index: i32;
        /// The ids of the brokers that have or will have a replica.
        replicas: Vec<i32>;
        /// The ids of the brokers that get a replica.
        adding_replicas: Vec<i32>;
        /// The ids of the brokers that lose their replica.
        removing_replicas: Vec<i32>;
    }

    /// Elects partition leaders.
    ElectLeadersRequest {
        /// 0: the preferred replica, 1: any live replica, even if records are lost.
        election_type: i8, since 1;
        /// Null asks for all partitions.
        topic_partitions: Option<Vec<ElectLeadersRequestTopic>> = Some(Vec::new());
        /// How long the client waits.
        timeout_ms: i32 = 60_000;
    }

    /// A topic whose leaders to elect.
    ElectLeadersRequestTopic {
        /// The name of the topic.
        topic: String;
        /// The partition indexes.
        partitions: Vec<i32>;
    }

    /// The results of elections.
    ElectLeadersResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The top-level error code.
        error_code: ErrorCode, since 1;
        /// The results, by topic.
        replica_election_results: Vec<ElectLeadersResponseTopic>;
    }

    /// The results of a topic.
    ElectLeadersResponseTopic {
        /// The name of the topic.
        topic: String;
        /// The results, by partition.
        partition_result: Vec<ElectLeadersResponsePartition>;
    }

    /// The result of a partition.
    ElectLeadersResponsePartition {
        /// The partition index.
        partition_id: i32;
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
    }
}
