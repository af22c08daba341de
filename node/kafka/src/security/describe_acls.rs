//! DescribeAcls: lists permissions as ACLs.

use std::collections::BTreeMap;

use quorate_kafka_protocol::{
    ApiKey,
    messages::{DescribeAclsRequest, DescribeAclsResponse, DescribeAclsResponseAcl, DescribeAclsResponseResource},
};
use quorate_node_cluster::JoinedNode;

use super::{
    acl_filter::{Filter, from_describe_request},
    acls::{ALLOW, ANY_HOST, Acl},
};
use crate::{session::names::Names, wire::error::KafkaError};

pub(crate) async fn handle(joined: &JoinedNode, names: &Names, request: DescribeAclsRequest) -> DescribeAclsResponse {
    match describe(joined, names, request) {
        Ok(resources) => DescribeAclsResponse { resources, ..DescribeAclsResponse::default() },
        Err(KafkaError { code: error_code, message: error_message }) => {
            DescribeAclsResponse { error_code, error_message, ..DescribeAclsResponse::default() }
        }
    }
}

fn describe(
    joined: &JoinedNode,
    names: &Names,
    request: DescribeAclsRequest,
) -> Result<Vec<DescribeAclsResponseResource>, KafkaError> {
    let state = joined.metadata.state();
    names.check_cluster(&state, ApiKey::DescribeAcls)?;
    let Some(filter) = Filter::new(names.stream(), &from_describe_request(request)) else { return Ok(Vec::new()) };
    let mut by_resource: BTreeMap<(i8, i8, String), Vec<DescribeAclsResponseAcl>> = BTreeMap::new();
    for acl in Acl::all(names.stream(), &state).into_iter().filter(|acl| filter.matches(acl)) {
        let described = DescribeAclsResponseAcl {
            principal: acl.principal(),
            host: ANY_HOST.to_owned(),
            operation: acl.operations()[0],
            permission_type: ALLOW,
        };
        by_resource.entry((acl.resource_type, acl.pattern_type, acl.resource_name)).or_default().push(described);
    }
    let resource = |((resource_type, pattern_type, resource_name), acls)| DescribeAclsResponseResource {
        resource_type,
        resource_name,
        pattern_type,
        acls,
    };
    Ok(by_resource.into_iter().map(resource).collect())
}
