//! Checks the promises of the control plane, which a history of records cannot show: a cluster may lose nothing, and still
//! place replicas badly, never finish a task, or tell its operator something that is not true.
//!
//! An operator uses only the SDK and the readiness probe. In every simulated run it checks that the healed cluster
//! settles (`liveness.rs`), and follows the [`Procedure`]s of the run. Each of them checks one promise, in a file of its own.

mod caught_up;
mod join;
mod liveness;
mod operator;
mod phases;
mod placement;
mod procedure;
mod recovery;
mod tasks;

pub(super) use phases::ControlPlane;
pub use procedure::Procedure;
