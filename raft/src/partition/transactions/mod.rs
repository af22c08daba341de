//! Transactions in one partition: the reads that leave them out, and the leader's part in them.
//!
//! `docs/internals/transactions.md` explains the design. The coordinators decide the outcomes.

mod leader;
mod read;

pub(super) use leader::Enlistments;
pub use leader::{Enlisted, Marker, ProducerStatus};
