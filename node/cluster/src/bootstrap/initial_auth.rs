//! Enables authentication in a new cluster that was formed with a secret, before any node serves a client (see
//! `JoinedNode::knows_users`).
//!
//! As in any new cluster, the metadata starts at a level that does not support users, so the level is raised first.

use std::{sync::Arc, time::Duration};

use quorate_metadata::{ChangeUsers, Identity, MetadataCommand, MetadataReply, UserChange};
use tokio::time::Instant;

use crate::{JoinedNode, metadata::leader_ticks::LeaderTicks, planner::plan::raise_level};

const INTERVAL: Duration = Duration::from_millis(100);
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// Revokes all permissions of unauthenticated clients, once. Acts only on the metadata leader.
pub(crate) async fn require_authentication(joined: Arc<JoinedNode>) {
    let mut ticks = LeaderTicks::new(INTERVAL);
    // The operator who created the secret also owns the data directories.
    let change = ChangeUsers { by: Identity::Owner, change: UserChange::Close };
    while joined.is_enabling_authentication() {
        ticks.tick(&joined).await;
        // No client is served until this completes, so do not wait for the planner. The next tick retries a failure.
        if let Some(command) = raise_level(&joined, &joined.metadata.state()) {
            drop(joined.execute(&command, Instant::now() + CHANGE_TIMEOUT).await);
        }
        if !joined.is_enabling_authentication()
            || joined.metadata.state().check_users_understood(&change.change).is_err()
        {
            continue;
        }
        let command = MetadataCommand::ChangeUsers(change.clone());
        match joined.execute(&command, Instant::now() + CHANGE_TIMEOUT).await {
            Ok((MetadataReply::UsersChanged, _)) => {
                tracing::info!(
                    "the new cluster requires authentication; create the first administrator with `quorate --server \
                     unix:DATA_DIR/admin.sock user create NAME --admin`"
                );
            }
            Ok((reply, _)) => {
                tracing::error!(?reply, "cannot enable authentication in the new cluster, so it will not serve clients")
            }
            Err(error) => tracing::info!(%error, "authentication is not enabled in the new cluster yet"),
        }
    }
}
