//! The Kafka APIs for consumer groups and committed offsets. This module sends requests to the group coordinators and
//! maps their errors to Kafka error codes.

pub(crate) mod consumer_group_describe;
pub(crate) mod consumer_group_heartbeat;
pub(crate) mod delete_groups;
pub(crate) mod describe_groups;
pub(crate) mod find_coordinator;
pub(crate) mod heartbeat;
pub(crate) mod join_group;
pub(crate) mod leave_group;
pub(crate) mod list_groups;
pub(crate) mod offset_commit;
pub(crate) mod offset_delete;
pub(crate) mod offset_fetch;
pub(crate) mod sync_group;
mod topic_renaming;

use std::sync::Arc;

use quorate_cluster_config::{Name, PartitionId, PartitionIndex, limits::REBALANCE_TIMEOUT_BOUNDS};
use quorate_coordinator::{KafkaAnswer, KafkaRefusal, KafkaRequest};
use quorate_kafka_protocol::{ApiKey, ErrorCode};
use quorate_metadata::{AuditOutcome, LevelTooLow};
use quorate_node_broker::{
    access::{self, GroupChange, PendingAudit},
    coordinators::{self, KafkaCall},
};
use quorate_node_cluster::{JoinedNode, budget::Claim};
use quorate_protocol::{ApiError, ErrorCode as ApiCode, coordinator_of};
use tokio::time::Instant;

use crate::{
    log,
    session::{Session, names::Names, operations, permissions},
    wire::{error::KafkaError, request_limits::default_deadline},
};

/// Parses a group id and checks that the client has the permission that `api` requires. The result does not reveal
/// whether the group exists.
pub(super) fn parse(joined: &JoinedNode, names: &Names, api: ApiKey, name: &str) -> Result<Name, KafkaError> {
    let invalid = ErrorCode::INVALID_GROUP_ID;
    let group = Name::parse_group(name).map_err(|error| KafkaError::new(invalid, error.to_string()))?;
    if group.is_free_form() {
        joined.metadata.state().free_form_groups().map_err(|not_yet| below_level(invalid, &not_yet))?;
    }
    let needed = permissions::on_groups(api);
    if names.access().on_group(&joined.metadata.state(), &group) < needed {
        names.access().audit_denial(&access::group_permission(&group, needed));
        let message = format!("this user does not have permission for this operation on group {group}");
        return Err(KafkaError::new(ErrorCode::GROUP_AUTHORIZATION_FAILED, message));
    }
    Ok(group)
}

/// Returns the bit field of the operations that the client may perform on a group that it has described.
fn authorized_operations(joined: &JoinedNode, names: &Names, name: &str, is_requested: bool) -> i32 {
    let group = is_requested.then(|| parse(joined, names, ApiKey::DescribeGroups, name).ok()).flatten();
    let access = group.map(|group| names.access().on_group(&joined.metadata.state(), &group));
    access.map_or(operations::NOT_REQUESTED, operations::on_group)
}

/// Sends a request to the coordinator of a group, which must be this node. Changes made from outside the group are
/// recorded in the audit log.
pub(super) async fn send(
    joined: &Arc<JoinedNode>,
    session: &Session,
    group: &Name,
    request: KafkaRequest,
) -> Result<KafkaAnswer, KafkaError> {
    let access = session.names.access();
    let change = if access.audit().is_on() { GroupChange::of_kafka(&request) } else { None };
    let call = KafkaCall { by: access.as_member(&joined.metadata.state(), group), request };
    let audit = change.map(|change| {
        PendingAudit::new(move |outcome| access.audit_group_change(&joined.metadata.state(), &change, outcome))
    });
    let response = send_to_coordinator(joined, session, coordinator_of(group), call, default_deadline(), None).await;
    if let Some(audit) = audit {
        let outcome = match &response {
            Ok(KafkaAnswer::OffsetsDeleted(deleted)) if !deleted.contains(&true) => Some(AuditOutcome::Refused),
            Ok(_) => Some(AuditOutcome::Done),
            // There was no response, so the change may have been applied.
            Err(error) if error.code == ErrorCode::COORDINATOR_NOT_AVAILABLE => Some(AuditOutcome::Unknown),
            Err(error)
                if [ErrorCode::NOT_COORDINATOR, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS].contains(&error.code) =>
            {
                None
            }
            Err(_) => Some(AuditOutcome::Refused),
        };
        audit.finish(outcome);
    }
    response.inspect_err(|error| log(group, error))
}

/// Sends a request whose response depends on other clients. The memory claim is released once the coordinator has
/// received the request.
pub(super) async fn send_and_wait(
    joined: &Arc<JoinedNode>,
    session: &Session,
    group: &Name,
    request: KafkaRequest,
    claim: Claim,
) -> Result<KafkaAnswer, KafkaError> {
    // The coordinator bounds its own wait by the members' timeouts.
    let deadline = Instant::now() + 3 * *REBALANCE_TIMEOUT_BOUNDS.end();
    let call = KafkaCall { by: session.names.access().as_member(&joined.metadata.state(), group), request };
    let response = send_to_coordinator(joined, session, coordinator_of(group), call, deadline, Some(claim)).await;
    response.inspect_err(|error| log(group, error))
}

