//! Derives the options of the compacted topic, and the settings of its cleaners, from the seed.

use std::time::Duration;

use quorate::{
    TopicOptionChanges,
    topic_options::{
        CLEANUP_POLICY, DELETE_RETENTION_MS, MAX_COMPACTION_LAG_MS, MIN_CLEANABLE_DIRTY_RATIO, MIN_COMPACTION_LAG_MS,
        RETENTION_MS, SEGMENT_MS,
    },
};
use quorate_faulty_vfs::SplitMix64;

use crate::{
    chaos::{nemesis::NemesisKind, options::RunOptions},
    history::Ages,
};

/// Distinct from the streams of the scenario, of the plan and of the clients.
const STREAM: u64 = u64::MAX - 20;

/// The choices of a seed for the compacted topic.
#[derive(Clone, Copy, Debug)]
pub(in crate::chaos) struct Choices {
    pub(super) partitions: u32,
    pub(super) ages: Ages,
    pub(super) max_lag: Option<Duration>,
    /// `segment.ms`, after which passes are due by the dirty ratio.
    segment_time: Option<Duration>,
    /// True if the policy is `compact,delete`. Records are then trimmed too.
    pub(super) has_delete: bool,
    /// The average time between forced passes.
    pub(super) forced_every: Duration,
    /// True if values are so long that they fill segments, and that runs have several entries.
    pub(super) has_long_values: bool,
    /// True if passes take seconds, so that faults interrupt them.
    is_slow: bool,
    /// True if the table is paused for so long that it misses tombstones.
    pub(super) has_slow_table: bool,
    is_simulated: bool,
}

impl Choices {
    /// Returns `None` if the run has no compacted topic.
    pub(in crate::chaos) fn of(options: &RunOptions) -> Option<Self> {
        let random = &mut SplitMix64::stream(options.seed, STREAM);
        let mut seconds = |choices: &[u64]| {
            let seconds = choices[random.below(choices.len() as u64) as usize];
            (seconds > 0).then(|| Duration::from_secs(seconds))
        };
        // After a jump of the clocks, a record may look young for an hour, or expired at once.
        let has_clock_faults = options.nemeses.contains(&NemesisKind::Clock);
        let ages = Ages {
            min_lag: seconds(&[0, 0, 4]).filter(|_| !has_clock_faults).unwrap_or_default(),
            delete_retention: seconds(&[1, 3, 5]).unwrap_or_default(),
            retention: seconds(&[0, 0, 0, 0, 0, 25]).filter(|_| !has_clock_faults),
            has_clock_faults,
        };
        let max_lag = seconds(&[0, 0, 5]);
        let segment_time = seconds(&[0, 0, 5]);
        let forced_every = seconds(if max_lag.or(segment_time).is_some() { &[20] } else { &[4, 8] })?;
        let has_long_values = random.chance(1, 8);
        options.has_compaction.then_some(Self {
            partitions: if random.chance(1, 5) { 2 } else { 1 },
            ages,
            max_lag,
            segment_time,
            has_delete: random.chance(1, 5) || ages.retention.is_some(),
            forced_every,
            has_long_values,
            is_slow: random.chance(1, 2),
            has_slow_table: random.chance(1, 2),
            is_simulated: options.simulated.is_some(),
        })
    }

    /// Returns the settings of all nodes: names of environment variables and values.
    pub(in crate::chaos) fn settings(self) -> [(String, String); 4] {
        // With 8 KiB, a round has about a hundred keys, and a run 4 KiB.
        let (memory_kib, slow_kib) = if self.has_long_values { (1_024, 512) } else { (8, 32) };
        // The clients of a real run write five times as much.
        let slow_kib = if self.is_simulated { slow_kib } else { 8 * slow_kib };
        let settings = [
            ("QUORATE_COMPACTION__MEMORY", format!("{memory_kib}KiB")),
            ("QUORATE_COMPACTION__BYTES_PER_SECOND", format!("{}KiB", if self.is_slow { slow_kib } else { 32 << 10 })),
            ("QUORATE_COMPACTION__CHECK_INTERVAL", "500ms".to_owned()),
            ("QUORATE_RETENTION__CHECK_INTERVAL", "10s".to_owned()),
        ];
        settings.map(|(name, value)| (name.to_owned(), value))
    }

    pub(super) fn topic_options(self) -> TopicOptionChanges {
        let times = [
            (DELETE_RETENTION_MS, Some(self.ages.delete_retention)),
            (MIN_COMPACTION_LAG_MS, Some(self.ages.min_lag)),
            (MAX_COMPACTION_LAG_MS, self.max_lag),
            (SEGMENT_MS, self.segment_time),
            (RETENTION_MS, self.ages.retention),
        ];
        let policy = if self.has_delete { "compact,delete" } else { "compact" };
        let options = TopicOptionChanges::new().set(CLEANUP_POLICY, policy).set(MIN_CLEANABLE_DIRTY_RATIO, "0.2");
        let times = times.into_iter().filter_map(|(name, time)| Some((name, time?.as_millis())));
        times.fold(options, |options, (name, ms)| options.set(name, ms))
    }
}
