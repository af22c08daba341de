//! Rejects the appends of producers to a mirror.

use std::sync::Arc;

use quorate_cluster_config::TopicId;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{ApiError, ErrorCode};
use tokio::time::Instant;

use super::AppendRejection;
use crate::{metadata_refresh::SharedRefresh, session::ClientSession};

/// An append to a topic that was a mirror in this node's metadata when the append arrived.
pub(super) struct ReadOnly {
    joined: Arc<JoinedNode>,
    refresh: Arc<SharedRefresh>,
    topic: TopicId,
    arrived: Instant,
}

impl ReadOnly {
    pub(super) fn new(joined: &Arc<JoinedNode>, session: &ClientSession, topic: TopicId) -> Box<Self> {
        Box::new(Self {
            joined: joined.clone(),
            refresh: session.broker.mirror_refresh.clone(),
            topic,
            arrived: Instant::now(),
        })
    }

    /// Rejects the append, unless the topic was promoted through another node before the append arrived.
    pub(super) async fn check_promoted(&self) -> Result<(), AppendRejection> {
        let is_current = self.refresh.refresh(&self.joined, self.arrived).await;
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
