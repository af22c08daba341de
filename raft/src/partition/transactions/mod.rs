//! The part of a partition's leader in transactions.
//!
//! `docs/internals/transactions.md` explains the design. The coordinators decide the outcomes.

mod leader;

pub(super) use leader::Enlistments;
pub use leader::{Enlisted, Marker, ProducerStatus};
