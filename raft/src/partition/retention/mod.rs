//! The deletion of records. `policy` decides what a topic retains, and `retain` applies it to the segments, the compacted
//! `runs` and the `tiered` chunks. `maintenance` and `erasure` then remove the files.

mod erasure;
mod maintenance;
mod policy;
mod retain;
mod runs;
mod tiered;

pub(super) use erasure::RebuiltCheckpoint;
pub(super) use policy::ms;
pub use policy::{Retention, is_due};
pub(super) use retain::{FirstTimes, SegmentSpans};
