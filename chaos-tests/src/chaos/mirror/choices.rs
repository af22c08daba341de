//! Derives the source, the options of the mirror and its promotion from the seed.

use std::{fmt, time::Duration};

use quorate::TopicOptionChanges;
use quorate_faulty_vfs::SplitMix64;

use crate::chaos::{nemesis::NemesisKind, options::RunOptions};

/// Distinct from the streams of the scenario, of the plan and of the clients.
const STREAM: u64 = u64::MAX - 29;

/// The `delete.retention.ms` of a source with [`Accident::MissedTombstones`].
pub(super) const SHORT_TOMBSTONE_RETENTION: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Plain,
    /// Both clusters compact the topic.
    Compacted,
    /// The mirror has a key index.
    Indexed,
    /// The mirror keeps what the source deletes.
    Protected,
}

/// A gap of 2^40 offsets in the first partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Gap {
    BeforeStart,
    BetweenRecords,
}

/// An event in the source after which the copy may have to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Accident {
    /// An unclean election removes the end of the first partition.
    Truncation,
    Recreation,
    /// The source is unreachable for longer than it keeps tombstones.
    MissedTombstones,
}

impl Accident {
    /// Returns a part of the message with which a partition stops.
    pub(super) fn reason(self) -> &'static str {
        match self {
            Self::Truncation => "lost or replaced",
            Self::Recreation => "created again",
            Self::MissedTombstones => "removed tombstones",
        }
    }
}

/// The choices of a seed for the mirror.
#[derive(Clone, Copy, Debug)]
pub(super) struct Choices {
    seed: u64,
    pub(super) faults_for: Duration,
    pub(super) kind: Kind,
    pub(super) partitions: u32,
    pub(super) adds_partition: bool,
    pub(super) moves_log_start: bool,
    pub(super) is_tiered: bool,
    pub(super) is_kafka_2_3: bool,
    pub(super) has_log_append_time: bool,
    pub(super) gap: Option<Gap>,
    pub(super) accident: Option<Accident>,
    pub(super) is_forced: bool,
    /// The time at which the promotion begins, if it does not wait until the faults are healed.
    pub(super) promotes_after: Option<Duration>,
}

pub(super) fn one_of<T: Copy>(random: &mut SplitMix64, choices: &[T]) -> T {
    choices[random.below(choices.len() as u64) as usize]
}

impl Choices {
    /// Returns `None` if the run has no mirror.
    pub(super) fn of(options: &RunOptions) -> Option<Self> {
        options.simulated.as_ref().filter(|simulated| simulated.has_mirror)?;
        let random = &mut SplitMix64::stream(options.seed, STREAM);
        let kind = one_of(
            random,
            &[Kind::Plain, Kind::Plain, Kind::Compacted, Kind::Compacted, Kind::Indexed, Kind::Protected],
        );
        let accident = match kind {
            Kind::Compacted => {
                one_of(random, &[Accident::MissedTombstones, Accident::MissedTombstones, Accident::Recreation])
            }
            _ => one_of(random, &[Accident::Truncation, Accident::Truncation, Accident::Recreation]),
        };
        // The age of a copy is unknown after a jump of the clocks.
        let is_possible = accident != Accident::MissedTombstones || !options.nemeses.contains(&NemesisKind::Clock);
        let accident = (random.chance(1, 4) && is_possible).then_some(accident);
        let promotes_after = options.faults_for * (50 + random.below(45) as u32) / 100;
        Some(Self {
            seed: options.seed,
            faults_for: options.faults_for,
            kind,
            partitions: one_of(random, &[1, 1, 1, 2]),
            adds_partition: random.chance(1, 3) && matches!(kind, Kind::Plain | Kind::Compacted),
            moves_log_start: random.chance(1, 2),
            is_tiered: random.chance(1, 2) && options.has_archive && kind != Kind::Compacted,
            // Without topic IDs, a new topic cannot always be told from the old one.
            is_kafka_2_3: random.chance(1, 4) && accident != Some(Accident::Recreation),
            has_log_append_time: random.chance(1, 4),
            gap: one_of(random, &[None, None, None, None, Some(Gap::BeforeStart), Some(Gap::BetweenRecords)]),
            accident,
            is_forced: random.chance(1, 3),
            promotes_after: (random.chance(1, 2) && accident.is_none()).then_some(promotes_after),
        })
    }

    /// Returns the random numbers of one actor.
    pub(super) fn random(&self, actor: u64) -> SplitMix64 {
        SplitMix64::stream(SplitMix64::stream(self.seed, STREAM).below(u64::MAX), actor)
    }

    pub(super) fn overrides(&self) -> TopicOptionChanges {
        match self.kind {
            Kind::Plain | Kind::Compacted => TopicOptionChanges::new(),
            Kind::Indexed => TopicOptionChanges::new().index_keys(),
            Kind::Protected => TopicOptionChanges::new().protected(),
        }
    }
}

impl fmt::Display for Choices {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let traits = [
            (self.kind == Kind::Plain, "plain"),
            (self.kind == Kind::Compacted, "compacted"),
            (self.kind == Kind::Indexed, "indexed"),
            (self.kind == Kind::Protected, "protected"),
            (self.is_tiered, "tiered"),
            (self.adds_partition, "growing"),
            (self.moves_log_start, "trimmed"),
            (self.is_kafka_2_3, "Kafka 2.3"),
            (self.gap == Some(Gap::BeforeStart), "starts at 2^40"),
            (self.gap == Some(Gap::BetweenRecords), "jumps by 2^40"),
        ];
        let names: Vec<_> = traits.into_iter().filter_map(|(has, name)| has.then_some(name)).collect();
        formatter.write_str(&names.join(", "))
    }
}
