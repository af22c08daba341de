//! Enforces mutual TLS between nodes once all of them use TLS. From then on, nodes accept only peers whose keys are
//! registered in the cluster.

use std::{sync::Arc, time::Duration};

use quorate_metadata::{MetadataCommand, MetadataReply, MetadataState, PeerSecurity, PeersRow};
use tokio::time::Instant;

use crate::{JoinedNode, metadata::leader_ticks::LeaderTicks, peer_keys::tls_migration::obstacles};

const INTERVAL: Duration = Duration::from_secs(1);
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// Enforces mutual TLS if the cluster is migrating to TLS or was formed with it. Runs on the metadata leader.
pub(crate) async fn require_mutual_tls(joined: Arc<JoinedNode>) {
    let mut ticks = LeaderTicks::new(INTERVAL);
    loop {
        ticks.tick(&joined).await;
        let state = joined.metadata.state();
        let revision = state.peers().revision;
        let is_due = match next(&state, &joined.keyring().trusted()) {
            Next::Nothing => false,
            Next::Seal => true,
            Next::SealOnceMoved => obstacles(&joined).await.is_empty(),
        };
        if !is_due {
            continue;
        }
        let command = MetadataCommand::SetPeerSecurity { revision: Some(revision), security: PeerSecurity::Sealed };
        match joined.execute(&command, Instant::now() + CHANGE_TIMEOUT).await {
            Ok((MetadataReply::PeerSecuritySet, _)) => {
                tracing::info!("mutual TLS between nodes is now required: only nodes with registered keys can connect");
            }
            // The next iteration checks again.
            other => tracing::debug!(?other, "cannot require mutual TLS between nodes yet"),
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Next {
    Nothing,
    Seal,
    SealOnceMoved,
}

/// `trusted` is the setting in effect on this node: a cluster formed with a secret requires mutual TLS before the
/// metadata records that.
fn next(state: &MetadataState, trusted: &PeersRow) -> Next {
    if state.allows_node_keys().is_err() || state.without_key().next().is_some() {
        return Next::Nothing;
    }
    match state.peers().security {
        Some(PeerSecurity::Moving) => Next::SealOnceMoved,
        None if trusted.is_sealed() => Next::Seal,
        Some(PeerSecurity::Open | PeerSecurity::Sealed) | None => Next::Nothing,
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::{Address, NodeId, NodeKey, ReplicaId};
    use quorate_metadata::{LEVELS, NodePlace};

    use super::*;

    #[test]
    fn a_cluster_is_sealed_if_it_moves_or_formed_so_and_all_keys_are_known() {
        let mut state = MetadataState::default();
        let address = Address::parse("10.0.0.1:7201").unwrap();
        let place = NodePlace { client_address: address.clone(), peer_address: address, rack: None };
        let node = NodeId(1);
        let metadata_replica = ReplicaId(1);
        let formed = PeersRow { security: Some(PeerSecurity::Sealed), ..PeersRow::default() };
        state.apply(&MetadataCommand::RegisterNode { node, metadata_replica, place, levels: LEVELS }, 1);
        state.apply(&MetadataCommand::SetNodeKey { node, key: NodeKey([1; 32]) }, 2);
        assert_eq!(next(&state, &formed), Next::Nothing, "older builds would not understand it");
        state.apply(&MetadataCommand::RaiseLevel { level: LEVELS.max }, 3);
        assert_eq!(next(&state, &formed), Next::Seal);
        assert_eq!(next(&state, &PeersRow::default()), Next::Nothing);
        let set = |security| MetadataCommand::SetPeerSecurity { revision: None, security };
        state.apply(&set(PeerSecurity::Moving), 4);
        assert_eq!(next(&state, &PeersRow::default()), Next::SealOnceMoved);
        state.apply(&set(PeerSecurity::Open), 5);
        assert_eq!(next(&state, &formed), Next::Nothing, "mutual TLS was disabled again");
    }
}
