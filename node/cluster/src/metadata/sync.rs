//! Waits until this node's metadata is up to date.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

use crate::{JoinedNode, peers::PeerFailure};

/// The time that a starting node waits for a metadata leader. After that it starts its replicas from its stored
/// metadata: partitions work without a metadata leader.
const TIMEOUT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(50);
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// Waits until this node has applied all metadata that was committed at the time of the call, and returns `true`.
/// Returns `false` after [`TIMEOUT`] without a metadata leader.
pub(crate) async fn confirm(joined: &Arc<JoinedNode>) -> bool {
    let is_fresh = refresh(joined, TIMEOUT).await;
    if !is_fresh {
        tracing::warn!("the metadata group has no leader; starting replicas from this node's stored metadata");
    }
    is_fresh
}

/// Like [`confirm`], with the given timeout, which is extended by the measured delays.
pub(crate) async fn refresh(joined: &Arc<JoinedNode>, timeout: Duration) -> bool {
    let deadline = Instant::now() + joined.delays.extended(timeout);
    while Instant::now() < deadline {
        if let Ok(end) = committed_end(joined).await {
            let left = deadline.saturating_duration_since(Instant::now());
            if end == 0 || joined.metadata.wait_applied(end - 1, left).await {
                return true;
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
    false
}

impl JoinedNode {
    /// Waits until this node has applied all metadata that is committed now. Returns false after the timeout,
    /// which is extended by the measured delays.
    pub async fn refresh_metadata(self: &Arc<Self>, timeout: Duration) -> bool {
        refresh(self, timeout).await
    }
}

/// Returns one past the last committed log index, according to the metadata leader.
async fn committed_end(joined: &Arc<JoinedNode>) -> Result<u64, PeerFailure> {
    let leader = joined.metadata.raft().status().leader_node.ok_or(PeerFailure::NotLeader(None))?;
    if leader == joined.identity.node {
        return here(joined).await;
    }
    let client = joined.rpc.get(leader).await.map_err(PeerFailure::Unknown)?;
    let response = client.metadata_end(crate::peers::within(joined.delays.extended(CALL_TIMEOUT))).await;
    response.map_err(|error| PeerFailure::Unknown(error.to_string()))?
}

/// Returns the end of the applied metadata as the leader, once a majority has confirmed that this node still leads.
pub(crate) async fn here(joined: &JoinedNode) -> Result<u64, PeerFailure> {
    let proven = tokio::time::timeout(joined.delays.extended(CALL_TIMEOUT), joined.metadata.raft().linearize()).await;
    match proven {
        Ok(Ok(())) => Ok(*joined.metadata.applied_end().borrow()),
        Ok(Err(error)) => Err(PeerFailure::Unknown(error.to_string())),
        Err(_) => Err(PeerFailure::Unknown("timed out waiting for a majority".to_owned())),
    }
}
