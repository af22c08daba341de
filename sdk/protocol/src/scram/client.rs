//! The client side of SCRAM.

use quorate_cluster_config::ScramHash;
use subtle::ConstantTimeEq;

use super::{
    ITERATIONS_GENERATED, ITERATIONS_MAX, ScramError, Secret,
    message::{attribute, base64, escape, is_nonce, nonce, of_base64, text},
    primitives::{Keys, hash, mac, xor},
};

/// A login that the client has begun.
pub struct ScramClient {
    hash: ScramHash,
    secret: Secret,
    /// Says whether the login is bound to the connection.
    header: &'static str,
    binding: Vec<u8>,
    /// The first message after the header.
    bare: String,
    nonce: String,
}

/// The signature expected in the node's final message.
pub struct ServerProof {
    signature: Vec<u8>,
}

impl ScramClient {
    /// Begins a login with a name, such as `anna` or `anna/ci`. `binding` is the exporter value of the TLS connection;
    /// without one the login is not bound to anything.
    #[must_use]
    pub fn new(hash: ScramHash, name: &str, secret: Secret, binding: Option<&[u8]>) -> Self {
        Self::with_nonce(hash, name, secret, binding, nonce())
    }

    /// Begins a login to a server that is not a node, without channel binding. The password may be any text, which is
    /// used as UTF-8 without normalization, as in Kafka.
    #[must_use]
    pub fn external(hash: ScramHash, name: &str, password: &str) -> Self {
        Self::new(hash, name, Secret::unchecked(password), None)
    }

    pub(super) fn with_nonce(
        hash: ScramHash,
        name: &str,
        secret: Secret,
        binding: Option<&[u8]>,
        nonce: String,
    ) -> Self {
        let header = if binding.is_some() { "p=tls-exporter,," } else { "n,," };
        let bare = format!("n={},r={nonce}", escape(name));
        Self { hash, secret, header, binding: binding.unwrap_or_default().to_vec(), bare, nonce }
    }

    /// The first message.
    #[must_use]
    pub fn first(&self) -> String {
        format!("{}{}", self.header, self.bare)
    }

    /// Responds to the node's challenge with the proof. Takes several milliseconds, so async code must run it on a
    /// blocking thread.
    ///
    /// # Errors
    /// Fails if the node rejects the login or sends a challenge that no Quorate node would.
    pub fn prove(self, challenge: &[u8]) -> Result<(String, ServerProof), ScramError> {
        let challenge = text(challenge)?;
        if let Some(refusal) = challenge.strip_prefix("e=") {
            return Err(ScramError::of_value(refusal));
        }
        let mut parts = challenge.split(',');
        let nonce = attribute(&mut parts, "r", "the challenge has no nonce")?;
        let salt = attribute(&mut parts, "s", "the challenge has no salt")?;
        let iterations = attribute(&mut parts, "i", "the challenge has no iteration count")?;
        // The node must have added something of its own, otherwise an old response would do.
        if !is_nonce(nonce) || nonce.len() <= self.nonce.len() || !nonce.starts_with(&self.nonce) {
            return Err(ScramError::Malformed("the server nonce does not extend the client nonce"));
        }
        let salt = of_base64(salt, "the salt is not Base64")?;
        let iterations =
            iterations.parse().map_err(|_| ScramError::Malformed("the iteration count is not a number"))?;
        if !(ITERATIONS_GENERATED..=ITERATIONS_MAX).contains(&iterations) {
            return Err(ScramError::Iterations(iterations));
        }
        let keys = Keys::derive(self.hash, self.secret.expose(), &salt, iterations);
        let without_proof = format!("c={},r={nonce}", base64(&[self.header.as_bytes(), &self.binding].concat()));
        let exchange = format!("{},{challenge},{without_proof}", self.bare);
        let signature = mac(self.hash, &hash(self.hash, &keys.client), exchange.as_bytes());
        let last = format!("{without_proof},p={}", base64(&xor(&keys.client, &signature)));
        let expected = mac(self.hash, &keys.server, exchange.as_bytes());
        Ok((last, ServerProof { signature: expected.to_vec() }))
    }
}

impl ServerProof {
    /// Checks the last message of the node: only after it the login is complete.
    ///
    /// # Errors
    /// Fails if the node rejects, or does not know the verifier.
    pub fn check(&self, last: &[u8]) -> Result<(), ScramError> {
        let last = text(last)?;
        if let Some(refusal) = last.strip_prefix("e=") {
            return Err(ScramError::of_value(refusal));
        }
        let signature = attribute(&mut last.split(','), "v", "the last message has no signature")?;
        let signature = of_base64(signature, "the signature is not Base64")?;
        if signature.ct_eq(&self.signature).into() { Ok(()) } else { Err(ScramError::FalseNode) }
    }
}
