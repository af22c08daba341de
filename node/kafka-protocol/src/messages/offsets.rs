//! The offsets that consumer groups commit.

use crate::{ErrorCode, codec::schema};

schema! {
    /// Commits offsets.
    OffsetCommitRequest {
        /// The name of the group.
        group_id: String;
        /// The generation or the epoch that the member knows, or -1 from outside of the group.
        generation_id_or_member_epoch: i32 = -1;
        /// The member's id, empty from outside of the group.
        member_id: String;
        /// The name of a static member.
        group_instance_id: Option<String>, since 7;
        /// How long to keep the offsets, or -1.
        retention_time_ms: i64 = -1, until 4;
        /// The offsets, by topic.
        topics: Vec<OffsetCommitRequestTopic>;
    }

    /// The offsets of one topic.
    OffsetCommitRequestTopic {
        /// The name of the topic.
        name: String, until 9;
        /// The id of the topic.
        topic_id: u128, since 10;
        /// The offsets, by partition.
        partitions: Vec<OffsetCommitRequestPartition>;
    }

    /// The offset of one partition.
    OffsetCommitRequestPartition {
        /// The partition index.
        partition_index: i32;
        /// The next offset to read.
        committed_offset: i64;
        /// The leader epoch of the last record that was read, or -1.
        committed_leader_epoch: i32 = -1, since 6;
        /// Any text.
        committed_metadata: Option<String>;
    }

    /// Reports which offsets were committed.
    OffsetCommitResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32, since 3;
        /// The results, by topic.
        topics: Vec<OffsetCommitResponseTopic>;
    }

    /// The results of one topic.
    OffsetCommitResponseTopic {
        /// The name of the topic.
        name: String, until 9;
        /// The id of the topic.
        topic_id: u128, since 10;
        /// The results, by partition.
        partitions: Vec<OffsetCommitResponsePartition>;
    }

    /// The result of one partition.
    OffsetCommitResponsePartition {
        /// The partition index.
        partition_index: i32;
        /// The error code.
        error_code: ErrorCode;
    }

    /// Requests committed offsets: of one group up to version 7, of several since.
    OffsetFetchRequest {
        /// The name of the group.
        group_id: String, until 7;
        /// The partitions, by topic; null: all that have an offset.
        topics: Option<Vec<OffsetFetchRequestTopic>>, until 7, null since 2;
        /// The groups.
        groups: Vec<OffsetFetchRequestGroup>, since 8;
        /// Whether to reject offsets of open transactions.
        require_stable: bool, since 7;
    }

    /// The query for one group.
    OffsetFetchRequestGroup {
        /// The name of the group.
        group_id: String;
        /// The member's id, null from outside of the group.
        member_id: Option<String>, since 9;
        /// The epoch that the member knows, or -1.
        member_epoch: i32 = -1, since 9;
        /// The partitions, by topic; null: all that have an offset.
        topics: Option<Vec<OffsetFetchRequestTopic>>;
    }

    /// Partitions of one topic.
    OffsetFetchRequestTopic {
        /// The name of the topic.
        name: String, until 9;
        /// The id of the topic.
        topic_id: u128, since 10;
        /// The partition indexes.
        partition_indexes: Vec<i32>;
    }

    /// Committed offsets: of one group up to version 7, of several since.
    OffsetFetchResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32, since 3;
        /// The offsets, by topic.
        topics: Vec<OffsetFetchResponseTopic>, until 7;
        /// The error code.
        error_code: ErrorCode, since 2, until 7;
        /// The groups.
        groups: Vec<OffsetFetchResponseGroup>, since 8;
    }

    /// The offsets of one group.
    OffsetFetchResponseGroup {
        /// The name of the group.
        group_id: String;
        /// The offsets, by topic.
        topics: Vec<OffsetFetchResponseTopic>;
        /// The error code.
        error_code: ErrorCode;
    }

    /// The offsets of one topic.
    OffsetFetchResponseTopic {
        /// The name of the topic.
        name: String, until 9;
        /// The id of the topic.
        topic_id: u128, since 10;
        /// The offsets, by partition.
        partitions: Vec<OffsetFetchResponsePartition>;
    }

    /// The offset of one partition.
    OffsetFetchResponsePartition {
        /// The partition index.
        partition_index: i32;
        /// The next offset to read, or -1 if none was committed.
        committed_offset: i64;
        /// The leader epoch of the last record that was read, or -1.
        committed_leader_epoch: i32 = -1, since 5;
        /// The text that was committed with the offset.
        metadata: Option<String>;
        /// The error code.
        error_code: ErrorCode;
    }

    /// Deletes committed offsets.
    OffsetDeleteRequest {
        /// The name of the group.
        group_id: String;
        /// The partitions, by topic.
        topics: Vec<OffsetDeleteRequestTopic>;
    }

    /// Partitions of one topic.
    OffsetDeleteRequestTopic {
        /// The name of the topic.
        name: String;
        /// The partitions.
        partitions: Vec<OffsetDeleteRequestPartition>;
    }

    /// A partition.
    OffsetDeleteRequestPartition {
        /// The partition index.
        partition_index: i32;
    }

    /// Reports which offsets were deleted.
    OffsetDeleteResponse {
        /// The top-level error code.
        error_code: ErrorCode;
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The results, by topic.
        topics: Vec<OffsetDeleteResponseTopic>;
    }

    /// The results of one topic.
    OffsetDeleteResponseTopic {
        /// The name of the topic.
        name: String;
        /// The results, by partition.
        partitions: Vec<OffsetDeleteResponsePartition>;
    }

    /// The result of one partition.
    OffsetDeleteResponsePartition {
        /// The partition index.
        partition_index: i32;
        /// The error code.
        error_code: ErrorCode;
    }
}
