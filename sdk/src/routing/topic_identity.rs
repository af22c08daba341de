//! Confirms that a topic ID still means the same topic.
//!
//! A cluster that is restored from copies of its data directories keeps its cluster ID, and assigns the IDs of the lost
//! topics again. No connection survives that, so only the topics that the client knew before it opened a connection are
//! in doubt.

use std::time::{Duration, Instant};

use quorate_cluster_config::TopicId;
use quorate_protocol::{ApiError, ErrorCode, TopicSelector, TopicsRequest};
use tokio::time::timeout_at;

use super::{Router, router::must_verify};
use crate::{
    connection::{ANSWER_GRACE, CallFailure, Connection, NodeApi},
    topology::KnownTopic,
};

impl Router {
    /// Returns the connection unless its node has another topic with this ID. The node confirms each topic once per
    /// connection. A node that is silent for `timeout` has failed, even if `deadline` is later.
    pub(super) async fn confirm_topic(
        &self,
        connection: Connection,
        topic: TopicId,
        timeout: Duration,
        deadline: Instant,
    ) -> Result<Connection, CallFailure> {
        // A client within a node does not outlive its cluster.
        if self.pool().connector.dialer.is_some() || connection.has_confirmed(topic) {
            return Ok(connection);
        }
        let Some(known) = self.topology().known_at(topic, connection.opened()).cloned() else { return Ok(connection) };
        let confirmation = connection.confirmation(topic);
        let confirmed = confirmation.get_or_try_init(|| compare(&connection, topic, &known, timeout, deadline));
        // Only for the wait for another caller. The request must time out first, because that closes a silent
        // connection.
        match timeout_at((deadline + connection.grace() + 2 * ANSWER_GRACE).into(), confirmed).await {
            Ok(Ok(())) => Ok(connection),
            // The node rejects the request, too, and gives the exact reason, such as a missing permission.
            Ok(Err(CallFailure::Refused(refusal))) if must_verify(&refusal) => Ok(connection),
            Ok(Err(failure)) => Err(failure.before_sending()),
            Err(_) => Err(no_response(&connection)),
        }
    }
}

async fn compare(
    connection: &Connection,
    topic: TopicId,
    known: &KnownTopic,
    timeout: Duration,
    deadline: Instant,
) -> Result<(), CallFailure> {
    // The request of another caller may have failed meanwhile.
    if !connection.is_usable() {
        return Err(no_response(connection));
    }
    let request = TopicsRequest { selector: TopicSelector::Id(topic), min_metadata_index: 0 };
    let ask = |api: NodeApi, context| async move { api.topics(context, request).await };
    let attempt = deadline.min(Instant::now() + timeout);
    let response = match connection.call_in_turn(attempt, deadline, ask).await {
        // The ID of a deleted topic is not assigned again.
        Err(failure) if failure.code() == Some(ErrorCode::TopicDeleted) => return Ok(()),
        response => response?,
    };
    let other = response.topics.iter().find(|found| found.name != known.name || found.created_at != known.created_at);
    let Some(other) = other else { return Ok(()) };
    let message = format!(
        "the ID {topic} of topic {} now belongs to a new topic {}, because the cluster was reset to an earlier state; \
         restart the client",
        known.name, other.name
    );
    Err(CallFailure::Refused(ApiError::new(ErrorCode::TopicDeleted, message)))
}

fn no_response(connection: &Connection) -> CallFailure {
    CallFailure::Unreachable(format!("{} did not respond", connection.address()))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::{TopicConfig, TopicName};
    use quorate_protocol::{QuorateApiResponse, TopicInfo, TopicsResponse, VERSION_MAX};

    use super::*;
    use crate::{connector::Connector, test_node};

    const TOPIC: TopicId = TopicId(7);
    const TIMEOUT: Duration = Duration::from_secs(60);

    fn topic(name: &str, created_at: u64) -> TopicInfo {
        let name = TopicName::parse(name).unwrap();
        TopicInfo {
            id: TOPIC,
            name,
            config: TopicConfig::default(),
            created_at,
            recoveries: Vec::new(),
            partitions: Vec::new(),
        }
    }

    #[tokio::test]
    async fn an_id_means_the_topic_that_had_it_first_even_after_that_is_gone() {
        let router = Router::new(Vec::new(), Connector::default());
        router.topology_mut().merge_topic(&topic("orders", 3));
        router.topology_mut().forget_partitions(TOPIC);
        for (found, is_confirmed) in
            [(topic("payments", 3), false), (topic("orders", 4), false), (topic("orders", 3), true)]
        {
            router.topology_mut().merge_topic(&found);
            let response = TopicsResponse { metadata_index: 9, nodes: Vec::new(), topics: vec![found] };
            let address = test_node::start(VERSION_MAX, 8, move |_| QuorateApiResponse::Topics(Ok(response.clone())));
            let deadline = Instant::now() + TIMEOUT;
            let connection = Connection::open(&address, &Connector::default(), deadline).await.unwrap();
            let code =
                router.confirm_topic(connection, TOPIC, TIMEOUT, deadline).await.err().map(|failure| failure.code());
            assert_eq!(code, (!is_confirmed).then_some(Some(ErrorCode::TopicDeleted)));
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_hung_node_fails_the_check_and_loses_its_connection_before_the_deadline() {
        let router = Router::new(Vec::new(), Connector::default());
        router.topology_mut().merge_topic(&topic("orders", 3));
        let hang = std::sync::Arc::new(tokio::sync::Mutex::new(()));
        let hanging = hang.clone().lock_owned().await;
        let address = test_node::start(VERSION_MAX, 8, move |_| {
            tokio::task::block_in_place(|| drop(hang.blocking_lock()));
            QuorateApiResponse::Topics(Err(ApiError::new(ErrorCode::NotReady, "too late")))
        });
        let deadline = Instant::now() + 2 * TIMEOUT;
        let connection = Connection::open(&address, &Connector::default(), deadline).await.unwrap();
        let checking = router.confirm_topic(connection.clone(), TOPIC, Duration::ZERO, deadline);
        let checked = tokio::time::timeout(TIMEOUT, checking).await;
        drop(hanging);
        assert!(matches!(checked, Ok(Err(CallFailure::Unreachable(_)))), "{checked:?}");
        assert!(!connection.is_usable());
        assert!(!connection.has_confirmed(TOPIC));
    }
}
