//! Lines of the log that strangers can cause. Whoever reaches a port could fill the disk with them, so there is at most one a
//! minute of each kind. It says how often that happened since the last one, and gives an example.

mod tally;

use std::fmt::Display;

use parking_lot::Mutex;
use quorate_protocol::HandshakeError;
use tokio::time::Instant;

use tally::{Outcome, Tally};

/// A connection to the client port that was refused.
static REFUSED_CLIENT: Kind = Kind::new(|times, error| tracing::info!(%error, times, "refused a client connection"));
/// A connection to the client port that was refused because there are too many.
pub(crate) static CLIENT_BEYOND_LIMIT: Kind =
    Kind::new(|times, error| tracing::warn!(%error, times, "refused a client connection beyond the limit"));
/// A connection whose client may not stay: all of those without a login end together.
pub(crate) static CLOSED_CLIENT: Kind =
    Kind::new(|times, reason| tracing::info!(%reason, times, "closed the connection of a client"));
/// A connection of a Kafka client that the node closed.
pub(crate) static CLOSED_KAFKA_CLIENT: Kind =
    Kind::new(|times, reason| tracing::info!(%reason, times, "closed the connection of a Kafka client"));
/// A request of a Kafka client that was refused for good.
pub(crate) static REFUSED_KAFKA_REQUEST: Kind =
    Kind::new(|times, reason| tracing::info!(%reason, times, "refused a Kafka client"));
/// A topic that a Kafka client needs and that could not be created.
pub(crate) static TOPIC_NOT_CREATED: Kind =
    Kind::new(|times, error| tracing::warn!(%error, times, "a topic could not be created on first use"));
/// A connection to the peer port that was refused.
pub(crate) static REFUSED_PEER: Kind =
    Kind::new(|times, error| tracing::info!(%error, times, "refused a connection to the peer port"));
/// A connection to the peer port that was closed because of who is at its other end, or is expected here.
pub(crate) static CLOSED_PEER: Kind =
    Kind::new(|times, reason| tracing::info!(%reason, times, "closed a connection to the peer port"));
/// A peer that sends more than it may.
pub(crate) static GREEDY_PEER: Kind = Kind::new(|times, session| {
    tracing::warn!(%session, times, "a peer sends more requests than it may; its session ends");
});
/// A port that takes no connections for a moment, usually because too many files are open.
pub(crate) static CANNOT_ACCEPT: Kind =
    Kind::new(|times, error| tracing::warn!(%error, times, "a port cannot accept connections"));

/// Counts a connection to the client port that was refused. Those beyond the limit are a kind of their own, as the node's operator
/// can do something about them.
pub(crate) fn refused_client(error: &HandshakeError) {
    match error {
        HandshakeError::TooManyConnections => CLIENT_BEYOND_LIMIT.count(error),
        _ => REFUSED_CLIENT.count(error),
    }
}

/// Lines of one kind.
#[derive(Debug)]
pub(crate) struct Kind {
    tally: Mutex<Tally>,
    /// Writes the line: how often, and an example.
    write: fn(u64, &str),
}

impl Kind {
    const fn new(write: fn(u64, &str)) -> Self {
        Self { tally: Mutex::new(Tally::new()), write }
    }

    /// Counts an event. Its line is written at once, or within a minute together with others.
    pub(crate) fn count(&'static self, example: impl Display) {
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
