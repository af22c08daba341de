//! The requests of transactional producers and of operators. Each is served by the coordinator that it concerns, which
//! this node must lead. Batches take the usual way, in `partitions/append.rs`.
//!
//! The protocol layers check the permissions. Lists and descriptions are filtered here.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::{Name, PartitionId, PartitionIndex, TopicId, TopicName, TransactionalId, limits};
use quorate_coordinator::{
    Arrival, KafkaRefusal, Operation, PendingCommit, PendingRefusal, Refusal, Reply, TransactionRefusal,
};
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{
    ApiError, ErrorCode, ProducerEpoch, TransactionInfo, coordinator_of, transaction_coordinator_of,
};
use tokio::time::Instant;

use crate::{
    access::{self, PendingAudit},
    coordinators::{self, next_event},
    errors,
    locate::find_led,
    session::ClientSession,
};

pub use crate::transaction_service::Writer;
pub use quorate_coordinator::{KafkaOffset, OffsetsOf};
pub use quorate_raft::WallClock;

/// The maximum number of ids in one page of a list.
const PAGE_LENGTH: usize = 2_000;

/// The error of a request about a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionError {
    /// The coordinator of the transaction has rejected it.
    Refused(TransactionRefusal),
    /// The consumer group has rejected the offsets of a native member.
    Group(Refusal),
    /// The consumer group has rejected the offsets of a Kafka client, or has reached a limit.
    KafkaGroup(KafkaRefusal),
    /// The request has not reached its coordinator, or its outcome is unknown.
    Api(ApiError),
}

impl From<ApiError> for TransactionError {
    fn from(error: ApiError) -> Self {
        Self::Api(error)
    }
}

impl From<TransactionError> for ApiError {
    fn from(error: TransactionError) -> Self {
        match error {
            TransactionError::Refused(refusal) => refusal.into(),
            TransactionError::Group(refusal) => refusal.into(),
            TransactionError::KafkaGroup(refusal) => Self::new(ErrorCode::LimitReached, refusal.to_string()),
            TransactionError::Api(error) => error,
        }
    }
}

/// Returns the transactions topic, and creates it if it does not exist.
pub async fn topic(joined: &Arc<JoinedNode>, deadline: Instant) -> Result<TopicId, ApiError> {
    joined.metadata.state().transactions().map_err(|not_yet| errors::below_level(&not_yet))?;
    coordinators::topic_named(joined, TopicName::transactions(), deadline).await
}

fn arrival(session: &ClientSession) -> Arrival {
    Arrival { opened: session.opened, arrived: next_event() }
}

async fn operate(
    session: &ClientSession,
    id: &TransactionalId,
    operation: Operation,
    deadline: Instant,
) -> Result<Reply, TransactionError> {
    let decided =
        session.broker.transactions.operate(session.joined()?, id, operation, Some(arrival(session)), deadline);
    decided.await?.map_err(TransactionError::Refused)
}

fn producer_of(reply: Reply) -> Result<ProducerEpoch, TransactionError> {
    let Reply::Producer(producer) = reply else {
        return Err(ApiError::new(ErrorCode::Unavailable, format!("unexpected reply {reply:?}")).into());
    };
    Ok(producer)
}

/// Ends the transaction of an earlier producer, and returns the new one. See [`Operation::Init`].
pub async fn init(
    session: &ClientSession,
    id: &TransactionalId,
    timeout: Duration,
    current: Option<ProducerEpoch>,
    is_ordered: bool,
    deadline: Instant,
) -> Result<ProducerEpoch, TransactionError> {
    let most = session.joined()?.config.limits.transaction_timeout;
    if !(Duration::from_millis(1)..=most).contains(&timeout) {
        return Err(TransactionError::Refused(TransactionRefusal::InvalidTimeout(format!(
            "the transaction timeout is {} ms, but must be between 1 and {} ms; change it, or raise \
             limits.transaction_timeout",
            timeout.as_millis(),
            most.as_millis()
        ))));
    }
    producer_of(operate(session, id, Operation::Init { timeout, current, is_ordered }, deadline).await?)
}

/// Adds existing partitions to a transaction. A consumer group takes part as the partition of its coordinator.
pub async fn add(
    session: &ClientSession,
    id: &TransactionalId,
    producer: ProducerEpoch,
    participants: Vec<PartitionId>,
    deadline: Instant,
) -> Result<(), TransactionError> {
    operate(session, id, Operation::Add { producer, participants }, deadline).await.map(drop)
}

/// Commits or aborts a transaction, and waits until all participants have its marker. Returns the next producer.
pub async fn end(
    session: &ClientSession,
    id: &TransactionalId,
    producer: ProducerEpoch,
    commit: bool,
    raises_epoch: bool,
    deadline: Instant,
) -> Result<ProducerEpoch, TransactionError> {
    producer_of(operate(session, id, Operation::End { producer, commit, raises_epoch }, deadline).await?)
}

