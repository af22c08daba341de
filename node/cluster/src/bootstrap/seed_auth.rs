//! Mutual authentication of seeds: each proves that it knows the cluster secret before it reveals its seed list.

use std::sync::Arc;

use quorate_cluster_config::Address;
use quorate_protocol::admission::{Proof, Side, knows_cluster_secret, prove_cluster_secret};

use super::{INVITATION_NEEDED, forming::CALL_TIMEOUT};
use crate::{
    Cluster,
    identity::{Formation, Identity},
    peers::{ConnectError, Hello, PeerApiClient, PeerFailure, Purpose, Secured, api::SeedKeys},
};

/// A seed that has proved that it knows the secret.
pub(super) struct AuthenticatedSeed {
    pub(super) hello: Hello,
    /// The TLS identity of the seed and the channel binding.
    pub(super) secured: Secured,
}

/// An error while authenticating with another seed. It may be temporary.
#[derive(Debug, thiserror::Error)]
pub(super) enum SeedAuthError {
    #[error(transparent)]
    Connect(#[from] ConnectError),
    #[error("{0}: {1}")]
    Refused(Address, PeerFailure),
    #[error("{0}: it responded, but does not know the cluster secret")]
    Unproved(Address),
}

/// Connects to another seed. Also returns the proof that this node knows the secret.
async fn connect(cluster: &Arc<Cluster>, seed: &Address) -> Result<(PeerApiClient, Secured, Proof), SeedAuthError> {
    let (link, _) = crate::peers::connect_with_tls(&cluster.net, seed, cluster.greeting(), Purpose::Rpc).await?;
    let (Some(secured), Some(secret)) = (link.secured, cluster.secrets.forming()) else {
        return Err(SeedAuthError::Refused(seed.clone(), PeerFailure::NoClusterSecret));
    };
    let proof = prove_cluster_secret(secret, Side::Caller, &secured.binding);
    Ok((crate::peers::client(link), secured, proof))
}

/// Authenticates with another seed and returns its `Hello`.
pub(super) async fn introduce(cluster: &Arc<Cluster>, seed: &Address) -> Result<AuthenticatedSeed, SeedAuthError> {
    let (client, secured, proof) = connect(cluster, seed).await?;
    let refused = |failure| SeedAuthError::Refused(seed.clone(), failure);
    let response = client.introduce(crate::peers::within(CALL_TIMEOUT), proof).await;
    let (hello, proof) =
        response.map_err(|error| refused(PeerFailure::Unknown(error.to_string())))?.map_err(refused)?;
    let is_proved = |secret| knows_cluster_secret(secret, Side::Listener, &secured.binding, &proof);
    match cluster.secrets.forming().is_some_and(is_proved) {
        true => Ok(AuthenticatedSeed { hello, secured }),
        false => Err(SeedAuthError::Unproved(seed.clone())),
    }
}

/// Asks another seed to accept a formation. The request is sent only if the peer presents one of `keys`.
pub(super) async fn propose(
    cluster: &Arc<Cluster>,
    seed: &Address,
    formation: &Formation,
    keys: &SeedKeys,
) -> Result<(), SeedAuthError> {
    let refused = |failure| SeedAuthError::Refused(seed.clone(), failure);
    let (client, secured, proof) = connect(cluster, seed).await?;
    if !keys.values().any(|key| *key == secured.peer_key) {
        let why = "its key has changed since it authenticated: restart all seeds with empty data directories";
        return Err(refused(PeerFailure::UnfitFormation(why.to_owned())));
    }
    let call =
        client.accept_closed_formation(crate::peers::within(CALL_TIMEOUT), formation.clone(), keys.clone(), proof);
    call.await.map_err(|error| refused(PeerFailure::Unknown(error.to_string())))?.map_err(refused)
}

impl Cluster {
    /// Returns true while this node is forming a cluster with a secret. Once the metadata is initialized, the secret no
    /// longer grants access.
    pub(crate) fn is_forming_closed(&self) -> bool {
        self.secrets.forming().is_some()
            && self.identity().is_none_or(|identity| identity.was_formed_with_authentication())
            && self.joined().is_none_or(|joined| joined.metadata.state().level() == 0)
    }

    /// Verifies that the peer knows the secret. Returns the proof that this node knows it too.
    fn check_seed(&self, proof: &Proof, secured: Option<Secured>) -> Result<Proof, PeerFailure> {
        if self.identity().is_some() && !self.is_forming_closed() {
            let why =
                if self.is_sealed() { INVITATION_NEEDED } else { "it already exists: start this node with --join" };
            return Err(PeerFailure::Refused(why.to_owned()));
        }
        let (Some(secret), Some(secured)) = (self.secrets.forming(), secured) else {
            return Err(PeerFailure::NoClusterSecret);
        };
        match knows_cluster_secret(secret, Side::Caller, &secured.binding, proof) {
            true => Ok(prove_cluster_secret(secret, Side::Listener, &secured.binding)),
            false => Err(PeerFailure::OtherClusterSecret),
        }
    }

    /// Handles the `introduce` request of another seed.
    pub(crate) async fn handle_introduce(
        &self,
        proof: &Proof,
        secured: Option<Secured>,
    ) -> Result<(Hello, Proof), PeerFailure> {
        let proof = self.check_seed(proof, secured)?;
        Ok((self.hello().await, proof))
    }

    /// Accepts a formation from a seed that knows the cluster secret.
    pub(crate) async fn accept_closed_formation(
        &self,
        formation: Formation,
        keys: SeedKeys,
        proof: &Proof,
        secured: Option<Secured>,
    ) -> Result<(), PeerFailure> {
        if self.identity().and_then(Identity::formation) != Some(&formation) {
            // A repeated request skips this check: this node may have restarted since, and the secret file may be gone.
            self.check_seed(proof, secured)?;
        }
        self.accept_formation(formation, Some(keys)).await
    }
}
