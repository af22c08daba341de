//! Statistics of the writer threads: counters and sync durations.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::{Duration, Instant},
};

use parking_lot::Mutex;

/// The time after which the fastest sync is forgotten. A busy disk has many slow syncs in a row, and would get even
/// busier if they sent more writes through the journal.
const LATENCY_WINDOW: Duration = Duration::from_secs(1);

/// Counters since the start of the threads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriterStats {
    /// Appends, votes and other writes requested.
    pub requests: u64,
    /// `fdatasync` calls made.
    pub syncs: u64,
    /// Bytes of frames and headers written.
    pub bytes: u64,
    /// Small writes that could not use the journal, so that their log had to sync its own file. A few are normal when
    /// the load rises.
    pub journal_misses: u64,
    /// Writer threads whose journal is disabled, or soon will be, because a write or sync has failed.
    pub journals_out_of_use: u64,
    /// The durations of the syncs.
    pub sync_times: SyncTimes,
    /// Logs whose writes wait now, because the process has reached its open file limit.
    pub waiting_logs: u64,
}

/// The histogram of sync times: the upper bounds of its buckets, in microseconds. One more bucket counts longer syncs.
pub const SYNC_TIME_BOUNDS_US: [u64; 12] =
    [100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 1_000_000];

/// A histogram of sync durations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SyncTimes {
    /// Syncs in each bucket of [`SYNC_TIME_BOUNDS_US`]; the last one has no upper bound.
    pub counts: [u64; SYNC_TIME_BOUNDS_US.len() + 1],
    /// The total time of all syncs, in microseconds.
    pub sum_us: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Counters {
    requests: AtomicU64,
    syncs: AtomicU64,
    bytes: AtomicU64,
    journal_misses: AtomicU64,
    sync_times: [AtomicU64; SYNC_TIME_BOUNDS_US.len() + 1],
    sync_time_us: AtomicU64,
    sync_latency_us: AtomicU64,
    /// The start of the current window, and its fastest sync.
    window: Mutex<Option<(Instant, u64)>>,
    /// Logs that are currently waiting for a file descriptor.
    pub(super) waiting: AtomicU64,
}

impl Counters {
    /// Returns the current values.
    pub(super) fn read(&self, journals_out_of_use: usize) -> WriterStats {
        WriterStats {
            requests: self.requests.load(Relaxed),
            syncs: self.syncs.load(Relaxed),
            bytes: self.bytes.load(Relaxed),
            journal_misses: self.journal_misses.load(Relaxed),
            journals_out_of_use: journals_out_of_use as u64,
            sync_times: SyncTimes {
                counts: self.sync_times.each_ref().map(|count| count.load(Relaxed)),
                sum_us: self.sync_time_us.load(Relaxed),
            },
            waiting_logs: self.waiting.load(Relaxed),
        }
    }

    pub(super) fn count_request(&self) {
        self.requests.fetch_add(1, Relaxed);
    }

    /// Counts a sync. Called before it begins.
    pub(crate) fn count_sync(&self) {
        self.syncs.fetch_add(1, Relaxed);
    }

    /// Records the time of a sync.
    pub(crate) fn count_sync_time(&self, took: Duration) {
        let us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let range = SYNC_TIME_BOUNDS_US.iter().take_while(|bound| us > **bound).count();
        self.sync_times[range].fetch_add(1, Relaxed);
        self.sync_time_us.fetch_add(us, Relaxed);
        self.note_latency(us, Instant::now());
    }

    fn note_latency(&self, us: u64, now: Instant) {
        let mut window = self.window.lock();
        let (began, fastest) = window.get_or_insert((now, us));
        *fastest = us.min(*fastest);
        self.sync_latency_us.fetch_min(us, Relaxed);
        if now >= *began + LATENCY_WINDOW {
            self.sync_latency_us.store(*fastest, Relaxed);
            *window = None;
        }
    }

    /// The time of the fastest sync of this window and the last one, which reflects the disk rather than the load.
    pub(super) fn sync_latency(&self) -> Duration {
        Duration::from_micros(self.sync_latency_us.load(Relaxed))
    }

    pub(super) fn count_journal_misses(&self, writes: usize) {
        self.journal_misses.fetch_add(writes as u64, Relaxed);
    }

    pub(super) fn count_bytes(&self, bytes: u64) {
        self.bytes.fetch_add(bytes, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_disk_is_not_taken_for_a_slow_one() {
        let counters = Counters::default();
        let mut now = Instant::now();
        let mut after_syncs = |count, us| {
            for _ in 0..count {
                now += Duration::from_millis(1);
                counters.note_latency(us, now);
            }
            counters.sync_latency().as_micros()
        };
        let phases = [(1_500, 100), (900, 5_000), (1_200, 2_000), (1, 100)];
        assert_eq!(phases.map(|(count, us)| after_syncs(count, us)), [100, 100, 2_000, 100]);
    }
}
