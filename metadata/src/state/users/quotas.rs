//! User quotas, which apply per node.
//!
//! This module only stores them. Each node enforces them independently.

use quorate_cluster_config::{ANONYMOUS, Name, Quota, QuotaKind, QuotaOf};
use serde::{Deserialize, Serialize};

use super::change::{Changed, find, refuse};
use crate::state::{LevelTooLow, MetadataState, Row};

/// The level that introduces quotas.
pub(super) const QUOTAS: u32 = 5;

/// A quota. A row without limits is a deletion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaRow {
    /// Its subject.
    pub of: QuotaOf,
    /// Its limits.
    pub quota: Quota,
}

impl MetadataState {
    /// All quotas, the default one first, then by user.
    pub fn quotas(&self) -> impl Iterator<Item = (&QuotaOf, &Quota)> {
        self.users.quotas.iter()
    }

    /// Returns the effective quota of a user: their own limits, with unset ones taken from the default quota. The
    /// default does not apply to `anonymous`; otherwise it would throttle a cluster that has no users.
    #[must_use]
    pub fn quota(&self, user: &Name) -> Quota {
        let find = |of: &QuotaOf| self.users.quotas.get(of).copied().unwrap_or_default();
        let own = find(&QuotaOf::User(user.clone()));
        if user.as_str() == ANONYMOUS { own } else { own.or(find(&QuotaOf::Default)) }
    }

    /// Checks that the metadata level supports quotas.
    ///
    /// # Errors
    /// While a node may run an older build.
    pub fn check_quotas_understood(&self) -> Result<(), LevelTooLow> {
        self.require_level(QUOTAS, "quotas")
    }
}

/// The row of a quota with these limits changed.
pub(super) fn set(state: &MetadataState, of: &QuotaOf, numbers: &[(QuotaKind, Option<u64>)]) -> Changed {
    if let QuotaOf::User(user) = of
        && user.as_str() != ANONYMOUS
    {
        find(state, user)?;
    }
    let before = state.users.quotas.get(of).copied().unwrap_or_default();
    let mut quota = before;
    for (kind, number) in numbers {
        if *number == Some(0) {
            return refuse(format!(
                "a quota of 0 would lock {of} out: use at least 1, or revoke the permissions with \
                 `quorate grant revoke USER PERMISSION TOPICS`"
            ));
        }
        quota.set(*kind, *number);
    }
    Ok(if quota == before { Vec::new() } else { vec![Row::Quota(QuotaRow { of: of.clone(), quota })] })
}

/// The row that removes the quota of a deleted user, if they had one.
pub(super) fn gone(state: &MetadataState, user: &Name) -> Option<Row> {
    let of = QuotaOf::User(user.clone());
    state.users.quotas.contains_key(&of).then(|| Row::Quota(QuotaRow { of, quota: Quota::default() }))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::{ChangeUsers, Identity, LEVELS, MetadataCommand, MetadataReply, UserChange};

    fn user(name: &str) -> QuotaOf {
        QuotaOf::User(Name::parse(name).unwrap())
    }

    fn change(state: &mut MetadataState, change: UserChange) -> Result<(), String> {
        let revision = state.users_revision() + 1;
        let command = MetadataCommand::ChangeUsers(ChangeUsers { by: Identity::Owner, change });
        match state.apply(&command, revision).0 {
            MetadataReply::UsersChanged => Ok(()),
            reply => Err(format!("{reply:?}")),
        }
    }

    fn set(state: &mut MetadataState, of: QuotaOf, numbers: &[(QuotaKind, Option<u64>)]) -> Result<(), String> {
        change(state, UserChange::SetQuota { of, numbers: numbers.to_vec() })
    }

    #[test]
    fn missing_numbers_are_those_of_the_default_except_for_anonymous() {
        let mut state = MetadataState::default();
        let anna = Name::parse("anna").unwrap();
        let nobody = Name::parse(ANONYMOUS).unwrap();
        change(&mut state, UserChange::Create { user: anna.clone(), grants: Vec::new(), password: None }).unwrap();
        assert!(state.quota(&anna).is_empty());
        set(&mut state, QuotaOf::Default, &[(QuotaKind::In, Some(1)), (QuotaKind::Out, Some(2))]).unwrap();
        set(&mut state, user("anna"), &[(QuotaKind::In, Some(9))]).unwrap();
        let both = Quota { in_bytes_per_second: Some(9), out_bytes_per_second: Some(2), ..Quota::default() };
        assert_eq!((state.quota(&anna), state.quota(&nobody)), (both, Quota::default()));
        set(&mut state, user(ANONYMOUS), &[(QuotaKind::Connections, Some(3))]).unwrap();
        assert_eq!(state.quota(&nobody).connections, Some(3));
        set(&mut state, user("anna"), &[(QuotaKind::In, None)]).unwrap();
        assert_eq!(state.quota(&anna).in_bytes_per_second, Some(1));
        assert_eq!(state.quotas().count(), 2, "one without a number is none");
        assert_eq!(MetadataState::decode(&state.encode()).unwrap(), state);
        assert!(LEVELS.understands(QUOTAS) && state.check_quotas_understood().is_err());
    }

    #[test]
    fn a_quota_belongs_to_a_user_and_goes_with_it() {
        let mut state = MetadataState::default();
        let few = [(QuotaKind::Requests, Some(5))];
        assert!(set(&mut state, user("anna"), &few).unwrap_err().contains("no user anna"));
        let anna = || Name::parse("anna").unwrap();
        let create = || UserChange::Create { user: anna(), grants: Vec::new(), password: None };
        change(&mut state, create()).unwrap();
        let refused = set(&mut state, user("anna"), &[(QuotaKind::In, Some(0))]).unwrap_err();
        assert!(refused.contains("would lock anna out"), "{refused}");
        set(&mut state, user("anna"), &few).unwrap();
        change(&mut state, UserChange::Delete { user: anna() }).unwrap();
        change(&mut state, create()).unwrap();
        assert!(state.quota(&anna()).is_empty(), "another user of the same name");
    }
}
