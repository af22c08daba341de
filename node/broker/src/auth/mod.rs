//! Authentication, independent of the protocol that carries the messages.
//!
//! The SCRAM messages are in `quorate_protocol::scram`, and authorization is in [`access`](crate::access). The
//! handshakes are in the protocol layers: `node/src/native/handshake.rs` and `node/kafka/src/wire/sasl.rs`.

mod cache;
mod certificates;
mod fingerprint;
mod lookup;
mod throttle;

use std::{
    net::IpAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use quorate_cluster_config::{LoginName, ScramHash, Verifier};
use quorate_metadata::Identity;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::scram::{Challenge, ClientFirst, ScramError, is_secret_of};
use tokio::sync::Semaphore;

use self::{
    cache::SecretCache,
    throttle::{Throttle, ThrottleKey},
};
use crate::audit::Audit;

pub use certificates::presented_certificate;
pub use fingerprint::{login_mark, session_key};
pub(crate) use lookup::allows_anonymous;

/// The maximum number of concurrent verifications of plaintext secrets. Each takes milliseconds of CPU time on behalf
/// of a client that is still unauthenticated.
const CHECKS_MAX: usize = 2;

/// The authenticator of a node.
#[derive(Debug)]
pub struct Logins {
    throttle: Mutex<Throttle>,
    checks: Arc<Semaphore>,
    cache: SecretCache,
    audit: Arc<Audit>,
}

/// A successful login.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedIn {
    /// The user, and the password or token.
    pub login: LoginName,
    /// The remaining lifetime of the password or token; `None` if it never expires.
    pub expires_in: Option<Duration>,
}

/// A SCRAM login that is waiting for the client's proof.
pub struct PendingLogin {
    name: String,
    from: IpAddr,
    throttle_key: Option<ThrottleKey>,
    /// The verifier for the proof.
    verifier: Verifier,
    challenge: Challenge,
}

impl Logins {
    pub(crate) fn new(audit: Arc<Audit>) -> Self {
        Self {
            throttle: Mutex::default(),
            checks: Arc::new(Semaphore::new(CHECKS_MAX)),
            cache: SecretCache::default(),
            audit,
        }
    }

    /// Responds to the first message of a SCRAM login. If `binding` is set, the login must use it as its channel
    /// binding.
    pub fn begin(
        &self,
        joined: &JoinedNode,
        from: IpAddr,
        hash: ScramHash,
        first: &[u8],
        binding: Option<&[u8]>,
    ) -> Result<(String, PendingLogin), ScramError> {
        let first = ClientFirst::read(first, binding).inspect_err(|_| self.audit.login_failed(from, None))?;
        let name = first.name().to_owned();
        let throttle_key = throttle_key(&name, from);
        self.check_throttle(throttle_key).inspect_err(|_| self.audit_login(joined, from, &name, None))?;
        let verifier = lookup::verifier(&joined.metadata.state(), &name, hash);
        let (message, challenge) = first.challenge(verifier.clone());
        Ok((message, PendingLogin { name, from, throttle_key, verifier, challenge }))
    }

    /// Verifies the proof, and returns the final message for the client.
    pub fn finish(
        &self,
        joined: &JoinedNode,
        pending: PendingLogin,
        proof: &[u8],
    ) -> Result<(String, LoggedIn), ScramError> {
        let from = pending.from;
        let name = pending.name.clone();
        let finished = self.check_proof(joined, pending, proof);
        self.audit_login(joined, from, &name, finished.as_ref().ok().map(|(_, user)| user));
        finished
    }

    fn check_proof(
        &self,
        joined: &JoinedNode,
        pending: PendingLogin,
        proof: &[u8],
    ) -> Result<(String, LoggedIn), ScramError> {
        let PendingLogin { name, throttle_key, verifier, challenge, .. } = pending;
        // Concurrent attempts on other connections may have failed in the meantime.
        self.check_throttle(throttle_key)?;
        let last = self.record_attempt(throttle_key, challenge.check(proof))?;
        Ok((last, accept(joined, &name, &verifier)?))
    }

    /// Verifies a SASL PLAIN message (RFC 4616), which contains the secret in plaintext.
    pub async fn check_plain(&self, joined: &JoinedNode, from: IpAddr, message: &[u8]) -> Result<LoggedIn, ScramError> {
        let Some((name, secret)) = read_plain(message) else {
            self.audit.login_failed(from, None);
            return Err(ScramError::Malformed("it is not a valid SASL PLAIN message"));
        };
        let checked = self.check_secret(joined, from, name, secret).await;
        self.audit_login(joined, from, name, checked.as_ref().ok());
        checked
    }

    /// Records an attempt to log in under `name`, which failed unless it resulted in `user`.
    fn audit_login(&self, joined: &JoinedNode, from: IpAddr, name: &str, user: Option<&LoggedIn>) {
        match user {
            Some(user) => self.audit.logged_in(from, Identity::User(user.login.clone())),
            None => self.audit.login_failed(from, lookup::account(&joined.metadata.state(), name)),
        }
    }

