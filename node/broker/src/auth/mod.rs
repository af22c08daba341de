//! Checks who logs in, whichever protocol carries the messages.
//!
//! Not here: the messages of SCRAM (`quorate_protocol::scram`), who may do what (`quorate_metadata`), and the connections
//! (`clients/greeting.rs` and `kafka/sasl/`).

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
use quorate_node_cluster::Member;
use quorate_protocol::scram::{Challenge, ClientFirst, ScramError, is_secret_of};
use tokio::sync::Semaphore;

use self::{
    cache::Checked,
    throttle::{Guesser, Tries},
};
use crate::audit::Audit;

pub use fingerprint::login_mark;
pub use fingerprint::session_key;
pub use lookup::allows_anonymous;

/// Secrets that are checked at the same time, of clients that send them as they are. Each takes a processor for milliseconds, and
/// nobody has proved anything yet.
const CHECKS_MAX: usize = 2;

/// The logins at one node.
#[derive(Debug)]
pub struct Logins {
    tries: Mutex<Tries>,
    checks: Semaphore,
    checked: Checked,
    audit: Arc<Audit>,
}

/// A user who has logged in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedIn {
    /// The user, and the password or token.
    pub login: LoginName,
    /// How long the password or token counts yet; `None` for ever.
    pub expires_in: Option<Duration>,
}

/// A login by SCRAM that waits for the proof of the client.
pub struct PendingLogin {
    name: String,
    from: IpAddr,
    guesser: Option<Guesser>,
    /// What the proof is checked against.
    verifier: Verifier,
    challenge: Challenge,
}

impl Logins {
    pub(crate) fn new(audit: Arc<Audit>) -> Self {
        Self { tries: Mutex::default(), checks: Semaphore::new(CHECKS_MAX), checked: Checked::default(), audit }
    }

    /// Answers the first message of a login by SCRAM. With a `binding`, the login must be bound to it.
    pub fn begin(
        &self,
        member: &Member,
        from: IpAddr,
        hash: ScramHash,
        first: &[u8],
        binding: Option<&[u8]>,
    ) -> Result<(String, PendingLogin), ScramError> {
        let pending = self.challenge(member, from, hash, first, binding);
        pending.inspect_err(|_| self.audit.login(from, None))
    }

    fn challenge(
        &self,
        member: &Member,
        from: IpAddr,
        hash: ScramHash,
        first: &[u8],
        binding: Option<&[u8]>,
    ) -> Result<(String, PendingLogin), ScramError> {
        let first = ClientFirst::read(first, binding)?;
        let name = first.name().to_owned();
        let guesser = guesser(&name, from);
        self.check_tries(guesser)?;
        let verifier = lookup::verifier(&member.metadata.state(), &name, hash);
        let (message, challenge) = first.challenge(verifier.clone());
        Ok((message, PendingLogin { name, from, guesser, verifier, challenge }))
    }

    /// Checks the proof, and returns the last message for the client.
    pub fn finish(
        &self,
        member: &Member,
        pending: PendingLogin,
        proof: &[u8],
    ) -> Result<(String, LoggedIn), ScramError> {
        let from = pending.from;
        let finished = self.check_proof(member, pending, proof);
        self.audit.login(from, finished.as_ref().ok().map(|(_, user)| &user.login));
        finished
    }

    fn check_proof(
        &self,
        member: &Member,
        pending: PendingLogin,
        proof: &[u8],
    ) -> Result<(String, LoggedIn), ScramError> {
        let PendingLogin { name, guesser, verifier, challenge, .. } = pending;
        // Others may have failed meanwhile, on connections that began at the same time.
        self.check_tries(guesser)?;
        let last = self.judge(guesser, challenge.check(proof))?;
        Ok((last, accept(member, &name, &verifier)?))
    }

