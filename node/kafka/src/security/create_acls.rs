//! CreateAcls: grants permissions to users.
//!
//! Kafka's tools may create ACLs for a user who has no password yet. Such a user is created, but cannot log in until a
//! password is set.

use std::{collections::BTreeMap, sync::Arc};

use quorate_cluster_config::{ANONYMOUS, ClusterRight, Grant, Name, TopicRight};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{CreateAclsRequest, CreateAclsRequestAcl, CreateAclsResponse, CreateAclsResponseAcl},
};
use quorate_node_broker::admin::security;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::SecurityRequest;

use super::{
    acl_operations::{RequiredPermission, allow},
    acls::{self, ALLOW, ANY_HOST, Resource},
};
use crate::{
    session::Session,
    wire::{error::KafkaError, request_limits::default_deadline},
};

pub(crate) async fn handle(
    session: &Session,
    joined: &Arc<JoinedNode>,
    request: CreateAclsRequest,
) -> CreateAclsResponse {
    let allowed = session.names.check_cluster(&joined.metadata.state(), ApiKey::CreateAcls);
    let read = |acl: &CreateAclsRequestAcl| allowed.clone().and_then(|()| read(session.names.stream(), acl));
    let requested: Vec<_> = request.creations.iter().map(read).collect();
    // All permissions of a user are granted in one request.
    let mut by_user: BTreeMap<&Name, Vec<Grant>> = BTreeMap::new();
    for (user, required) in requested.iter().flatten() {
        if let RequiredPermission::Exactly(grant) = required {
            // As in Kafka, Write does not include Read.
            let state = joined.metadata.state();
            let exists = state.user(user).is_some_and(|row| row.grants.contains(grant));
            let is_narrowed = !exists && grant.transactional_ids().is_none() && state.allows_append_grants();
            by_user.entry(user).or_default().push(match grant {
                Grant::Topics(TopicRight::Write, topics) if is_narrowed => Grant::append(topics.clone()),
                _ => grant.clone(),
            });
        }
    }
    let deadline = default_deadline();
    let mut errors = BTreeMap::new();
    for (user, grants) in by_user {
        let is_known = user.as_str() == ANONYMOUS || joined.metadata.state().user(user).is_some();
        let request = match is_known {
            true => SecurityRequest::Grant { user: user.clone(), grants },
            false => SecurityRequest::CreateUser { user: user.clone(), grants, password: None },
        };
        if let Err(error) = security::handle(joined, &session.client, request, deadline).await {
            errors.insert(user.clone(), KafkaError::from(error));
        }
    }
    let result = |requested: &Result<(Name, RequiredPermission), KafkaError>| -> Result<(), KafkaError> {
        let (user, required) = requested.as_ref()?;
        match required {
            RequiredPermission::Exactly(_) => errors.get(user).map_or(Ok(()), |error| Err(error.clone())),
            RequiredPermission::Any(least) => check_any(joined, user, least),
            RequiredPermission::Nothing => Ok(()),
        }
    };
    let results = requested.iter().map(|requested| match result(requested) {
        Ok(()) => CreateAclsResponseAcl::default(),
        Err(KafkaError { code: error_code, message: error_message }) => {
            CreateAclsResponseAcl { error_code, error_message }
        }
    });
    CreateAclsResponse { results: results.collect(), ..CreateAclsResponse::default() }
}

/// Returns the user of an ACL and the permission that it requires.
fn read(stream: Option<&Name>, acl: &CreateAclsRequestAcl) -> Result<(Name, RequiredPermission), KafkaError> {
    let invalid = |message: String| KafkaError::new(ErrorCode::INVALID_REQUEST, message);
    if acl.permission_type != ALLOW {
        return Err(invalid("DENY ACLs are not supported: users have only the permissions granted to them".to_owned()));
    }
    if acl.host != ANY_HOST {
        let message = format!("ACLs cannot be restricted to a host: omit the host {}", acl.host);
        return Err(invalid(message));
    }
    let resource = Resource::parse(stream, acl.resource_type, acl.resource_pattern_type, &acl.resource_name);
    let required = resource.and_then(|resource| allow(resource, acl.operation)).map_err(invalid)?;
    Ok((acls::user(&acl.principal).map_err(invalid)?, required))
}

/// Checks that a user may already describe a resource, which any permission on it allows. There is no describe-only
/// permission, and granting read would allow more than was requested.
fn check_any(joined: &JoinedNode, user: &Name, least: &Grant) -> Result<(), KafkaError> {
    let state = joined.metadata.state();
    let permissions = security::rights(&state, user.clone(), None)?;
    let appends =
        matches!(least, Grant::Topics(TopicRight::Read, topics) if permissions.hold(&Grant::append(topics.clone())));
    if appends || permissions.hold(least) || permissions.on_cluster() >= Some(ClusterRight::Monitor) {
        return Ok(());
    }
    let operation = if least.transactional_ids().is_some() { "Write" } else { "Read" };
    let message = format!(
        "there is no describe-only permission: allow {user} to {operation} the resource, or to Describe the cluster, \
         which shows all topics, groups and transactions, but no records"
    );
    Err(KafkaError::new(ErrorCode::INVALID_REQUEST, message))
}
