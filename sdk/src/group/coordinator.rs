//! Requests to the coordinator of a group.

use std::{
    fmt::Debug,
    time::{Duration, Instant},
};

use quorate_cluster_config::{Name, PartitionId, TopicId};
use quorate_protocol::{
    ApiError, CommittedOffset, CoordinatorRequest, ErrorCode, FREE_FORM_GROUPS_SINCE, GroupRequest, GroupResponse,
    PendingOffsetsRequest, TRANSACTIONS_SINCE, coordinator_of,
};

use crate::{client::Client, error::Error, routing::Call};

impl Client {
    /// Sends a request to the coordinator of a group, even if the coordinator moves meanwhile. The request may be sent
    /// several times, so it must be idempotent. `wait` is how long the coordinator may hold it.
    pub(super) async fn coordinate(
        &self,
        group: &Name,
        action: &str,
        request: GroupRequest,
        wait: Duration,
    ) -> Result<GroupResponse, Error> {
        let topic = self.coordinators().await?;
        let coordinator = PartitionId { topic, index: coordinator_of(group) };
        let mut call = self.call(format!("{action} consumer group {group}"));
        call.timeout += wait;
        call.wait = wait;
        self.ask_coordinator(coordinator, call, request).await
    }

    pub(super) async fn ask_coordinator(
        &self,
        coordinator: PartitionId,
        call: Call,
        request: GroupRequest,
    ) -> Result<GroupResponse, Error> {
        let request = CoordinatorRequest { coordinator, request };
        // Users do not know the coordinator's partition, so errors do not name it.
        let call = call.about(Box::default());
        let PartitionId { topic, index } = coordinator;
        let wait_until = Instant::now() + call.wait;
        let asked = self.router().change_at_leader(topic, index, call, |api, context| {
            let mut request = request.clone();
            // A retry must not restart the wait, because the member's session continues to elapse.
            if let GroupRequest::Heartbeat(heartbeat) = &mut request.request {
                heartbeat.max_wait = wait_until.saturating_duration_since(Instant::now());
            }
            async move {
                if api.version < FREE_FORM_GROUPS_SINCE && request.request.group().is_some_and(Name::is_free_form) {
                    let message = "the coordinator runs an older build that allows only A-Z a-z 0-9 . _ - in group \
                                   names: upgrade all nodes, or use another name";
                    return Ok(Err(ApiError::new(ErrorCode::NotUpgraded, message)));
                }
                api.coordinate(context, request).await
            }
        });
        let response = asked.await?;
        if let GroupResponse::Assignment(assignment) = &response {
            let mut topology = self.router().topology_mut();
            assignment.topics.iter().for_each(|assigned| topology.note_topic_id(assigned.topic));
        }
        Ok(response)
    }

    /// The topic whose partitions are the coordinators.
    pub(crate) async fn coordinators(&self) -> Result<TopicId, Error> {
        let topic = self.router().coordinators();
        let looked_up = topic.get_or_try_init(|| async {
            let call = self.call("find the group coordinators");
            let found =
                self.router().call_any(call, |api, context| async move { api.consumer_groups_topic(context).await });
            found.await.inspect(|topic| self.router().topology_mut().note_topic_id(*topic))
        });
        looked_up.await.copied()
    }

    /// The partitions whose committed offsets cannot be read until a transaction ends.
    pub(super) async fn pending_offsets(&self, group: &Name) -> Result<Vec<PartitionId>, Error> {
        let call = self.call(format!("read the committed offsets of consumer group {group}")).about(Box::default());
        let ask = |api: crate::connection::NodeApi, context| async move {
            match api.version {
                TRANSACTIONS_SINCE.. => {
                    api.pending_offsets(context, PendingOffsetsRequest { group: group.clone() }).await
                }
                _ => Ok(Ok(Vec::new())),
            }
        };
        self.router().call_leader(self.coordinators().await?, coordinator_of(group), call, ask).await
    }

    /// The committed offsets of a group, for these partitions or for all.
    pub(super) async fn committed(
        &self,
        group: &Name,
        partitions: Option<Vec<PartitionId>>,
    ) -> Result<Vec<(PartitionId, CommittedOffset)>, Error> {
        let request = GroupRequest::Committed { group: group.clone(), partitions };
        match self.coordinate(group, "read the committed offsets of", request, Duration::ZERO).await? {
            GroupResponse::Committed(committed) => Ok(committed),
            other => Err(unexpected("read the committed offsets", &other)),
        }
    }
}

/// The error for a response of the wrong kind: a bug in the node.
pub(crate) fn unexpected(action: &str, response: &impl Debug) -> Error {
    Error::Refused {
        action: action.to_owned(),
        place: Box::default(),
        code: ErrorCode::InvalidRequest,
        message: format!(
            "internal error: unexpected response from the coordinator: {response:?}; report this as a bug"
        ),
        outcome_unknown: true,
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::sync::{Arc, OnceLock};

    use quorate_protocol::{
        AssignedTopic, Assignment, QuorateApiRequest, QuorateApiResponse, TopicSelector, VERSION_MAX,
    };

    use super::*;
    use crate::{connector::Connector, test_node};

    #[tokio::test]
    async fn the_topic_of_the_coordinators_is_not_gone_while_nodes_lag_behind_its_creation() {
        let address = test_node::start(VERSION_MAX, 8, |request| match request {
            QuorateApiRequest::ConsumerGroupsTopic {} => QuorateApiResponse::ConsumerGroupsTopic(Ok(TopicId(2))),
            _ => test_node::unknown_topic(),
        });
        let client = Client::new(vec![address], Duration::from_secs(60), Connector::default());
        assert!(test_node::is_gone(&client, TopicId(2)).await);
        client.coordinators().await.unwrap();
        assert!(!test_node::is_gone(&client, TopicId(2)).await);
    }

    #[tokio::test]
    async fn an_assigned_topic_is_not_gone_until_a_node_has_described_it() {
        const ASSIGNED: TopicId = TopicId(2);
        let described = Arc::new(OnceLock::new());
        let coordinators = Arc::clone(&described);
        let address = test_node::start(VERSION_MAX, 8, move |request| match request {
            QuorateApiRequest::Topics { request } if request.selector == TopicSelector::Id(TopicId(1)) => {
                QuorateApiResponse::Topics(Ok(coordinators.get().cloned().unwrap()))
            }
            QuorateApiRequest::Coordinate { .. } => {
                let topic = AssignedTopic { topic: ASSIGNED, name: "new".parse().unwrap(), partitions: vec![0] };
                let assignment = Assignment { epoch: 1, topics: vec![topic] };
                QuorateApiResponse::Coordinate(Ok(GroupResponse::Assignment(assignment)))
            }
            _ => test_node::unknown_topic(),
        });
        let mut topic = described.get_or_init(|| test_node::topics(&address)).topics[0].clone();
        let client = Client::new(vec![address], Duration::from_secs(60), Connector::default());
        let coordinator = PartitionId { topic: topic.id, index: 0 };
        client.ask_coordinator(coordinator, client.call("join"), GroupRequest::List).await.unwrap();
        assert!(!test_node::is_gone(&client, ASSIGNED).await);

        // Nodes now wait until they have applied its creation, so they can only be hiding it.
        topic.id = ASSIGNED;
        client.router().topology_mut().merge_topic(&topic);
        assert!(test_node::is_gone(&client, ASSIGNED).await);
    }
}
