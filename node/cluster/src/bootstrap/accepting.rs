//! Accepting the formation of a cluster. A seed saves the first one that fits, and never takes another.

use quorate_cluster_config::NodeId;
use quorate_metadata::{PeerSecurity, PeersRow};

use crate::{
    Cluster,
    identity::{Formation, Identity},
    peers::{PeerFailure, api::SeedKeys},
};

impl Cluster {
    /// Accepts a formation durably, unless another was accepted before. With the keys of its nodes, the cluster is a closed one: from
    /// then on, this node speaks with these nodes only.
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
        tracing::info!(cluster = %formation.cluster, %node, "accepts the formation of a cluster");
        let identity = match keys {
            None => Identity::formed(node, formation),
            Some(keys) => {
                // Before the identity: a node that had only that would take anybody for one of the cluster.
                self.trust(PeersRow { revision: 1, security: Some(PeerSecurity::Sealed), keys }).await?;
                Identity::formed_closed(node, formation)
            }
        };
        self.become_durably(identity).await
    }

    /// Which node of the formation this is; or why the formation does not fit.
    fn check_formation(&self, formation: &Formation, keys: Option<&SeedKeys>) -> Result<NodeId, &'static str> {
        let config = self.config();
        let mut seeds = config.forming_seeds().to_vec();
        seeds.sort();
        if !config.forms() || !formation.nodes.values().eq(seeds.iter()) {
            return Err("it is configured with other seeds");
        }
        let address = config.peer_advertised();
        let node = formation.nodes.iter().find(|(_, seed)| *seed == address).map(|(node, _)| *node);
        let node = node.ok_or("it is not among the seeds")?;
        match keys {
            Some(keys) if !keys.keys().eq(formation.nodes.keys()) || keys.get(&node) != Some(&self.keyring().own()) => {
                Err("the keys are not those of the seeds")
            }
            None if self.secrets.forming().is_some() => Err("it has a cluster secret, and forms only a closed cluster"),
            None if !config.may_form_open() => {
                Err("others can reach it, and it was not told to form an open cluster (--open)")
            }
            _ => Ok(node),
        }
    }

    /// Makes durable which keys this node trusts, before it belongs to a cluster.
    pub(super) async fn trust(&self, peers: PeersRow) -> Result<(), PeerFailure> {
        let keyring = self.keyring().clone();
        tokio::task::spawn_blocking(move || keyring.begin(&peers))
            .await
            .map_err(|error| PeerFailure::Unknown(error.to_string()))?
            .map_err(|error| PeerFailure::Unknown(error.to_string()))
    }
}
