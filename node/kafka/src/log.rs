//! The log target of this crate, and its rate-limited log lines.

use quorate_node_cluster::log_limit::Kind;

/// The target of every log line of this crate. Operators name it in `QUORATE_LOG_FILTER`, so it must not change.
pub(crate) const TARGET: &str = "quorate_node::kafka";

/// A connection of a Kafka client that the node closed.
pub(crate) static CLOSED_KAFKA_CLIENT: Kind = Kind::new(
    |times, reason| tracing::info!(target: TARGET, %reason, times, "closed the connection of a Kafka client"),
);
/// A request of a Kafka client that was refused for good.
pub(crate) static REFUSED_KAFKA_REQUEST: Kind =
    Kind::new(|times, reason| tracing::info!(target: TARGET, %reason, times, "refused a Kafka client"));
/// A topic that a Kafka client needs and that could not be created.
pub(crate) static TOPIC_NOT_CREATED: Kind = Kind::new(
    |times, error| tracing::warn!(target: TARGET, %error, times, "a topic could not be created on first use"),
);
