//! Joining a cluster with an invitation: both the new node's side and the cluster's side.
//!
//! Each side proves that it knows the invitation. The proofs are bound to the TLS connection between them. From then
//! on, the cluster identifies the new node by the key that it presented on that connection.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::Address;
use quorate_metadata::{Invitation, InvitedNode, Join, MetadataCommand, PeersRow};
use quorate_protocol::{
    admission::{Proof, check_invitation, has_made_invitation, prove_invitation},
    scram::Secret,
};
use quorate_raft::WallClock;

use super::{
    INVITATION_VOID,
    joining::{CALL_TIMEOUT, JoinError},
};
use crate::{
    Cluster, JoinedNode, log_limit,
    metadata::sync,
    peer_keys::discovery,
    peers::{Admission, Greeting, Joined, PeerFailure, Purpose, Secured},
};

/// The timeout for refreshing the metadata when an invitation is not found.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);

/// Asks a cluster node to admit this node. Also returns the keys of the cluster's nodes.
pub(super) async fn ask(
    cluster: &Arc<Cluster>,
    node: &Address,
    us: Greeting,
    join: Join,
    invitation: &Secret,
) -> Result<(Joined, Arc<PeersRow>), JoinError> {
    let later = |why: &str| JoinError::Later(format!("{node}: {why}"));
    let (link, _) = crate::peers::connect_with_tls(&cluster.net, node, us, Purpose::Rpc).await?;
    let Some(Secured { binding, .. }) = link.secured else { return Err(later("the connection does not use TLS")) };
    let client = crate::peers::client(link);
    let response =
        client.join_invited(crate::peers::within(CALL_TIMEOUT), join, prove_invitation(invitation, &binding));
    let Admission { joined, peers, proof } = response.await.map_err(|error| later(&error.to_string()))??;
    match has_made_invitation(invitation, &binding, &proof) {
        true => Ok((joined, peers)),
        false => Err(later("it responded, but did not issue the invitation")),
    }
}

impl Cluster {
    /// Returns true if the cluster enforces mutual TLS, so that nodes accept only peers with known keys.
    pub(super) fn is_sealed(&self) -> bool {
        self.keyring().trusted().is_sealed()
    }

    /// Returns true if a cluster with mutual TLS currently accepts connections from unknown keys, which may then only
    /// request to join.
    pub(crate) fn accepts_unknown_keys(&self) -> bool {
        let is_open = |joined: &Arc<JoinedNode>| {
            let state = joined.metadata.state();
            let now_ms = joined.clock.now_ms();
            state.invitations().iter().any(|invitation| invitation.expires_at_ms > now_ms)
        };
        self.is_forming_closed() || self.joined().is_some_and(is_open)
    }

    /// Admits a node that proves that it has a valid invitation.
    pub(crate) async fn admit_invited(
        &self,
        join: Join,
        proof: &Proof,
        secured: Option<Secured>,
    ) -> Result<Admission, PeerFailure> {
        let joined = self.joined().ok_or(PeerFailure::NotReady)?;
        let refused = |why: &str| PeerFailure::Refused(why.to_owned());
        let secured = secured.ok_or_else(|| refused("an invitation is only valid over TLS"))?;
        let find = || {
            let state = joined.metadata.state();
            state.invitations().iter().find_map(|Invitation { verifier, .. }| {
                Some((verifier.stored_key, check_invitation(verifier, &secured.binding, proof)?))
            })
        };
        let mut found = find();
        if found.is_none() {
            // The invitation may have just been created on another node.
            if !sync::refresh(joined, REFRESH_TIMEOUT).await {
                return Err(PeerFailure::NotReady);
            }
            found = find();
        }
        let Some((invitation, proof)) = found else {
            log_limit::REJECTED_PEER.count("a node tried to join without a valid invitation");
            return Err(refused(INVITATION_VOID));
        };
        let node = InvitedNode { join, invitation, now_ms: joined.clock.now_ms() };
        let added = self.add(&MetadataCommand::AddInvitedNode(node)).await?;
        discovery::register(self, added.node, secured.peer_key).await?;
        // A cluster that was just formed with a secret enforces mutual TLS before its metadata records that.
        let trusted = self.keyring().trusted();
        let present = joined.metadata.state().peers().clone();
        let peers = trusted.updated(&present).map_or(trusted, Arc::new);
        Ok(Admission { joined: added, peers, proof })
    }
}
