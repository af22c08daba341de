//! The requests that describe transactions and producers.

use crate::{ErrorCode, codec::schema};

schema! {
    /// Requests the producers that partitions remember.
    DescribeProducersRequest {
        /// The partitions, by topic.
        topics: Vec<DescribeProducersRequestTopic>;
    }

    /// Partitions of one topic.
    DescribeProducersRequestTopic {
        /// The name of the topic.
        name: String;
        /// The partition indexes.
        partition_indexes: Vec<i32>;
    }

    /// The producers of partitions.
    DescribeProducersResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The results, by topic.
        topics: Vec<DescribeProducersResponseTopic>;
    }

    /// The results of one topic.
    DescribeProducersResponseTopic {
        /// The name of the topic.
        name: String;
        /// The results, by partition.
        partitions: Vec<DescribeProducersResponsePartition>;
    }

    /// The producers of one partition.
    DescribeProducersResponsePartition {
        /// The partition index.
        partition_index: i32;
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
        /// The producers.
        active_producers: Vec<DescribeProducersResponseProducer>;
    }

    /// A producer of a partition.
    DescribeProducersResponseProducer {
        /// The producer id.
        producer_id: i64;
        /// The producer epoch.
        producer_epoch: i32;
        /// The sequence number of its last record, or -1.
        last_sequence: i32 = -1;
        /// The time of its last batch, or -1.
        last_timestamp: i64 = -1;
        /// The epoch of the coordinator that wrote its last marker, or -1.
        coordinator_epoch: i32;
        /// The first offset of its open transaction, or -1.
        current_txn_start_offset: i64 = -1;
    }

    /// Requests the state of transactional ids from their coordinator.
    DescribeTransactionsRequest {
        /// The transactional ids.
        transactional_ids: Vec<String>;
    }

    /// The state of transactional ids.
    DescribeTransactionsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The results, by transactional id.
        transaction_states: Vec<DescribeTransactionsResponseState>;
    }

    /// The state of one transactional id.
    DescribeTransactionsResponseState {
        /// The error code.
        error_code: ErrorCode;
        /// The transactional id.
        transactional_id: String;
        /// The state of its latest transaction, such as `Ongoing`.
        transaction_state: String;
        /// The time after which an open transaction is aborted.
        transaction_timeout_ms: i32;
        /// The time at which the transaction began, or -1.
        transaction_start_time_ms: i64;
        /// The producer id.
        producer_id: i64;
        /// The producer epoch.
        producer_epoch: i16;
        /// The partitions of an unfinished transaction, by topic.
        topics: Vec<DescribeTransactionsResponseTopic>;
    }

    /// Partitions of one topic.
    DescribeTransactionsResponseTopic {
        /// The name of the topic.
        topic: String;
        /// The partition indexes.
        partitions: Vec<i32>;
    }

    /// Requests the transactional ids that a broker coordinates. Those that match all filters are returned.
    ListTransactionsRequest {
        /// The states; empty: any.
        state_filters: Vec<String>;
        /// The producer ids; empty: any.
        producer_id_filters: Vec<i64>;
        /// Selects transactions that began more than this many milliseconds ago; negative: any.
        duration_filter: i64 = -1, since 1;
    }

    /// The transactional ids of a broker.
    ListTransactionsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The error code.
        error_code: ErrorCode;
        /// The requested states that do not exist.
        unknown_state_filters: Vec<String>;
        /// The transactional ids.
        transaction_states: Vec<ListTransactionsResponseState>;
    }

    /// A transactional id.
    ListTransactionsResponseState {
        /// The transactional id.
        transactional_id: String;
        /// The producer id.
        producer_id: i64;
        /// The state of its latest transaction.
        transaction_state: String;
    }
}
