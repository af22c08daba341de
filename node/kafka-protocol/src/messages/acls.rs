//! ACL messages. The codes for operations and resource types are explained where they are first used.

use crate::{ErrorCode, codec::schema};

schema! {
    /// Requests ACLs. Those that match all fields are returned.
    DescribeAclsRequest {
        /// 1: any, 2: a topic, 3: a consumer group, 4: the cluster, 5: a transactional id, 6: a delegation token, 7: a
        /// user.
        resource_type_filter: i8;
        /// The name of the resource; null: any.
        resource_name_filter: Option<String>;
        /// 1: any, 2: all that apply to the name, 3: the name itself, 4: names that begin with it.
        pattern_type_filter: i8 = 3;
        /// The user, such as `User:anna`; null: any.
        principal_filter: Option<String>;
        /// The address that the user comes from; null: any.
        host_filter: Option<String>;
        /// 1: any, 2: all, 3: read, 4: write, 5: create, 6: delete, 7: alter, 8: describe, 9: cluster action, 10:
        /// describe configurations, 11: alter configurations, 12: idempotent write, 13: create tokens, 14: describe
        /// tokens.
        operation: i8;
        /// 1: any, 2: deny, 3: allow.
        permission_type: i8;
    }

    /// The ACLs.
    DescribeAclsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
        /// The ACLs, by resource.
        resources: Vec<DescribeAclsResponseResource>;
    }

    /// The ACLs of a resource.
    DescribeAclsResponseResource {
        /// As in [`DescribeAclsRequest`].
        resource_type: i8;
        /// The name of the resource.
        resource_name: String;
        /// 3: the name itself, 4: names that begin with it.
        pattern_type: i8 = 3;
        /// The ACLs.
        acls: Vec<DescribeAclsResponseAcl>;
    }

    /// An ACL.
    DescribeAclsResponseAcl {
        /// The user, such as `User:anna`.
        principal: String;
        /// The address that the user comes from; `*`: any.
        host: String;
        /// As in [`DescribeAclsRequest`].
        operation: i8;
        /// 2: deny, 3: allow.
        permission_type: i8;
    }

    /// Creates ACLs.
    CreateAclsRequest {
        /// The ACLs.
        creations: Vec<CreateAclsRequestAcl>;
    }

    /// An ACL to create.
    CreateAclsRequestAcl {
        /// As in [`DescribeAclsRequest`].
        resource_type: i8;
        /// The name of the resource.
        resource_name: String;
        /// 3: the name itself, 4: names that begin with it.
        resource_pattern_type: i8 = 3;
        /// The user, such as `User:anna`.
        principal: String;
        /// The address that the user comes from; `*`: any.
        host: String;
        /// As in [`DescribeAclsRequest`].
        operation: i8;
        /// 2: deny, 3: allow.
        permission_type: i8;
    }

    /// Reports which ACLs were created.
    CreateAclsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The results, in the order of the request.
        results: Vec<CreateAclsResponseAcl>;
    }

    /// The result of one ACL.
    CreateAclsResponseAcl {
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
    }

    /// Deletes ACLs.
    DeleteAclsRequest {
        /// Which ones: those that match one of these.
        filters: Vec<DeleteAclsRequestFilter>;
    }

    /// Selects all ACLs that match its fields. These are as in [`DescribeAclsRequest`].
    DeleteAclsRequestFilter {
        /// The kind of resource.
        resource_type_filter: i8;
        /// The name of the resource; null: any.
        resource_name_filter: Option<String>;
        /// How the name is meant.
        pattern_type_filter: i8 = 3;
        /// The user; null: any.
        principal_filter: Option<String>;
        /// The address that the user comes from; null: any.
        host_filter: Option<String>;
        /// The operation.
        operation: i8;
        /// Whether it is allowed or denied.
        permission_type: i8;
    }

    /// Reports which ACLs were deleted.
    DeleteAclsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The results, in the order of the request.
        filter_results: Vec<DeleteAclsResponseFilter>;
    }

    /// The result of one filter.
    DeleteAclsResponseFilter {
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
        /// The ACLs that match.
        matching_acls: Vec<DeleteAclsResponseAcl>;
    }

    /// An ACL that matches a filter.
    DeleteAclsResponseAcl {
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
        /// As in [`DescribeAclsRequest`].
        resource_type: i8;
        /// The name of the resource.
        resource_name: String;
        /// 3: the name itself, 4: names that begin with it.
        pattern_type: i8 = 3;
        /// The user, such as `User:anna`.
        principal: String;
        /// The address that the user comes from; `*`: any.
        host: String;
        /// As in [`DescribeAclsRequest`].
        operation: i8;
        /// 2: deny, 3: allow.
        permission_type: i8;
    }
}
