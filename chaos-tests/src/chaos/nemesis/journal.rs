//! The journal of injected faults: `nemesis.jsonl`, one entry per line.

use serde::Serialize;

use super::{NemesisKind, Role};

/// The state of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    /// The fault is in force.
    Installed,
    /// The fault is in force, but may have hit a node without the planned role, because the roles were last seen too
    /// long ago.
    Indeterminate,
    /// The fault was not injected.
    Skipped,
    /// The fault is over.
    Healed,
}

/// A change in the state of a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Entry {
    /// Nanoseconds since the run began.
    pub at_ns: u64,
    /// The fault's number.
    pub fault: u64,
    /// Its kind.
    pub kind: NemesisKind,
    /// The role that it was planned to hit.
    pub role: Role,
    /// The new state.
    pub state: State,
    /// The nodes that it hit and how, or why it was skipped.
    pub detail: String,
}

/// The injected faults of a journal, each with the time at which it was healed, or `u64::MAX` if it never was.
pub(in crate::chaos) fn in_force(journal: &[Entry]) -> impl Iterator<Item = (&Entry, u64)> {
    journal.iter().enumerate().filter(|(_, entry)| matches!(entry.state, State::Installed | State::Indeterminate)).map(
        |(at, entry)| {
            // A fault that was skipped at first may be installed later under the same number.
            let healed = journal[at..].iter().find(|later| later.fault == entry.fault && later.state == State::Healed);
            (entry, healed.map_or(u64::MAX, |healed| healed.at_ns))
        },
    )
}
