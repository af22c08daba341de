//! Confirms that a topic ID still means the same topic.
//!
//! A cluster that is restored from copies of its data directories keeps its cluster ID, and assigns the IDs of the lost topics again. No
//! connection survives that, so only the topics that the client knew before it opened a connection are in doubt.

use std::time::Instant;

use quorate_cluster_config::{TopicId, TopicName};
use quorate_protocol::{ApiError, ErrorCode, TopicSelector, TopicsRequest};
use tokio::time::timeout_at;

use super::{Router, router::must_verify};
use crate::connection::{CallFailure, Connection, NodeApi};

impl Router {
    /// Returns the connection unless its node has another topic with this ID. It asks at most once for each connection and topic.
    pub(super) async fn confirm_topic(
        &self,
        connection: Connection,
        topic: TopicId,
        deadline: Instant,
    ) -> Result<Connection, CallFailure> {
        let doubted = self.topology().name_known_at(topic, connection.opened()).cloned();
        // A client within a node does not outlive its cluster.
        let Some(name) = doubted.filter(|_| self.pool().connector.dialer.is_none()) else { return Ok(connection) };
        let confirmation = connection.confirmation(topic);
        let confirmed = confirmation.get_or_try_init(|| compare_name(&connection, topic, &name, deadline));
        match timeout_at(deadline.into(), confirmed).await {
            Ok(Ok(())) => Ok(connection),
            // The node rejects the request, too, and gives the exact reason, such as a missing permission.
            Ok(Err(CallFailure::Refused(refusal))) if must_verify(&refusal) => Ok(connection),
            Ok(Err(failure)) => Err(failure.before_sending()),
            Err(_) => Err(CallFailure::Unreachable(format!("{} did not respond in time", connection.address()))),
        }
    }
}

async fn compare_name(
    connection: &Connection,
    topic: TopicId,
    expected: &TopicName,
    deadline: Instant,
) -> Result<(), CallFailure> {
    let request = TopicsRequest { selector: TopicSelector::Id(topic), min_metadata_index: 0 };
    let ask = |api: NodeApi, context| async move { api.topics(context, request).await };
    let response = match connection.call(deadline, ask).await {
        // The ID of a deleted topic is not assigned again.
        Err(failure) if failure.code() == Some(ErrorCode::TopicDeleted) => return Ok(()),
        response => response?,
    };
    let Some(other) = response.topics.iter().find(|found| found.name != *expected) else { return Ok(()) };
    let message = format!(
        "the ID {topic} of topic {expected} now belongs to topic {}, because the cluster was restored from copies of its data \
         directories; restart the client",
        other.name
    );
    Err(CallFailure::Refused(ApiError::new(ErrorCode::TopicDeleted, message)))
}
