//! Makes mirrors writable: after checking that nothing is missing, or by force.

mod checked;
mod forced;
mod offsets;
mod source_state;
mod stranded;

pub use checked::Promoted;
pub use forced::{Forced, ForcedPartition, force_promotion};
pub use offsets::UncopiedGroups;
pub use stranded::StrandedRange;
