//! The rules for bytes on a directed link.

use std::time::Duration;

/// The treatment of bytes on a directed link. If several rules apply, the greatest wins: later variants let less
/// through.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// All bytes pass.
    #[default]
    Pass,
    /// Bytes arrive later by this time, with unlimited throughput.
    Delay(Duration),
    /// This many bytes per second pass on each connection.
    Throttle(u32),
    /// About one in this many bytes arrives with a flipped bit, except between nodes and Kafka clients.
    Corrupt(u32),
    /// Bytes arrive after the link is healed, like retransmitted packets.
    Hold,
    /// Bytes and new connections are dropped.
    Drop,
}
