//! Keeps the records of a tiered topic on disk until their rows are in files. Otherwise a restart would have to index them from the
//! archive, and conditions would wait for the store.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A hold expires, so that an index that cannot be written does not keep a disk full.
const HOLD_TIME: Duration = Duration::from_secs(10);

/// The greatest offset at which the log may begin, until a time.
#[derive(Debug)]
pub(in crate::partition) struct IndexHold(Mutex<(u64, Instant)>);

impl IndexHold {
    /// A replica that starts with records keeps them until its index, if it has one, has been opened.
    pub(in crate::partition) fn new(has_records: bool) -> Self {
        Self(Mutex::new((if has_records { 0 } else { u64::MAX }, Instant::now() + HOLD_TIME)))
    }

    pub(super) fn renew(&self, start_max: u64) {
        *self.0.lock() = (start_max, Instant::now() + HOLD_TIME);
    }

    pub(in crate::partition) fn start_max(&self) -> u64 {
        let (start_max, until) = *self.0.lock();
        if Instant::now() < until { start_max } else { u64::MAX }
    }
}
