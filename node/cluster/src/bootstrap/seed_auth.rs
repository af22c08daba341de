//! Seeds of a closed cluster show each other that they know its secret, before they say anything of themselves.

use std::sync::Arc;

use quorate_cluster_config::Address;
use quorate_protocol::admission::{Proof, Side, knows_cluster_secret, prove_cluster_secret};

use super::{INVITATION_NEEDED, forming::CALL_TIMEOUT};
use crate::{
    Cluster,
    identity::{Formation, Identity},
    peers::{ConnectError, Hello, PeerApiClient, PeerFailure, Purpose, Secured, api::SeedKeys},
};

/// A seed that knows the secret.
pub(super) struct Introduced {
    pub(super) hello: Hello,
    /// What TLS has proved about it.
    pub(super) secured: Secured,
}

/// Why another node is no seed of the same closed cluster, or not yet.
#[derive(Debug, thiserror::Error)]
pub(super) enum NotIntroduced {
    #[error(transparent)]
    Connect(#[from] ConnectError),
    #[error("{0}: {1}")]
    Refused(Address, PeerFailure),
    #[error("{0}: it answers, but does not know the secret")]
    Unproved(Address),
}

/// Connects to another seed; returns also the proof that this node knows the secret.
async fn connect(cluster: &Arc<Cluster>, seed: &Address) -> Result<(PeerApiClient, Secured, Proof), NotIntroduced> {
    let (link, _) = crate::peers::connect_with_tls(&cluster.net, seed, cluster.greeting(), Purpose::Rpc).await?;
    let (Some(secured), Some(secret)) = (link.secured, cluster.secrets.forming()) else {
        return Err(NotIntroduced::Refused(seed.clone(), PeerFailure::NoClusterSecret));
    };
    let proof = prove_cluster_secret(secret, Side::Caller, &secured.binding);
    Ok((crate::peers::client(link), secured, proof))
}

/// Introduces this node to another seed, and hears what that one says of itself.
pub(super) async fn introduce(cluster: &Arc<Cluster>, seed: &Address) -> Result<Introduced, NotIntroduced> {
    let (client, secured, proof) = connect(cluster, seed).await?;
    let refused = |failure| NotIntroduced::Refused(seed.clone(), failure);
    let answer = client.introduce(crate::peers::within(CALL_TIMEOUT), proof).await;
    let (hello, proof) = answer.map_err(|error| refused(PeerFailure::Unknown(error.to_string())))?.map_err(refused)?;
    let is_proved = |secret| knows_cluster_secret(secret, Side::Listener, &secured.binding, &proof);
    match cluster.secrets.forming().is_some_and(is_proved) {
        true => Ok(Introduced { hello, secured }),
        false => Err(NotIntroduced::Unproved(seed.clone())),
    }
}

/// Has another seed accept a formation. Only the node with the key that it names there is asked.
pub(super) async fn propose(
    cluster: &Arc<Cluster>,
    seed: &Address,
    formation: &Formation,
    keys: &SeedKeys,
) -> Result<(), NotIntroduced> {
    let refused = |failure| NotIntroduced::Refused(seed.clone(), failure);
    let (client, secured, proof) = connect(cluster, seed).await?;
    if !keys.values().any(|key| *key == secured.peer_key) {
        let why =
            "it has another key than when it introduced itself: start all seeds anew, with empty data directories";
        return Err(refused(PeerFailure::UnfitFormation(why.to_owned())));
    }
    let call =
        client.accept_closed_formation(crate::peers::within(CALL_TIMEOUT), formation.clone(), keys.clone(), proof);
    call.await.map_err(|error| refused(PeerFailure::Unknown(error.to_string())))?.map_err(refused)
}

impl Cluster {
    /// Whether this node forms a closed cluster. Once the metadata have begun, the secret opens nothing any more.
    pub(crate) fn is_forming_closed(&self) -> bool {
        self.secrets.forming().is_some()
            && self.identity().is_none_or(|identity| identity.is_formed_closed())
            && self.member().is_none_or(|member| member.metadata.state().level() == 0)
    }

    /// Checks that the node at the other end of a connection knows the secret; returns the proof that this one does.
    fn check_seed(&self, proof: &Proof, secured: Option<Secured>) -> Result<Proof, PeerFailure> {
        if self.identity().is_some() && !self.is_forming_closed() {
            let why =
                if self.is_sealed() { INVITATION_NEEDED } else { "it exists already: start this node with --join" };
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

    /// Answers a seed that introduces itself.
    pub(crate) async fn answer_seed(
        &self,
        proof: &Proof,
        secured: Option<Secured>,
    ) -> Result<(Hello, Proof), PeerFailure> {
        let proof = self.check_seed(proof, secured)?;
        Ok((self.hello().await, proof))
    }

    /// Accepts the formation of a closed cluster from a seed.
    pub(crate) async fn accept_closed_formation(
        &self,
        formation: Formation,
        keys: SeedKeys,
        proof: &Proof,
        secured: Option<Secured>,
    ) -> Result<(), PeerFailure> {
        if self.identity().and_then(Identity::formation) != Some(&formation) {
            // Who asks again may get its answer without: this node may have been restarted, and the secret be gone.
            self.check_seed(proof, secured)?;
        }
        self.accept_formation(formation, Some(keys)).await
    }
}
