//! Client certificates. Each is a credential without verifiers that is identified by its public key. All other fields
//! of the certificate are ignored, so no CA and no clock is needed.
//!
//! Revoked keys are kept. The client CA may also have signed the certificate, whose name would then grant all
//! permissions of its user.

use quorate_cluster_config::{ClientKey, LoginName, Name, PASSWORD, limits};
use serde::{Deserialize, Serialize};

use super::{
    Credential, Map, UserRow,
    change::{Changed, put_credential, refuse},
};
use crate::state::{MetadataState, Row};

/// The level that introduces client certificates.
pub(super) const CERTIFICATES: u32 = 6;
/// The maximum number of revoked keys that are kept, at 45 bytes each. Beyond that the oldest are evicted, so a
/// revocation never fails.
pub(super) const REVOKED_KEYS_MAX: usize = 50_000;
/// The level that introduces this limit. Before, it is [`limits::CREDENTIALS_MAX`].
const MORE_REVOKED_KEYS: u32 = 12;

/// The key of a client certificate. A row without a key is a deletion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientKeyRow {
    /// The user, and the name of the certificate.
    pub login: LoginName,
    /// The key.
    pub key: Option<ClientKey>,
}

/// The keys of all certificates, indexed by login name and by key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ClientKeys {
    keys: Map<LoginName, ClientKey>,
    logins: Map<ClientKey, LoginName>,
    /// Revoked keys, with the metadata index of the revocation. Disjoint from the active keys.
    revoked: Map<ClientKey, u64>,
}

impl ClientKeys {
    pub(super) fn load(&mut self, ClientKeyRow { login, key }: ClientKeyRow) {
        if let Some(former) = self.keys.get(&login).copied() {
            self.logins.remove_mut(&former);
            self.keys.remove_mut(&login);
        }
        if let Some(key) = key {
            self.logins.insert_mut(key, login.clone());
            self.keys.insert_mut(login, key);
        }
    }

    pub(super) fn load_revoked(&mut self, key: ClientKey, revoked_at: Option<u64>) {
        match revoked_at {
            Some(index) => self.revoked.insert_mut(key, index),
            None => _ = self.revoked.remove_mut(&key),
        }
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = Row> {
        let keys = self.keys.iter().map(|(login, key)| ClientKeyRow { login: login.clone(), key: Some(*key) });
        let revoked = self.revoked.iter().map(|(key, index)| Row::RevokedKey { key: *key, revoked_at: Some(*index) });
        keys.map(Row::ClientKey).chain(revoked)
    }

    /// The rows that evict the oldest revoked keys to make space for `count` more.
    fn make_room(&self, count: usize, level: u32) -> Vec<Row> {
        let max = if level >= MORE_REVOKED_KEYS { REVOKED_KEYS_MAX } else { limits::CREDENTIALS_MAX };
        let excess = (self.revoked.size() + count).saturating_sub(max);
        if excess == 0 {
            return Vec::new();
        }
        let mut by_age: Vec<(u64, ClientKey)> = self.revoked.iter().map(|(key, index)| (*index, *key)).collect();
        by_age.sort_unstable();
        by_age.into_iter().take(excess).map(|(_, key)| Row::RevokedKey { key, revoked_at: None }).collect()
    }
}

impl MetadataState {
    /// Returns true if clients may log in with certificates. False while a node may run an older build.
    #[must_use]
    pub fn allows_certificates(&self) -> bool {
        self.level() >= CERTIFICATES
    }

    /// The keys of all certificates, by user and name.
    pub fn client_keys(&self) -> impl Iterator<Item = (&LoginName, &ClientKey)> {
        self.users.keys.keys.iter()
    }

    /// The key of a certificate.
    #[must_use]
    pub fn client_key(&self, login: &LoginName) -> Option<&ClientKey> {
        self.users.keys.keys.get(login)
    }

    /// The login name of the certificate with this key.
    #[must_use]
    pub fn login_of_key(&self, key: &ClientKey) -> Option<&LoginName> {
        self.users.keys.logins.get(key)
    }

    /// Returns true if any client certificate is registered.
    #[must_use]
    pub fn has_client_keys(&self) -> bool {
        !self.users.keys.logins.is_empty()
    }

    /// Returns the number of keys that can still be registered without a revocation being forgotten. Once 0, it
    /// stays 0.
    #[must_use]
    pub fn client_keys_left(&self) -> usize {
        REVOKED_KEYS_MAX.saturating_sub(self.users.keys.logins.size() + self.users.keys.revoked.size())
    }

    /// Returns true if this key is registered or revoked. The name in its certificate is then ignored.
    #[must_use]
    pub fn knows_key(&self, key: &ClientKey) -> bool {
        self.users.keys.logins.contains_key(key) || self.users.keys.revoked.contains_key(key)
    }
}

/// The rows that register a certificate for a user. Registering it again under the same name updates its limits. A
/// revoked key becomes valid again.
pub(super) fn set(state: &MetadataState, user: &Name, credential: &Credential, key: ClientKey) -> Changed {
    let login = LoginName { user: user.clone(), credential: credential.name.clone() };
    if credential.name.as_str() == PASSWORD || !credential.verifiers.is_empty() {
        return refuse(format!(
            "a certificate needs its own name and has no secret: use {user}/NAME, as in {user}/laptop"
        ));
    }
    if let Some(other) = state.login_of_key(&key).filter(|known| **known != login) {
        return refuse(format!(
            "the key of this certificate belongs to {other}: revoke that first, or generate another key"
        ));
    }
    let is_known = state.client_key(&login) == Some(&key);
    let mut rows = put_credential(state, user, credential, is_known)?;
    if !is_known {
        rows.push(Row::ClientKey(ClientKeyRow { login, key: Some(key) }));
    }
    if state.users.keys.revoked.contains_key(&key) {
        rows.push(Row::RevokedKey { key, revoked_at: None });
    }
    Ok(rows)
}

/// The rows that revoke the keys of the certificates that `rows` remove at this metadata index.
pub(super) fn gone(state: &MetadataState, rows: &[Row], index: u64) -> Vec<Row> {
    let is_certificate =
        |user: &UserRow, name: &Name| user.credential(name).is_some_and(|credential| credential.verifiers.is_empty());
    let is_taken = |login: &LoginName| {
        rows.iter().any(|row| match row {
            Row::UserGone(user) => *user == login.user,
            Row::User(user) => user.name == login.user && !is_certificate(user, &login.credential),
            _ => false,
        })
    };
    let taken: Vec<_> = state.client_keys().filter(|(login, _)| is_taken(login)).collect();
    let mut gone = state.users.keys.make_room(taken.len(), state.level());
    for (login, key) in taken {
        gone.push(Row::ClientKey(ClientKeyRow { login: login.clone(), key: None }));
        gone.push(Row::RevokedKey { key: *key, revoked_at: Some(index) });
    }
    gone
}
