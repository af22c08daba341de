//! The part of a partition's leader in transactions.
//!
//! `docs/internals/transactions.md` explains the design. The coordinators decide the outcomes.

mod enlistments;
mod leader;

pub use enlistments::Enlisted;
pub(super) use enlistments::Enlistments;
pub use leader::{Marker, ProducerStatus};
