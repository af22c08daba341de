//! Finds the resource for which appends queue, if there is one.

use std::time::Duration;

use quorate_log_engine::WriterStats;

/// The CPUs are congested if timers run later than this on average. They have a resolution of one millisecond.
const LATENESS_MAX: Duration = Duration::from_millis(2);
/// The followers or the network are congested if round trips to most nodes take this much longer than usual.
const PEER_DELAY_MAX: Duration = Duration::from_millis(10);
/// The disk is congested if large syncs take longer than this, and this many times as long as small ones.
const SYNC_TIME_MAX: Duration = Duration::from_millis(5);
const SYNC_FACTOR: u32 = 3;
/// The duration of a smaller sync is the latency of the disk rather than the result of load.
const LARGE_SYNC_BYTES: u64 = 128 << 10;

/// A resource that limits the throughput of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Resource {
    /// Its CPUs.
    Cpu,
    /// The bandwidth of its disk.
    Disk,
    /// The network, or the CPUs of most other nodes.
    Peers,
}

impl Resource {
    /// All resources.
    pub const ALL: [Self; 3] = [Self::Cpu, Self::Disk, Self::Peers];

    /// Returns the name in metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Cpu => "cpu",
            Self::Disk => "disk",
            Self::Peers => "peers",
        }
    }
}

/// Returns the congested resource. A node that is late itself also sees late syncs and responses, so its CPUs come
/// first.
pub(super) fn congested(lateness: Duration, is_disk_congested: bool, peer_delay: Duration) -> Option<Resource> {
    let found = [
        (Resource::Cpu, lateness > LATENESS_MAX),
        (Resource::Disk, is_disk_congested),
        (Resource::Peers, peer_delay > PEER_DELAY_MAX),
    ];
    found.into_iter().find_map(|(resource, is_congested)| is_congested.then_some(resource))
}

/// Distinguishes a disk that has too much to write from one with a high latency.
#[derive(Debug, Default)]
pub(super) struct DiskLoad {
    before: WriterStats,
    /// The duration of a sync without congestion.
    latency: Option<Duration>,
    is_congested: bool,
}

impl DiskLoad {
    /// Takes the current totals of the writers. With the smallest window, load does not explain any sync.
    pub(super) fn update(&mut self, totals: WriterStats, has_smallest_window: bool) {
        let count = |stats: &WriterStats| stats.sync_times.counts.iter().sum::<u64>();
        let syncs = count(&totals).saturating_sub(count(&self.before));
        if syncs == 0 {
            return;
        }
        let time =
            Duration::from_micros(totals.sync_times.sum_us.saturating_sub(self.before.sync_times.sum_us) / syncs);
        let is_small = totals.bytes.saturating_sub(self.before.bytes) / syncs < LARGE_SYNC_BYTES;
        self.before = totals;
        let latency = match self.latency {
            // One sample may contain a pause of the disk or of the process.
            Some(latency) if time > latency && (is_small || has_smallest_window) => (7 * latency + time) / 8,
            Some(latency) => latency.min(time),
            None => time,
        };
        self.latency = Some(latency);
        self.is_congested = !is_small && time > SYNC_TIME_MAX.max(latency * SYNC_FACTOR);
    }

    pub(super) fn latency(&self) -> Duration {
        self.latency.unwrap_or_default()
    }

    pub(super) fn is_congested(&self) -> bool {
        self.is_congested
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: u64 = 4 << 10;
    const LARGE: u64 = 4 << 20;

    /// Records twenty samples of one sync each, and returns whether the disk is then congested.
    fn after_syncs(disk: &mut DiskLoad, bytes: u64, time_ms: u64, has_smallest_window: bool) -> bool {
        for _ in 0..20 {
            let mut totals = disk.before;
            totals.sync_times.counts[0] += 1;
            totals.sync_times.sum_us += time_ms * 1_000;
            totals.bytes += bytes;
            disk.update(totals, has_smallest_window);
        }
        disk.is_congested()
    }

    #[test]
    fn only_syncs_that_are_slow_because_of_their_size_are_congestion() {
        let mut disk = DiskLoad::default();
        assert!(!after_syncs(&mut disk, SMALL, 1, false));
        assert!(after_syncs(&mut disk, LARGE, 60, false));
        assert!(!after_syncs(&mut disk, SMALL, 50, false), "the disk has become slow");
        assert!(!after_syncs(&mut disk, LARGE, 60, false));
    }

    #[test]
    fn a_disk_that_stays_slow_with_the_smallest_window_has_a_high_latency() {
        let mut disk = DiskLoad::default();
        after_syncs(&mut disk, SMALL, 1, false);
        assert!(!after_syncs(&mut disk, LARGE, 60, true));
        assert!(disk.latency() > Duration::from_millis(50));
    }
}
