//! The read path: recent entries come from memory, older ones from disk.

mod cold;
mod open_segments;
mod record_times;
mod tail;
mod tail_cache;
mod time_lookup;
mod walk;

pub use cold::ColdRead;
pub(crate) use cold::{Stretch, failed_read, point_is_before};
pub(crate) use open_segments::{OpenSegments, open_segment_file};
pub(crate) use record_times::RecordTimes;
pub use record_times::record_timestamps;
pub(crate) use tail::{FrameEnd, Tail};
pub(crate) use tail_cache::{CachedLog, TailCache};
pub(crate) use time_lookup::Part;
pub use time_lookup::{RecordTime, TimeLookup, TimeLookupStep, TimedRecord};
pub(crate) use walk::{Found, Walk, WalkSource};
