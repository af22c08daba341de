//! Offsets by time and by leader epoch.

use crate::{ErrorCode, codec::schema};

schema! {
    /// Requests the offsets of points in time.
    ListOffsetsRequest {
        /// The id of a broker that replicates, -1 for consumers.
        replica_id: i32;
        /// 0: all records, 1: only those of committed transactions.
        isolation_level: i8, since 2;
        /// The queries, by topic.
        topics: Vec<ListOffsetsRequestTopic>;
        /// How long the broker may read from remote storage.
        timeout_ms: i32, since 10;
    }

    /// The queries for one topic.
    ListOffsetsRequestTopic {
        /// The name of the topic.
        name: String;
        /// The queries, by partition.
        partitions: Vec<ListOffsetsRequestPartition>;
    }

    /// The query for one partition.
    ListOffsetsRequestPartition {
        /// The partition index.
        partition_index: i32;
        /// The leader epoch that the client knows, or -1.
        current_leader_epoch: i32 = -1, since 4;
        /// Requests the first record of this time or later. -1: the end, -2: the first offset, -3: the record of the
        /// greatest time, -4: the first offset on the broker's own disks, -5: the last one in remote storage.
        timestamp: i64;
    }

    /// The offsets.
    ListOffsetsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32, since 2;
        /// The results, by topic.
        topics: Vec<ListOffsetsResponseTopic>;
    }

    /// The offsets of one topic.
    ListOffsetsResponseTopic {
        /// The name of the topic.
        name: String;
        /// The results, by partition.
        partitions: Vec<ListOffsetsResponsePartition>;
    }

    /// The offset of one partition.
    ListOffsetsResponsePartition {
        /// The partition index.
        partition_index: i32;
        /// The error code.
        error_code: ErrorCode;
        /// The time of the record, or -1.
        timestamp: i64 = -1;
        /// The offset, or -1 if there is no such record.
        offset: i64 = -1;
        /// The leader epoch of the record, or -1.
        leader_epoch: i32 = -1, since 4;
    }

    /// Asks where leader epochs end, to find out whether a log was truncated.
    OffsetForLeaderEpochRequest {
        /// The id of a broker that replicates, -1 for consumers.
        replica_id: i32 = -2, since 3;
        /// The queries, by topic.
        topics: Vec<OffsetForLeaderEpochRequestTopic>;
    }

    /// The queries for one topic.
    OffsetForLeaderEpochRequestTopic {
        /// The name of the topic.
        topic: String;
        /// The queries, by partition.
        partitions: Vec<OffsetForLeaderEpochRequestPartition>;
    }

    /// The query for one partition.
    OffsetForLeaderEpochRequestPartition {
        /// The partition index.
        partition: i32;
        /// The leader epoch that the client knows, or -1.
        current_leader_epoch: i32 = -1;
        /// The epoch whose end is asked for.
        leader_epoch: i32;
    }

    /// The ends of leader epochs.
    OffsetForLeaderEpochResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The results, by topic.
        topics: Vec<OffsetForLeaderEpochResponseTopic>;
    }

    /// The results for one topic.
    OffsetForLeaderEpochResponseTopic {
        /// The name of the topic.
        topic: String;
        /// The results, by partition.
        partitions: Vec<OffsetForLeaderEpochResponsePartition>;
    }

    /// The end of a leader epoch in one partition.
    OffsetForLeaderEpochResponsePartition {
        /// The error code.
        error_code: ErrorCode;
        /// The partition index.
        partition: i32;
        /// The greatest epoch that is not greater than the asked one, or -1.
        leader_epoch: i32 = -1;
        /// The first offset after that epoch, or -1.
        end_offset: i64 = -1;
    }
}
