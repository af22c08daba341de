//! DeleteAcls: takes rights from users.

use std::{collections::BTreeMap, sync::Arc};

use quorate_cluster_config::{Grant, Name};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        DeleteAclsRequest, DeleteAclsRequestFilter, DeleteAclsResponse, DeleteAclsResponseAcl, DeleteAclsResponseFilter,
    },
};
use quorate_node_broker::admin::security;
use quorate_node_cluster::Member;
use quorate_protocol::SecurityRequest;

use super::{
    acl_filter::Filter,
    acls::{ALLOW, ANY_HOST, Acl},
};
use crate::{
    session::Session,
    wire::{error::KafkaError, request_limits::default_deadline},
};

/// Each filter is compared with all rights of the cluster.
const FILTERS_MAX: usize = 1_000;

pub(crate) async fn answer(session: &Session, member: &Arc<Member>, request: DeleteAclsRequest) -> DeleteAclsResponse {
    let filter_results = match find(session, member, &request.filters) {
        Ok(found) => {
            let refused = revoke(session, member, found.iter().flatten()).await;
            found.into_iter().map(|acls| result(acls, &refused)).collect()
        }
        Err(KafkaError { code: error_code, message: error_message }) => {
            let refused = DeleteAclsResponseFilter { error_code, error_message, matching_acls: Vec::new() };
            vec![refused; request.filters.len()]
        }
    };
    DeleteAclsResponse { filter_results, ..DeleteAclsResponse::default() }
}

/// What each filter means. An ACL belongs to the first one that it fits.
fn find(session: &Session, member: &Member, filters: &[DeleteAclsRequestFilter]) -> Result<Vec<Vec<Acl>>, KafkaError> {
    let (state, names) = (member.metadata.state(), &session.names);
    names.check_cluster(&state, ApiKey::DeleteAcls)?;
    if filters.len() > FILTERS_MAX {
        let message = format!("a request has at most {FILTERS_MAX} filters for ACLs: send several requests");
        return Err(KafkaError::new(ErrorCode::INVALID_REQUEST, message));
    }
    let mut acls = Acl::all(names.stream(), &state);
    let found = filters.iter().map(|asked| match Filter::new(names.stream(), asked) {
        Some(filter) => acls.extract_if(.., |acl| filter.fits(acl)).collect(),
        None => Vec::new(),
    });
    Ok(found.collect())
}

/// Takes the rights from their users, all of a user together. Returns the refusals.
async fn revoke<'a>(
    session: &Session,
    member: &Arc<Member>,
    acls: impl Iterator<Item = &'a Acl>,
) -> BTreeMap<Name, KafkaError> {
    let mut by_user: BTreeMap<Name, Vec<Grant>> = BTreeMap::new();
    for acl in acls {
        by_user.entry(acl.user.clone()).or_default().push(acl.grant.clone());
    }
    let (deadline, mut refused) = (default_deadline(), BTreeMap::new());
    for (user, grants) in by_user {
        let request = SecurityRequest::Revoke { user: user.clone(), grants };
        if let Err(error) = security::answer(member, &session.client, request, deadline).await {
            refused.insert(user, error.into());
        }
    }
    refused
}

fn result(acls: Vec<Acl>, refused: &BTreeMap<Name, KafkaError>) -> DeleteAclsResponseFilter {
    let matching = |acl: Acl| {
        let refusal = refused.get(&acl.user);
        DeleteAclsResponseAcl {
            error_code: refusal.map_or(ErrorCode::NONE, |refusal| refusal.code),
            error_message: refusal.and_then(|refusal| refusal.message.clone()),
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
