//! Acceptance of a cluster formation. A seed persists the first valid formation and never accepts another.

use quorate_cluster_config::NodeId;
use quorate_metadata::{PeerSecurity, PeersRow};

use crate::{
    Cluster,
    identity::{Formation, Identity},
    peers::{PeerFailure, api::SeedKeys},
};

impl Cluster {
    /// Durably accepts a formation, unless a different one was already accepted. If `keys` is given, the cluster uses
    /// mutual TLS, and from then on this node communicates only with the nodes that hold these keys.
    pub(crate) async fn accept_formation(
        &self,
        formation: Formation,
        keys: Option<SeedKeys>,
    ) -> Result<(), PeerFailure> {
        let _one_at_a_time = self.accepting.lock().await;
        if let Some(identity) = self.identity() {
            return match identity.formation() == Some(&formation) {
                true => Ok(()),
                false => Err(PeerFailure::OtherFormation(identity.cluster)),
            };
        }
        let node = self.check_formation(&formation, keys.as_ref()).map_err(|why| {
            PeerFailure::UnfitFormation(format!("node at {}: {why}", self.config().peer_advertised()))
        })?;
        tracing::info!(cluster = %formation.cluster, %node, "accepting the cluster formation");
        let identity = match keys {
            None => Identity::formed(node, formation),
            Some(keys) => {
                // Persist the keys first: a node with an identity but no keys would accept any peer as a cluster node.
                self.trust(PeersRow { revision: 1, security: Some(PeerSecurity::Sealed), keys }).await?;
                Identity::formed_closed(node, formation)
            }
        };
        self.persist_identity(identity).await
    }

    /// Returns the ID of this node in the formation, or the reason why the formation is invalid.
    fn check_formation(&self, formation: &Formation, keys: Option<&SeedKeys>) -> Result<NodeId, &'static str> {
        let config = self.config();
        let mut seeds = config.forming_seeds().to_vec();
        seeds.sort();
        if !config.forms() || !formation.nodes.values().eq(seeds.iter()) {
            return Err("it is configured with different seeds");
        }
        let address = config.peer_advertised();
        let node = formation.nodes.iter().find(|(_, seed)| *seed == address).map(|(node, _)| *node);
        let node = node.ok_or("it is not one of the seeds")?;
        match keys {
            Some(keys) if !keys.keys().eq(formation.nodes.keys()) || keys.get(&node) != Some(&self.keyring().own()) => {
                Err("the keys do not match the seeds")
            }
            None if self.secrets.forming().is_some() => {
                Err("it has a cluster secret, so it only forms a cluster that requires authentication")
            }
            _ => Ok(node),
        }
    }

    /// Persists the keys that this node trusts, before it belongs to a cluster.
    pub(super) async fn trust(&self, peers: PeersRow) -> Result<(), PeerFailure> {
        let keyring = self.keyring().clone();
        tokio::task::spawn_blocking(move || keyring.begin(&peers))
            .await
            .map_err(|error| PeerFailure::Unknown(error.to_string()))?
            .map_err(|error| PeerFailure::Unknown(error.to_string()))
    }
}
