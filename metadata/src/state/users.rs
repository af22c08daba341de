//! Users, their credentials and their permissions.
//!
//! *Architecture invariant:* clients cannot leave a cluster that requires authentication without an administrator who
//! has a non-expiring credential. The result of every change is checked for this. Only the owner of a node's data
//! directory is exempt.

use quorate_cluster_config::{
    ANONYMOUS, ClientKey, Grant, LoginName, Name, Quota, QuotaOf, ScramHash, Verifier, limits,
};
use serde::{Deserialize, Serialize};

use super::{LevelTooLow, Map, MetadataState, Row};
use crate::{
    access::{EVERYTHING, Identity, Rights},
    command::{MetadataRefusal, MetadataReply},
};

mod certificates;
mod change;
mod quotas;
#[cfg(test)]
mod tests;

pub use certificates::ClientKeyRow;
use certificates::ClientKeys;
pub use change::{ChangeUsers, UserChange};
pub use quotas::QuotaRow;

/// The level that introduces users.
const USERS: u32 = 4;
/// The level that introduces passwords for a single hash function.
const ONE_HASH: u32 = 5;

/// A password, a token or a certificate of a user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential {
    /// Its name, unique per user.
    pub name: Name,
    /// The stored form of the secret: one verifier for each hash function that it works with. A certificate has none,
    /// only a [key](MetadataState::client_key).
    pub verifiers: Vec<Verifier>,
    /// Its creation time, in milliseconds since 1970 in cluster time.
    pub created_at_ms: i64,
    /// Its expiry, in the same unit; `None` if it never expires.
    pub expires_at_ms: Option<i64>,
    /// Its scope: it grants only those of the user's permissions that are also in this list. `None` for all of them.
    pub only: Option<Vec<Grant>>,
}

/// A user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserRow {
    /// The user name.
    pub name: Name,
    /// The permissions, sorted.
    pub grants: Vec<Grant>,
    /// The passwords, tokens and certificates, by name.
    pub credentials: Vec<Credential>,
}

/// All users.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Users {
    by_name: Map<Name, UserRow>,
    /// The metadata index of the last change.
    revision: u64,
    quotas: Map<QuotaOf, Quota>,
    keys: ClientKeys,
}

impl Credential {
    /// Returns the verifier for a login with this hash function.
    #[must_use]
    pub fn verifier(&self, hash: ScramHash) -> Option<&Verifier> {
        self.verifiers.iter().find(|verifier| verifier.hash == hash)
    }

    /// Returns true if it has expired at this cluster time.
    #[must_use]
    pub fn is_expired(&self, now_ms: i64) -> bool {
        self.expires_at_ms.is_some_and(|at| at <= now_ms)
    }
}

impl UserRow {
    /// Returns the credential with this name.
    #[must_use]
    pub fn credential(&self, name: &Name) -> Option<&Credential> {
        self.credentials.iter().find(|credential| credential.name == *name)
    }

    /// The number of stored permissions.
    fn grant_count(&self) -> usize {
        let of_tokens = self.credentials.iter().filter_map(|credential| credential.only.as_ref()).map(Vec::len);
        self.grants.len() + of_tokens.sum::<usize>()
    }
}

impl Users {
    pub(super) fn load_user(&mut self, row: UserRow) {
        self.by_name.insert_mut(row.name.clone(), row);
    }

    pub(super) fn unload_user(&mut self, name: &Name) {
        self.by_name.remove_mut(name);
    }

    pub(super) fn load_revision(&mut self, revision: u64) {
        self.revision = revision;
    }

    pub(super) fn load_quota(&mut self, QuotaRow { of, quota }: QuotaRow) {
        match quota.is_empty() {
            true => _ = self.quotas.remove_mut(&of),
            false => self.quotas.insert_mut(of, quota),
        }
    }

    pub(super) fn load_key(&mut self, row: ClientKeyRow) {
        self.keys.load(row);
    }

    pub(super) fn load_revoked_key(&mut self, key: ClientKey, revoked_at: Option<u64>) {
        self.keys.load_revoked(key, revoked_at);
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = Row> {
        let revision = (self.revision > 0).then_some(Row::UsersChangedAt(self.revision));
        let quota = |(of, quota): (&QuotaOf, &Quota)| Row::Quota(QuotaRow { of: of.clone(), quota: *quota });
        let users = self.by_name.values().cloned().map(Row::User);
        revision.into_iter().chain(users).chain(self.quotas.iter().map(quota)).chain(self.keys.rows())
    }
}

impl MetadataState {
    /// A user.
    #[must_use]
    pub fn user(&self, name: &Name) -> Option<&UserRow> {
        self.users.by_name.get(name)
    }

    /// The password, token or certificate with which a client logs in.
    #[must_use]
    pub fn credential(&self, login: &LoginName) -> Option<&Credential> {
        self.user(&login.user)?.credential(&login.credential)
    }

