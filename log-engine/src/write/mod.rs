//! Everything that writes to the disk while logs are open: appends by the writer threads, the rest by one more thread.

mod counters;
mod dirty;
mod stalled;
mod job;
mod maintenance;
mod publish;
mod roll;
mod writers;

pub(crate) use counters::Counters;
pub use counters::{SYNC_TIME_BOUNDS_US, SyncTimes, WriterStats};
pub(crate) use dirty::zeros_to_step;
pub use job::Completion;
pub(crate) use job::{Job, Mark, WriteJob};
pub(crate) use maintenance::{Maintenance, MaintenanceJob, MaintenanceQueue};
pub(crate) use publish::{checkpoint_state, publish, read_small_file, replace_file, replace_file_by, unfinished};
pub(crate) use roll::{Roll, create_first};
pub(crate) use writers::{LogWriters, WriterHandle};
