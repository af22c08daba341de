//! The procedures of an operator, and their selection by a seed.

use std::collections::BTreeSet;

use clap::ValueEnum;
use quorate_faulty_vfs::SplitMix64;

/// The random streams of a seed for the choice of procedures and for their parameters. Faults and clients use low
/// numbers.
const CHOICE_STREAM: u64 = 1 << 40;
const PARAMETER_STREAM: u64 = CHOICE_STREAM + 1;

/// A sequence of administrative actions that checks one promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Procedure {
    /// Replace a node before any topic exists; once all nodes have caught up, any one of them may stop
    EarlyReplacement,
    /// Create a topic just after a node has started; it must be spread over all healthy nodes
    Placement,
    /// Start a node during a reassignment; no node may report that nothing moves
    Tasks,
    /// Add a node just as a rebalance ends; it must get its share
    Join,
    /// Restart or replace a node; once all nodes have caught up, any one of them may stop
    CaughtUp,
    /// Recover partitions that have lost their majority; the recovery must end
    Recovery,
}

impl Procedure {
    /// Returns the one or two procedures that a seed selects.
    #[must_use]
    pub fn of_seed(seed: u64) -> Vec<Self> {
        let mut random = SplitMix64::stream(seed, CHOICE_STREAM);
        let all = Self::value_variants();
        let chosen: BTreeSet<Self> = (0..2).map(|_| all[random.below(all.len() as u64) as usize]).collect();
        chosen.into_iter().collect()
    }

    /// Returns the name on the command line.
    #[must_use]
    pub fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// Returns the source of its parameters. It is independent of the other procedures of the run.
    pub(super) fn random(self, seed: u64) -> SplitMix64 {
        SplitMix64::stream(seed, PARAMETER_STREAM + self as u64)
    }

    /// Returns true if nodes without data may join. With mutual TLS they would need invitations.
    pub(in crate::chaos) fn brings_nodes(self) -> bool {
        !matches!(self, Self::Tasks | Self::Recovery)
    }
}
