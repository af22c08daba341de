//! CreateAcls: gives users rights.
//!
//! Kafka's tools may name users before there is a password for them. Such a user is created, and nobody can log in as it until it has one.

use std::{collections::BTreeMap, sync::Arc};

use quorate_cluster_config::{ANONYMOUS, ClusterRight, Grant, Name};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{CreateAclsRequest, CreateAclsRequestAcl, CreateAclsResponse, CreateAclsResponseAcl},
};
use quorate_node_broker::admin::security;
use quorate_node_cluster::Member;
use quorate_protocol::SecurityRequest;

use super::{
    acl_operations::{Wanted, allow},
    acls::{self, ALLOW, ANY_HOST, Resource},
};
use crate::{
    session::Session,
    wire::{error::KafkaError, request_limits::default_deadline},
};

pub(crate) async fn answer(session: &Session, member: &Arc<Member>, request: CreateAclsRequest) -> CreateAclsResponse {
    let allowed = session.names.check_cluster(&member.metadata.state(), ApiKey::CreateAcls);
    let read = |acl: &CreateAclsRequestAcl| allowed.clone().and_then(|()| read(session.names.stream(), acl));
    let asked: Vec<_> = request.creations.iter().map(read).collect();
    // All rights of a user are given together.
    let mut by_user: BTreeMap<&Name, Vec<Grant>> = BTreeMap::new();
    for (user, wanted) in asked.iter().flatten() {
        if let Wanted::Right(grant) = wanted {
            by_user.entry(user).or_default().push(grant.clone());
        }
    }
    let (deadline, mut refused) = (default_deadline(), BTreeMap::new());
    for (user, grants) in by_user {
        let is_known = user.as_str() == ANONYMOUS || member.metadata.state().user(user).is_some();
        let request = match is_known {
            true => SecurityRequest::Grant { user: user.clone(), grants },
            false => SecurityRequest::CreateUser { user: user.clone(), grants, password: None },
        };
        if let Err(error) = security::answer(member, &session.client, request, deadline).await {
            refused.insert(user.clone(), KafkaError::from(error));
        }
    }
    let result = |asked: &Result<(Name, Wanted), KafkaError>| -> Result<(), KafkaError> {
        let (user, wanted) = asked.as_ref()?;
        match wanted {
            Wanted::Right(_) => refused.get(user).map_or(Ok(()), |refusal| Err(refusal.clone())),
            Wanted::Any(least) => check_any(member, user, least),
            Wanted::Nothing => Ok(()),
        }
    };
    let results = asked.iter().map(|asked| match result(asked) {
        Ok(()) => CreateAclsResponseAcl::default(),
        Err(KafkaError { code: error_code, message: error_message }) => {
            CreateAclsResponseAcl { error_code, error_message }
        }
    });
    CreateAclsResponse { results: results.collect(), ..CreateAclsResponse::default() }
}

/// What an ACL wants for whom.
fn read(stream: Option<&Name>, acl: &CreateAclsRequestAcl) -> Result<(Name, Wanted), KafkaError> {
    let invalid = |message: String| KafkaError::new(ErrorCode::INVALID_REQUEST, message);
    if acl.permission_type != ALLOW {
        return Err(invalid("nothing can be denied: users have only the rights that they were given".to_owned()));
    }
    if acl.host != ANY_HOST {
        let message = format!("rights hold wherever a user comes from: leave the host {} out", acl.host);
        return Err(invalid(message));
    }
    let resource = Resource::parse(stream, acl.resource_type, acl.resource_pattern_type, &acl.resource_name);
    let wanted = resource.and_then(|resource| allow(resource, acl.operation)).map_err(invalid)?;
    Ok((acls::user(&acl.principal).map_err(invalid)?, wanted))
}

/// Whether a user may describe something: any right on it is enough. There is none for that alone, and one to read would be more than was
/// asked for.
fn check_any(member: &Member, user: &Name, least: &Grant) -> Result<(), KafkaError> {
    let state = member.metadata.state();
    let rights = security::rights(&state, user.clone(), None)?;
    if rights.hold(least) || rights.on_cluster() >= Some(ClusterRight::Monitor) {
        return Ok(());
    }
    let message = format!(
        "who may describe it may also read it: allow {user} to Read, or to Describe the cluster, which shows all topics and groups \
         without their records"
    );
    Err(KafkaError::new(ErrorCode::INVALID_REQUEST, message))
}
