//! Plans the faults of a [`Simulation`](super::Simulation) from its seed.

use std::{fmt, time::Duration};

use quorate_faulty_vfs::SplitMix64;

/// The longest time before a fault, and its longest duration, in milliseconds.
const GAP_MS_MAX: u64 = 3_000;
const DURATION_MS_MAX: u64 = 8_000;
const DURATION_MS_MIN: u64 = 200;
const DELAY_MS_MAX: u64 = 300;
const CLOCK_JUMP_MS_MAX: u64 = 3_600_000;

/// One node, or all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Target(Option<u16>);

impl Target {
    pub(super) fn includes(self, node: u16) -> bool {
        self.0.is_none_or(|target| target == node)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// The number decides which unsynced data survives.
    PowerCut(Target, u64),
    Stop(Target),
    Pause(Target),
    Isolate(Target),
    CutClients(Target),
    LoseResponses(Target),
    ResetClients(Target),
    Delay(Target, Duration),
    SlowDisk(Target, Duration),
    ClockJump(Target, i64),
}

/// A fault with its place in the plan. Faults do not overlap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Step {
    /// From 1.
    pub(super) number: u64,
    /// The time since the end of the previous fault.
    pub(super) gap: Duration,
    pub(super) duration: Duration,
    pub(super) fault: Fault,
}

/// Returns faults that all begin within `within`.
pub(super) fn plan(seed: u64, nodes: u16, within: Duration) -> Vec<Step> {
    let mut random = SplitMix64::new(seed);
    let mut steps = Vec::new();
    let mut elapsed = Duration::ZERO;
    for number in 1.. {
        let gap = Duration::from_millis(random.below(GAP_MS_MAX));
        let duration = Duration::from_millis(DURATION_MS_MIN + random.below(DURATION_MS_MAX - DURATION_MS_MIN));
        if elapsed + gap >= within {
            break;
        }
        let one = Target(Some(1 + random.below(nodes.into()) as u16));
        let any = if random.chance(1, 2) { one } else { Target(None) };
        let delay = Duration::from_millis(1 + random.below(DELAY_MS_MAX));
        let jump = random.below(2 * CLOCK_JUMP_MS_MAX).cast_signed() - CLOCK_JUMP_MS_MAX.cast_signed();
        let faults = [
            Fault::PowerCut(any, random.next_number()),
            Fault::Stop(one),
            Fault::Pause(any),
            Fault::Isolate(any),
            Fault::CutClients(any),
            Fault::LoseResponses(any),
            Fault::ResetClients(any),
            Fault::Delay(any, delay),
            Fault::SlowDisk(any, delay),
            Fault::ClockJump(one, jump),
        ];
        steps.push(Step { number, gap, duration, fault: faults[random.below(faults.len() as u64) as usize] });
        elapsed += gap + duration;
    }
    steps
}

impl fmt::Display for Target {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(node) => write!(formatter, "node {node}"),
            None => formatter.write_str("every node"),
        }
    }
}

/// For example `fault 2: node 1 is paused for 1.5 s`.
impl fmt::Display for Step {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.fault {
            Fault::PowerCut(target, _) => format!("{target} loses power"),
            Fault::Stop(target) => format!("{target} is stopped"),
            Fault::Pause(target) => format!("{target} is paused"),
            Fault::Isolate(target) => format!("{target} is isolated from the other nodes"),
            Fault::CutClients(target) => format!("{target} is unreachable for clients"),
            Fault::LoseResponses(target) => format!("the responses of {target} to clients are lost"),
            Fault::ResetClients(target) => format!("the client connections of {target} are reset repeatedly"),
            Fault::Delay(target, delay) => format!("traffic to and from {target} is delayed by {delay:?}"),
            Fault::SlowDisk(target, delay) => format!("the syncs of {target} take up to {delay:?}"),
            Fault::ClockJump(target, ms) => format!("the clock of {target} is off by {} s", ms / 1_000),
        };
        write!(formatter, "fault {}: {what} for {:.1} s", self.number, self.duration.as_secs_f64())
    }
}
