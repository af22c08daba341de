//! Rejects the appends of producers to a mirror.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::TopicId;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{ApiError, ErrorCode};
use tokio::{
    sync::Mutex,
    time::{Instant, sleep_until},
};

use super::AppendRejection;
use crate::{Broker, session::ClientSession};

/// The time for which a refresh waits for the metadata leader.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);
/// The minimum time between two refreshes.
const REFRESH_INTERVAL: Duration = Duration::from_millis(50);

/// Refreshes of the metadata that concurrent requests share, so that rejected producers cannot flood its leader.
#[derive(Debug, Default)]
pub(crate) struct SharedRefresh(Mutex<Option<Refresh>>);

#[derive(Clone, Copy, Debug)]
struct Refresh {
    began: Instant,
    has_succeeded: bool,
}

impl SharedRefresh {
    /// Waits until this node has all metadata that was committed at `since`. Returns false if the metadata leader does
    /// not respond.
    pub(super) async fn refresh(&self, joined: &Arc<JoinedNode>, since: Instant) -> bool {
        let mut last = self.0.lock().await;
        match *last {
            Some(last) if last.began > since => return last.has_succeeded,
            Some(last) => sleep_until(last.began + REFRESH_INTERVAL).await,
            None => {}
        }
        let began = Instant::now();
        let has_succeeded = joined.refresh_metadata(REFRESH_TIMEOUT).await;
        *last = Some(Refresh { began, has_succeeded });
        has_succeeded
    }
}

/// An append to a topic that was a mirror in this node's metadata when the append arrived.
pub(super) struct ReadOnly {
    joined: Arc<JoinedNode>,
    broker: Arc<Broker>,
    topic: TopicId,
    arrived: Instant,
}

impl ReadOnly {
    pub(super) fn new(joined: &Arc<JoinedNode>, session: &ClientSession, topic: TopicId) -> Box<Self> {
        Box::new(Self { joined: joined.clone(), broker: session.broker.clone(), topic, arrived: Instant::now() })
    }

    /// Rejects the append, unless the topic was promoted through another node before the append arrived.
    pub(super) async fn check_promoted(&self) -> Result<(), AppendRejection> {
        let is_current = self.broker.mirror_refresh.refresh(&self.joined, self.arrived).await;
        let state = self.joined.metadata.state();
        let Some(topic) = state.topic(self.topic) else {
            return Err(ApiError::new(ErrorCode::TopicDeleted, "the topic was deleted").into());
        };
        match state.topic_options(self.topic).check_not_mirror(&topic.name, "write to it") {
            Ok(()) => Ok(()),
            Err(message) if is_current => Err(AppendRejection::ReadOnly(message)),
            Err(_) => {
                let message = "cannot check whether the mirror was promoted, because the metadata leader does not \
                     respond; see `quorate cluster health`";
                Err(ApiError::new(ErrorCode::Overloaded, message).into())
            }
        }
    }
}
