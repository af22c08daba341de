//! Rate-limited log lines about client connections.

use quorate_node_cluster::log_limit::Kind;
use quorate_protocol::HandshakeError;

/// A connection to the client port that was refused.
static REFUSED_CLIENT: Kind = Kind::new(|times, error| tracing::info!(%error, times, "refused a client connection"));
/// A connection to the client port that was refused because there are too many.
pub(crate) static CLIENT_BEYOND_LIMIT: Kind =
    Kind::new(|times, error| tracing::warn!(%error, times, "refused a client connection beyond the limit"));
/// A connection whose client may not stay: all of those without a login end together.
pub(crate) static CLOSED_CLIENT: Kind =
    Kind::new(|times, reason| tracing::info!(%reason, times, "closed the connection of a client"));

/// Counts a connection to the client port that was refused. Those beyond the limit are a kind of their own, as the node's operator
/// can do something about them.
pub(crate) fn refused_client(error: &HandshakeError) {
    match error {
        HandshakeError::TooManyConnections => CLIENT_BEYOND_LIMIT.count(error),
        _ => REFUSED_CLIENT.count(error),
    }
}
