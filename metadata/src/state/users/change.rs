//! Changes to users, and the rows that each change produces.

use std::collections::BTreeSet;

use quorate_cluster_config::{
    ANONYMOUS, ClientKey, ClusterRight, Grant, LoginName, Name, PASSWORD, QuotaKind, QuotaOf, ScramHash, Verifier,
    limits,
};
use serde::{Deserialize, Serialize};

use super::{Credential, ONE_HASH, USERS, UserRow, certificates, quotas};
use crate::{
    access::Identity,
    command::MetadataRefusal,
    state::{
        MetadataState, Row,
        levels::{FREE_FORM_GROUPS, TRANSACTIONS},
    },
};

pub(super) type Changed = Result<Vec<Row>, MetadataRefusal>;

/// The level at which users may change their own passwords.
const OWN_PASSWORDS: u32 = 5;
/// The level at which disabling authentication keeps the other permissions of `anonymous`. Older builds drop them, and
/// all nodes must behave identically.
const OPEN_KEEPS_GRANTS: u32 = 6;
const NOT_BY_PASSWORD: &str =
    "to change your password, log in with the password instead of a token, or ask an administrator";

/// Changes users, credentials or permissions. Rejected if the requester is not an administrator or would no longer be
/// one. The exception is that any user may change their own password.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeUsers {
    /// The requester.
    pub by: Identity,
    /// The change.
    pub change: UserChange,
}

/// A change to users. Each is idempotent, so it can be retried if its response was lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UserChange {
    /// Creates a user.
    Create {
        /// The user.
        user: Name,
        /// The user's permissions.
        grants: Vec<Grant>,
        /// The user's password, if any.
        password: Option<Credential>,
    },
    /// Deletes a user with all their passwords, tokens and permissions.
    Delete {
        /// The user.
        user: Name,
    },
    /// Gives a user a password or a token.
    SetCredential {
        /// The user.
        user: Name,
        /// The password or token.
        credential: Credential,
        /// True if it may replace a credential with the same name.
        replace: bool,
    },
    /// Revokes a password or a token.
    RevokeCredential(LoginName),
    /// Grants permissions to a user.
    Grant {
        /// The user.
        user: Name,
        /// The permissions.
        grants: Vec<Grant>,
    },
    /// Revokes permissions from a user. They must match the granted ones exactly.
    Revoke {
        /// The user.
        user: Name,
        /// The permissions.
        grants: Vec<Grant>,
    },
    /// Requires authentication: revokes the cluster permissions of `anonymous`. Its topic and group permissions stay.
    Close,
    /// Disables authentication: makes every client an administrator. Since level 6, the other permissions of
    /// `anonymous` stay.
    Open,
    /// Sets or removes limits of a quota. Since level 5.
    SetQuota {
        /// The subject of the quota.
        of: QuotaOf,
        /// The limits; `None` removes one.
        numbers: Vec<(QuotaKind, Option<u64>)>,
    },
    /// Replaces the password with which the requester logged in. Its scope and expiry stay.
    SetOwnPassword {
        /// The verifiers of the new password.
        verifiers: Vec<Verifier>,
        /// Its creation time, in milliseconds since 1970 in cluster time.
        created_at_ms: i64,
    },
    /// Gives a user a certificate. Since level 6.
    SetCertificate {
        /// The user.
        user: Name,
        /// Its name and scope. It has no verifiers.
        credential: Credential,
        /// Its key.
        key: ClientKey,
    },
}

pub(super) fn refuse<T>(why: impl Into<String>) -> Result<T, MetadataRefusal> {
    Err(MetadataRefusal::Invalid(why.into()))
}

impl UserChange {
    /// The metadata level that the change needs, and the name of the feature.
    pub(super) fn level(&self) -> (u32, &'static str) {
        match self {
            _ if self.grants().iter().any(|grant| grant.appended_topics().is_some()) => {
                (crate::access::APPEND_GRANTS, "append permissions")
            }
            _ if self.grants().iter().any(|grant| grant.transactional_ids().is_some()) => {
                (TRANSACTIONS, "permissions on transactional ids")
            }
            _ if self.grants().iter().any(Grant::is_free_form) => FREE_FORM_GROUPS,
            Self::SetOwnPassword { .. } => (OWN_PASSWORDS, "self-service password changes"),
            Self::Create { password: Some(credential), .. } | Self::SetCredential { credential, .. }
                if credential.verifiers.len() == 1 =>
            {
                (ONE_HASH, "passwords for a single SCRAM mechanism")
            }
            Self::SetQuota { .. } => (quotas::QUOTAS, "quotas"),
            Self::SetCertificate { .. } => (certificates::CERTIFICATES, "logins with certificates"),
            _ => (USERS, "users and permissions"),
        }
    }

