//! Closes a new cluster that was formed with a secret, before any of its nodes serves a client (`Member::knows_users`).
//!
//! The metadata begin at a level without users, as those of an open cluster. They rise in a moment.

use std::{sync::Arc, time::Duration};

use quorate_metadata::{ChangeUsers, Identity, MetadataCommand, MetadataReply, UserChange};
use tokio::time::Instant;

use crate::{Member, metadata::leader_ticks::LeaderTicks, planner::plan::raise_level};

const INTERVAL: Duration = Duration::from_millis(100);
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// On the metadata leader: takes all rights from clients that have not logged in, once.
pub(crate) async fn close_new_cluster(member: Arc<Member>) {
    let mut ticks = LeaderTicks::new(INTERVAL);
    // Whoever made the secret owns the data directories, too.
    let change = ChangeUsers { by: Identity::Owner, change: UserChange::Close };
    while member.is_closing() {
        ticks.tick(&member).await;
        // No client is served until the cluster is closed, so this does not wait for the planner. After a failure, the next turn tries again.
        if let Some(command) = raise_level(&member, &member.metadata.state()) {
            drop(member.execute(&command, Instant::now() + CHANGE_TIMEOUT).await);
        }
        if !member.is_closing() || member.metadata.state().check_users_understood(&change.change).is_err() {
            continue;
        }
        let command = MetadataCommand::ChangeUsers(change.clone());
        match member.execute(&command, Instant::now() + CHANGE_TIMEOUT).await {
            Ok((MetadataReply::UsersChanged, _)) => {
                tracing::info!(
                    "the cluster has formed closed; `quorate --server unix:DATA_DIR/admin.sock user create NAME --admin` makes the first administrator"
                );
            }
            Ok((reply, _)) => tracing::error!(?reply, "the new cluster cannot be closed, so it serves no clients"),
            Err(error) => tracing::info!(%error, "the new cluster is not closed yet"),
        }
    }
}
