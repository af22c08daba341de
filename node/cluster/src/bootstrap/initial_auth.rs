//! Enables authentication in a new cluster that was formed with a secret, before any node serves a client (see
//! `Member::knows_users`).
//!
//! As in any new cluster, the metadata starts at a level that does not support users, so the level is raised first.

use std::{sync::Arc, time::Duration};

use quorate_metadata::{ChangeUsers, Identity, MetadataCommand, MetadataReply, UserChange};
use tokio::time::Instant;

use crate::{Member, metadata::leader_ticks::LeaderTicks, planner::plan::raise_level};

const INTERVAL: Duration = Duration::from_millis(100);
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// Revokes all permissions of unauthenticated clients, once. Acts only on the metadata leader.
pub(crate) async fn require_authentication(member: Arc<Member>) {
    let mut ticks = LeaderTicks::new(INTERVAL);
    // The operator who created the secret also owns the data directories.
    let change = ChangeUsers { by: Identity::Owner, change: UserChange::Close };
    while member.is_enabling_authentication() {
        ticks.tick(&member).await;
        // No client is served until this completes, so do not wait for the planner. The next tick retries a failure.
        if let Some(command) = raise_level(&member, &member.metadata.state()) {
            drop(member.execute(&command, Instant::now() + CHANGE_TIMEOUT).await);
        }
        if !member.is_enabling_authentication()
            || member.metadata.state().check_users_understood(&change.change).is_err()
        {
            continue;
        }
        let command = MetadataCommand::ChangeUsers(change.clone());
        match member.execute(&command, Instant::now() + CHANGE_TIMEOUT).await {
            Ok((MetadataReply::UsersChanged, _)) => {
                tracing::info!(
                    "the new cluster requires authentication; create the first administrator with `quorate --server unix:DATA_DIR/admin.sock user create NAME --admin`"
                );
            }
            Ok((reply, _)) => {
                tracing::error!(?reply, "cannot enable authentication in the new cluster, so it will not serve clients")
            }
            Err(error) => tracing::info!(%error, "authentication is not enabled in the new cluster yet"),
        }
    }
}