/// Aborts the open transaction of an id without its producer, and audits that. Returns false if none is open.
pub async fn abort(session: &ClientSession, id: &TransactionalId, deadline: Instant) -> Result<bool, ApiError> {
    let audit = PendingAudit::new(|outcome| session.access.audit_abort(id, outcome));
    let aborted = operate(session, id, Operation::Abort, deadline).await.map_err(ApiError::from);
    let aborted = aborted.map(|reply| reply == Reply::Aborted(true));
    audit.finish(access::outcome(&aborted).filter(|_| aborted != Ok(false)));
    aborted
}

/// Describes an id, with the participants that the client may see.
pub async fn describe(
    session: &ClientSession,
    id: &TransactionalId,
    deadline: Instant,
) -> Result<Option<TransactionInfo>, TransactionError> {
    let joined = session.joined()?;
    let wanted = id.clone();
    let described = session
        .broker
        .transactions
        .query(joined, transaction_coordinator_of(id), deadline, move |state| state.describe(&wanted));
    let mut info = described.await?;
    let state = joined.metadata.state();
    if let Some(info) = &mut info {
        info.participants.retain(|participant| {
            state.topic(participant.topic).is_some_and(|topic| session.access.sees(&state, topic))
        });
    }
    Ok(info)
}

/// Returns one page of the ids of a coordinator that the client may see, and the start of the next page.
pub async fn list(
    session: &ClientSession,
    coordinator: PartitionIndex,
    after: Option<TransactionalId>,
    unfinished_only: bool,
    deadline: Instant,
) -> Result<(Vec<TransactionInfo>, Option<TransactionalId>), TransactionError> {
    let joined = session.joined()?;
    let access = session.access.clone();
    let metadata = joined.metadata.state();
    let listed = session.broker.transactions.query(joined, coordinator, deadline, move |state| {
        let visible =
            state.list(after.as_ref(), unfinished_only).filter(|info| access.sees_transaction(&metadata, &info.id));
        visible.take(PAGE_LENGTH).collect::<Vec<_>>()
    });
    let page = listed.await?;
    let next = page.get(PAGE_LENGTH - 1).map(|last| last.id.clone());
    Ok((page, next))
}

/// Returns the partitions for which a transaction has offsets of a group. This node must be the coordinator of the
/// group.
pub async fn pending_offsets(
    session: &ClientSession,
    group: Name,
    deadline: Instant,
) -> Result<Vec<PartitionId>, ApiError> {
    let joined = session.joined()?;
    let coordinator =
        PartitionId { topic: coordinators::topic(joined, deadline).await?, index: coordinator_of(&group) };
    session
        .broker
        .coordinators
        .call(joined, coordinator, deadline, move |state, _, _| state.pending_partitions(&group))
        .await
}

/// Adds offsets of a consumer group to a transaction. This node must be the coordinator of the group.
pub async fn commit_offsets(
    session: &ClientSession,
    writer: Writer,
    producer: ProducerEpoch,
    group: Name,
    offsets_of: OffsetsOf,
    offsets: Vec<(PartitionId, KafkaOffset)>,
    deadline: Instant,
) -> Result<(), TransactionError> {
    let joined = session.joined()?;
    let arrival = arrival(session);
    if offsets.len() > limits::OFFSETS_PER_TRANSACTION_MAX {
        let message = format!(
            "a transaction can commit at most {} offsets for a group; use smaller transactions",
            limits::OFFSETS_PER_TRANSACTION_MAX
        );
        return Err(TransactionError::Refused(TransactionRefusal::LimitReached(message)));
    }
    let coordinator =
        PartitionId { topic: coordinators::topic(joined, deadline).await?, index: coordinator_of(&group) };
    find_led(joined, coordinator)?;
    let enlisted = session.broker.transactions.enlist(joined, &writer, producer, coordinator).await?;
    let enlistment = enlisted.map_err(TransactionError::Refused)?;
    let by = session.access.as_member(&joined.metadata.state(), &group);
    let commit =
        PendingCommit { group, by, member: offsets_of, producer_id: producer.id, enlistment, arrival, offsets };
    let committed = session
        .broker
        .coordinators
        .call(joined, coordinator, deadline, |state, now_ms, now| state.commit_in_transaction(commit, now_ms, now));
    committed.await?.map_err(|refusal| match refusal {
        PendingRefusal::Transaction(refusal) => TransactionError::Refused(refusal),
        PendingRefusal::Group(refusal) => TransactionError::Group(refusal),
        PendingRefusal::KafkaGroup(refusal) => TransactionError::KafkaGroup(refusal),
    })
}
