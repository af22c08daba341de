//! Authorization: pure functions that compute a client's permissions from the metadata.
//!
//! The node's access control defines the permission that each request requires, and caches the results.

use quorate_cluster_config::{ANONYMOUS, ClusterRight, Grant, GroupRight, LoginName, Name, TopicName, TopicRight};
use serde::{Deserialize, Serialize};

use crate::MetadataState;

/// The level that introduces append-only permissions.
pub(crate) const APPEND_GRANTS: u32 = 12;
/// The permissions of an administrator.
pub(crate) const EVERYTHING: &[Grant] = &[Grant::Cluster(ClusterRight::Admin)];

#[cfg(test)]
mod tests;

/// The identity of a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Identity {
    /// An unauthenticated client.
    Anonymous,
    /// A user, with the password, token or certificate that they presented.
    User(LoginName),
    /// A local user with access to the data directory of a node. Always an administrator.
    Owner,
    /// The user named in a certificate that the client CA signed (`tls.client_ca`). Since level 6.
    Certified(Name),
}

impl Identity {
    /// Returns the user name, if there is one.
    #[must_use]
    pub fn user(&self) -> Option<&Name> {
        match self {
            Self::User(login) => Some(&login.user),
            Self::Certified(user) => Some(user),
            Self::Anonymous | Self::Owner => None,
        }
    }
}

/// The access level on a topic. Each level includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TopicAccess {
    /// No access: the client cannot see that it exists.
    Hidden,
    /// See that it exists, its placement and its size.
    See,
    /// Read records.
    Read,
    /// Write records.
    Write,
    /// Create, alter, trim and delete it.
    Manage,
}

/// The access level on a consumer group. Each level includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum GroupAccess {
    /// No access: the client cannot see that it exists.
    Hidden,
    /// Describe it.
    See,
    /// Join it and commit offsets.
    Read,
    /// Reset and delete it.
    Manage,
}

/// The effective permissions of a client: those of the user, restricted to the scope of the token.
#[derive(Clone, Copy, Debug)]
pub struct Rights<'a> {
    grants: &'a [Grant],
    /// The permissions of `anonymous`. Logged-in users keep these, except for cluster permissions; otherwise every user
    /// of a cluster without authentication would be an administrator.
    public: &'a [Grant],
    only: Option<&'a [Grant]>,
}

impl MetadataState {
    /// Returns true if all nodes support [`Grant::append`].
    #[must_use]
    pub fn allows_append_grants(&self) -> bool {
        self.level() >= APPEND_GRANTS
    }

    /// Returns the permissions of a user, ignoring token scopes.
    #[must_use]
    pub fn rights_of_user(&self, user: &Name) -> Option<Rights<'_>> {
        let public = self.anonymous_grants();
        self.user(user).map(|user| Rights { grants: &user.grants, public, only: None })
    }

    /// Returns the permissions of a client, or `None` if its user, password or token no longer exists. Does not check
    /// expiry.
    #[must_use]
    pub fn rights(&self, identity: &Identity) -> Option<Rights<'_>> {
        match identity {
            Identity::Anonymous => Some(Rights { grants: self.anonymous_grants(), public: &[], only: None }),
            Identity::Owner => Some(Rights { grants: EVERYTHING, public: &[], only: None }),
            Identity::Certified(user) => self.rights_of_user(user).filter(|_| user.as_str() != ANONYMOUS),
            Identity::User(login) => {
                let user = self.user(&login.user)?;
                let credential = user.credential(&login.credential)?;
                let public = self.anonymous_grants();
                let only = credential.only.as_deref();
                Some(Rights { grants: &user.grants, public, only })
            }
        }
    }
}

impl Rights<'_> {
    /// The permissions of the user, ignoring the token scope.
    fn of_user(&self) -> impl Iterator<Item = &Grant> {
        self.grants.iter().chain(self.public.iter().filter(|grant| !matches!(grant, Grant::Cluster(_))))
    }

    /// Returns the lower of the user's highest level and the token's highest level.
    fn greatest<T: Ord>(self, of: impl Fn(&Grant) -> Option<T>) -> Option<T> {
        let of_user = self.of_user().filter_map(&of).max();
        match self.only {
            None => of_user,
            // `None` is less than anything.
            Some(only) => of_user.min(only.iter().filter_map(&of).max()),
        }
    }

    /// Returns the permission on the cluster.
    #[must_use]
    pub fn on_cluster(self) -> Option<ClusterRight> {
        self.greatest(|grant| match grant {
            Grant::Cluster(right) => Some(*right),
            Grant::Topics(..) | Grant::Groups(..) => None,
        })
    }

    /// Returns true if the client is an administrator.
    #[must_use]
    pub fn is_admin(self) -> bool {
        self.on_cluster() == Some(ClusterRight::Admin)
    }

    /// Returns the access level on the topic with this name, whether or not it exists.
    #[must_use]
    pub fn on_topic(self, topic: &TopicName) -> TopicAccess {
        let access = self.greatest(|grant| match grant {
            Grant::Cluster(ClusterRight::Admin) => Some(TopicAccess::Manage),
            Grant::Cluster(ClusterRight::Monitor) => Some(TopicAccess::See),
            _ if let Some(topics) = grant.appended_topics() => topics.holds(topic).then_some(TopicAccess::See),
            Grant::Topics(right, topics) => topics.holds(topic).then_some(match right {
                TopicRight::Read => TopicAccess::Read,
                TopicRight::Write => TopicAccess::Write,
                TopicRight::Manage => TopicAccess::Manage,
            }),
            Grant::Groups(..) => None,
        });
        access.unwrap_or(TopicAccess::Hidden)
    }

    /// Returns true if the client may do what this level adds. An append-only permission allows writes without the
    /// level below.
    #[must_use]
    pub fn allow(self, topic: &TopicName, needed: TopicAccess) -> bool {
        self.on_topic(topic) >= needed || needed == TopicAccess::Write && self.hold(&Grant::append(topic.into()))
    }

    /// Returns the access level on the consumer group with this name, whether or not it exists.
    #[must_use]
    pub fn on_group(self, group: &Name) -> GroupAccess {
        let access = self.greatest(|grant| match grant {
            Grant::Cluster(ClusterRight::Admin) => Some(GroupAccess::Manage),
            Grant::Cluster(ClusterRight::Monitor) => Some(GroupAccess::See),
            Grant::Groups(right, groups) => groups.holds(group).then_some(match right {
                GroupRight::Read => GroupAccess::Read,
                GroupRight::Manage => GroupAccess::Manage,
            }),
            Grant::Topics(..) => None,
        });
        access.unwrap_or(GroupAccess::Hidden)
    }

    /// Returns true if the permissions include or imply `wanted`.
    #[must_use]
    pub fn hold(self, wanted: &Grant) -> bool {
        let holds = |grant: &Grant| grant.holds(wanted);
        self.of_user().any(holds) && self.only.is_none_or(|only| only.iter().any(holds))
    }

    /// Returns all permissions, and the token scope.
    #[must_use]
    pub fn all(self) -> (Vec<Grant>, Option<Vec<Grant>>) {
        (self.of_user().cloned().collect(), self.only.map(<[Grant]>::to_vec))
    }

    /// Returns true if there is at least one permission.
    #[must_use]
    pub fn are_any(self) -> bool {
        self.of_user().next().is_some() && self.only.is_none_or(|only| !only.is_empty())
    }
}
