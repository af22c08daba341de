//! Transactions in one partition: which are open and which were aborted, the reads that follow from that, and the
//! leader's part in them.
//!
//! `docs/internals/transactions.md` explains the design. The coordinators decide the outcomes.

mod leader;
mod read;
mod state;

pub(super) use leader::Enlistments;
pub use leader::{Enlisted, Marker, ProducerStatus};
pub use state::OpenTransaction;
pub(super) use state::is_commit;
pub(crate) use state::{Aborted, Transactions, decode_aborts};
