//! The log target of this crate, and its rate-limited log lines.

use quorate_node_cluster::log_limit::Kind;

/// The target of every log line of this crate. Operators name it in `QUORATE_LOG_FILTER`, so it must not change.
pub(crate) const TARGET: &str = "quorate_node::kafka";

/// The node closed the connection of a Kafka client.
pub(crate) static CLOSED_KAFKA_CLIENT: Kind = Kind::new(
    |times, reason| tracing::info!(target: TARGET, %reason, times, "closed the connection of a Kafka client"),
);
/// A Kafka request was rejected with a non-retriable error.
pub(crate) static REJECTED_KAFKA_REQUEST: Kind =
    Kind::new(|times, reason| tracing::info!(target: TARGET, %reason, times, "rejected a Kafka request"));
/// Automatic topic creation failed.
pub(crate) static TOPIC_NOT_CREATED: Kind =
    Kind::new(|times, error| tracing::warn!(target: TARGET, %error, times, "automatic topic creation failed"));
