//! Rate-limited log lines about client connections.

use quorate_node_cluster::log_limit::Kind;
use quorate_protocol::HandshakeError;

/// A rejected client connection.
static REJECTED_CLIENT: Kind = Kind::new(|times, error| tracing::info!(%error, times, "rejected a client connection"));
/// A client connection that was rejected because of the connection limit.
pub(crate) static CLIENT_BEYOND_LIMIT: Kind =
    Kind::new(|times, error| tracing::warn!(%error, times, "rejected a client connection: too many connections"));
/// A connection that was closed because its client lost access. All unauthenticated clients lose access at the same
/// time.
pub(crate) static CLOSED_CLIENT: Kind =
    Kind::new(|times, reason| tracing::info!(%reason, times, "closed a client connection"));

/// Counts a rejected client connection. Rejections caused by the connection limit are logged separately, because the
/// operator can act on them.
pub(crate) fn rejected_client(error: &HandshakeError) {
    match error {
        HandshakeError::TooManyConnections => CLIENT_BEYOND_LIMIT.count(error),
        _ => REJECTED_CLIENT.count(error),
    }
}