    /// Checks a message of the mechanism PLAIN (RFC 4616), which holds the secret as it is.
    pub async fn check_plain(&self, member: &Member, from: IpAddr, message: &[u8]) -> Result<LoggedIn, ScramError> {
        let checked = self.check_secret(member, from, message).await;
        self.audit.login(from, checked.as_ref().ok().map(|user| &user.login));
        checked
    }

    async fn check_secret(&self, member: &Member, from: IpAddr, message: &[u8]) -> Result<LoggedIn, ScramError> {
        let (name, secret) = read_plain(message).ok_or(ScramError::Malformed("it is not of the mechanism PLAIN"))?;
        let guesser = guesser(name, from);
        let state = member.metadata.state();
        let verifier = lookup::verifier(&state, name, lookup::any_hash(&state, name));
        if guesser.is_none() && self.checked.was_right(secret, &verifier) {
            return accept(member, name, &verifier);
        }
        let closed = |_| ScramError::Malformed("the node is stopping");
        let _turn = self.checks.acquire().await.map_err(closed)?;
        self.check_tries(guesser)?;
        let (shown, against) = (secret.to_owned(), verifier.clone());
        let is_right = tokio::task::spawn_blocking(move || is_secret_of(&shown, &against)).await.unwrap_or(false);
        if is_right && guesser.is_none() {
            self.checked.remember(secret, &verifier);
        }
        self.judge(guesser, if is_right { Ok(()) } else { Err(ScramError::WrongSecret) })?;
        accept(member, name, &verifier)
    }

    fn check_tries(&self, guesser: Option<Guesser>) -> Result<(), ScramError> {
        guesser.map_or(Ok(()), |guesser| self.tries.lock().check(guesser, Instant::now()))
    }

    /// Remembers how a try ended.
    fn judge<T>(&self, guesser: Option<Guesser>, outcome: Result<T, ScramError>) -> Result<T, ScramError> {
        let Some(guesser) = guesser else { return outcome };
        match &outcome {
            Ok(_) => self.tries.lock().succeeded(guesser),
            Err(ScramError::WrongSecret) => self.tries.lock().failed(guesser, Instant::now()),
            Err(_) => {}
        }
        outcome
    }
}

/// Who tries a password. With tokens it does not matter: nobody guesses one, and a forgotten program with an old token must not hold
/// up the others at its address.
fn guesser(name: &str, from: IpAddr) -> Option<Guesser> {
    // `anna` and `anna/password` are the same.
    let name = LoginName::parse(name).map_or_else(|_| name.to_owned(), |login| login.to_string());
    (!name.contains('/')).then(|| Guesser::new(&name, from))
}

/// The name and the secret. The first part may say for whom the client wants to act, which can only be itself.
fn read_plain(message: &[u8]) -> Option<(&str, &str)> {
    let mut parts = str::from_utf8(message).ok()?.split('\0');
    let (acts_for, name, secret) = (parts.next()?, parts.next()?, parts.next()?);
    let is_whole = parts.next().is_none() && !name.is_empty() && !secret.is_empty();
    (is_whole && (acts_for.is_empty() || acts_for == name)).then_some((name, secret))
}

/// The user who has proved to know the secret of a verifier. It may have been revoked or replaced meanwhile.
fn accept(member: &Member, name: &str, verifier: &Verifier) -> Result<LoggedIn, ScramError> {
    let login = LoginName::parse(name).map_err(|_| ScramError::WrongSecret)?;
    let state = member.metadata.state();
    let credential = state.credential(&login).filter(|known| known.verifiers.contains(verifier));
    let credential = credential.ok_or(ScramError::WrongSecret)?;
    let now_ms = member.replicas.environment().clock.now_ms();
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
    fn only_passwords_are_guessed() {
        let from = IpAddr::from([10, 0, 0, 1]);
        assert!(guesser("anna", from).is_some() && guesser("anna", from) == guesser("anna/password", from));
        assert_eq!(guesser("anna/ci", from), None);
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
