//! The table that says in which tier each test runs.

use clap::ValueEnum;

/// A set of tests. Each test is in exactly one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Tier {
    /// The tests of plain `make test`
    Base,
    /// The tests that `.ci/run` adds
    Ci,
    /// The tests that `make long` adds
    Long,
}

use Tier::{Base, Ci, Long};

/// Prefixes of "SUITE TEST", and of the paths of examples. The first match counts, and a test without a
/// match is in `Base`.
const RULES: &[(&str, Tier)] = &[
    // Real processes, which mostly wait.
    ("chaos-tests/tests/faults histories_are_in_order_when_real_files", Ci),
    ("chaos-tests/tests/faults kafka_clients_alone", Ci),
    ("chaos-tests/tests/faults ", Long),
    ("chaos-tests/tests/process ", Ci),
    // The tests of the harness and its checker.
    ("chaos-tests/src ", Ci),
    // Models, random inputs, and series of whole clusters. The base tier has cheaper tests of the same features.
    ("chaos-tests/tests/simulated archive::", Ci),
    ("chaos-tests/tests/simulated damage::", Ci),
    ("chaos-tests/tests/simulated metadata_log::", Ci),
    ("chaos-tests/tests/simulated mirror::stops::", Ci),
    ("chaos-tests/tests/simulated move_steps::", Ci),
    ("log-engine/tests/engine model::", Ci),
    ("log-engine/tests/engine replay::a_crash_after_any_operation_loses_nothing_acknowledged_with", Ci),
    ("node/coordinator/src tests::kafka::modern::histories::", Ci),
    ("node/kafka-protocol/src tests::damage::", Ci),
    ("node/tests/kafka model::", Ci),
    ("sdk/testing/tests/cluster moves::", Ci),
    // Applications, many of which link a whole node.
    ("cli/examples/age-archive ", Ci),
    ("http/examples/", Ci),
    ("log-engine/benches/", Ci),
    ("sdk/cookbook/", Ci),
    ("sdk/examples/", Ci),
    ("sdk/released/", Ci),
    ("sdk/released ", Ci),
];

pub(crate) fn of(test: &str) -> Tier {
    RULES.iter().find(|(prefix, _)| test.starts_with(prefix)).map_or(Base, |(_, tier)| *tier)
}

/// Returns whether a suite must be built for these tiers.
pub(crate) fn need(tiers: &[Tier], suite: &str) -> bool {
    let suite = format!("{suite} ");
    tiers.contains(&of(&suite)) || RULES.iter().any(|(prefix, tier)| prefix.starts_with(&suite) && tiers.contains(tier))
}

pub(crate) fn prefixes() -> impl Iterator<Item = &'static str> {
    RULES.iter().map(|(prefix, _)| *prefix)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suite_is_built_for_each_tier_that_has_one_of_its_tests() {
        let built = |suite| [Base, Ci, Long].map(|tier| need(&[tier], suite));
        assert_eq!(built("a/new/suite"), [true, false, false]);
        assert_eq!(built("sdk/cookbook/tests/jobs"), [false, true, false]);
        assert_eq!(built("chaos-tests/tests/faults"), [false, true, true]);
    }
}
