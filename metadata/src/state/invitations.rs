//! Invitations: each admits one new node to a cluster with mutual TLS between nodes.
//!
//! A node verifies possession of the invitation before it proposes the command. This module decides whether the
//! invitation is still valid. Used invitations are kept until they expire, so that a second use gets a clear error.
//!
//! Invitations are created and verified in `quorate_protocol::admission`.

use std::sync::Arc;

use quorate_cluster_config::{InvitationVerifier, NodeId, limits::INVITATIONS_MAX};
use serde::{Deserialize, Serialize};

use super::{LevelTooLow, MetadataState, Row};
use crate::command::{Join, MetadataRefusal, MetadataReply};

type Applied = Result<(MetadataReply, Vec<Row>), MetadataRefusal>;

/// The level that introduces invitations.
const INVITATIONS: u32 = 5;

/// An invitation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// Its stored form.
    pub verifier: InvitationVerifier,
    /// Its expiry, in milliseconds since 1970 in cluster time.
    pub expires_at_ms: i64,
    /// The node that used it.
    pub used_by: Option<NodeId>,
}

/// A new node that has proved possession of an invitation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InvitedNode {
    /// The node.
    pub join: Join,
    /// The `stored_key` of the invitation.
    pub invitation: [u8; 32],
    /// The cluster time, in milliseconds since 1970.
    pub now_ms: i64,
}

fn refuse<T>(why: &str) -> Result<T, MetadataRefusal> {
    Err(MetadataRefusal::Invalid(format!("{why}; create another one with `quorate node invite`")))
}

impl MetadataState {
    /// Returns the invitations, including used and expired ones.
    #[must_use]
    pub fn invitations(&self) -> &[Invitation] {
        &self.invitations
    }

    /// Checks that the metadata level supports invitations.
    ///
    /// # Errors
    /// While a node may run an older build.
    pub fn check_invitations_understood(&self) -> Result<(), LevelTooLow> {
        self.require_level(INVITATIONS, "node invitations")
    }

    /// Stores an invitation. Removes those that have expired by `now_ms`.
    pub(super) fn invite(&mut self, invitation: &Invitation, now_ms: i64) -> Applied {
        let mut kept: Vec<_> = self.invitations.iter().filter(|kept| kept.expires_at_ms > now_ms).copied().collect();
        if kept.iter().any(|kept| kept.verifier == invitation.verifier) {
            // The response to the first attempt was lost.
            return Ok((MetadataReply::Invited, Vec::new()));
        }
        if kept.len() >= INVITATIONS_MAX {
            kept.retain(|kept| kept.used_by.is_none());
        }
        if kept.len() >= INVITATIONS_MAX {
            let why = format!(
                "{INVITATIONS_MAX} invitations are pending, the maximum: use one of them, or wait until they expire"
            );
            return Err(MetadataRefusal::Invalid(why));
        }
        kept.push(*invitation);
        let rows = vec![Row::Invitations(Arc::new(kept))];
        self.load(rows.clone());
        Ok((MetadataReply::Invited, rows))
    }

