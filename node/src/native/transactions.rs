//! The native requests to the coordinators of transactions and, within a transaction, to those of consumer groups.

use quorate_node_broker::{
    access::Requirement,
    session::ClientSession,
    transactions::{self, KafkaOffset, OffsetsOf, Writer},
};
use quorate_protocol::{
    ApiError, InTransaction, TransactionOffsets, TransactionOperation, TransactionRequest, TransactionResponse,
};
use tokio::time::Instant;

pub(super) async fn coordinate(
    session: &ClientSession,
    request: TransactionRequest,
    deadline: Instant,
) -> Result<TransactionResponse, ApiError> {
    Ok(match request.operation {
        TransactionOperation::Init { id, timeout } => {
            TransactionResponse::Producer(transactions::init(session, &id, timeout, None, false, deadline).await?)
        }
        TransactionOperation::End { id, producer, commit } => {
            TransactionResponse::Producer(transactions::end(session, &id, producer, commit, true, deadline).await?)
        }
        TransactionOperation::Abort { id } => {
            TransactionResponse::Aborted(transactions::abort(session, &id, deadline).await?)
        }
        TransactionOperation::Describe { id } => {
            let state = session.joined()?.metadata.state();
            if !session.access.sees_transaction(&state, &id) {
                session.access.check(&state, Requirement::Transaction(&id))?;
            }
            TransactionResponse::Described(transactions::describe(session, &id, deadline).await?)
        }
        TransactionOperation::List { after, unfinished_only } => {
            let (transactions, next) =
                transactions::list(session, request.coordinator.index, after, unfinished_only, deadline).await?;
            TransactionResponse::Listed { transactions, next }
        }
    })
}

pub(super) async fn commit_offsets(
    session: &ClientSession,
    request: InTransaction<TransactionOffsets>,
    deadline: Instant,
) -> Result<(), ApiError> {
    let InTransaction { id, request: TransactionOffsets { producer, group, member, member_epoch, offsets, .. } } =
        request;
    let offset = |(partition, offset)| (partition, KafkaOffset { offset, leader_epoch: -1, metadata: String::new() });
    let writer = Writer { id, adds: true };
    let offsets = offsets.into_iter().map(offset).collect();
    Ok(transactions::commit_offsets(
        session,
        writer,
        producer,
        group,
        OffsetsOf::Native(member, member_epoch),
        offsets,
        deadline,
    )
    .await?)
}