    /// All users, by name. Includes `anonymous` once its permissions have been changed.
    pub fn users(&self) -> impl Iterator<Item = &UserRow> {
        self.users.by_name.values()
    }

    /// A revision that changes whenever users, credentials, permissions or quotas change.
    #[must_use]
    pub fn users_revision(&self) -> u64 {
        self.users.revision
    }

    /// The permissions of unauthenticated clients. A new cluster has no authentication, so they may do everything.
    #[must_use]
    pub fn anonymous_grants(&self) -> &[Grant] {
        self.users.by_name.get(ANONYMOUS).map_or(EVERYTHING, |row| &row.grants)
    }

    /// Returns true if the cluster has no authentication: every client is an administrator.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.rights(&Identity::Anonymous).is_some_and(Rights::is_admin)
    }

    /// The row of `anonymous` while its permissions are unchanged, in which case [`users`](Self::users) omits it.
    #[must_use]
    pub fn unchanged_anonymous(&self) -> Option<UserRow> {
        let name = Name::parse(ANONYMOUS).ok().filter(|name| self.user(name).is_none())?;
        Some(UserRow { name, grants: EVERYTHING.to_vec(), credentials: Vec::new() })
    }

    /// Checks that all nodes support a change.
    ///
    /// # Errors
    /// While a node may run an older build.
    pub fn check_users_understood(&self, change: &UserChange) -> Result<(), LevelTooLow> {
        let (level, subject) = change.level();
        self.require_level(level, subject)?;
        Ok(())
    }

    /// Returns true if a user is an administrator with a password or token that does not expire.
    #[must_use]
    pub fn lasts_as_admin(&self, user: &UserRow) -> bool {
        user.credentials.iter().any(|credential| {
            let login = LoginName { user: user.name.clone(), credential: credential.name.clone() };
            credential.expires_at_ms.is_none() && self.rights(&Identity::User(login)).is_some_and(Rights::is_admin)
        })
    }

    /// Fails if these users would lock out the requester, or everyone.
    fn check_not_locked_out(&self, by: &Identity) -> Result<(), MetadataRefusal> {
        // The owner of a data directory can always regain access.
        if self.is_open() || *by == Identity::Owner {
            return Ok(());
        }
        if !self.rights(by).is_some_and(Rights::is_admin) {
            let why = match by {
                Identity::Anonymous | Identity::Owner => {
                    "you would be locked out of the cluster: log in as an administrator first"
                }
                Identity::User(_) | Identity::Certified(_) => {
                    "you would no longer be an administrator: log in as another one, or with another credential"
                }
            };
            return Err(MetadataRefusal::Invalid(why.to_owned()));
        }
        if self.users().any(|user| self.lasts_as_admin(user)) {
            return Ok(());
        }
        let why = "no administrator would have a non-expiring password or token, so eventually nobody could \
                   log in: first set a password for an administrator with `quorate user password USER`";
        Err(MetadataRefusal::Invalid(why.to_owned()))
    }

    fn check_user_limits(&self) -> Result<(), MetadataRefusal> {
        let credentials: usize = self.users().map(|row| row.credentials.len()).sum();
        let grants: usize = self.users().map(UserRow::grant_count).sum();
        for (found, max, what) in [
            (self.users.by_name.size(), limits::USERS_MAX, "users"),
            (credentials, limits::CREDENTIALS_MAX, "passwords and tokens"),
            (grants, limits::GRANTS_MAX, "permissions"),
        ] {
            if found > max {
                let message = format!("the cluster can have at most {max} {what}; remove some first");
                return Err(MetadataRefusal::Invalid(message));
            }
        }
        Ok(())
    }

    /// Changes users, credentials or permissions.
    pub(super) fn change_users(
        &mut self,
        ChangeUsers { by, change }: &ChangeUsers,
        index: u64,
    ) -> Result<(MetadataReply, Vec<Row>), MetadataRefusal> {
        let is_own = matches!(change, UserChange::SetOwnPassword { .. });
        if !self.rights(by).is_some_and(|rights| is_own || rights.is_admin()) {
            return Err(MetadataRefusal::Invalid(
                "this requires the admin permission, which you no longer have".to_owned(),
            ));
        }
        let mut rows = change.rows(self, by)?;
        if rows.is_empty() {
            return Ok((MetadataReply::UsersChanged, rows));
        }
        rows.extend(certificates::gone(self, &rows, index));
        rows.push(Row::UsersChangedAt(index));
        // A clone shares all rows, so this is cheap.
        let mut after = self.clone();
        after.load(rows.clone());
        after.check_user_limits()?;
        // A user who changes their own password need not be an administrator, and cannot lock anyone out.
        if !is_own {
            after.check_not_locked_out(by)?;
        }
        *self = after;
        Ok((MetadataReply::UsersChanged, rows))
    }
}
