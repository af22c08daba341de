//! DeleteAcls: revokes permissions from users.

use std::{collections::BTreeMap, sync::Arc};

use quorate_cluster_config::{Grant, Name};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        DeleteAclsRequest, DeleteAclsRequestFilter, DeleteAclsResponse, DeleteAclsResponseAcl, DeleteAclsResponseFilter,
    },
};
use quorate_node_broker::admin::security;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::SecurityRequest;

use super::{
    acl_filter::Filter,
    acls::{ALLOW, ANY_HOST, Acl},
};
use crate::{
    session::Session,
    wire::{error::KafkaError, request_limits::default_deadline},
};

/// The maximum number of filters in a request. Each is compared with every permission in the cluster.
const FILTERS_MAX: usize = 1_000;

pub(crate) async fn handle(
    session: &Session,
    joined: &Arc<JoinedNode>,
    request: DeleteAclsRequest,
) -> DeleteAclsResponse {
    let filter_results = match find(session, joined, &request.filters) {
        Ok(found) => {
            let errors = revoke(session, joined, found.iter().flatten()).await;
            found.into_iter().map(|acls| result(acls, &errors)).collect()
        }
        Err(KafkaError { code: error_code, message: error_message }) => {
            let failed = DeleteAclsResponseFilter { error_code, error_message, matching_acls: Vec::new() };
            vec![failed; request.filters.len()]
        }
    };
    DeleteAclsResponse { filter_results, ..DeleteAclsResponse::default() }
}

/// Returns the ACLs that each filter matches. An ACL is assigned to the first filter that matches it.
fn find(
    session: &Session,
    joined: &JoinedNode,
    filters: &[DeleteAclsRequestFilter],
) -> Result<Vec<Vec<Acl>>, KafkaError> {
    let state = joined.metadata.state();
    let names = &session.names;
    names.check_cluster(&state, ApiKey::DeleteAcls)?;
    if filters.len() > FILTERS_MAX {
        let message =
            format!("a request may contain at most {FILTERS_MAX} ACL filters: split it into several requests");
        return Err(KafkaError::new(ErrorCode::INVALID_REQUEST, message));
    }
    let mut acls = Acl::all(names.stream(), &state);
    let found = filters.iter().map(|requested| match Filter::new(names.stream(), requested) {
        Some(filter) => acls.extract_if(.., |acl| filter.matches(acl)).collect(),
        None => Vec::new(),
    });
    Ok(found.collect())
}

/// Revokes the permissions with one request per user, and returns the errors by user.
async fn revoke<'a>(
    session: &Session,
    joined: &Arc<JoinedNode>,
    acls: impl Iterator<Item = &'a Acl>,
) -> BTreeMap<Name, KafkaError> {
    let mut by_user: BTreeMap<Name, Vec<Grant>> = BTreeMap::new();
    for acl in acls {
        by_user.entry(acl.user.clone()).or_default().push(acl.grant.clone());
    }
    let deadline = default_deadline();
    let mut errors = BTreeMap::new();
    for (user, grants) in by_user {
        let request = SecurityRequest::Revoke { user: user.clone(), grants };
        if let Err(error) = security::handle(joined, &session.client, request, deadline).await {
            errors.insert(user, error.into());
        }
    }
    errors
}

fn result(acls: Vec<Acl>, errors: &BTreeMap<Name, KafkaError>) -> DeleteAclsResponseFilter {
    let matching = |acl: Acl| {
        let error = errors.get(&acl.user);
        DeleteAclsResponseAcl {
            error_code: error.map_or(ErrorCode::NONE, |error| error.code),
            error_message: error.and_then(|error| error.message.clone()),
            principal: acl.principal(),
            operation: acl.operations()[0],
            resource_type: acl.resource_type,
            resource_name: acl.resource_name,
            pattern_type: acl.pattern_type,
            host: ANY_HOST.to_owned(),
            permission_type: ALLOW,
        }
    };
    let matching_acls = acls.into_iter().map(matching).collect();
    DeleteAclsResponseFilter { matching_acls, ..DeleteAclsResponseFilter::default() }
}
