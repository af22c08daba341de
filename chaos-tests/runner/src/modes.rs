//! The table that says how each test runs.

/// How a test runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// In virtual time, under the deterministic scheduler.
    Virtual,
    /// Like `Virtual`, but never with late wake-ups: the test depends on something happening within a time limit.
    Punctual,
    /// In real time, without waiting for anything, so it may run at a lower priority.
    Compute,
    /// In real time.
    Real,
    /// In real time, with no other test running.
    Alone,
}

use Mode::{Alone, Compute, Punctual, Real, Virtual};

/// Prefixes of "SUITE TEST". The first match counts, and a test without a match is `Real`.
const RULES: &[(&str, Mode)] = &[
    ("chaos-tests/src checker::", Compute),
    // A chaos run takes most of two cores, and checks fewer records with less.
    ("chaos-tests/tests/faults ", Alone),
    ("chaos-tests/tests/smoke ", Alone),
    ("log-engine/record/", Compute),
    ("log-engine/tests/engine model::", Compute),
    ("metadata/src ", Compute),
    ("node/coordinator/src ", Compute),
    ("node/kafka-protocol/src ", Compute),
    // RocksDB blocks in calls that the scheduler does not support.
    ("node/src store_format::", Real),
    // These start their own processes under the scheduler.
    ("sdk/cookbook/tests/examples the_idempotent", Compute),
    ("sdk/cookbook/tests/examples the_simulation", Compute),
    ("sdk/testing/tests/simulation ", Compute),
    // Under the scheduler, ports are private to a process.
    ("sdk/testing/tests/ports ", Real),
    // It needs a race between threads that do not block.
    ("sdk/tests/against_a_fake_cluster tables::a_load_fails_if_its_last", Real),
    // It polls for the steps of a move, and a late poll misses the short ones.
    ("sdk/testing/tests/cluster moves::", Punctual),
    // The trim must reach the leader before that notices its isolation.
    ("node/tests/access audit::a_trim_and_a_compaction_are_audited", Punctual),
    // Only passes that end together share one replacement of the journal.
    ("chaos-tests/tests/simulated erasure::a_deleted_value_leaves_all", Punctual),
    // A late wake-up can make a second node look paused, and the others then rightly replace its leaders.
    ("chaos-tests/tests/simulated paused_node::a_pause_of_one_node", Punctual),
    // Late wake-ups extend the timeout of a leadership transfer, and the lagging node catches up meanwhile.
    ("chaos-tests/tests/simulated drain::a_drain_goes_past_what_lags", Punctual),
    // It needs one leader throughout, and late wake-ups can depose it.
    ("node/tests/kafka racks::a_follower_serves_the_clients", Punctual),
    // These compare the clock with injected delays.
    ("chaos-tests/src proxy::tests::delay_adds", Punctual),
    ("log-engine/faults/tests/disk errors::a_slow_disk", Punctual),
    ("log-engine/tests/engine journal::failures::what_is_written_during", Punctual),
    ("log-engine/tests/engine repair::concurrent::", Punctual),
    // Whole nodes and their clients.
    ("chaos-tests/tests/simulated ", Virtual),
    ("http/tests/api ", Virtual),
    ("node/tests/", Virtual),
    ("sdk/cookbook/tests/jobs ", Virtual),
    ("sdk/testing/", Virtual),
    // These set or test timeouts that are shorter than a late wake-up.
    ("node/broker/src ", Punctual),
    ("node/cluster/src ", Punctual),
    ("node/kafka/src ", Punctual),
    ("node/src ", Punctual),
    ("raft/tests/groups ", Punctual),
    ("sdk/released/", Punctual),
    ("sdk/src ", Punctual),
    ("sdk/tests/", Punctual),
];

pub(crate) fn of(test: &str) -> Mode {
    RULES.iter().find(|(prefix, _)| test.starts_with(prefix)).map_or(Real, |(_, mode)| *mode)
}

pub(crate) fn prefixes() -> impl Iterator<Item = &'static str> {
    RULES.iter().map(|(prefix, _)| *prefix)
}
