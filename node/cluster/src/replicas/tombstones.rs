//! Removes tombstones from the metadata once their node has deleted the replicas.
//!
//! *Safety.* A replica with a forgotten tombstone must never be created again on its node. Only the reconciler decides which
//! tombstones are served: those in the metadata of a pass whose replicas have no creation record at its end. Later passes use the
//! same metadata or newer ones, which assign the replica nowhere. This node has the tombstone on stable storage before it asks to
//! forget it.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::{ReplicaId, limits::TOMBSTONES_PER_COMMAND_MAX};
use quorate_metadata::MetadataCommand;
use quorate_raft::KvError;
use tokio::time::Instant;

use crate::{Member, timer::every};

/// The interval of the loop.
const INTERVAL: Duration = Duration::from_secs(5);
/// How long the metadata group may take.
const PATIENCE: Duration = Duration::from_secs(2);

/// Asks the metadata group to forget the tombstones of this node that have served their purpose.
pub(crate) async fn forget_tombstones(member: Arc<Member>) {
    let mut ticks = every(INTERVAL);
    loop {
        ticks.tick().await;
        let looking = member.clone();
        match tokio::task::spawn_blocking(move || served(&looking)).await {
            Ok(Ok(replicas)) if replicas.is_empty() => {}
            Ok(Ok(replicas)) => {
                let command = MetadataCommand::ForgetTombstones { node: member.identity.node, replicas };
                if let Err(error) = member.execute(&command, Instant::now() + PATIENCE).await {
                    tracing::debug!(%error, "tombstones are forgotten later");
                }
            }
            Ok(Err(error)) => tracing::error!(%error, "the creation records cannot be read"),
            Err(_) => return,
        }
    }
}

/// The replicas of this node with tombstones that have served their purpose. Blocks.
fn served(member: &Member) -> Result<Vec<ReplicaId>, KvError> {
    let state = member.metadata.state();
    let mut replicas = member.replicas.served();
    replicas.retain(|replica| state.tombstone(*replica).is_some());
    replicas.truncate(TOMBSTONES_PER_COMMAND_MAX);
    if !replicas.is_empty() {
        // This node's own copy of the tombstones, before the cluster forgets them.
        member.replicas.environment().store.flush()?;
    }
    Ok(replicas)
}
