//! User quotas, which apply per node.
//!
//! The node enforces them; this module only defines them.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::Name;

/// The subject of a quota.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum QuotaOf {
    /// Every user, for each limit that is not set for that user.
    Default,
    /// One user. All unauthenticated clients share the quota of `anonymous`.
    User(Name),
}

/// One of the limits in a quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum QuotaKind {
    /// Record bytes written per second.
    In,
    /// Record bytes read per second.
    Out,
    /// Requests per second, of any kind.
    Requests,
    /// Concurrent connections.
    Connections,
}

/// The limits of a user on each node. `None` means unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    /// Record bytes written per second.
    pub in_bytes_per_second: Option<u64>,
    /// Record bytes read per second.
    pub out_bytes_per_second: Option<u64>,
    /// Requests per second, of any kind.
    pub requests_per_second: Option<u64>,
    /// Concurrent connections.
    pub connections: Option<u64>,
}

impl QuotaKind {
    /// All quota kinds.
    pub const ALL: [Self; 4] = [Self::In, Self::Out, Self::Requests, Self::Connections];
}

impl Quota {
    /// Sets or removes one limit.
    pub fn set(&mut self, kind: QuotaKind, number: Option<u64>) {
        let limit = match kind {
            QuotaKind::In => &mut self.in_bytes_per_second,
            QuotaKind::Out => &mut self.out_bytes_per_second,
            QuotaKind::Requests => &mut self.requests_per_second,
            QuotaKind::Connections => &mut self.connections,
        };
        *limit = number;
    }

    /// Returns these limits, with unset ones taken from `other`.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self {
            in_bytes_per_second: self.in_bytes_per_second.or(other.in_bytes_per_second),
            out_bytes_per_second: self.out_bytes_per_second.or(other.out_bytes_per_second),
            requests_per_second: self.requests_per_second.or(other.requests_per_second),
            connections: self.connections.or(other.connections),
        }
    }

    /// Returns true if no limit is set.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl fmt::Display for QuotaOf {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // No user can have this name.
            Self::Default => formatter.pad("(default)"),
            Self::User(user) => formatter.pad(user.as_str()),
        }
    }
}