    /// Adds a node and marks its invitation as used.
    pub(super) fn add_invited_node(&mut self, InvitedNode { join, invitation, now_ms }: &InvitedNode) -> Applied {
        let mut invitations = self.invitations.to_vec();
        let found = invitations.iter_mut().find(|known| known.verifier.stored_key == *invitation);
        let Some(found) = found else { return refuse("the invitation is no longer known") };
        match found.used_by {
            // The response to the first attempt was lost.
            Some(node) if self.node(node).is_some_and(|row| row.join_token == join.token) => {}
            Some(node) => return refuse(&format!("the invitation was already used by node {node}")),
            None if found.expires_at_ms <= *now_ms => return refuse("the invitation has expired"),
            None => {}
        }
        let (reply, mut rows) = self.add_node(join)?;
        if let MetadataReply::NodeAdded { node, .. } = &reply
            && found.used_by != Some(*node)
        {
            found.used_by = Some(*node);
            let used = Row::Invitations(Arc::new(invitations));
            self.load(vec![used.clone()]);
            rows.push(used);
        }
        Ok((reply, rows))
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::Address;

    use super::*;
    use crate::{LEVELS, MetadataCommand, NodePlace, PeerSecurity, PeersRow};

    const HOUR_MS: i64 = 3_600_000;

    fn invitation(number: u8, now_ms: i64) -> Invitation {
        let verifier = InvitationVerifier { stored_key: [number; 32], cluster_key: [0; 32] };
        Invitation { verifier, expires_at_ms: now_ms + HOUR_MS, used_by: None }
    }

    /// Executes a command and returns the reply or the error message. The rows must reproduce the same state.
    fn execute(state: &mut MetadataState, command: &MetadataCommand) -> Result<MetadataReply, String> {
        let mut loaded = state.clone();
        let (reply, rows) = state.apply(command, 1);
        loaded.load(rows);
        assert_eq!(loaded, *state);
        assert_eq!(MetadataState::decode(&state.encode()).unwrap(), *state);
        match reply {
            MetadataReply::Refused(refusal) => Err(refusal.to_string()),
            reply => Ok(reply),
        }
    }

    fn invite(state: &mut MetadataState, number: u8, now_ms: i64) -> Result<MetadataReply, String> {
        execute(state, &MetadataCommand::Invite { invitation: invitation(number, now_ms), now_ms })
    }

    fn enter(state: &mut MetadataState, token: u128, number: u8, now_ms: i64) -> Result<NodeId, String> {
        let address = |port: u16| Address::parse(&format!("node-{token}:{port}")).unwrap();
        let place = NodePlace { client_address: address(1), peer_address: address(2), rack: None };
        let join = Join { token, place, levels: LEVELS };
        let node = InvitedNode { join, invitation: [number; 32], now_ms };
        match execute(state, &MetadataCommand::AddInvitedNode(node))? {
            MetadataReply::NodeAdded { node, .. } => Ok(node),
            reply => Err(format!("{reply:?}")),
        }
    }

    #[test]
    fn an_invitation_lets_one_node_in_and_that_one_may_ask_again() {
        let mut state = MetadataState::default();
        invite(&mut state, 1, 0).unwrap();
        invite(&mut state, 1, 0).unwrap();
        assert_eq!(state.invitations().len(), 1);
        let node = enter(&mut state, 77, 1, 5).unwrap();
        assert_eq!(enter(&mut state, 77, 1, 2 * HOUR_MS), Ok(node), "the response was lost");
        let refused = enter(&mut state, 78, 1, 6).unwrap_err();
        assert!(refused.contains("already used by node 1") && refused.contains("`quorate node invite`"), "{refused}");
        assert_eq!(state.nodes().count(), 1);
    }

    #[test]
    fn one_that_has_expired_or_is_of_another_cluster_lets_nobody_in() {
        let mut state = MetadataState::default();
        invite(&mut state, 1, 0).unwrap();
        assert!(enter(&mut state, 77, 1, HOUR_MS).unwrap_err().contains("has expired"));
        assert!(enter(&mut state, 77, 2, 0).unwrap_err().contains("is no longer known"));
        assert_eq!(state.nodes().count(), 0);
        invite(&mut state, 2, HOUR_MS).unwrap();
        assert_eq!(state.invitations(), [invitation(2, HOUR_MS)], "the first one is forgotten");
    }

    #[test]
    fn there_are_only_so_many_and_used_ones_make_room() {
        let mut state = MetadataState::default();
        let most = u8::try_from(INVITATIONS_MAX).unwrap();
        (0..most).for_each(|number| _ = invite(&mut state, number, 0).unwrap());
        assert!(invite(&mut state, most, 0).unwrap_err().contains("the maximum"));
        enter(&mut state, 77, 0, 0).unwrap();
        invite(&mut state, most, 0).unwrap();
        assert_eq!(state.invitations().len(), INVITATIONS_MAX);
    }

    #[test]
    fn a_sealed_cluster_adds_only_nodes_with_an_invitation() {
        let mut state = MetadataState::default();
        invite(&mut state, 1, 0).unwrap();
        let sealed = PeersRow { revision: 1, security: Some(PeerSecurity::Sealed), ..PeersRow::default() };
        state.load(vec![Row::Peers(Arc::new(sealed))]);
        let address = Address::parse("stranger:1").unwrap();
        let place = NodePlace { client_address: address.clone(), peer_address: address, rack: None };
        let join = MetadataCommand::AddNode(Join { token: 7, place, levels: LEVELS });
        assert!(execute(&mut state, &join).unwrap_err().contains("`quorate node invite`"));
        enter(&mut state, 77, 1, 5).unwrap();
        assert_eq!(state.nodes().count(), 1);
    }
}
