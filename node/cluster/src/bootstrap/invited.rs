//! Joining a closed cluster with an invitation: the new node's side, and the cluster's.
//!
//! Both prove to know the invitation, bound to the TLS connection between them. The cluster then knows the new node by the key that it
//! shows there.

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
    joining::{CALL_TIMEOUT, NotJoined},
};
use crate::{
    Cluster, Member, log_limit,
    metadata::sync,
    peer_keys::discovery,
    peers::{Admission, Greeting, Joined, PeerFailure, Purpose, Secured},
};

/// How long a node that does not know an invitation asks for newer metadata.
const NEWS_PATIENCE: Duration = Duration::from_secs(1);

/// Asks a node of the cluster to let this one in. Returns also what nodes know each other by.
pub(super) async fn ask(
    cluster: &Arc<Cluster>,
    node: &Address,
    us: Greeting,
    join: Join,
    invitation: &Secret,
) -> Result<(Joined, Arc<PeersRow>), NotJoined> {
    let later = |why: &str| NotJoined::Later(format!("{node}: {why}"));
    let (link, _) = crate::peers::connect_with_tls(&cluster.net, node, us, Purpose::Rpc).await?;
    let Some(Secured { binding, .. }) = link.secured else { return Err(later("it has no TLS")) };
    let client = crate::peers::client(link);
    let answer = client.join_invited(crate::peers::within(CALL_TIMEOUT), join, prove_invitation(invitation, &binding));
    let Admission { joined, peers, proof } = answer.await.map_err(|error| later(&error.to_string()))??;
    match has_made_invitation(invitation, &binding, &proof) {
        true => Ok((joined, peers)),
        false => Err(later("it answers, but has not made the invitation")),
    }
}

impl Cluster {
    /// Whether nodes of this cluster speak only with nodes whose keys they know.
    pub(super) fn is_sealed(&self) -> bool {
        self.keyring().trusted().is_sealed()
    }

    /// Whether a sealed cluster listens to somebody whose key it does not know, who may then ask to become a node of it.
    pub(crate) fn welcomes_strangers(&self) -> bool {
        let is_open = |member: &Arc<Member>| {
            let (state, now_ms) = (member.metadata.state(), member.clock.now_ms());
            state.invitations().iter().any(|invitation| invitation.expires_at_ms > now_ms)
        };
        self.is_forming_closed() || self.member().is_some_and(is_open)
    }

    /// Lets a node in that proves to have an invitation.
    pub(crate) async fn admit_invited(
        &self,
        join: Join,
        proof: &Proof,
        secured: Option<Secured>,
    ) -> Result<Admission, PeerFailure> {
        let member = self.member().ok_or(PeerFailure::NotReady)?;
        let refused = |why: &str| PeerFailure::Refused(why.to_owned());
        let secured = secured.ok_or_else(|| refused("an invitation counts only over TLS"))?;
        let find = || {
            let state = member.metadata.state();
            state.invitations().iter().find_map(|Invitation { verifier, .. }| {
                Some((verifier.stored_key, check_invitation(verifier, &secured.binding, proof)?))
            })
        };
        let mut found = find();
        if found.is_none() {
            // It may have been made on another node a moment ago.
            if !sync::refresh(member, NEWS_PATIENCE).await {
                return Err(PeerFailure::NotReady);
            }
            found = find();
        }
        let Some((invitation, proof)) = found else {
            log_limit::REFUSED_PEER.count("a node wanted to join, and has no invitation that counts");
            return Err(refused(INVITATION_VOID));
        };
        let node = InvitedNode { join, invitation, now_ms: member.clock.now_ms() };
        let joined = self.add(&MetadataCommand::AddInvitedNode(node)).await?;
        discovery::register(self, joined.node, secured.peer_key).await?;
        // A cluster that has just formed closed is sealed before its metadata say so.
        let (trusted, present) = (self.keyring().trusted(), member.metadata.state().peers().clone());
        let peers = trusted.updated(&present).map_or(trusted, Arc::new);
        Ok(Admission { joined, peers, proof })
    }
}
