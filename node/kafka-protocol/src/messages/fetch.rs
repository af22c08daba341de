//! Fetch.

use super::{CurrentLeader, NodeEndpoint};
use crate::{ErrorCode, Records, codec::schema};

schema! {
    /// Reads records of partitions, or waits for them.
    FetchRequest {
        /// The id of a broker that replicates, -1 for consumers.
        replica_id: i32 = -1, until 14;
        /// How long to wait for `min_bytes`.
        max_wait_ms: i32;
        /// Respond once there are this many bytes.
        min_bytes: i32;
        /// Respond with no more than this, except for a first batch that is longer.
        max_bytes: i32 = i32::MAX;
        /// 0: all records, 1: only those of committed transactions.
        isolation_level: i8;
        /// The session that this request continues, or 0.
        session_id: i32, since 7;
        /// 0 asks for a new session, -1 for none.
        session_epoch: i32 = -1, since 7;
        /// What to read. Within a session: only what has changed.
        topics: Vec<FetchRequestTopic>;
        /// What to remove from the session.
        forgotten_topics_data: Vec<FetchRequestForgottenTopic>, since 7;
        /// The rack, so that it can be sent to a replica nearby.
        rack_id: String, since 11;
        /// The cluster of a broker that replicates.
        cluster_id: Option<String>, since 12, tag 0;
        /// Which broker replicates.
        replica_state: FetchRequestReplica, since 15, tag 1;
    }

    /// A broker that replicates.
    FetchRequestReplica {
        /// The id of the broker, -1 for consumers.
        replica_id: i32 = -1;
        /// The epoch of the broker.
        replica_epoch: i64 = -1;
    }

    /// The partitions to read from one topic.
    FetchRequestTopic {
        /// The name of the topic.
        topic: String, until 12;
        /// The id of the topic.
        topic_id: u128, since 13;
        /// The partitions to read, by partition.
        partitions: Vec<FetchRequestPartition>;
    }

    /// The fetch parameters of one partition.
    FetchRequestPartition {
        /// The partition index.
        partition: i32;
        /// The leader epoch that the client knows, or -1.
        current_leader_epoch: i32 = -1, since 9;
        /// The first offset to read.
        fetch_offset: i64;
        /// The epoch of the last record that a replica has, or -1.
        last_fetched_epoch: i32 = -1, since 12;
        /// The first offset that a replica has, -1 for consumers.
        log_start_offset: i64 = -1, since 5;
        /// Respond with no more than this for the partition, except for a first batch that is longer.
        partition_max_bytes: i32;
        /// The directory in which a broker keeps the replica.
        replica_directory_id: u128, since 17, tag 0;
        /// The high watermark that a replica knows.
        high_watermark: i64 = i64::MAX, since 18, tag 1;
    }

    /// Partitions to remove from a session.
    FetchRequestForgottenTopic {
        /// The name of the topic.
        topic: String, until 12;
        /// The id of the topic.
        topic_id: u128, since 13;
        /// The partition indexes.
        partitions: Vec<i32>;
    }

    /// The records that were read.
    FetchResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The error code of the request or its session.
        error_code: ErrorCode, since 7;
        /// The id of the session; 0 declines it.
        session_id: i32, since 7;
        /// The results, by topic.
        responses: Vec<FetchResponseTopic>;
        /// The addresses of the leaders that [`FetchResponsePartition`] names.
        node_endpoints: Vec<NodeEndpoint>, since 16, tag 0;
    }

    /// The records of one topic.
    FetchResponseTopic {
        /// The name of the topic.
        topic: String, until 12;
        /// The id of the topic.
        topic_id: u128, since 13;
        /// The results, by partition.
        partitions: Vec<FetchResponsePartition>;
    }

    /// The records of one partition.
    FetchResponsePartition {
        /// The partition index.
        partition_index: i32;
        /// The error code.
        error_code: ErrorCode;
        /// The first offset that is not committed yet.
        high_watermark: i64;
        /// The first offset that belongs to an open transaction, or the high watermark.
        last_stable_offset: i64 = -1;
        /// The first offset of the partition.
        log_start_offset: i64 = -1, since 5;
        /// The transactions among these records that were aborted. Null if all records were asked for.
        aborted_transactions: Option<Vec<FetchResponseAbortedTransaction>>;
        /// The broker to read from instead, or -1.
        preferred_read_replica: i32 = -1, since 11;
        /// Record batches. The first one may begin before the asked offset.
        records: Option<Records>;
        /// Where the log of a replica leaves that of the leader.
        diverging_epoch: FetchResponseEpochEnd, since 12, tag 0;
        /// The partition leader, if this broker does not.
        current_leader: CurrentLeader, since 12, tag 1;
        /// The snapshot that a replica should fetch instead.
        snapshot_id: FetchResponseSnapshot, since 12, tag 2;
    }

    /// The end of a leader's epoch.
    FetchResponseEpochEnd {
        /// The epoch, or -1.
        epoch: i32 = -1;
        /// The first offset after it, or -1.
        end_offset: i64 = -1;
    }

    /// The end of a snapshot.
    FetchResponseSnapshot {
        /// The first offset after it, or -1.
        end_offset: i64 = -1;
        /// The epoch of its last record, or -1.
        epoch: i32 = -1;
    }

    /// A transaction that was aborted.
    FetchResponseAbortedTransaction {
        /// The producer id.
        producer_id: i64;
        /// Its first offset.
        first_offset: i64;
    }
}
