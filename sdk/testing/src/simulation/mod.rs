//! Deterministic simulation.

mod minimize;
mod subprocess;

#[doc(hidden)]
pub use minimize::minimize;
#[doc(hidden)]
pub use quorate_scheduler::{IS_SUPPORTED, Process, add_to_trace};
#[doc(hidden)]
pub use subprocess::{Finished, run_scheduled};

/// Returns true if this process runs in virtual time.
#[must_use]
pub fn is_simulated() -> bool {
    quorate_scheduler::is_active()
}
