//! Users, with what they log in, and their rights.
//!
//! *Architecture invariant:* clients cannot make a closed cluster one without an administrator whose login does not expire.
//! Each change is checked for that as a whole, whatever it is. Only who owns the data directory of a node may leave it so.

use quorate_cluster_config::{
    ANONYMOUS, ClientKey, Grant, LoginName, Name, Quota, QuotaOf, ScramHash, Verifier, limits,
};
use serde::{Deserialize, Serialize};

use super::{Map, MetadataState, NoKafkaBatches, Row};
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

/// The level at which there are users.
const USERS: u32 = 4;
/// The level at which a password may count for one hash function only.
const ONE_HASH: u32 = 5;

/// A password, a token or a certificate of a user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential {
    /// Its name, unique among those of the user.
    pub name: Name,
    /// What is kept of the secret: once for each hash function with which it opens anything. A certificate has none, only a
    /// [key](MetadataState::client_key).
    pub verifiers: Vec<Verifier>,
    /// When it was made, milliseconds since 1970 in the time of the cluster.
    pub created_at_ms: i64,
    /// From when on it opens nothing any more, in the same time; `None` for never.
    pub expires_at_ms: Option<i64>,
    /// What it may be used for, at most: those rights of the user that are among these, too. `None` for all of them.
    pub only: Option<Vec<Grant>>,
}

/// A user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserRow {
    /// Its name.
    pub name: Name,
    /// Its rights, sorted.
    pub grants: Vec<Grant>,
    /// Its passwords, tokens and certificates, by name.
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
    /// What to check a login with this hash function against.
    #[must_use]
    pub fn verifier(&self, hash: ScramHash) -> Option<&Verifier> {
        self.verifiers.iter().find(|verifier| verifier.hash == hash)
    }

    /// Whether it opens nothing any more at this time of the cluster.
    #[must_use]
    pub fn is_expired(&self, now_ms: i64) -> bool {
        self.expires_at_ms.is_some_and(|at| at <= now_ms)
    }
}

impl UserRow {
    /// One of its passwords and tokens.
    #[must_use]
    pub fn credential(&self, name: &Name) -> Option<&Credential> {
        self.credentials.iter().find(|credential| credential.name == *name)
    }

    /// How many rights it takes to store.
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

    /// All users, by name. `anonymous` is among them once its rights were changed.
    pub fn users(&self) -> impl Iterator<Item = &UserRow> {
        self.users.by_name.values()
    }

    /// Changes whenever users, their passwords and tokens, or any rights or quotas change.
    #[must_use]
    pub fn users_revision(&self) -> u64 {
        self.users.revision
    }

    /// The rights of clients that have not logged in. A new cluster is open: they may do everything.
    #[must_use]
    pub fn anonymous_grants(&self) -> &[Grant] {
        self.users.by_name.get(ANONYMOUS).map_or(EVERYTHING, |row| &row.grants)
    }

    /// Whether everybody who reaches the cluster is its administrator.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.rights(&Identity::Anonymous).is_some_and(Rights::is_admin)
    }

    /// The row of clients that have not logged in, as long as nobody has changed their rights: [`users`](Self::users) lacks it then.
    #[must_use]
    pub fn unchanged_anonymous(&self) -> Option<UserRow> {
        let name = Name::parse(ANONYMOUS).ok().filter(|name| self.user(name).is_none())?;
        Some(UserRow { name, grants: EVERYTHING.to_vec(), credentials: Vec::new() })
    }

    /// Whether all nodes understand a change.
    ///
    /// # Errors
    /// While a node may run an older build.
    pub fn check_users_understood(&self, change: &UserChange) -> Result<(), NoKafkaBatches> {
        let (level, subject) = change.level();
        self.kafka_from(level, subject)?;
        Ok(())
    }

    /// Whether a user is administrator by a password or token that does not expire.
    #[must_use]
    pub fn lasts_as_admin(&self, user: &UserRow) -> bool {
        user.credentials.iter().any(|credential| {
            let login = LoginName { user: user.name.clone(), credential: credential.name.clone() };
            credential.expires_at_ms.is_none() && self.rights(&Identity::User(login)).is_some_and(Rights::is_admin)
        })
    }

    /// Why these users would lock out the one who made the change, or everybody.
    fn check_not_locked_out(&self, by: &Identity) -> Result<(), MetadataRefusal> {
        // The owner of a data directory can always come back.
        if self.is_open() || *by == Identity::Owner {
            return Ok(());
        }
        if !self.rights(by).is_some_and(Rights::is_admin) {
            let why = match by {
                Identity::Anonymous | Identity::Owner => {
                    "the cluster would be closed to you: log in as an administrator first"
                }
                Identity::User(_) | Identity::Certified(_) => {
                    "you would not be an administrator any more: log in as another one, or with another credential"
                }
            };
            return Err(MetadataRefusal::Invalid(why.to_owned()));
        }
        if self.users().any(|user| self.lasts_as_admin(user)) {
            return Ok(());
        }
        let why = "no administrator would have a password or token that lasts, and in the end nobody could log in: give one a \
                   password first, with `quorate user password`";
        Err(MetadataRefusal::Invalid(why.to_owned()))
    }

    fn check_user_limits(&self) -> Result<(), MetadataRefusal> {
        let credentials: usize = self.users().map(|row| row.credentials.len()).sum();
        let grants: usize = self.users().map(UserRow::grant_count).sum();
        for (found, max, what) in [
            (self.users.by_name.size(), limits::USERS_MAX, "users"),
            (credentials, limits::CREDENTIALS_MAX, "passwords and tokens"),
            (grants, limits::GRANTS_MAX, "rights"),
        ] {
            if found > max {
                let message = format!("the cluster holds at most {max} {what}; remove some first");
                return Err(MetadataRefusal::Invalid(message));
            }
        }
        Ok(())
    }

    /// Changes users, their passwords and tokens, or rights.
    pub(super) fn change_users(
        &mut self,
        ChangeUsers { by, change }: &ChangeUsers,
        index: u64,
    ) -> Result<(MetadataReply, Vec<Row>), MetadataRefusal> {
        let is_own = matches!(change, UserChange::SetOwnPassword { .. });
        if !self.rights(by).is_some_and(|rights| is_own || rights.is_admin()) {
            return Err(MetadataRefusal::Invalid(
                "this needs the right admin, which you do not have any more".to_owned(),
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
        // Who changes his own password may be no administrator, and takes nothing from anybody.
        if !is_own {
            after.check_not_locked_out(by)?;
        }
        *self = after;
        Ok((MetadataReply::UsersChanged, rows))
    }
}
