//! The server side of SCRAM.

use quorate_cluster_config::Verifier;
use subtle::ConstantTimeEq;

use super::{
    ScramError,
    message::{attribute, base64, is_nonce, nonce, of_base64, text, unescape},
    primitives::{hash, mac, xor},
};

/// The client's first message, which names the user.
#[derive(Debug)]
pub struct ClientFirst {
    name: String,
    /// The value that the client must send as `c=`: its initial header and the channel binding.
    bound: Vec<u8>,
    /// The message after the header.
    bare: String,
    nonce: String,
}

/// A login that waits for the client's proof.
pub struct Challenge {
    verifier: Verifier,
    bound: Vec<u8>,
    nonce: String,
    /// The first two messages, which both sides sign.
    exchange: String,
}

impl ClientFirst {
    /// Reads the message. Where there is a `binding`, the exporter value of the TLS connection, the login must be bound
    /// to it. Where there is none, it must not be.
    ///
    /// # Errors
    /// Fails if it is malformed or bound to something else.
    pub fn read(message: &[u8], binding: Option<&[u8]>) -> Result<Self, ScramError> {
        let message = text(message)?;
        let mut parts = message.splitn(3, ',');
        let flag = parts.next();
        let identity = parts.next();
        let bare = parts.next();
        let (Some(flag), Some(identity), Some(bare)) = (flag, identity, bare) else {
            return Err(ScramError::Malformed("the first message has too few parts"));
        };
        match (flag, binding) {
            ("n" | "y", None) | ("p=tls-exporter", Some(_)) => {}
            ("n" | "y", Some(_)) => return Err(ScramError::Binding),
            (other, _) if other.starts_with("p=") => return Err(ScramError::Binding),
            _ => return Err(ScramError::Malformed("the first message does not begin with n, y or p=")),
        }
        let mut attributes = bare.split(',');
        let name = unescape(attribute(&mut attributes, "n", "the first message has no name")?)?;
        let nonce = attribute(&mut attributes, "r", "the first message has no nonce")?;
        if !is_nonce(nonce) {
            return Err(ScramError::Malformed("the nonce has characters that are not printable"));
        }
        // Impersonation is not supported.
        let acts_for = identity.strip_prefix("a=").map(unescape).transpose()?;
        if acts_for.as_ref().is_some_and(|other| *other != name) || (acts_for.is_none() && !identity.is_empty()) {
            return Err(ScramError::Malformed("logging in on behalf of another user is not supported"));
        }
        let header = &message.as_bytes()[..message.len() - bare.len()];
        let bound = [header, binding.unwrap_or_default()].concat();
        Ok(Self { name, bound, nonce: nonce.to_owned(), bare: bare.to_owned() })
    }

    /// Returns the name of the user or token, which is not authenticated yet.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the challenge for the client. For an unknown name, pass a [`decoy`](super::decoy).
    #[must_use]
    pub fn challenge(self, verifier: Verifier) -> (String, Challenge) {
        self.challenge_with(verifier, &nonce())
    }

    pub(super) fn challenge_with(self, verifier: Verifier, ours: &str) -> (String, Challenge) {
        let nonce = format!("{}{ours}", self.nonce);
        let message = format!("r={nonce},s={},i={}", base64(&verifier.salt), verifier.iterations);
        let exchange = format!("{},{message}", self.bare);
        (message, Challenge { verifier, bound: self.bound, nonce, exchange })
    }
}

impl Challenge {
    /// Checks the proof, and returns the node's own, the last message.
    ///
    /// # Errors
    /// Fails if the message is malformed, bound to another connection, or the proof is wrong.
    pub fn check(self, message: &[u8]) -> Result<String, ScramError> {
        let message = text(message)?;
        let (without_proof, proof) =
            message.rsplit_once(",p=").ok_or(ScramError::Malformed("the second message has no proof"))?;
        let mut parts = without_proof.split(',');
        let bound = attribute(&mut parts, "c", "the second message has no binding")?;
        let nonce = attribute(&mut parts, "r", "the second message has no nonce")?;
        if of_base64(bound, "the binding is not Base64")? != self.bound {
            return Err(ScramError::Binding);
        }
        // Until 2024 librdkafka sent its own part twice, which Kafka allows, too. Both sides sign what was sent.
        if !nonce.ends_with(&self.nonce) {
            return Err(ScramError::Malformed("the nonce does not match this login"));
        }
        let Verifier { hash: algorithm, stored_key, server_key, .. } = &self.verifier;
        let exchange = format!("{},{without_proof}", self.exchange);
        let proof = of_base64(proof, "the proof is not Base64")?;
        let signature = mac(*algorithm, stored_key, exchange.as_bytes());
        if proof.len() != signature.len() {
            return Err(ScramError::Malformed("the proof has the wrong length"));
        }
        let client_key = xor(&proof, &signature);
        if hash(*algorithm, &client_key).ct_eq(stored_key).into() {
            return Ok(format!("v={}", base64(&mac(*algorithm, server_key, exchange.as_bytes()))));
        }
        Err(ScramError::WrongSecret)
    }
}
