//! The directories in which a broker stores its replicas.

use crate::{ErrorCode, codec::schema};

schema! {
    /// Requests the directories of one broker, and the sizes of the replicas in them.
    DescribeLogDirsRequest {
        /// Null asks for all topics.
        topics: Option<Vec<DescribeLogDirsRequestTopic>> = Some(Vec::new());
    }

    /// A topic that is asked for.
    DescribeLogDirsRequestTopic {
        /// The name of the topic.
        topic: String;
        /// The partition indexes.
        partitions: Vec<i32>;
    }

    /// The directories of a broker.
    DescribeLogDirsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The top-level error code.
        error_code: ErrorCode, since 3;
        /// The directories.
        results: Vec<DescribeLogDirsResponseDirectory>;
    }

    /// A directory.
    DescribeLogDirsResponseDirectory {
        /// The error code of the directory.
        error_code: ErrorCode;
        /// Its absolute path.
        log_dir: String;
        /// The topics that have replicas in it.
        topics: Vec<DescribeLogDirsResponseTopic>;
        /// The size of its file system, or -1.
        total_bytes: i64 = -1, since 4;
        /// The free space of its file system, or -1.
        usable_bytes: i64 = -1, since 4;
    }

    /// The replicas of a topic in a directory.
    DescribeLogDirsResponseTopic {
        /// The name of the topic.
        name: String;
        /// The replicas.
        partitions: Vec<DescribeLogDirsResponsePartition>;
    }

    /// A replica.
    DescribeLogDirsResponsePartition {
        /// The partition index.
        partition_index: i32;
        /// The size of its log, in bytes.
        partition_size: i64;
        /// The number of records by which its log ends before the high watermark.
        offset_lag: i64;
        /// Whether this is a copy that will replace the log in another directory.
        is_future_key: bool;
    }

    /// Moves replicas between the directories of one broker.
    AlterReplicaLogDirsRequest {
        /// The destinations.
        dirs: Vec<AlterReplicaLogDirsRequestDirectory>;
    }

    /// A destination.
    AlterReplicaLogDirsRequestDirectory {
        /// Its absolute path.
        path: String;
        /// The topics whose replicas move there.
        topics: Vec<AlterReplicaLogDirsRequestTopic>;
    }

    /// The replicas of a topic that move.
    AlterReplicaLogDirsRequestTopic {
        /// The name of the topic.
        name: String;
        /// The partition indexes.
        partitions: Vec<i32>;
    }

    /// The results of moving replicas between directories.
    AlterReplicaLogDirsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The results, by topic.
        results: Vec<AlterReplicaLogDirsResponseTopic>;
    }

    /// The results of a topic.
    AlterReplicaLogDirsResponseTopic {
        /// The name of the topic.
        topic_name: String;
        /// The results, by partition.
        partitions: Vec<AlterReplicaLogDirsResponsePartition>;
    }

    /// The result of a partition.
    AlterReplicaLogDirsResponsePartition {
        /// The partition index.
        partition_index: i32;
        /// The error code.
        error_code: ErrorCode;
    }
}
