//! The state machine of a transaction coordinator. `docs/internals/transactions.md` explains the protocol.
//!
//! The node writes the rows, sends the markers of decided transactions, and delays the responses for an id until those
//! markers are committed.

mod lifecycle;
mod operations;
mod requests;
mod rows;
#[cfg(test)]
mod tests;

pub use lifecycle::{Decided, coordinator_of_number};
pub use requests::{Circumstances, Enlistment, Operation, Reply, TransactionRefusal};
pub use rows::{TransactionCoordinator, TransactionRow};
