//! Per-user usage accounting and quota enforcement on this node.
//!
//! * `account`: the usage of one user, across all of their connections.
//! * `gate`: pauses reads from a connection, so that throttled requests stay in the network buffers instead of the
//!   node's memory.
//! * `anonymous`: tracks unauthenticated clients.
//!
//! Quotas are defined in `metadata/src/state/users/quotas.rs`. Fair sharing of the node's memory is in
//! `cluster-config/budget/src/shares.rs`.

mod account;
mod anonymous;
mod gate;

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use quorate_cluster_config::{ANONYMOUS, Name, limits::USERS_MAX};
use quorate_metadata::{Identity, MetadataState};

pub use account::{Account, RequestKind, Totals};
pub(crate) use account::{Connected, QuotaReached};
pub use anonymous::anonymous_clients;
pub(crate) use anonymous::{Anonymous, all_anonymous_clients};
pub use gate::Gate;

/// The accounts of all users who have connected since the node started.
#[derive(Debug, Default)]
pub struct Usage {
    accounts: Mutex<HashMap<Name, Arc<Account>>>,
    pub(crate) anonymous: Arc<Anonymous>,
}

impl Usage {
    /// Returns the account of a client. All unauthenticated clients share one. The owner of the data directory has no
    /// quota, because they must always be able to connect.
    pub(crate) fn account(&self, identity: &Identity, state: &MetadataState) -> Arc<Account> {
        let user = match identity {
            Identity::Owner => return Arc::default(),
            Identity::User(login) => login.user.clone(),
            Identity::Certified(user) => user.clone(),
            Identity::Anonymous => match Name::parse(ANONYMOUS) {
                Ok(anonymous) => anonymous,
                // Unreachable: the constant is a valid name.
                Err(_) => return Arc::default(),
            },
        };
        let mut accounts = self.accounts.lock();
        if accounts.len() > USERS_MAX {
            // Remove the accounts of deleted users.
            accounts.retain(|user, account| state.user(user).is_some() || Arc::strong_count(account) > 1);
        }
        accounts.entry(user).or_insert_with_key(|user| Arc::new(Account::new(user.clone()))).clone()
    }

    /// Returns the user of the account with this number.
    pub(crate) fn user_of(&self, number: u64) -> Option<Name> {
        self.accounts.lock().iter().find(|(_, account)| account.number() == number).map(|(user, _)| user.clone())
    }

    /// Returns the usage of the users who have a quota, sorted by name.
    pub fn totals(&self, state: &MetadataState) -> Vec<(Name, Totals)> {
        let accounts = self.accounts.lock();
        let limited = accounts.iter().filter(|(user, _)| !state.quota(user).is_empty());
        let mut totals: Vec<_> = limited.map(|(user, account)| (user.clone(), account.totals())).collect();
        totals.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        totals
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::LoginName;

    use super::*;

    #[test]
    fn all_logins_of_a_user_have_one_account_and_the_owner_of_the_node_has_none() {
        let usage = Usage::default();
        let state = MetadataState::default();
        let account = |login: &str| usage.account(&Identity::User(LoginName::parse(login).unwrap()), &state);
        let anna = account("anna");
        assert!(Arc::ptr_eq(&anna, &account("anna/ci")) && !Arc::ptr_eq(&anna, &account("bob")));
        let anonymous = || usage.account(&Identity::Anonymous, &state);
        assert!(Arc::ptr_eq(&anonymous(), &anonymous()));
        assert!(!Arc::ptr_eq(&usage.account(&Identity::Owner, &state), &usage.account(&Identity::Owner, &state)));
        assert_eq!(usage.accounts.lock().len(), 3);
    }
}
