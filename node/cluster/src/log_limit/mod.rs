//! Rate limiting for log lines that unauthenticated clients can trigger.
//!
//! Anyone who can reach a port could otherwise fill the disk, so each kind of line is written at most once per minute.
//! The line gives the number of events since the previous one, and an example.

mod tally;

use std::fmt::Display;

use parking_lot::Mutex;
use tokio::time::Instant;

use self::tally::{Outcome, Tally};

/// A rejected connection to the peer port.
pub(crate) static REJECTED_PEER: Kind =
    Kind::new(|times, error| tracing::info!(%error, times, "rejected a connection to the peer port"));
/// A connection to the peer port that was closed because of the identity of the peer, or of the node that it expected.
pub static CLOSED_PEER: Kind =
    Kind::new(|times, reason| tracing::info!(%reason, times, "closed a connection to the peer port"));
/// A second process under the ID of this node.
pub(crate) static COPY_STARTED: Kind = Kind::new(|times, address| {
    tracing::warn!(%address, times, "rejected a second process that was started with a copy of this node's data \
         directory; stop it, and give it an empty data directory");
});
/// A peer that announced a new address.
pub(crate) static PEER_MOVED: Kind =
    Kind::new(|times, change| tracing::info!(%change, times, "the peer address of a node has changed"));
/// A peer that exceeded its limit of in-flight requests.
pub(crate) static PEER_OVER_LIMIT: Kind = Kind::new(|times, session| {
    tracing::warn!(%session, times, "a peer exceeded its limit of in-flight requests; closing its session");
});
/// A port that temporarily cannot accept connections, usually because too many files are open.
pub static CANNOT_ACCEPT: Kind =
    Kind::new(|times, error| tracing::warn!(%error, times, "a port cannot accept connections"));
/// A failure while this node erases deleted records. The client's next poll retries.
pub(crate) static CANNOT_ERASE: Kind =
    Kind::new(|times, error| tracing::warn!(%error, times, "cannot erase deleted records from the files of this node"));

/// One kind of rate-limited log line.
#[derive(Debug)]
pub struct Kind {
    tally: Mutex<Tally>,
    /// Writes the line, given the number of events and an example.
    write: fn(u64, &str),
}

impl Kind {
    /// Creates a kind whose lines `write` logs, given the number of events and an example.
    pub const fn new(write: fn(u64, &str)) -> Self {
        Self { tally: Mutex::new(Tally::new()), write }
    }

    /// Counts an event. It is logged immediately, or within a minute together with other events.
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
