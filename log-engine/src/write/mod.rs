//! The write path of open logs: the writer threads append, pools sync and roll segments, and the maintenance thread
//! does the rest.

mod active_file;
mod commit;
mod counters;
mod dirty;
mod job;
mod maintenance;
mod pool;
mod publish;
mod queue;
mod recycling;
mod roll;
mod round;
mod syncs;
mod writers;

pub(crate) use active_file::ActiveFile;
pub(crate) use counters::Counters;
pub use counters::{SYNC_TIME_BOUNDS_US, SyncTimes, WriterStats};
pub(crate) use dirty::zeros_to_step;
pub use job::Completion;
pub(crate) use job::{Job, Mark, WriteJob};
pub(crate) use maintenance::{Maintenance, MaintenanceJob, MaintenanceQueue};
pub(crate) use pool::Pool;
pub(crate) use publish::{
    checkpoint_state, publish, read_small_file, remove_if_present, replace_file, replace_file_by, unfinished,
};
pub(crate) use recycling::Recycling;
pub(crate) use roll::{Roll, create_first};
pub(crate) use writers::LogWriters;
