//! The deletion of records. `policy` decides what a topic retains, and `retain` applies it to the segments, the
//! compacted `runs` and the `tiered` chunks. `maintenance` and `erasure` then remove the files, as far as `purge`
//! allows.

mod erasure;
mod maintenance;
mod policy;
mod purge;
mod retain;
mod runs;
mod tiered;

use std::collections::BTreeMap;

use parking_lot::Mutex;

pub(super) use policy::ms;
pub use policy::{Retention, is_due};

/// The state of retention that only a running replica has. It is rebuilt on demand after a restart.
///
/// Lock order: no two of these locks are held together. Only `rebuilt_checkpoint` is held across a wait.
#[derive(Debug, Default)]
pub(super) struct RetentionState {
    /// The own leader time of the first entry that has one, for each sealed segment looked up so far, by segment
    /// number; `None` if none was found.
    first_times: Mutex<BTreeMap<u64, Option<i64>>>,
    /// Locked until the log has the shortest span, so that concurrent changes arrive there in order.
    segment_spans: Mutex<retain::SegmentSpans>,
    /// Kept until it has been written. Locked for a whole attempt to erase, so that attempts do not overlap.
    rebuilt_checkpoint: tokio::sync::Mutex<Option<erasure::RebuiltCheckpoint>>,
}
