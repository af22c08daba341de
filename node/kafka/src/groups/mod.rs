//! Asks the coordinators of consumer groups, and says what they refuse in Kafka's codes.

use std::sync::Arc;

use quorate_cluster_config::{Name, PartitionId, PartitionIndex, limits::REBALANCE_TIMEOUT_BOUNDS};
use quorate_coordinator::{KafkaAnswer, KafkaRefusal, KafkaRequest, Requester};
use quorate_kafka_protocol::{ApiKey, ErrorCode};
use quorate_metadata::AuditOutcome;
use quorate_protocol::{ApiError, ErrorCode as ApiCode, coordinator_of};
use tokio::time::Instant;

use super::{names::Names, refusal::Refusal, requests::default_deadline};
use crate::{access, audit::GroupChange, clients::Claim, cluster::Member, coordinators, strangers};

/// The name of a group, if the client may do with it what a request needs. Whether there is such a group does not matter, so the answer
/// does not tell.
pub(super) fn parse(member: &Member, names: &Names, api: ApiKey, name: &str) -> Result<Name, Refusal> {
    let group = Name::parse(name).map_err(|error| Refusal::new(ErrorCode::INVALID_GROUP_ID, error.to_string()))?;
    let needed = access::on_groups(api);
    if names.access().on_group(&member.metadata.state(), &group) < needed {
        names.access().note_refused(&access::right_on_group(&group, needed));
        let message = format!("this user has no right to do that with the group {group}");
        return Err(Refusal::new(ErrorCode::GROUP_AUTHORIZATION_FAILED, message));
    }
    Ok(group)
}

/// Asks the coordinator of a group, which this node must be. A change from outside of the group has its record in the audit.
pub(super) async fn ask(
    member: &Arc<Member>,
    names: &Names,
    group: &Name,
    request: KafkaRequest,
) -> Result<KafkaAnswer, Refusal> {
    let access = names.access();
    let change = if access.audit().is_on() { GroupChange::of_kafka(&request) } else { None };
    let request = (access.as_member(&member.metadata.state(), group), request);
    let answer = ask_coordinator(member, coordinator_of(group), request, default_deadline(), None).await;
    if let Some(change) = change {
        let outcome = match &answer {
            Ok(_) => Some(AuditOutcome::Done),
            // No answer came: it may have been done.
            Err(refusal) if refusal.code == ErrorCode::COORDINATOR_NOT_AVAILABLE => Some(AuditOutcome::Unknown),
            Err(_) => None,
        };
        outcome.into_iter().for_each(|outcome| access.note_group(&member.metadata.state(), &change, outcome));
    }
    answer.inspect_err(|refusal| log(group, refusal))
}

/// Asks for something that depends on other clients. The claim on the node's memory ends once the coordinator has the request.
pub(super) async fn wait(
    member: &Arc<Member>,
    names: &Names,
    group: &Name,
    request: KafkaRequest,
    claim: Claim,
) -> Result<KafkaAnswer, Refusal> {
    // The coordinator itself waits no longer than the timeouts of the members say.
    let deadline = Instant::now() + 3 * *REBALANCE_TIMEOUT_BOUNDS.end();
    let request = (names.access().as_member(&member.metadata.state(), group), request);
    let answer = ask_coordinator(member, coordinator_of(group), request, deadline, Some(claim)).await;
    answer.inspect_err(|refusal| log(group, refusal))
}

/// Says what clients cannot tell their users, as most codes have no text in Kafka's protocol.
fn log(group: &Name, refusal: &Refusal) {
    let (code, reason) = (refusal.code, refusal.message.as_deref().unwrap_or_default());
    match code {
        ErrorCode::INCONSISTENT_GROUP_PROTOCOL
        | ErrorCode::GROUP_MAX_SIZE_REACHED
        | ErrorCode::INVALID_SESSION_TIMEOUT
        | ErrorCode::POLICY_VIOLATION
        | ErrorCode::UNKNOWN_SERVER_ERROR => {
            strangers::REFUSED_KAFKA_REQUEST.count(format_args!("group {group}: {code}: {reason}"));
        }
        _ => tracing::debug!(%group, %code, reason, "refused a request of a Kafka client"),
    }
}

/// Asks one of the coordinators.
pub(super) async fn ask_coordinator(
    member: &Arc<Member>,
    index: PartitionIndex,
    (by, request): (Requester, KafkaRequest),
    deadline: Instant,
    claim: Option<Claim>,
) -> Result<KafkaAnswer, Refusal> {
    let state = member.metadata.state();
    let understood = match &request {
        KafkaRequest::ModernHeartbeat(_) => state.modern_groups(),
        _ => state.kafka_batches(),
    };
    let understood = understood.map_err(not_yet)?;
    let topic = coordinators::topic(member, deadline.min(default_deadline())).await.map_err(unavailable)?;
    let coordinator = PartitionId { topic, index };
    let reply = coordinators::coordinate_kafka(member, understood, coordinator, (by, request), claim, deadline).await;
    reply.map_err(unavailable)?.map_err(Refusal::from)
}

/// A node may run an older build, which would not understand the group. The client tries again.
pub(super) fn not_yet(error: impl std::fmt::Display) -> Refusal {
    Refusal::new(ErrorCode::COORDINATOR_NOT_AVAILABLE, error.to_string())
}

/// Clients look for the coordinator again and go on, whatever kept it from answering.
pub(super) fn unavailable(error: ApiError) -> Refusal {
    let code = match error.code {
        ApiCode::NotLeader | ApiCode::NotReady | ApiCode::UnknownPartition => ErrorCode::NOT_COORDINATOR,
        _ => ErrorCode::COORDINATOR_NOT_AVAILABLE,
    };
    Refusal::new(code, error.message)
}

/// The error for an answer of the wrong kind: a bug.
pub(super) fn unexpected(answer: &KafkaAnswer) -> Refusal {
    Refusal::new(ErrorCode::UNKNOWN_SERVER_ERROR, format!("unexpected answer {answer:?}"))
}

impl From<KafkaRefusal> for Refusal {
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
