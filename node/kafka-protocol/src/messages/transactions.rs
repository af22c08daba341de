//! The requests of transactional producers.

use super::{OffsetCommitRequestPartition, OffsetCommitResponsePartition};
use crate::{ErrorCode, codec::schema};

schema! {
    /// Adds partitions to a transaction. Versions from 4 on are sent only between Kafka's brokers.
    AddPartitionsToTxnRequest {
        /// The transactional id.
        v3_and_below_transactional_id: String;
        /// The producer id.
        v3_and_below_producer_id: i64;
        /// The producer epoch.
        v3_and_below_producer_epoch: i16;
        /// The partitions, by topic.
        v3_and_below_topics: Vec<AddPartitionsToTxnRequestTopic>;
    }

    /// Partitions of one topic.
    AddPartitionsToTxnRequestTopic {
        /// The name of the topic.
        name: String;
        /// The partition indexes.
        partitions: Vec<i32>;
    }

    /// Reports which partitions were added.
    AddPartitionsToTxnResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The results, by topic.
        results_by_topic_v3_and_below: Vec<AddPartitionsToTxnResponseTopic>;
    }

    /// The results of one topic.
    AddPartitionsToTxnResponseTopic {
        /// The name of the topic.
        name: String;
        /// The results, by partition.
        results_by_partition: Vec<AddPartitionsToTxnResponsePartition>;
    }

    /// The result of one partition.
    AddPartitionsToTxnResponsePartition {
        /// The partition index.
        partition_index: i32;
        /// The error code.
        partition_error_code: ErrorCode;
    }

    /// Adds the offsets of a consumer group to a transaction.
    AddOffsetsToTxnRequest {
        /// The transactional id.
        transactional_id: String;
        /// The producer id.
        producer_id: i64;
        /// The producer epoch.
        producer_epoch: i16;
        /// The name of the group.
        group_id: String;
    }

    /// Reports whether the group was added.
    AddOffsetsToTxnResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The error code.
        error_code: ErrorCode;
    }

    /// Commits or aborts a transaction.
    EndTxnRequest {
        /// The transactional id.
        transactional_id: String;
        /// The producer id.
        producer_id: i64;
        /// The producer epoch.
        producer_epoch: i16;
        /// False to abort.
        committed: bool;
    }

    /// Reports whether the transaction has ended as requested.
    EndTxnResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The error code.
        error_code: ErrorCode;
        /// The producer id for the next transaction.
        producer_id: i64 = -1, since 5;
        /// The producer epoch for the next transaction.
        producer_epoch: i16 = -1, since 5;
    }

    /// Commits offsets as part of a transaction.
    TxnOffsetCommitRequest {
        /// The transactional id.
        transactional_id: String;
        /// The name of the group.
        group_id: String;
        /// The producer id.
        producer_id: i64;
        /// The producer epoch.
        producer_epoch: i16;
        /// The generation or the epoch that the member knows, or -1.
        generation_id: i32 = -1, since 3;
        /// The member's id, or empty.
        member_id: String, since 3;
        /// The name of a static member.
        group_instance_id: Option<String>, since 3;
        /// The offsets, by topic.
        topics: Vec<TxnOffsetCommitRequestTopic>;
    }

    /// The offsets of one topic.
    TxnOffsetCommitRequestTopic {
        /// The name of the topic.
        name: String;
        /// The offsets, by partition.
        partitions: Vec<TxnOffsetCommitRequestPartition>;
    }

    /// The offset of one partition.
    TxnOffsetCommitRequestPartition {
        /// The partition index.
        partition_index: i32;
        /// The next offset to read.
        committed_offset: i64;
        /// The leader epoch of the last record that was read, or -1.
        committed_leader_epoch: i32 = -1, since 2;
        /// Any text.
        committed_metadata: Option<String>;
    }

    /// Reports which offsets belong to the transaction.
    TxnOffsetCommitResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The results, by topic.
        topics: Vec<TxnOffsetCommitResponseTopic>;
    }

    /// The results of one topic.
    TxnOffsetCommitResponseTopic {
        /// The name of the topic.
        name: String;
        /// The results, by partition.
        partitions: Vec<OffsetCommitResponsePartition>;
    }
}

impl From<TxnOffsetCommitRequestPartition> for OffsetCommitRequestPartition {
    fn from(partition: TxnOffsetCommitRequestPartition) -> Self {
        Self {
            partition_index: partition.partition_index,
            committed_offset: partition.committed_offset,
            committed_leader_epoch: partition.committed_leader_epoch,
            committed_metadata: partition.committed_metadata,
        }
    }
}
