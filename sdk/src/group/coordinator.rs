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
        asked.await
    }

    /// The topic whose partitions are the coordinators.
    pub(crate) async fn coordinators(&self) -> Result<TopicId, Error> {
        let topic = self.router().coordinators();
        let looked_up = topic.get_or_try_init(|| {
            let call = self.call("find the group coordinators");
            self.router().call_any(call, |api, context| async move { api.consumer_groups_topic(context).await })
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
