//! Lines of the log that strangers can cause. Whoever reaches a port could fill the disk with them, so there is at most one a
//! minute of each kind. It says how often that happened since the last one, and gives an example.

mod tally;

use std::fmt::Display;

use parking_lot::Mutex;
use tokio::time::Instant;

use self::tally::{Outcome, Tally};

/// A connection to the peer port that was refused.
pub(crate) static REFUSED_PEER: Kind =
    Kind::new(|times, error| tracing::info!(%error, times, "refused a connection to the peer port"));
/// A connection to the peer port that was closed because of who is at its other end, or is expected here.
pub static CLOSED_PEER: Kind =
    Kind::new(|times, reason| tracing::info!(%reason, times, "closed a connection to the peer port"));
/// A peer that sends more than it may.
pub(crate) static GREEDY_PEER: Kind = Kind::new(|times, session| {
    tracing::warn!(%session, times, "a peer sends more requests than it may; its session ends");
});
/// A port that takes no connections for a moment, usually because too many files are open.
pub static CANNOT_ACCEPT: Kind =
    Kind::new(|times, error| tracing::warn!(%error, times, "a port cannot accept connections"));

/// Lines of one kind.
#[derive(Debug)]
pub struct Kind {
    tally: Mutex<Tally>,
    /// Writes the line: how often, and an example.
    write: fn(u64, &str),
}

impl Kind {
    /// Creates a kind whose lines `write` logs, given the number of events and an example.
    pub const fn new(write: fn(u64, &str)) -> Self {
        Self { tally: Mutex::new(Tally::new()), write }
    }

    /// Counts an event. Its line is written at once, or within a minute together with others.
    pub fn count(&'static self, example: impl Display) {
        let outcome = self.tally.lock().count(&example, Instant::now());
        match outcome {
            Outcome::Due((times, example)) => (self.write)(times, &example),
            Outcome::DueAt(next) => drop(tokio::spawn(async move {
                tokio::time::sleep_until(next).await;
                let rest = self.tally.lock().rest(Instant::now());
                if let Some((times, example)) = rest {
                    (self.write)(times, &example);
                }
            })),
            Outcome::Counted => {}
        }
    }
}
