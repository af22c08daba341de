//! Chooses the number of records for each run of the command.

use std::collections::BTreeMap;
use std::time::Duration;

/// The most that the size grows after one run.
const GROWTH_MAX: f64 = 8.0;

/// A size that follows the command's speed, and that halves the ranges in which a record has failed.
pub(super) struct BatchSize {
    records: usize,
    records_max: usize,
    /// The limit for runs that take more than half of the timeout.
    ceiling: usize,
    timeout: Duration,
    /// For each partition, the last offset of the latest batch that has failed.
    suspects: BTreeMap<u32, u64>,
}

impl BatchSize {
    pub(super) fn new(records_max: usize, timeout: Duration) -> Self {
        Self { records: records_max, records_max, ceiling: records_max, timeout, suspects: BTreeMap::new() }
    }

    /// Returns how many of the records at these offsets go into the next run, which is at least one.
    pub(super) fn next(&self, partition: u32, offsets: impl ExactSizeIterator<Item = u64>) -> usize {
        let available = offsets.len();
        let suspect_count =
            self.suspects.get(&partition).map_or(0, |last| offsets.take_while(|offset| offset <= last).count());
        let limit = if suspect_count > 0 { suspect_count / 2 } else { available };
        limit.min(self.records).max(1)
    }

    /// Only a timeout lowers the size, because a command may be slow for its startup and not for its records.
    pub(super) fn note_success(&mut self, records: usize, took: Duration) {
        let factor = (self.timeout / 2).div_duration_f64(took.max(Duration::from_nanos(1))).min(GROWTH_MAX);
        let next = match factor > 1.0 {
            true => (records as f64 * factor).ceil() as usize,
            false => self.ceiling.min(2 * records),
        };
        self.records = next.clamp(self.records, self.records_max);
    }

    pub(super) fn note_timeout(&mut self, records: usize) {
        self.ceiling = records / 2;
        self.restart();
    }

    pub(super) fn note_failure(&mut self, partition: u32, last: u64) {
        self.suspects.insert(partition, last);
    }

    /// Begins again with one record. Halving could take a dozen further timeouts, or a dozen runs for each of many
    /// failing records.
    pub(super) fn restart(&mut self) {
        self.records = 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);

    /// Processes 10,000 records, and skips one that times out on its own. Returns the runs and the timeouts.
    fn process(startup: Duration, cost: impl Fn(u32) -> Duration) -> (u32, u32) {
        let mut size = BatchSize::new(10_000, TIMEOUT);
        let mut next = 0_u32;
        let mut runs = 0;
        let mut timeouts = 0;
        while next < 10_000 {
            let count = size.next(0, (next..10_000).map(u64::from));
            let end = next + count as u32;
            let took = startup + (next..end).map(&cost).sum::<Duration>();
            runs += 1;
            if took < TIMEOUT {
                size.note_success(count, took);
            } else {
                timeouts += 1;
                size.note_timeout(count);
                size.note_failure(0, (end - 1).into());
            }
            if took < TIMEOUT || count == 1 {
                next = end;
            }
        }
        (runs, timeouts)
    }

    #[test]
    fn a_fast_command_gets_whole_batches() {
        assert_eq!(process(Duration::ZERO, |_| Duration::from_micros(10)), (1, 0));
    }

    #[test]
    fn a_slow_command_gets_batches_that_it_can_finish() {
        for (startup, each_ms, runs_max) in [(0, 600, 420), (20, 0, 1), (20, 10, 60), (0, 20_000, 10_003)] {
            let (runs, timeouts) = process(Duration::from_secs(startup), |_| Duration::from_millis(each_ms));
            assert!(timeouts <= 2 && runs <= runs_max, "{startup} s, {each_ms} ms: {runs} runs, {timeouts} timeouts");
        }
    }

    #[test]
    fn a_record_that_hangs_is_found_by_halving() {
        for hanging in [0, 4_680, 9_999] {
            let (runs, timeouts) =
                process(Duration::ZERO, |offset| if offset == hanging { TIMEOUT } else { Duration::from_micros(10) });
            assert!(timeouts <= 15 && runs < 100, "{hanging}: {runs} runs, {timeouts} timeouts");
        }
    }
}
