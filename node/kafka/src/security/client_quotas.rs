//! DescribeClientQuotas and AlterClientQuotas: the user quotas that have a Kafka equivalent.

use std::sync::Arc;

use futures::{TryFutureExt, future::ready};
use quorate_cluster_config::{Name, Quota, QuotaKind, QuotaOf};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode, Float64,
    messages::{
        AlterClientQuotasRequest, AlterClientQuotasRequestEntry, AlterClientQuotasRequestOp, AlterClientQuotasResponse,
        AlterClientQuotasResponseEntry, ClientQuotaEntity, DescribeClientQuotasRequest,
        DescribeClientQuotasRequestComponent, DescribeClientQuotasResponse, DescribeClientQuotasResponseEntry,
        DescribeClientQuotasResponseValue,
    },
};
use quorate_metadata::{ChangeUsers, MetadataCommand, UserChange};
use quorate_node_broker::admin::security;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::SecurityRequest;

use crate::{
    admin::validate_only::dry_run,
    session::Session,
    wire::{
        error::KafkaError,
        request_limits::{default_deadline, reject_duplicates},
    },
};

/// The only entity type that has quotas.
const USER: &str = "user";
const IN: &str = "producer_byte_rate";
const OUT: &str = "consumer_byte_rate";
/// Match types: an exact name, the default entity, or all entities.
const EXACTLY: i8 = 0;
const DEFAULT: i8 = 1;
const ALL: i8 = 2;

pub(crate) async fn describe(
    session: &Session,
    joined: &JoinedNode,
    request: DescribeClientQuotasRequest,
) -> DescribeClientQuotasResponse {
    match find(session, joined, &request) {
        Ok(entries) => {
            DescribeClientQuotasResponse { entries: Some(entries), ..DescribeClientQuotasResponse::default() }
        }
        Err(KafkaError { code, message }) => DescribeClientQuotasResponse {
            error_code: code,
            error_message: message,
            ..DescribeClientQuotasResponse::default()
        },
    }
}

fn find(
    session: &Session,
    joined: &JoinedNode,
    request: &DescribeClientQuotasRequest,
) -> Result<Vec<DescribeClientQuotasResponseEntry>, KafkaError> {
    let state = joined.metadata.state();
    session.names.check_cluster(&state, ApiKey::DescribeClientQuotas)?;
    for component in &request.components {
        if !matches!((component.match_type, &component._match), (EXACTLY, Some(_)) | (DEFAULT | ALL, _)) {
            return Err(invalid("the match type must be 0 with a name, 1 for the default, or 2 for all"));
        }
    }
    // A strict filter without components matches only quotas that have no entity.
    if request.strict && request.components.is_empty() {
        return Ok(Vec::new());
    }
    let found =
        state.quotas().filter(|(of, _)| request.components.iter().all(|component| matches_component(of, component)));
    Ok(found.filter_map(|(of, quota)| entry(of, quota)).collect())
}

fn matches_component(of: &QuotaOf, component: &DescribeClientQuotasRequestComponent) -> bool {
    component.entity_type == USER
        && match component.match_type {
            EXACTLY => matches!(of, QuotaOf::User(user) if component._match.as_deref() == Some(user.as_str())),
            DEFAULT => *of == QuotaOf::Default,
            _ => true,
        }
}

/// Returns the values of a quota that have a Kafka equivalent, or `None` if there are none.
fn entry(of: &QuotaOf, quota: &Quota) -> Option<DescribeClientQuotasResponseEntry> {
    let numbers = [(IN, quota.in_bytes_per_second), (OUT, quota.out_bytes_per_second)];
    let value = |(key, number): (&str, Option<u64>)| {
        Some(DescribeClientQuotasResponseValue { key: key.to_owned(), value: Float64::from(number? as f64) })
    };
    let values: Vec<_> = numbers.into_iter().filter_map(value).collect();
    let entity_name = match of {
        QuotaOf::Default => None,
        QuotaOf::User(user) => Some(user.to_string()),
    };
    let entity = vec![ClientQuotaEntity { entity_type: USER.to_owned(), entity_name }];
    (!values.is_empty()).then_some(DescribeClientQuotasResponseEntry { entity, values })
}

pub(crate) async fn alter(
    session: &Session,
    joined: &Arc<JoinedNode>,
    request: AlterClientQuotasRequest,
) -> AlterClientQuotasResponse {
    let mut entries = Vec::with_capacity(request.entries.len());
    let entity = |entry: &AlterClientQuotasRequestEntry| {
        Vec::from_iter(entry.entity.iter().map(|part| (part.entity_type.clone(), part.entity_name.clone())))
    };
    for (unique, entry) in reject_duplicates(request.entries, entity) {
        let altered = ready(unique).and_then(|()| alter_one(session, joined, &entry, request.validate_only));
        let (error_code, error_message) = match altered.await {
            Ok(()) => (ErrorCode::NONE, None),
            Err(KafkaError { code, message }) => (code, message),
        };
        entries.push(AlterClientQuotasResponseEntry { error_code, error_message, entity: entry.entity });
    }
    AlterClientQuotasResponse { entries, ..AlterClientQuotasResponse::default() }
}