/// Logs an error that clients cannot explain to their users, because most Kafka responses have no error message.
fn log(group: &Name, error: &KafkaError) {
    let code = error.code;
    let reason = error.message.as_deref().unwrap_or_default();
    match code {
        ErrorCode::INCONSISTENT_GROUP_PROTOCOL
        | ErrorCode::GROUP_MAX_SIZE_REACHED
        | ErrorCode::INVALID_SESSION_TIMEOUT
        | ErrorCode::POLICY_VIOLATION
        | ErrorCode::UNKNOWN_SERVER_ERROR => {
            log::REJECTED_KAFKA_REQUEST.count(format_args!("group {group}: {code}: {reason}"));
        }
        _ => tracing::debug!(target: log::TARGET, %group, %code, reason, "rejected a Kafka group request"),
    }
}

/// Sends a request to the coordinator with the given index.
pub(super) async fn send_to_coordinator(
    joined: &Arc<JoinedNode>,
    session: &Session,
    index: PartitionIndex,
    call: KafkaCall,
    deadline: Instant,
    claim: Option<Claim>,
) -> Result<KafkaAnswer, KafkaError> {
    let state = joined.metadata.state();
    let understood = match &call.request {
        KafkaRequest::ModernHeartbeat(_) => state.modern_groups(),
        _ => state.kafka_batches(),
    };
    let understood = understood.map_err(not_upgraded)?;
    let topic = coordinators::topic(joined, deadline.min(default_deadline())).await.map_err(unavailable)?;
    let coordinator = PartitionId { topic, index };
    let response = session
        .client
        .broker
        .coordinators
        .coordinate_kafka(joined, understood, coordinator, call, claim, deadline)
        .await;
    response.map_err(unavailable)?.map_err(KafkaError::from)
}

/// Returns the retriable error for a cluster in which a node may run an older build that does not support the group.
pub(super) fn not_upgraded(error: impl std::fmt::Display) -> KafkaError {
    KafkaError::new(ErrorCode::COORDINATOR_NOT_AVAILABLE, error.to_string())
}

/// Returns the error for input that older builds reject with `code`. It is retriable if the level is about to be
/// raised.
pub(super) fn below_level(code: ErrorCode, not_yet: &LevelTooLow) -> KafkaError {
    if not_yet.older.is_empty() { not_upgraded(not_yet) } else { KafkaError::new(code, not_yet.to_string()) }
}

/// Maps a failure to reach the coordinator to an error after which clients rediscover the coordinator and retry.
pub(super) fn unavailable(error: ApiError) -> KafkaError {
    let code = match error.code {
        ApiCode::NotLeader | ApiCode::NotReady | ApiCode::UnknownPartition => ErrorCode::NOT_COORDINATOR,
        _ => ErrorCode::COORDINATOR_NOT_AVAILABLE,
    };
    KafkaError::new(code, error.message)
}

/// Returns the error for a coordinator response of the wrong type, which indicates a bug.
pub(super) fn unexpected(response: &KafkaAnswer) -> KafkaError {
    KafkaError::new(ErrorCode::UNKNOWN_SERVER_ERROR, format!("unexpected coordinator response {response:?}"))
}

impl From<KafkaRefusal> for KafkaError {
    fn from(error: KafkaRefusal) -> Self {
        let code = match &error {
            KafkaRefusal::MemberIdRequired(_) => ErrorCode::MEMBER_ID_REQUIRED,
            KafkaRefusal::UnknownMember => ErrorCode::UNKNOWN_MEMBER_ID,
            KafkaRefusal::FencedInstance => ErrorCode::FENCED_INSTANCE_ID,
            KafkaRefusal::OtherGeneration => ErrorCode::ILLEGAL_GENERATION,
            KafkaRefusal::Rebalancing => ErrorCode::REBALANCE_IN_PROGRESS,
            KafkaRefusal::OtherProtocol
            | KafkaRefusal::OwnMembers(_)
            | KafkaRefusal::ClassicMembers(_)
            | KafkaRefusal::ModernMembers(_) => ErrorCode::INCONSISTENT_GROUP_PROTOCOL,
            KafkaRefusal::FencedEpoch => ErrorCode::FENCED_MEMBER_EPOCH,
            KafkaRefusal::StaleEpoch => ErrorCode::STALE_MEMBER_EPOCH,
            KafkaRefusal::UnreleasedInstance => ErrorCode::UNRELEASED_INSTANCE_ID,
            KafkaRefusal::UnknownAssignor(_) => ErrorCode::UNSUPPORTED_ASSIGNOR,
            KafkaRefusal::Pattern(_) => ErrorCode::INVALID_REGULAR_EXPRESSION,
            KafkaRefusal::Invalid(_) => ErrorCode::INVALID_REQUEST,
            KafkaRefusal::NotEmpty => ErrorCode::NON_EMPTY_GROUP,
            KafkaRefusal::UnknownGroup | KafkaRefusal::NotModern => ErrorCode::GROUP_ID_NOT_FOUND,
            KafkaRefusal::SessionTimeout => ErrorCode::INVALID_SESSION_TIMEOUT,
            KafkaRefusal::GroupFull => ErrorCode::GROUP_MAX_SIZE_REACHED,
            // Kafka returns the same code if it cannot store an assignment.
            KafkaRefusal::AssignmentTooLarge => ErrorCode::UNKNOWN_SERVER_ERROR,
            KafkaRefusal::LimitReached(_) => ErrorCode::POLICY_VIOLATION,
            KafkaRefusal::NotesTooLarge => ErrorCode::OFFSET_METADATA_TOO_LARGE,
        };
        Self::new(code, error.to_string())
    }
}
