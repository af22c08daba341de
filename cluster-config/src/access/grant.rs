//! A grant: one permission on a resource.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::{ClusterRight, GroupRight, NamePattern, PatternError, TopicPattern, TopicRight};

/// The prefix that marks a consumer group name. Topic names cannot contain a colon.
const GROUP_MARK: &str = "group:";

/// The prefix that marks a transactional id.
const TRANSACTION_MARK: &str = "transaction:";
/// The prefix of the stream pattern of an append-only permission.
const APPEND_MARK: &str = "append:";

/// One permission on a resource: `read shop/orders`, `append logs/*`, `manage shop/*`, `read group:billing`,
/// `write transaction:billing-*`, `monitor`, `admin`.
///
/// Applications match on this enum, so it gets no further variant: see [`Grant::transactions`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "StoredGrant", into = "StoredGrant")]
pub enum Grant {
    /// A permission on the cluster.
    Cluster(ClusterRight),
    /// A permission on topics.
    Topics(TopicRight, TopicPattern),
    /// A permission on consumer groups.
    Groups(GroupRight, NamePattern),
}

/// The serialized form of a grant. New variants and permissions may only be appended.
#[derive(Serialize, Deserialize)]
#[serde(rename = "Grant")]
enum StoredGrant {
    Cluster(ClusterRight),
    Topics(TopicRight, TopicPattern),
    Groups(GroupRight, #[serde(deserialize_with = "NamePattern::deserialize_group")] NamePattern),
    Transactions(#[serde(deserialize_with = "NamePattern::deserialize_group")] NamePattern),
    Append(TopicPattern),
}

impl From<Grant> for StoredGrant {
    fn from(grant: Grant) -> Self {
        match (grant.transactional_ids().cloned(), grant) {
            (Some(ids), _) => Self::Transactions(ids),
            (None, grant) if let Some(topics) = grant.appended_topics() => Self::Append(topics),
            (None, Grant::Cluster(right)) => Self::Cluster(right),
            (None, Grant::Topics(right, topics)) => Self::Topics(right, topics),
            (None, Grant::Groups(right, groups)) => Self::Groups(right, groups),
        }
    }
}

impl From<StoredGrant> for Grant {
    fn from(stored: StoredGrant) -> Self {
        match stored {
            StoredGrant::Cluster(right) => Self::Cluster(right),
            StoredGrant::Topics(right, topics) => Self::Topics(right, topics),
            StoredGrant::Groups(right, groups) => Self::Groups(right, groups),
            StoredGrant::Transactions(ids) => Self::transactions(ids),
            StoredGrant::Append(topics) => Self::append(topics),
        }
    }
}

/// An error from parsing a [`Grant`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GrantError {
    /// The permission is unknown.
    #[error(
        "{found:?} is not a valid permission: use read, append, write or manage with a topic, such as 'read shop/*', \
         write with a transactional id, such as 'write transaction:billing-*', or monitor, or admin"
    )]
    Unknown {
        /// The text found.
        found: String,
    },
    /// The permission requires a resource, but none was given.
    #[error(
        "{right} requires a resource: a topic, such as '{right} shop/orders', or a group, such as 'read group:billing'"
    )]
    NoObject {
        /// The permission.
        right: String,
    },
    /// The permission applies to the whole cluster, but a resource was given.
    #[error("{right} is a permission on the whole cluster: specify it without {found:?}")]
    OnCluster {
        /// The permission.
        right: ClusterRight,
        /// The text after the permission.
        found: String,
    },
    /// Consumer groups have no `write` permission.
    #[error("groups have no write permission: use read to join and commit, or manage to reset and delete")]
    WriteOnGroup,
    /// The resource pattern is invalid.
    #[error("{0}")]
    Pattern(#[from] PatternError),
}

impl Grant {
    /// Returns the permission to write transactions under these transactional ids. It is represented as a permission on
    /// topics whose pattern matches no topic.
    #[must_use]
    pub fn transactions(ids: NamePattern) -> Self {
        Self::Topics(
            TopicRight::Write,
            TopicPattern { stream: NamePattern::Prefix(TRANSACTION_MARK.to_owned()), topic: ids },
        )
    }

    /// Returns the pattern of a permission on transactional ids, or `None` for any other permission.
    #[must_use]
    pub fn transactional_ids(&self) -> Option<&NamePattern> {
        match self {
            Self::Topics(_, TopicPattern { stream: NamePattern::Prefix(mark), topic }) if mark == TRANSACTION_MARK => {
                Some(topic)
            }
            _ => None,
        }
    }