    /// The permissions that the change names.
    fn grants(&self) -> &[Grant] {
        match self {
            Self::Create { grants, .. } | Self::Grant { grants, .. } | Self::Revoke { grants, .. } => grants,
            Self::SetCredential { credential, .. } | Self::SetCertificate { credential, .. } => {
                credential.only.as_deref().unwrap_or_default()
            }
            _ => &[],
        }
    }

    /// The rows that change when `by` makes this request. Empty if the change is already in effect.
    pub(super) fn rows(&self, state: &MetadataState, by: &Identity) -> Changed {
        match self {
            Self::Create { user, grants, password } => create(state, user, grants, password.as_ref()),
            Self::Delete { user } => {
                find(state, user)?;
                Ok(quotas::gone(state, user).into_iter().chain([Row::UserGone(user.clone())]).collect())
            }
            Self::SetCredential { user, credential, replace } => set_credential(state, user, credential, *replace),
            Self::RevokeCredential(login) => {
                let mut row = find(state, &login.user)?.clone();
                row.credentials.retain(|credential| credential.name != login.credential);
                if row.credentials.len() == state.user(&login.user).map_or(0, |row| row.credentials.len()) {
                    return refuse(format!("there is no password or token {login}; see `quorate token list`"));
                }
                Ok(vec![Row::User(row)])
            }
            Self::Grant { user, grants } => {
                let row = find_or_anonymous(state, user)?;
                let all = row.grants.iter().chain(grants).cloned();
                Ok(changed(state, UserRow { grants: sorted(all), ..row.clone() }))
            }
            Self::Revoke { user, grants } => {
                let mut row = find_or_anonymous(state, user)?;
                if let Some(missing) = grants.iter().find(|grant| !row.grants.contains(grant)) {
                    return refuse(format!(
                        "{user} was not granted exactly '{missing}'; `quorate grant list {user}` shows the permissions \
                         as they were granted"
                    ));
                }
                row.grants.retain(|grant| !grants.contains(grant));
                Ok(changed(state, row))
            }
            Self::Close => {
                let public = state.anonymous_grants().iter().filter(|grant| !matches!(grant, Grant::Cluster(_)));
                Ok(changed(state, anonymous(public.cloned().collect())?))
            }
            Self::Open => {
                let kept: &[Grant] = if state.level() >= OPEN_KEEPS_GRANTS { state.anonymous_grants() } else { &[] };
                let all = kept.iter().cloned().chain([Grant::Cluster(ClusterRight::Admin)]);
                Ok(changed(state, anonymous(sorted(all))?))
            }
            Self::SetQuota { of, numbers } => quotas::set(state, of, numbers),
            Self::SetCertificate { user, credential, key } => certificates::set(state, user, credential, *key),
            Self::SetOwnPassword { verifiers, created_at_ms } => {
                let Identity::User(login) = by else { return refuse(NOT_BY_PASSWORD) };
                match state.credential(login).filter(|known| known.name.as_str() == PASSWORD) {
                    None => refuse(NOT_BY_PASSWORD),
                    Some(known) => {
                        let verifiers = verifiers.clone();
                        let created_at_ms = *created_at_ms;
                        let password = Credential { verifiers, created_at_ms, ..known.clone() };
                        set_credential(state, &login.user, &password, true)
                    }
                }
            }
        }
    }
}

fn changed(state: &MetadataState, row: UserRow) -> Vec<Row> {
    if state.user(&row.name) == Some(&row) { Vec::new() } else { vec![Row::User(row)] }
}

fn sorted(grants: impl Iterator<Item = Grant>) -> Vec<Grant> {
    grants.collect::<BTreeSet<_>>().into_iter().collect()
}

fn anonymous(grants: Vec<Grant>) -> Result<UserRow, MetadataRefusal> {
    let name = Name::parse(ANONYMOUS).map_err(|error| MetadataRefusal::Invalid(error.to_string()))?;
    Ok(UserRow { name, grants, credentials: Vec::new() })
}

