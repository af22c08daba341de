//! The leader's decision whether a batch gets a log entry.
//!
//! * `append.rs`: the kinds of append, and the steps up to the proposal.
//! * `retries.rs`: the responses that need no entry, for duplicates and for batches that are certain to be rejected.
//! * `sequences.rs`: the sequence numbers of Kafka's idempotent producers.
//! * `mirrored.rs`: the entries of mirrored topics, which have their offsets already.
//! * `expiry.rs`: frees slots in the producer table.
//!
//! The outcome of a batch that gets an entry is not decided here, but by `quorate-partition-state` on every replica.

mod append;
mod expiry;
mod mirrored;
mod retries;
mod sequences;

pub use append::{AppendError, AppendKind, AppendTicket, Appended};
pub use mirrored::MirroredEntries;

use crate::types::Queue;

/// What a leader knows about producers beyond its log.
///
/// Invariants:
///
/// * None of it is stored or replicated, and duplicates are detected without it. Losing it costs a log entry, a retry,
///   or a slot in the producer table for some time.
/// * A proposed batch is counted in `queue` until it is in the log. So a check that reads the queue, then the log, and
///   then the committed state cannot miss it.
///
/// Lock order: the lock for freeing slots in `departures`, which is the only one that is held across a wait; then the
/// machine's tracker; then `queue`. The other locks are released before another one is taken.
#[derive(Debug, Default)]
pub(super) struct Admission {
    /// The batches that are proposed and not yet in the log.
    queue: Queue,
    departures: expiry::Departures,
    awaited_retries: sequences::AwaitedRetries,
}