    async fn check_secret(
        &self,
        joined: &JoinedNode,
        from: IpAddr,
        name: &str,
        secret: &str,
    ) -> Result<LoggedIn, ScramError> {
        let throttle_key = throttle_key(name, from);
        let state = joined.metadata.state();
        let verifier = lookup::verifier(&state, name, lookup::any_hash(&state, name));
        if throttle_key.is_none() && self.cache.contains(secret, &verifier) {
            return accept(joined, name, &verifier);
        }
        let closed = |_| ScramError::Malformed("the node is stopping");
        let permit = Arc::clone(&self.checks).acquire_owned().await.map_err(closed)?;
        self.check_throttle(throttle_key)?;
        let presented = secret.to_owned();
        let against = verifier.clone();
        // The thread holds the permit, because it continues if this request is cancelled.
        let checked = tokio::task::spawn_blocking(move || (is_secret_of(&presented, &against), permit)).await;
        let is_correct = checked.as_ref().is_ok_and(|(is_correct, _)| *is_correct);
        if is_correct && throttle_key.is_none() {
            self.cache.insert(secret, &verifier);
        }
        self.record_attempt(throttle_key, if is_correct { Ok(()) } else { Err(ScramError::WrongSecret) })?;
        accept(joined, name, &verifier)
    }

    fn check_throttle(&self, throttle_key: Option<ThrottleKey>) -> Result<(), ScramError> {
        throttle_key.map_or(Ok(()), |throttle_key| self.throttle.lock().check(throttle_key, Instant::now()))
    }

    /// Records the outcome of an attempt for throttling.
    fn record_attempt<T>(
        &self,
        throttle_key: Option<ThrottleKey>,
        outcome: Result<T, ScramError>,
    ) -> Result<T, ScramError> {
        let Some(throttle_key) = throttle_key else { return outcome };
        match &outcome {
            Ok(_) => self.throttle.lock().succeeded(throttle_key),
            Err(ScramError::WrongSecret) => self.throttle.lock().failed(throttle_key, Instant::now()),
            Err(_) => {}
        }
        outcome
    }
}

/// Returns the throttling key of a password login. Tokens are not throttled: they cannot be guessed, and a forgotten
/// application with an old token must not delay the others at its address.
fn throttle_key(name: &str, from: IpAddr) -> Option<ThrottleKey> {
    // `anna` and `anna/password` are the same.
    let name = LoginName::parse(name).map_or_else(|_| name.to_owned(), |login| login.to_string());
    (!name.contains('/')).then(|| ThrottleKey::new(&name, from))
}

/// Parses the name and the secret. The optional authorization identity must equal the name.
fn read_plain(message: &[u8]) -> Option<(&str, &str)> {
    let mut parts = str::from_utf8(message).ok()?.split('\0');
    let acts_for = parts.next()?;
    let name = parts.next()?;
    let secret = parts.next()?;
    let is_whole = parts.next().is_none() && !name.is_empty() && !secret.is_empty();
    (is_whole && (acts_for.is_empty() || acts_for == name)).then_some((name, secret))
}

/// Completes the login of a user who has proved knowledge of a verifier's secret, unless the credential was revoked or
/// replaced in the meantime.
fn accept(joined: &JoinedNode, name: &str, verifier: &Verifier) -> Result<LoggedIn, ScramError> {
    let login = LoginName::parse(name).map_err(|_| ScramError::WrongSecret)?;
    let state = joined.metadata.state();
    let credential = state.credential(&login).filter(|known| known.verifiers.contains(verifier));
    let credential = credential.ok_or(ScramError::WrongSecret)?;
    let now_ms = joined.replicas.environment().clock.now_ms();
    let left_ms = credential.expires_at_ms.map(|at| u64::try_from(at.saturating_sub(now_ms)).unwrap_or(0));
    match left_ms {
        Some(0) => Err(ScramError::Expired),
        left_ms => Ok(LoggedIn { login, expires_in: left_ms.map(Duration::from_millis) }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_passwords_are_throttled() {
        let from = IpAddr::from([10, 0, 0, 1]);
        assert!(
            throttle_key("anna", from).is_some() && throttle_key("anna", from) == throttle_key("anna/password", from)
        );
        assert_eq!(throttle_key("anna/ci", from), None);
    }

    #[test]
    fn a_plain_login_has_a_name_and_a_secret() {
        assert_eq!(read_plain(b"\0anna/ci\0secret"), Some(("anna/ci", "secret")));
        assert_eq!(read_plain(b"anna\0anna\0secret"), Some(("anna", "secret")));
        for malformed in
            [&b""[..], b"\0anna", b"\0anna\0", b"\0\0secret", b"bert\0anna\0secret", b"\0a\0b\0c", b"\0a\0\xff"]
        {
            assert_eq!(read_plain(malformed), None, "{malformed:?}");
        }
    }
}
