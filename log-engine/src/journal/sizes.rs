//! The choice between the journal, which writes the bytes twice, and a sync of their own segment.

use std::time::Duration;

/// The cost of writing a byte again, in nanoseconds. It corresponds to 125 MB/s, a common limit of cloud volumes.
const BYTE_COST_NS: u64 = 8;
/// This many running syncs double the cost of another one, because disks also limit their operations per second.
const SYNCS_THAT_DOUBLE: u32 = 4;
/// A write of this many times the small size is large.
const LARGE_FACTOR: u64 = 8;

/// The sizes between which the choice depends on the disk: small writes always use the journal, and large ones never
/// do.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WriteSizes {
    pub(super) small_below: u64,
}

impl Default for WriteSizes {
    fn default() -> Self {
        Self { small_below: 16 << 10 }
    }
}

impl WriteSizes {
    pub(crate) fn is_large(self, bytes: u64) -> bool {
        bytes / LARGE_FACTOR >= self.small_below
    }

    /// Returns true if writing the bytes again costs less than another sync beside those that are `running`.
    pub(crate) fn suits_journal(self, bytes: u64, sync_latency: Duration, running: impl FnOnce() -> usize) -> bool {
        if bytes < self.small_below {
            return bytes > 0;
        }
        let sync_cost = sync_latency + sync_latency * running() as u32 / SYNCS_THAT_DOUBLE;
        !self.is_large(bytes) && Duration::from_nanos(bytes * BYTE_COST_NS) < sync_cost
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_or_many_syncs_send_more_writes_to_the_journal_but_never_large_ones() {
        let first_direct_kib = |(sync_us, running)| {
            (1..1_000)
                .find(|kib| !WriteSizes::default().suits_journal(kib << 10, Duration::from_micros(sync_us), || running))
        };
        let disks = [(0, 0), (100, 0), (100, 12), (500, 0), (2_000, 0), (10_000, 100)];
        assert_eq!(disks.map(first_direct_kib), [16, 16, 49, 62, 128, 128].map(Some));
    }
}
