//! Messages for `group.protocol=consumer` (KIP-848), in which the coordinator assigns the partitions.

use crate::{ErrorCode, codec::schema};

schema! {
    /// Joins a group, sends a heartbeat with the owned partitions, or leaves.
    ConsumerGroupHeartbeatRequest {
        /// The name of the group.
        group_id: String;
        /// The member's id. In version 0 it is empty at first, and the coordinator gives one.
        member_id: String;
        /// The epoch that the member knows. 0: joins, -1: leaves, -2: a static member leaves temporarily.
        member_epoch: i32;
        /// The name of a static member. Null also means no change.
        instance_id: Option<String>;
        /// The rack. Null also means no change.
        rack_id: Option<String>;
        /// How long the member may take to release partitions, or -1 for no change.
        rebalance_timeout_ms: i32 = -1;
        /// The topics to read, or null for no change.
        subscribed_topic_names: Option<Vec<String>>;
        /// Reads all topics that match, too. Null means no change.
        subscribed_topic_regex: Option<String>, since 1;
        /// How the coordinator should assign, or null for no change.
        server_assignor: Option<String>;
        /// The partitions that the member has, or null for no change.
        topic_partitions: Option<Vec<ConsumerGroupHeartbeatTopic>>;
    }

    /// Partitions of one topic.
    ConsumerGroupHeartbeatTopic {
        /// The id of the topic.
        topic_id: u128;
        /// The partition indexes.
        partitions: Vec<i32>;
    }

    /// The member's assignment.
    ConsumerGroupHeartbeatResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
        /// The member's id, if the coordinator has given one.
        member_id: Option<String>;
        /// The epoch of the member.
        member_epoch: i32;
        /// The time to the next heartbeat.
        heartbeat_interval_ms: i32;
        /// The partitions that the member should have, or null for no change.
        assignment: Option<ConsumerGroupHeartbeatAssignment>;
    }

    /// The partitions of a member.
    ConsumerGroupHeartbeatAssignment {
        /// The partitions, by topic.
        topic_partitions: Vec<ConsumerGroupHeartbeatTopic>;
    }

    /// Requests groups of the newer protocol.
    ConsumerGroupDescribeRequest {
        /// The names of the groups.
        group_ids: Vec<String>;
        /// Whether to include the authorized operations on each group.
        include_authorized_operations: bool;
    }

    /// The groups.
    ConsumerGroupDescribeResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The groups.
        groups: Vec<ConsumerGroupDescribeGroup>;
    }

    /// A group.
    ConsumerGroupDescribeGroup {
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
        /// The name of the group.
        group_id: String;
        /// Its state, such as `Stable`.
        group_state: String;
        /// Its epoch.
        group_epoch: i32;
        /// The epoch of the assignment.
        assignment_epoch: i32;
        /// How the coordinator assigns.
        assignor_name: String;
        /// The members.
        members: Vec<ConsumerGroupDescribeMember>;
        /// A bit field of the authorized operations on the group.
        authorized_operations: i32 = i32::MIN;
    }

    /// A member.
    ConsumerGroupDescribeMember {
        /// The member's id.
        member_id: String;
        /// The name of a static member.
        instance_id: Option<String>;
        /// The rack.
        rack_id: Option<String>;
        /// Its epoch.
        member_epoch: i32;
        /// The client id.
        client_id: String;
        /// The client's address.
        client_host: String;
        /// The topics it reads.
        subscribed_topic_names: Vec<String>;
        /// It reads all topics that match, too.
        subscribed_topic_regex: Option<String>;
        /// The partitions it has.
        assignment: ConsumerGroupDescribeAssignment;
        /// The partitions it should have.
        target_assignment: ConsumerGroupDescribeAssignment;
        /// 0: it uses the classic protocol, 1: the newer one, -1: unknown.
        member_type: i8 = -1, since 1;
    }

    /// The partitions of a member.
    ConsumerGroupDescribeAssignment {
        /// The partitions, by topic.
        topic_partitions: Vec<ConsumerGroupDescribeTopic>;
    }

    /// Partitions of one topic.
    ConsumerGroupDescribeTopic {
        /// The id of the topic.
        topic_id: u128;
        /// The name of the topic.
        topic_name: String;
        /// The partition indexes.
        partitions: Vec<i32>;
    }
}
