//! Asks the coordinators of consumer groups, and says what they refuse in Kafka's codes.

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
use quorate_coordinator::{KafkaAnswer, KafkaRefusal, KafkaRequest, Requester};
use quorate_kafka_protocol::{ApiKey, ErrorCode};
use quorate_metadata::AuditOutcome;
use quorate_node_broker::{
    access::{self, GroupChange},
    coordinators,
};
use quorate_node_cluster::{Member, budget::Claim};
use quorate_protocol::{ApiError, ErrorCode as ApiCode, coordinator_of};
use tokio::time::Instant;

use crate::{
    log,
    session::{Session, names::Names, permissions},
    wire::{error::KafkaError, request_limits::default_deadline},
};

/// The name of a group, if the client may do with it what a request needs. Whether there is such a group does not matter, so the answer
/// does not tell.
pub(super) fn parse(member: &Member, names: &Names, api: ApiKey, name: &str) -> Result<Name, KafkaError> {
    let group = Name::parse(name).map_err(|error| KafkaError::new(ErrorCode::INVALID_GROUP_ID, error.to_string()))?;
    let needed = permissions::on_groups(api);
    if names.access().on_group(&member.metadata.state(), &group) < needed {
        names.access().audit_denial(&access::group_permission(&group, needed));
        let message = format!("this user has no right to do that with the group {group}");
        return Err(KafkaError::new(ErrorCode::GROUP_AUTHORIZATION_FAILED, message));
    }
    Ok(group)
}

/// Asks the coordinator of a group, which this node must be. A change from outside of the group has its record in the audit.
pub(super) async fn ask(
    member: &Arc<Member>,
    session: &Session,
    group: &Name,
    request: KafkaRequest,
) -> Result<KafkaAnswer, KafkaError> {
    let access = session.names.access();
    let change = if access.audit().is_on() { GroupChange::of_kafka(&request) } else { None };
    let request = (access.as_member(&member.metadata.state(), group), request);
    let answer = ask_coordinator(member, session, coordinator_of(group), request, default_deadline(), None).await;
    if let Some(change) = change {
        let outcome = match &answer {
            Ok(_) => Some(AuditOutcome::Done),
            // No answer came: it may have been done.
            Err(refusal) if refusal.code == ErrorCode::COORDINATOR_NOT_AVAILABLE => Some(AuditOutcome::Unknown),
            Err(_) => None,
        };
        outcome.into_iter().for_each(|outcome| access.audit_group_change(&member.metadata.state(), &change, outcome));
    }
    answer.inspect_err(|refusal| log(group, refusal))
}

/// Asks for something that depends on other clients. The claim on the node's memory ends once the coordinator has the request.
pub(super) async fn wait(
    member: &Arc<Member>,
    session: &Session,
    group: &Name,
    request: KafkaRequest,
    claim: Claim,
) -> Result<KafkaAnswer, KafkaError> {
    // The coordinator itself waits no longer than the timeouts of the members say.
    let deadline = Instant::now() + 3 * *REBALANCE_TIMEOUT_BOUNDS.end();
    let request = (session.names.access().as_member(&member.metadata.state(), group), request);
    let answer = ask_coordinator(member, session, coordinator_of(group), request, deadline, Some(claim)).await;
    answer.inspect_err(|refusal| log(group, refusal))
}

/// Says what clients cannot tell their users, as most codes have no text in Kafka's protocol.
fn log(group: &Name, refusal: &KafkaError) {
    let (code, reason) = (refusal.code, refusal.message.as_deref().unwrap_or_default());
    match code {
        ErrorCode::INCONSISTENT_GROUP_PROTOCOL
        | ErrorCode::GROUP_MAX_SIZE_REACHED
        | ErrorCode::INVALID_SESSION_TIMEOUT
        | ErrorCode::POLICY_VIOLATION
        | ErrorCode::UNKNOWN_SERVER_ERROR => {
            log::REFUSED_KAFKA_REQUEST.count(format_args!("group {group}: {code}: {reason}"));
        }
        _ => tracing::debug!(target: log::TARGET, %group, %code, reason, "refused a request of a Kafka client"),
    }
}

/// Asks one of the coordinators.
pub(super) async fn ask_coordinator(
    member: &Arc<Member>,
    session: &Session,
    index: PartitionIndex,
    (by, request): (Requester, KafkaRequest),
    deadline: Instant,
    claim: Option<Claim>,
) -> Result<KafkaAnswer, KafkaError> {
    let state = member.metadata.state();
    let understood = match &request {
        KafkaRequest::ModernHeartbeat(_) => state.modern_groups(),
        _ => state.kafka_batches(),
    };
    let understood = understood.map_err(not_yet)?;
    let topic = coordinators::topic(member, deadline.min(default_deadline())).await.map_err(unavailable)?;
    let coordinator = PartitionId { topic, index };
    let reply = session
        .client
        .broker
        .coordinators
        .coordinate_kafka(member, understood, coordinator, (by, request), claim, deadline)
        .await;
    reply.map_err(unavailable)?.map_err(KafkaError::from)
}

/// A node may run an older build, which would not understand the group. The client tries again.
pub(super) fn not_yet(error: impl std::fmt::Display) -> KafkaError {
    KafkaError::new(ErrorCode::COORDINATOR_NOT_AVAILABLE, error.to_string())
}

/// Clients look for the coordinator again and go on, whatever kept it from answering.
pub(super) fn unavailable(error: ApiError) -> KafkaError {
    let code = match error.code {
        ApiCode::NotLeader | ApiCode::NotReady | ApiCode::UnknownPartition => ErrorCode::NOT_COORDINATOR,
        _ => ErrorCode::COORDINATOR_NOT_AVAILABLE,
    };
    KafkaError::new(code, error.message)
}

/// The error for an answer of the wrong kind: a bug.
pub(super) fn unexpected(answer: &KafkaAnswer) -> KafkaError {
    KafkaError::new(ErrorCode::UNKNOWN_SERVER_ERROR, format!("unexpected answer {answer:?}"))
}

impl From<KafkaRefusal> for KafkaError {
    fn from(refusal: KafkaRefusal) -> Self {
        let code = match &refusal {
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
            // What Kafka says, too, if it cannot save an assignment.
            KafkaRefusal::AssignmentTooLarge => ErrorCode::UNKNOWN_SERVER_ERROR,
            KafkaRefusal::LimitReached(_) => ErrorCode::POLICY_VIOLATION,
            KafkaRefusal::NotesTooLarge => ErrorCode::OFFSET_METADATA_TOO_LARGE,
        };
        Self::new(code, refusal.to_string())
    }
}