pub(super) fn find<'a>(state: &'a MetadataState, user: &Name) -> Result<&'a UserRow, MetadataRefusal> {
    match state.user(user) {
        _ if user.as_str() == ANONYMOUS => refuse(format!(
            "{ANONYMOUS} represents unauthenticated clients: it has permissions, but no password, and cannot be deleted"
        )),
        Some(row) => Ok(row),
        None => refuse(format!("there is no user {user}; see `quorate user list`")),
    }
}

/// Like [`find`], but also accepts `anonymous`.
fn find_or_anonymous(state: &MetadataState, user: &Name) -> Result<UserRow, MetadataRefusal> {
    if user.as_str() == ANONYMOUS {
        return anonymous(state.anonymous_grants().to_vec());
    }
    find(state, user).cloned()
}

fn create(state: &MetadataState, user: &Name, grants: &[Grant], password: Option<&Credential>) -> Changed {
    if user.as_str() == ANONYMOUS {
        return refuse(format!("{ANONYMOUS} is reserved for unauthenticated clients: choose another name"));
    }
    password.map_or(Ok(()), |password| check(state, password))?;
    let row = UserRow {
        name: user.clone(),
        grants: sorted(grants.iter().cloned()),
        credentials: password.cloned().into_iter().collect(),
    };
    match state.user(user) {
        None => Ok(vec![Row::User(row)]),
        // The response to the first attempt was lost.
        Some(known) if known.grants == row.grants && is_same(&known.credentials, &row.credentials) => Ok(Vec::new()),
        Some(_) => {
            refuse(format!("user {user} already exists; set a new password with `quorate user password {user}`"))
        }
    }
}

fn set_credential(state: &MetadataState, user: &Name, credential: &Credential, replace: bool) -> Changed {
    check(state, credential)?;
    let known = find(state, user)?.credential(&credential.name);
    if known.is_some_and(|known| is_same(std::slice::from_ref(known), std::slice::from_ref(credential))) {
        return Ok(Vec::new());
    }
    put_credential(state, user, credential, replace)
}

/// The row of a user with this credential added or replaced.
pub(super) fn put_credential(state: &MetadataState, user: &Name, credential: &Credential, replace: bool) -> Changed {
    let mut row = find(state, user)?.clone();
    match row.credentials.binary_search_by(|known| known.name.cmp(&credential.name)) {
        Ok(at) if replace => row.credentials[at] = credential.clone(),
        Ok(_) => {
            let login = LoginName { user: user.clone(), credential: credential.name.clone() };
            return refuse(format!("token {login} already exists: revoke it first, or choose another name"));
        }
        Err(_) if row.credentials.len() >= limits::CREDENTIALS_PER_USER_MAX => {
            let max = limits::CREDENTIALS_PER_USER_MAX;
            return refuse(format!("user {user} has {max} passwords and tokens, the maximum; revoke some first"));
        }
        Err(at) => row.credentials.insert(at, credential.clone()),
    }
    Ok(changed(state, row))
}

/// Returns true if these come from the same request. Each verifier has its own random salt, so others cannot be equal.
fn is_same(one: &[Credential], other: &[Credential]) -> bool {
    let verifiers = |credentials: &[Credential]| -> Vec<Verifier> {
        credentials.iter().flat_map(|credential| credential.verifiers.clone()).collect()
    };
    verifiers(one) == verifiers(other)
}

/// Validates the verifiers that a client computed. Kafka tools send them for only one hash function.
fn check(state: &MetadataState, credential: &Credential) -> Result<(), MetadataRefusal> {
    let is_valid = |verifier: &Verifier| {
        let key_bytes = match verifier.hash {
            ScramHash::Sha256 => 32,
            ScramHash::Sha512 => 64,
        };
        limits::SALT_BYTES_BOUNDS.contains(&verifier.salt.len())
            && limits::SCRAM_ITERATIONS_BOUNDS.contains(&verifier.iterations)
            && [&verifier.stored_key, &verifier.server_key].into_iter().all(|key| key.len() == key_bytes)
    };
    let hashes: Vec<ScramHash> = credential.verifiers.iter().map(|verifier| verifier.hash).collect();
    let is_enough =
        hashes == [ScramHash::Sha256, ScramHash::Sha512] || (hashes.len() == 1 && state.level() >= ONE_HASH);
    if !is_enough || !credential.verifiers.iter().all(is_valid) {
        return refuse("a password or token needs one valid verifier for SHA-256 and then one for SHA-512");
    }
    Ok(())
}