    /// Returns the permission to write records to these topics, but not to read any. It is represented like
    /// [`Grant::transactions`].
    #[must_use]
    pub fn append(TopicPattern { stream, topic }: TopicPattern) -> Self {
        Self::Topics(
            TopicRight::Write,
            TopicPattern { stream: NamePattern::Prefix(format!("{APPEND_MARK}{stream}")), topic },
        )
    }

    /// Returns the topics of an append-only permission, or `None` for any other permission.
    #[must_use]
    pub fn appended_topics(&self) -> Option<TopicPattern> {
        let Self::Topics(_, TopicPattern { stream: NamePattern::Prefix(marked), topic }) = self else { return None };
        Some(TopicPattern { stream: NamePattern::parse(marked.strip_prefix(APPEND_MARK)?).ok()?, topic: topic.clone() })
    }

    /// Returns true if this permission implies `other`.
    #[must_use]
    pub fn holds(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Cluster(ClusterRight::Admin), _) => true,
            _ if let Some(topics) = self.appended_topics() => {
                other.appended_topics().is_some_and(|others| topics.covers(&others))
            }
            _ if let Some(others) = other.appended_topics() => self.holds(&Self::Topics(TopicRight::Write, others)),
            _ if self.transactional_ids().is_some() != other.transactional_ids().is_some() => false,
            (Self::Cluster(right), Self::Cluster(other)) => right >= other,
            (Self::Topics(right, topics), Self::Topics(other, others)) => right >= other && topics.covers(others),
            (Self::Groups(right, groups), Self::Groups(other, others)) => right >= other && groups.covers(others),
            _ => false,
        }
    }

    /// Returns true if this permission names groups with [free-form](crate::Name::is_free_form) text, which older
    /// builds cannot decode.
    #[must_use]
    pub fn is_free_form(&self) -> bool {
        matches!(self, Self::Groups(_, groups) if NamePattern::parse(&groups.to_string()).is_err())
    }

    /// Parses `PERMISSION TOPICS`, `PERMISSION group:GROUPS` or the name of a cluster permission.
    ///
    /// # Errors
    /// A [`GrantError`] that says what is wrong.
    pub fn parse(text: &str) -> Result<Self, GrantError> {
        let (right, object) = text.split_once(' ').map_or((text, None), |(right, object)| (right, Some(object)));
        let cluster = match right {
            "monitor" => Some(ClusterRight::Monitor),
            "admin" => Some(ClusterRight::Admin),
            _ => None,
        };
        if let Some(right) = cluster {
            return match object {
                None => Ok(Self::Cluster(right)),
                Some(found) => Err(GrantError::OnCluster { right, found: found.to_owned() }),
            };
        }
        let topics = match right {
            "read" => TopicRight::Read,
            "write" | "append" => TopicRight::Write,
            "manage" => TopicRight::Manage,
            _ => return Err(GrantError::Unknown { found: text.to_owned() }),
        };
        let object = object.ok_or_else(|| GrantError::NoObject { right: right.to_owned() })?;
        if right == "append" {
            return Ok(Self::append(TopicPattern::parse(object)?));
        }
        if let Some(ids) = object.strip_prefix(TRANSACTION_MARK) {
            return match topics {
                TopicRight::Write => Ok(Self::transactions(NamePattern::parse_group(ids)?)),
                _ => Err(GrantError::Unknown { found: text.to_owned() }),
            };
        }
        let Some(groups) = object.strip_prefix(GROUP_MARK) else {
            return Ok(Self::Topics(topics, TopicPattern::parse(object)?));
        };
        let right = match topics {
            TopicRight::Read => GroupRight::Read,
            TopicRight::Manage => GroupRight::Manage,
            TopicRight::Write => return Err(GrantError::WriteOnGroup),
        };
        Ok(Self::Groups(right, NamePattern::parse_group(groups)?))
    }
}

impl FromStr for Grant {
    type Err = GrantError;

    fn from_str(text: &str) -> Result<Self, GrantError> {
        Self::parse(text)
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(ids) = self.transactional_ids() {
            return formatter.pad(&format!("write {TRANSACTION_MARK}{ids}"));
        }
        match self {
            _ if let Some(topics) = self.appended_topics() => formatter.pad(&format!("append {topics}")),
            Self::Cluster(right) => right.fmt(formatter),
            Self::Topics(right, topics) => formatter.pad(&format!("{right} {topics}")),
            Self::Groups(right, groups) => formatter.pad(&format!("{right} {GROUP_MARK}{groups}")),
        }
    }
}
