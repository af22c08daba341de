//! Selects the SDK clients of a run.

use quorate_faulty_vfs::SplitMix64;

/// Distinct from the streams of the plan and of the clients.
const STREAM: u64 = u64::MAX - 7;

/// A real run has all clients. A simulated run has those that its seed selects, because CPU time is better spent on
/// more seeds.
#[derive(Debug)]
pub(super) struct Mix(Option<SplitMix64>);

impl Mix {
    pub(super) fn new(seed: u64, is_simulated: bool) -> Self {
        Self(is_simulated.then(|| SplitMix64::stream(seed, STREAM)))
    }

    /// Returns true if the run has a client that one in this many simulated runs has.
    pub(super) fn has(&mut self, one_in: u64) -> bool {
        self.0.as_mut().is_none_or(|random| random.chance(1, one_in))
    }

    /// Returns the numbers below `count`, or one of them.
    pub(super) fn some_of(&mut self, count: u32) -> std::ops::Range<u32> {
        let one = self.0.as_mut().map(|random| random.below(count.into()) as u32);
        one.map_or(0..count, |one| one..one + 1)
    }
}
