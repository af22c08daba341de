//! Mutual authentication between a joining node and the cluster.
//!
//! * The nodes that form a new cluster that requires authentication share a secret, and each sends an HMAC keyed with
//!   it.
//! * A node that joins later has an invitation, of which the cluster stores only hashes. Both sides authenticate as in
//!   SCRAM (RFC 5802, section 3), with one message each. An invitation has too much entropy to be guessed, so it needs
//!   no salt or iterations.
//!
//! Each proof covers the TLS channel binding (RFC 9266), which prevents relay attacks, and a label for its direction,
//! which prevents reflection attacks.
//!
//! I/O and the admission decision are left to the caller.

use quorate_cluster_config::InvitationVerifier;
use ring::{digest, hmac};
use subtle::ConstantTimeEq;

use crate::scram::Secret;

/// The proof that one side sends to the other.
pub type Proof = [u8; 32];

/// The side of a connection that gives a proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The side that opened the connection.
    Caller,
    /// The side that accepted the connection.
    Listener,
}

fn mac(key: &[u8], label: &str, binding: &[u8]) -> [u8; 32] {
    let mut context = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, key));
    context.update(label.as_bytes());
    context.update(binding);
    fixed(context.sign().as_ref())
}

/// The 32 bytes of an output of SHA-256.
fn fixed(output: &[u8]) -> [u8; 32] {
    let mut bytes = [0; 32];
    bytes.copy_from_slice(output);
    bytes
}

fn xor(one: &[u8; 32], other: &[u8; 32]) -> [u8; 32] {
    std::array::from_fn(|at| one[at] ^ other[at])
}

fn is_same(one: &[u8; 32], other: &[u8; 32]) -> bool {
    one.ct_eq(other).into()
}

/// Proves that one side of a connection has the secret of a new cluster.
#[must_use]
pub fn prove_cluster_secret(secret: &Secret, by: Side, binding: &[u8; 32]) -> Proof {
    let label = match by {
        Side::Caller => "quorate cluster secret, caller",
        Side::Listener => "quorate cluster secret, listener",
    };
    mac(secret.expose().as_bytes(), label, binding)
}

/// Returns true if the other side of a connection knows the secret.
#[must_use]
pub fn knows_cluster_secret(secret: &Secret, by: Side, binding: &[u8; 32], proof: &Proof) -> bool {
    is_same(&prove_cluster_secret(secret, by, binding), proof)
}

fn node_key(invitation: &Secret) -> [u8; 32] {
    mac(invitation.expose().as_bytes(), "quorate invitation, node key", &[])
}

/// Computes the verifier that the cluster stores for an invitation.
#[must_use]
pub fn invitation_verifier(invitation: &Secret) -> InvitationVerifier {
    InvitationVerifier {
        stored_key: fixed(digest::digest(&digest::SHA256, &node_key(invitation)).as_ref()),
        cluster_key: mac(invitation.expose().as_bytes(), "quorate invitation, cluster key", &[]),
    }
}

fn mask(stored_key: &[u8; 32], binding: &[u8; 32]) -> [u8; 32] {
    mac(stored_key, "quorate invitation, node", binding)
}

fn answer(cluster_key: &[u8; 32], binding: &[u8; 32]) -> Proof {
    mac(cluster_key, "quorate invitation, cluster", binding)
}

/// Proves that a new node has an invitation. The proof is useless without the invitation's verifier.
#[must_use]
pub fn prove_invitation(invitation: &Secret, binding: &[u8; 32]) -> Proof {
    xor(&node_key(invitation), &mask(&invitation_verifier(invitation).stored_key, binding))
}

/// Checks the proof of a new node. If it is valid for this invitation, returns the cluster's proof that it issued the
/// invitation.
#[must_use]
pub fn check_invitation(verifier: &InvitationVerifier, binding: &[u8; 32], proof: &Proof) -> Option<Proof> {
    let node_key = xor(proof, &mask(&verifier.stored_key, binding));
    let stored_key = fixed(digest::digest(&digest::SHA256, &node_key).as_ref());
    is_same(&stored_key, &verifier.stored_key).then(|| answer(&verifier.cluster_key, binding))
}

/// Returns true if the cluster at the other end of a connection issued the invitation.
#[must_use]
pub fn has_made_invitation(invitation: &Secret, binding: &[u8; 32], proof: &Proof) -> bool {
    is_same(&answer(&invitation_verifier(invitation).cluster_key, binding), proof)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: [u8; 32] = [7; 32];
    const ELSEWHERE: [u8; 32] = [8; 32];

    #[test]
    fn a_proof_of_the_secret_counts_for_one_connection_and_one_direction() {
        let secret = Secret::generate();
        let other = Secret::generate();
        let proof = prove_cluster_secret(&secret, Side::Caller, &HERE);
        assert!(knows_cluster_secret(&secret, Side::Caller, &HERE, &proof));
        assert!(!knows_cluster_secret(&other, Side::Caller, &HERE, &proof));
        assert!(!knows_cluster_secret(&secret, Side::Listener, &HERE, &proof), "it was sent back");
        assert!(!knows_cluster_secret(&secret, Side::Caller, &ELSEWHERE, &proof), "it was passed on");
    }

    #[test]
    fn an_invitation_convinces_both_sides_on_one_connection() {
        let invitation = Secret::generate();
        let other = Secret::generate();
        let verifier = invitation_verifier(&invitation);
        let proof = prove_invitation(&invitation, &HERE);
        let answer = check_invitation(&verifier, &HERE, &proof).unwrap_or_default();
        assert!(has_made_invitation(&invitation, &HERE, &answer));
        assert_eq!(check_invitation(&verifier, &ELSEWHERE, &proof), None, "it was passed on");
        assert_eq!(check_invitation(&verifier, &HERE, &prove_invitation(&other, &HERE)), None);
        assert!(!has_made_invitation(&invitation, &ELSEWHERE, &answer) && !has_made_invitation(&other, &HERE, &answer));
    }

    #[test]
    fn what_the_cluster_keeps_does_not_let_anybody_in() {
        let verifier = invitation_verifier(&Secret::generate());
        for key in [verifier.stored_key, verifier.cluster_key] {
            let forged = xor(&key, &mask(&verifier.stored_key, &HERE));
            assert_eq!(check_invitation(&verifier, &HERE, &forged), None);
        }
    }
}
