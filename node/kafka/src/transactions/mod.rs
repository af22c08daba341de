//! The Kafka APIs of transactions, in both versions of the protocol. With version 2 (KIP-890), Produce and
//! TxnOffsetCommit add their participant to the transaction, and EndTxn raises the epoch.
//!
//! Transactional batches arrive through `records::produce`.

pub(crate) mod add_participants;
pub(crate) mod describe_producers;
pub(crate) mod describe_transactions;
pub(crate) mod end_txn;
mod failure;
pub(crate) mod init_producer;
pub(crate) mod list_transactions;
pub(crate) mod txn_offset_commit;

use quorate_protocol::TransactionState;

/// Returns Kafka's name for a state.
fn state_name(state: TransactionState) -> &'static str {
    match state {
        TransactionState::Empty => "Empty",
        TransactionState::Open => "Ongoing",
        TransactionState::Committing => "PrepareCommit",
        TransactionState::Aborting => "PrepareAbort",
        TransactionState::Committed => "CompleteCommit",
        TransactionState::Aborted => "CompleteAbort",
    }
}
