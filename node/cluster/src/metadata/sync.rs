//! Waits until this node's metadata are up to date.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

use crate::{Member, peers::PeerFailure};

/// How long a starting node waits for a metadata leader. Then it starts its replicas as it last knew them: partitions work without
/// a metadata leader.
const PATIENCE: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(50);
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// Waits until this node has applied all metadata that were committed at the call, and returns `true`. Returns `false` after
/// [`PATIENCE`] without a metadata leader.
pub(crate) async fn confirm(member: &Arc<Member>) -> bool {
    let is_fresh = refresh(member, PATIENCE).await;
    if !is_fresh {
        tracing::warn!("the metadata have no leader: replicas are started as this node last knew them");
    }
    is_fresh
}

/// As [`confirm`], with this patience.
pub(crate) async fn refresh(member: &Arc<Member>, patience: Duration) -> bool {
    let deadline = Instant::now() + patience;
    while Instant::now() < deadline {
        if let Ok(end) = committed_end(member).await {
            let left = deadline.saturating_duration_since(Instant::now());
            if end == 0 || member.metadata.wait_applied(end - 1, left).await {
                return true;
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
    false
}

/// One past the last log index that is committed, as the metadata leader says.
async fn committed_end(member: &Arc<Member>) -> Result<u64, PeerFailure> {
    let leader = member.metadata.raft().status().leader_node.ok_or(PeerFailure::NotLeader(None))?;
    if leader == member.identity.node {
        return here(member).await;
    }
    let client = member.rpc.get(leader).await.map_err(PeerFailure::Unknown)?;
    let answer = client.metadata_end(crate::peers::within(CALL_TIMEOUT)).await;
    answer.map_err(|error| PeerFailure::Unknown(error.to_string()))?
}

/// Answers as the metadata leader, once a majority has confirmed that it still leads.
pub(crate) async fn here(member: &Member) -> Result<u64, PeerFailure> {
    let proven = tokio::time::timeout(CALL_TIMEOUT, member.metadata.raft().linearize()).await;
    match proven {
        Ok(Ok(())) => Ok(*member.metadata.applied_end().borrow()),
        Ok(Err(error)) => Err(PeerFailure::Unknown(error.to_string())),
        Err(_) => Err(PeerFailure::Unknown("no majority answered in time".to_owned())),
    }
}
