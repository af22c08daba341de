//! Messages of the classic group protocol, in which a leader that the coordinator selects assigns the partitions.

use bytes::Bytes;

use crate::{ErrorCode, codec::schema};

schema! {
    /// Joins a group, or joins it again when it rebalances.
    JoinGroupRequest {
        /// The name of the group.
        group_id: String;
        /// A member that is silent for longer is removed.
        session_timeout_ms: i32;
        /// How long the coordinator waits for the other members to join.
        rebalance_timeout_ms: i32 = -1, since 1;
        /// The member's id, empty at first.
        member_id: String;
        /// The name of a static member, which keeps its partitions over a restart.
        group_instance_id: Option<String>, since 5;
        /// The protocol type: `consumer`, `connect` and others.
        protocol_type: String;
        /// The assignment protocols that the member supports, in order of preference.
        protocols: Vec<JoinGroupRequestProtocol>;
        /// A human-readable reason.
        reason: Option<String>, since 8;
    }

    /// An assignment protocol.
    JoinGroupRequestProtocol {
        /// Its name, such as `range`.
        name: String;
        /// What the assigning member should know, such as the topics, opaque to the broker.
        metadata: Bytes;
    }

    /// The group's new generation.
    JoinGroupResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32, since 2;
        /// The error code.
        error_code: ErrorCode;
        /// The generation, or -1.
        generation_id: i32 = -1;
        /// The protocol type.
        protocol_type: Option<String>, since 7;
        /// The selected assignment protocol.
        protocol_name: Option<String>, null since 7;
        /// The id of the member that assigns.
        leader: String;
        /// Whether that member should leave the assignment as it is.
        skip_assignment: bool, since 9;
        /// The id of this member.
        member_id: String;
        /// All members; only for the member that assigns.
        members: Vec<JoinGroupResponseMember>;
    }

    /// A member.
    JoinGroupResponseMember {
        /// The member's id.
        member_id: String;
        /// The name of a static member.
        group_instance_id: Option<String>, since 5;
        /// Its metadata for the chosen protocol.
        metadata: Bytes;
    }

    /// Requests the member's partitions; the group leader also sends all assignments.
    SyncGroupRequest {
        /// The name of the group.
        group_id: String;
        /// The generation that the member knows.
        generation_id: i32;
        /// The member's id.
        member_id: String;
        /// The name of a static member.
        group_instance_id: Option<String>, since 3;
        /// The protocol type.
        protocol_type: Option<String>, since 5;
        /// The selected assignment protocol.
        protocol_name: Option<String>, since 5;
        /// The partitions of each member; empty unless this member assigns.
        assignments: Vec<SyncGroupRequestAssignment>;
    }

    /// The partitions of one member.
    SyncGroupRequestAssignment {
        /// The member's id.
        member_id: String;
        /// Its partitions, opaque to the broker.
        assignment: Bytes;
    }

    /// The member's partitions.
    SyncGroupResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32, since 1;
        /// The error code.
        error_code: ErrorCode;
        /// The protocol type.
        protocol_type: Option<String>, since 5;
        /// The selected assignment protocol.
        protocol_name: Option<String>, since 5;
        /// The partitions, opaque to the broker.
        assignment: Bytes;
    }

    /// A heartbeat of a member.
    HeartbeatRequest {
        /// The name of the group.
        group_id: String;
        /// The generation that the member knows.
        generation_id: i32;
        /// The member's id.
        member_id: String;
        /// The name of a static member.
        group_instance_id: Option<String>, since 3;
    }

    /// Reports whether the member has to rejoin.
    HeartbeatResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32, since 1;
        /// [`ErrorCode::REBALANCE_IN_PROGRESS`], among others.
        error_code: ErrorCode;
    }

    /// Removes members: one up to version 2, several since.
    LeaveGroupRequest {
        /// The name of the group.
        group_id: String;
        /// The member's id.
        member_id: String, until 2;
        /// The members.
        members: Vec<LeaveGroupRequestMember>, since 3;
    }

    /// A member to remove.
    LeaveGroupRequestMember {
        /// The member's id; empty if it is named by its instance.
        member_id: String;
        /// The name of a static member.
        group_instance_id: Option<String>;
        /// A human-readable reason.
        reason: Option<String>, since 5;
    }

    /// The result for each member.
    LeaveGroupResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32, since 1;
        /// The error code of the request; up to version 2, of the member.
        error_code: ErrorCode;
        /// The results, by member.
        members: Vec<LeaveGroupResponseMember>, since 3;
    }

    /// The result of one member.
    LeaveGroupResponseMember {
        /// The member's id.
        member_id: String;
        /// The name of a static member.
        group_instance_id: Option<String>;
        /// The error code.
        error_code: ErrorCode;
    }
}
