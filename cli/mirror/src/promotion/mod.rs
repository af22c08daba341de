//! Makes mirrors writable: after checking that nothing is missing, or by force.

mod checked;
mod forced;
mod source_state;

pub use checked::Promoted;
pub use forced::{Forced, ForcedPartition, force_promotion};
