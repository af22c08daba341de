//! Metadata refresh: queries several nodes for the leader of a partition.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use futures::{StreamExt, stream::FuturesUnordered};
use quorate_cluster_config::{Address, PartitionId, TopicId};
use quorate_protocol::{ApiError, ErrorCode, TopicSelector, TopicsRequest, TopicsResponse};
use tokio::time::timeout_at;

use super::Router;
use crate::{connection::CallFailure, topology::KNOWN_TOPICS_MAX};

/// The number of nodes queried in parallel. One node may be partitioned from the others without noticing; two rarely
/// are.
const NODES_ASKED: usize = 3;
/// The timeout for all responses together.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(3);
/// The time to wait for more responses after the first. Later ones are merged in the background.
const MORE_ANSWERS_WAIT: Duration = Duration::from_millis(200);

/// The result of a refresh.
#[derive(Debug)]
pub(crate) enum Refreshed {
    /// The topic exists, according to the responses.
    Continue,
    /// The topic, by its id, is gone permanently.
    Gone(ApiError),
}

impl Router {
    /// Merges what several nodes know of a topic. Calls at the same time share one refresh.
    pub(crate) async fn refresh(self: &Arc<Self>, topic: TopicId, deadline: Instant) -> Refreshed {
        let asked_at = Instant::now();
        let mut refreshed = self.refreshed.lock().await;
        if refreshed.get(&topic).is_some_and(|last| *last > asked_at) {
            return Refreshed::Continue;
        }
        let outcome = self.ask_several(topic, deadline.min(asked_at + REFRESH_TIMEOUT)).await;
        if refreshed.len() >= KNOWN_TOPICS_MAX {
            // The entries only save the waiting calls a refresh of their own.
            refreshed.clear();
        }
        match outcome {
            Refreshed::Continue => refreshed.insert(topic, Instant::now()),
            Refreshed::Gone(_) => refreshed.remove(&topic),
        };
        outcome
    }

    /// Pauses, then asks several nodes for the leader. Ends early once a leader with an epoch above `later_than` is
    /// known.
    ///
    /// # Errors
    /// The error of `pause`.
    pub(crate) async fn look_for_leader<E>(
        self: &Arc<Self>,
        id: PartitionId,
        later_than: u64,
        deadline: Instant,
        pause: impl Future<Output = Result<(), E>>,
    ) -> Result<Refreshed, E> {
        let PartitionId { topic, index: partition } = id;
        let mut changes = self.topology().changes();
        let known = async {
            while self.topology().leader_epoch(topic, partition) <= later_than {
                if changes.changed().await.is_err() {
                    // The topology lives as long as the router.
                    std::future::pending::<()>().await;
                }
            }
        };
        let asked = async {
            pause.await?;
            Ok(self.refresh(topic, deadline).await)
        };
        tokio::select! {
            asked = asked => asked,
            () = known => Ok(Refreshed::Continue),
        }
    }

    async fn ask_several(self: &Arc<Self>, topic: TopicId, deadline: Instant) -> Refreshed {
        let is_undescribed = self.topology().is_undescribed(topic);
        let mut addresses = self.addresses();
        if addresses.len() > NODES_ASKED {
            let first = rand::random_range(0..addresses.len());
            addresses.rotate_left(first);
            addresses.truncate(NODES_ASKED);
        }
        let asked = addresses.len();
        let mut answers: FuturesUnordered<_> =
            addresses.into_iter().map(|address| self.clone().ask_one(address, topic, deadline)).collect();
        let mut until = deadline;
        let mut known = 0;
        let mut unknown = 0;
        while let Ok(Some(answer)) = timeout_at(until.into(), answers.next()).await {
            match answer {
                Ok(response) if response.topics.is_empty() => unknown += 1,
                Ok(response) => {
                    self.topology_mut().merge_topics(&response);
                    known += 1;
                }
                Err(CallFailure::Refused(refusal)) if refusal.code == ErrorCode::TopicDeleted => {
                    self.topology_mut().forget_partitions(topic);
                    return Refreshed::Gone(refusal);
                }
                Err(CallFailure::Refused(refusal)) if refusal.code == ErrorCode::UnknownTopic => unknown += 1,
                Err(failure) => {
                    tracing::debug!(?failure, "leader lookup failed on a node");
                    continue;
                }
            }
            until = until.min(Instant::now() + MORE_ANSWERS_WAIT);
        }
        // One node that does not know the topic may lag behind. So may all, if the request could not make them wait for
        // its creation.
        if known == 0 && 2 * unknown > asked && !is_undescribed {
            self.topology_mut().forget_partitions(topic);
            let message = format!(
                "the topic with id {topic} was not found: it was deleted, or you no longer have any permission on it"
            );
            return Refreshed::Gone(ApiError::new(ErrorCode::TopicDeleted, message));
        }
        if !answers.is_empty() {
            // The first node may be cut off from the cluster, and all others far away.
            let router = self.clone();
            tokio::spawn(async move {
                while let Some(answer) = answers.next().await {
                    answer.iter().for_each(|response| router.topology_mut().merge_topics(response));
                }
            });
        }
        Refreshed::Continue
    }

    async fn ask_one(
        self: Arc<Self>,
        address: Address,
        topic: TopicId,
        deadline: Instant,
    ) -> Result<TopicsResponse, CallFailure> {
        let min_metadata_index = self.topology().metadata_index();
        let request = TopicsRequest { selector: TopicSelector::Id(topic), min_metadata_index };
        let connection = self.connection(&address, deadline).await?;
        connection.call(deadline, |api, context| async move { api.topics(context, request).await }).await
    }
}
