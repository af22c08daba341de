//! Removes tombstones from the metadata once their node has deleted the replicas.
//!
//! *Safety.* A replica whose tombstone was removed must never be recreated on its node. Only the reconciler decides
//! which tombstones are obsolete: those in the metadata of a pass whose replicas have no creation record at its end.
//! Later passes use the same or newer metadata, which does not assign the replica to any node. This node has the
//! tombstone on stable storage before it requests its removal.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::{ReplicaId, limits::TOMBSTONES_PER_COMMAND_MAX};
use quorate_metadata::MetadataCommand;
use quorate_raft::{KvError, every};
use tokio::time::Instant;

use crate::JoinedNode;

/// The interval of the loop.
const INTERVAL: Duration = Duration::from_secs(5);
/// The timeout for the metadata command.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Periodically asks the metadata group to remove the obsolete tombstones of this node.
pub(crate) async fn forget_tombstones(joined: Arc<JoinedNode>) {
    let mut ticks = every(INTERVAL);
    loop {
        ticks.tick().await;
        let looking = joined.clone();
        match tokio::task::spawn_blocking(move || obsolete_tombstones(&looking)).await {
            Ok(Ok(replicas)) if replicas.is_empty() => {}
            Ok(Ok(replicas)) => {
                let command = MetadataCommand::ForgetTombstones { node: joined.identity.node, replicas };
                if let Err(error) = joined.execute(&command, Instant::now() + joined.delays.extended(TIMEOUT)).await {
                    tracing::debug!(%error, "cannot remove obsolete tombstones; retrying");
                }
            }
            Ok(Err(error)) => tracing::error!(%error, "cannot read the creation records"),
            Err(_) => return,
        }
    }
}

/// Returns the replicas of this node whose tombstones are obsolete. Blocks.
fn obsolete_tombstones(joined: &JoinedNode) -> Result<Vec<ReplicaId>, KvError> {
    let state = joined.metadata.state();
    let mut replicas = joined.replicas.obsolete_tombstones();
    replicas.retain(|replica| state.tombstone(*replica).is_some());
    replicas.truncate(TOMBSTONES_PER_COMMAND_MAX);
    if !replicas.is_empty() {
        // Make this node's copy of the tombstones durable before the cluster removes them.
        joined.replicas.environment().store.flush()?;
    }
    Ok(replicas)
}
