//! Permission levels. Each level includes the ones before it.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A permission on topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum TopicRight {
    /// Fetch records.
    Read,
    /// Append records, and read them.
    Write,
    /// Create, alter, trim and delete topics, and write to them.
    Manage,
}

/// A permission on consumer groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum GroupRight {
    /// Join the group, commit offsets, and describe the group.
    Read,
    /// Reset offsets and delete the group. Includes `Read`.
    Manage,
}

/// A permission on the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ClusterRight {
    /// See the state of all nodes, topics and groups, but no records.
    Monitor,
    /// Full access to all topics, groups, nodes and users.
    Admin,
}

impl fmt::Display for TopicRight {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Manage => "manage",
        })
    }
}

impl fmt::Display for GroupRight {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(match self {
            Self::Read => "read",
            Self::Manage => "manage",
        })
    }
}

impl fmt::Display for ClusterRight {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(match self {
            Self::Monitor => "monitor",
            Self::Admin => "admin",
        })
    }
}
