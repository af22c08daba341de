//! The Raft group that replicates the cluster's metadata.

use crate::{ErrorCode, codec::schema};

schema! {
    /// Requests the state of the metadata quorum.
    DescribeQuorumRequest {
        /// Only `__cluster_metadata` exists.
        topics: Vec<DescribeQuorumRequestTopic>;
    }

    /// A topic that is asked for.
    DescribeQuorumRequestTopic {
        /// The name of the topic.
        topic_name: String;
        /// Only partition 0 exists.
        partitions: Vec<DescribeQuorumRequestPartition>;
    }

    /// A partition that is asked for.
    DescribeQuorumRequestPartition {
        /// The partition index.
        partition_index: i32;
    }

    /// The state of the metadata quorum.
    DescribeQuorumResponse {
        /// The top-level error code.
        error_code: ErrorCode;
        /// The top-level error message.
        error_message: Option<String>, since 2;
        /// The topics.
        topics: Vec<DescribeQuorumResponseTopic>;
        /// The addresses of the voters.
        nodes: Vec<DescribeQuorumResponseNode>, since 2;
    }

    /// A topic.
    DescribeQuorumResponseTopic {
        /// The name of the topic.
        topic_name: String;
        /// The partitions.
        partitions: Vec<DescribeQuorumResponsePartition>;
    }

    /// A Raft group.
    DescribeQuorumResponsePartition {
        /// The partition index.
        partition_index: i32;
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>, since 2;
        /// The id of the leader, or -1.
        leader_id: i32;
        /// The term of the leader.
        leader_epoch: i32;
        /// The end of the committed log.
        high_watermark: i64;
        /// The replicas that vote.
        current_voters: Vec<DescribeQuorumResponseReplica>;
        /// The replicas that only receive the log.
        observers: Vec<DescribeQuorumResponseReplica>;
    }

    /// A replica, as its leader sees it.
    DescribeQuorumResponseReplica {
        /// The id of its node.
        replica_id: i32;
        /// The id of its directory, or 0.
        replica_directory_id: u128, since 2;
        /// The end of its log, or -1.
        log_end_offset: i64;
        /// The time of the last contact, in milliseconds since 1970, or -1.
        last_fetch_timestamp: i64 = -1, since 1;
        /// The last time at which it had the whole log, in milliseconds since 1970, or -1.
        last_caught_up_timestamp: i64 = -1, since 1;
    }

    /// A voter's node.
    DescribeQuorumResponseNode {
        /// The id of the node.
        node_id: i32;
        /// Its addresses.
        listeners: Vec<DescribeQuorumResponseListener>;
    }

    /// An address of a voter.
    DescribeQuorumResponseListener {
        /// The name of the listener.
        name: String;
        /// A name or an IP address.
        host: String;
        /// The TCP port.
        port: u16;
    }
}
