//! Administration of consumer groups.

use bytes::Bytes;

use crate::{ErrorCode, codec::schema};

schema! {
    /// Requests groups of the classic protocol.
    DescribeGroupsRequest {
        /// The names of the groups.
        groups: Vec<String>;
        /// Whether to include the authorized operations on each group.
        include_authorized_operations: bool, since 3;
    }

    /// The groups.
    DescribeGroupsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32, since 1;
        /// The groups.
        groups: Vec<DescribeGroupsResponseGroup>;
    }

    /// A group.
    DescribeGroupsResponseGroup {
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>, since 6;
        /// The name of the group.
        group_id: String;
        /// Its state, such as `Stable`.
        group_state: String;
        /// The protocol type.
        protocol_type: String;
        /// The selected assignment protocol.
        protocol_data: String;
        /// The members.
        members: Vec<DescribeGroupsResponseMember>;
        /// A bit field of the authorized operations on the group.
        authorized_operations: i32 = i32::MIN, since 3;
    }

    /// A member.
    DescribeGroupsResponseMember {
        /// The member's id.
        member_id: String;
        /// The name of a static member.
        group_instance_id: Option<String>, since 4;
        /// The client id.
        client_id: String;
        /// The client's address.
        client_host: String;
        /// Its metadata for the chosen protocol.
        member_metadata: Bytes;
        /// Its partitions, opaque to the broker.
        member_assignment: Bytes;
    }

    /// Asks which groups this broker coordinates.
    ListGroupsRequest {
        /// Only groups in one of these states; empty: all.
        states_filter: Vec<String>, since 4;
        /// Only groups of one of these types; empty: all.
        types_filter: Vec<String>, since 5;
    }

    /// The groups.
    ListGroupsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32, since 1;
        /// The error code.
        error_code: ErrorCode;
        /// The groups.
        groups: Vec<ListGroupsResponseGroup>;
    }

    /// A group.
    ListGroupsResponseGroup {
        /// The name of the group.
        group_id: String;
        /// The protocol type.
        protocol_type: String;
        /// Its state, such as `Stable`.
        group_state: String, since 4;
        /// Its protocol: `classic` or `consumer`.
        group_type: String, since 5;
    }

    /// Deletes groups without members, with their committed offsets.
    DeleteGroupsRequest {
        /// The names of the groups.
        groups_names: Vec<String>;
    }

    /// Reports which groups were deleted.
    DeleteGroupsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The results, by group.
        results: Vec<DeleteGroupsResponseGroup>;
    }

    /// The result of one group.
    DeleteGroupsResponseGroup {
        /// The name of the group.
        group_id: String;
        /// The error code.
        error_code: ErrorCode;
    }
}
