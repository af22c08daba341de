//! Process-wide counters of client activity. The node exports them as metrics.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;
use quorate_protocol::ErrorCode;

/// The upper bounds of the buckets of [`Counters::append_durations`].
pub const APPEND_BOUNDS_MS: [u64; 14] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 30_000];

/// The counters of this process.
pub static COUNTERS: Counters = Counters {
    produced_bytes: AtomicU64::new(0),
    produced_batches: AtomicU64::new(0),
    append_durations: [const { AtomicU64::new(0) }; APPEND_BOUNDS_MS.len() + 1],
    append_durations_us: AtomicU64::new(0),
    fetched_bytes: AtomicU64::new(0),
    group_commits: AtomicU64::new(0),
    group_members_lost: AtomicU64::new(0),
    transactions_committed: AtomicU64::new(0),
    transactions_aborted: AtomicU64::new(0),
    transactions_timed_out: AtomicU64::new(0),
    errors: Mutex::new(BTreeMap::new()),
};

/// Counters that only increase.
#[derive(Debug)]
pub struct Counters {
    /// Bytes of acknowledged batches.
    pub produced_bytes: AtomicU64,
    /// The number of acknowledged batches.
    pub produced_batches: AtomicU64,
    /// A histogram of the time from the arrival of a batch to its acknowledgment. The last bucket has no upper bound.
    pub append_durations: [AtomicU64; APPEND_BOUNDS_MS.len() + 1],
    /// The sum of those times.
    pub append_durations_us: AtomicU64,
    /// Bytes of batches sent to clients.
    pub fetched_bytes: AtomicU64,
    /// Offset commits that coordinators have stored.
    pub group_commits: AtomicU64,
    /// Members removed from consumer groups because they timed out, disconnected or did not release partitions.
    pub group_members_lost: AtomicU64,
    /// Committed transactions whose markers coordinators have delivered.
    pub transactions_committed: AtomicU64,
    /// The same for aborted transactions.
    pub transactions_aborted: AtomicU64,
    /// Transactions that coordinators have aborted after their timeout or a recovery.
    pub transactions_timed_out: AtomicU64,
    /// Rejected requests, by the name of the error code.
    pub errors: Mutex<BTreeMap<String, u64>>,
}

impl Counters {
    /// Counts a rejected request.
    pub fn count_error(&self, code: ErrorCode) {
        *self.errors.lock().entry(format!("{code:?}")).or_default() += 1;
    }

    /// Counts an acknowledged batch.
    pub(crate) fn count_append(&self, bytes: u64, duration: Duration) {
        self.produced_batches.fetch_add(1, Relaxed);
        self.produced_bytes.fetch_add(bytes, Relaxed);
        self.append_durations[bucket(duration)].fetch_add(1, Relaxed);
        self.append_durations_us.fetch_add(u64::try_from(duration.as_micros()).unwrap_or(u64::MAX), Relaxed);
    }
}

fn bucket(duration: Duration) -> usize {
    APPEND_BOUNDS_MS.partition_point(|bound| Duration::from_millis(*bound) < duration)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_append_is_counted_in_the_first_bucket_that_contains_it() {
        let buckets = [0, 1, 2, 3, 30_000, 30_001].map(|ms| bucket(Duration::from_millis(ms)));
        assert_eq!(buckets, [0, 0, 1, 2, 13, 14]);
    }
}
