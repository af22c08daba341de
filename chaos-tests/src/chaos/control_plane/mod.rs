//! Checks the promises of the control plane, which a history of records cannot show: a cluster may lose nothing, and
//! still place replicas badly, never finish a task, or tell its operator something that is not true.
//!
//! An operator uses only the SDK and the readiness probe. In every simulated run it checks that the healed cluster
//! settles (`liveness.rs`), and follows the [`Procedure`]s of the run. Each of them checks one promise, in a file of
//! its own. Real and simulated runs can also have faults that last (`lasting/`).

mod caught_up;
mod join;
mod lasting;
mod liveness;
mod operator;
mod phases;
mod placement;
mod procedure;
mod recovery;
mod tasks;

pub use lasting::LastingFault;
pub(super) use lasting::REBUILD_AFTER;
pub(super) use phases::ControlPlane;
pub use procedure::Procedure;
