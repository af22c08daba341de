//! The replication progress of the metadata group, which only its leader knows.

use std::time::Duration;

use quorate_cluster_config::NodeId;
use quorate_raft::GroupProgress;
use tokio::time::{Instant, sleep, timeout_at};

use super::sync;
use crate::{
    JoinedNode,
    peers::{PeerFailure, within},
};

/// The first version of the peer protocol that has the request.
const SINCE: u16 = 13;
const PAUSE: Duration = Duration::from_millis(100);
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the progress as the leader, once a majority has confirmed that this node still leads.
pub(crate) async fn here(joined: &JoinedNode) -> Result<GroupProgress, PeerFailure> {
    sync::here(joined).await?;
    joined.metadata.raft().progress().ok_or(PeerFailure::NotLeader(None))
}

impl JoinedNode {
    /// Returns the metadata leader, and the progress of all metadata replicas in its view.
    ///
    /// # Errors
    /// [`PeerFailure::Refused`] if the leader runs an older build, and another error if none responds by `deadline`.
    pub async fn metadata_progress(&self, deadline: Instant) -> Result<(NodeId, GroupProgress), PeerFailure> {
        let ask = async {
            loop {
                match self.ask_for_progress().await {
                    done @ (Ok(_) | Err(PeerFailure::Refused(_))) => return done,
                    Err(_) => sleep(PAUSE).await,
                }
            }
        };
        timeout_at(deadline, ask).await.unwrap_or(Err(PeerFailure::NotLeader(None)))
    }

    async fn ask_for_progress(&self) -> Result<(NodeId, GroupProgress), PeerFailure> {
        let leader = self.metadata.raft().status().leader_node.ok_or(PeerFailure::NotLeader(None))?;
        if leader == self.identity.node {
            return Ok((leader, here(self).await?));
        }
        let peer = self.rpc.get(leader).await.map_err(PeerFailure::Unknown)?;
        if peer.version < SINCE {
            let why = format!("the metadata leader, node {leader}, runs a build that cannot report this: upgrade it");
            return Err(PeerFailure::Refused(why));
        }
        let response = peer.metadata_progress(within(self.delays.extended(CALL_TIMEOUT))).await;
        Ok((leader, response.map_err(|error| PeerFailure::Unknown(error.to_string()))??))
    }
}