async fn alter_one(
    session: &Session,
    joined: &Arc<JoinedNode>,
    entry: &AlterClientQuotasRequestEntry,
    validate_only: bool,
) -> Result<(), KafkaError> {
    let state = joined.metadata.state();
    session.names.check_cluster(&state, ApiKey::AlterClientQuotas)?;
    let of = parse_entity(&entry.entity)?;
    let ops = reject_duplicates(entry.ops.clone(), |op| op.key.clone());
    let numbers =
        ops.into_iter().map(|(unique, op)| unique.and_then(|()| number(&op))).collect::<Result<Vec<_>, _>>()?;
    if validate_only {
        state.check_quotas_understood().map_err(|error| invalid(error.to_string()))?;
        let change = ChangeUsers { by: session.client.access.identity(), change: UserChange::SetQuota { of, numbers } };
        return dry_run(&state, &MetadataCommand::ChangeUsers(change), default_deadline()).await;
    }
    let request = SecurityRequest::SetQuota { of, numbers };
    security::handle(joined, &session.client, request, default_deadline()).await?;
    Ok(())
}

fn invalid(message: impl Into<String>) -> KafkaError {
    KafkaError::new(ErrorCode::INVALID_REQUEST, message)
}

fn parse_entity(entity: &[ClientQuotaEntity]) -> Result<QuotaOf, KafkaError> {
    match entity {
        [one] if one.entity_type == USER => match &one.entity_name {
            None => Ok(QuotaOf::Default),
            Some(name) => Name::parse(name).map(QuotaOf::User).map_err(|error| invalid(error.to_string())),
        },
        _ => {
            let types: Vec<_> = entity.iter().map(|part| part.entity_type.as_str()).collect();
            Err(invalid(format!("only users have quotas, not {:?}: specify one entity of type user", types.join(", "))))
        }
    }
}

fn number(op: &AlterClientQuotasRequestOp) -> Result<(QuotaKind, Option<u64>), KafkaError> {
    let kind = match op.key.as_str() {
        IN => QuotaKind::In,
        OUT => QuotaKind::Out,
        other => {
            let message = format!(
                "the quota {other:?} is not supported: set {IN} or {OUT}, or see `quorate quota set --help` to limit \
                 requests and connections"
            );
            return Err(invalid(message));
        }
    };
    let value = f64::from(op.value);
    match op.remove {
        true => Ok((kind, None)),
        // The conversion saturates at `u64::MAX`.
        false if value >= 1.0 => Ok((kind, Some(value as u64))),
        false => Err(invalid(format!("{} is {value}, but must be at least 1", op.key))),
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn op(key: &str, value: f64, remove: bool) -> AlterClientQuotasRequestOp {
        AlterClientQuotasRequestOp { key: key.to_owned(), value: value.into(), remove }
    }

    #[test]
    fn errors_name_the_unsupported_quota() {
        assert_eq!(number(&op(IN, 1_024.5, false)).unwrap(), (QuotaKind::In, Some(1_024)));
        assert_eq!(number(&op(OUT, 0.0, true)).unwrap(), (QuotaKind::Out, None));
        for (op, part) in [
            (op("request_percentage", 50.0, false), "\"request_percentage\""),
            (op("connection_creation_rate", 9.0, true), "\"connection_creation_rate\""),
            (op(IN, 0.5, false), "at least 1"),
            (op(IN, f64::NAN, false), "at least 1"),
        ] {
            let error = number(&op).unwrap_err();
            assert!(error.code == ErrorCode::INVALID_REQUEST && error.message.unwrap().contains(part));
        }
        let entity = |entity_type: &str| ClientQuotaEntity {
            entity_type: entity_type.to_owned(),
            entity_name: Some("a".into()),
        };
        assert_eq!(parse_entity(&[entity(USER)]).unwrap(), QuotaOf::User(Name::parse("a").unwrap()));
        for other in [vec![entity("client-id")], vec![entity(USER), entity("client-id")], Vec::new()] {
            assert!(parse_entity(&other).unwrap_err().message.unwrap().contains("only users have quotas"));
        }
    }

    #[test]
    fn quotas_are_found_by_user_by_default_and_all_together() {
        let component = |match_type, name: Option<&str>| DescribeClientQuotasRequestComponent {
            entity_type: USER.to_owned(),
            match_type,
            _match: name.map(str::to_owned),
        };
        let anna = QuotaOf::User(Name::parse("anna").unwrap());
        for (component, fit) in [
            (component(EXACTLY, Some("anna")), [true, false]),
            (component(EXACTLY, Some("bob")), [false, false]),
            (component(DEFAULT, None), [false, true]),
            (component(2, None), [true, true]),
            (DescribeClientQuotasRequestComponent { entity_type: "ip".to_owned(), ..component(2, None) }, [false; 2]),
        ] {
            assert_eq!([&anna, &QuotaOf::Default].map(|of| matches_component(of, &component)), fit, "{component:?}");
        }
        assert_eq!(entry(&anna, &Quota { connections: Some(1), ..Quota::default() }), None);
    }
}
