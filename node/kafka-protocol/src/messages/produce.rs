//! Produce, and the producer ids it needs.

use super::{CurrentLeader, NodeEndpoint};
use crate::{ErrorCode, Records, codec::schema};

schema! {
    /// Appends record batches to partitions.
    ProduceRequest {
        /// Null outside of transactions.
        transactional_id: Option<String>;
        /// 0: no response at all, 1: once the leader has the records, -1: once all replicas in sync have them.
        acks: i16;
        /// How long the broker may wait for other replicas.
        timeout_ms: i32;
        /// The partitions to append, by topic.
        topic_data: Vec<ProduceRequestTopic>;
    }

    /// The records for one topic.
    ProduceRequestTopic {
        /// The name of the topic.
        name: String, until 12;
        /// The id of the topic.
        topic_id: u128, since 13;
        /// The partitions to append, by partition.
        partition_data: Vec<ProduceRequestPartition>;
    }

    /// The records for one partition.
    ProduceRequestPartition {
        /// The partition index.
        index: i32;
        /// A record batch.
        records: Option<Records>;
    }

    /// The result for each batch.
    ProduceResponse {
        /// The results, by topic.
        responses: Vec<ProduceResponseTopic>;
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The addresses of the leaders that [`ProduceResponsePartition`] names.
        node_endpoints: Vec<NodeEndpoint>, since 10, tag 0;
    }

    /// The results of one topic.
    ProduceResponseTopic {
        /// The name of the topic.
        name: String, until 12;
        /// The id of the topic.
        topic_id: u128, since 13;
        /// The results, by partition.
        partition_responses: Vec<ProduceResponsePartition>;
    }

    /// The result of one partition.
    ProduceResponsePartition {
        /// The partition index.
        index: i32;
        /// The error code.
        error_code: ErrorCode;
        /// The offset of the first record.
        base_offset: i64;
        /// The broker's time if the topic takes that for its records, else -1.
        log_append_time_ms: i64 = -1;
        /// The first offset of the partition.
        log_start_offset: i64 = -1, since 5;
        /// The records because of which the whole batch was rejected.
        record_errors: Vec<ProduceResponseRecord>, since 8;
        /// The error message.
        error_message: Option<String>, since 8;
        /// The partition leader, if this broker does not.
        current_leader: CurrentLeader, since 10, tag 0;
    }

    /// A record because of which a batch was rejected.
    ProduceResponseRecord {
        /// The position of the record in the batch.
        batch_index: i32;
        /// The error message.
        batch_index_error_message: Option<String>;
    }

    /// Requests a producer id, so that retries are recognized.
    InitProducerIdRequest {
        /// Null outside of transactions.
        transactional_id: Option<String>;
        /// After which time an idle transaction is aborted.
        transaction_timeout_ms: i32;
        /// The id that the producer has already, or -1.
        producer_id: i64 = -1, since 3;
        /// The epoch that the producer has already, or -1.
        producer_epoch: i16 = -1, since 3;
    }

    /// Gives a producer its id and epoch.
    InitProducerIdResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The error code.
        error_code: ErrorCode;
        /// The id.
        producer_id: i64 = -1;
        /// The epoch, which fences off earlier producers of the same id.
        producer_epoch: i16;
    }
}
