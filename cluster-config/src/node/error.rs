//! Validation errors for the settings of a node.

use std::time::Duration;

use crate::limits::HEARTBEATS_PER_ELECTION_TIMEOUT_MIN;
use crate::text::duration::format;
use crate::{Address, ListenersError, OutOfBounds};

/// A validation error in the settings of a node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeConfigError {
    /// A setting is out of range.
    #[error(transparent)]
    OutOfBounds(#[from] OutOfBounds),
    /// The data directory is the empty path.
    #[error("data_dir is empty: set it to the directory for the node's data")]
    DataDirEmpty,
    /// Two listeners have the same address.
    #[error("{one} and {other} collide at {found}: give them different ports")]
    ListenersCollide {
        /// One of the settings.
        one: &'static str,
        /// The other setting.
        other: &'static str,
        /// The address of the other setting.
        found: Address,
    },
    /// The node would advertise `0.0.0.0` or `[::]`.
    #[error("other processes cannot connect to {found}: set {key} to an address of this node they can reach")]
    Unreachable {
        /// The setting to change.
        key: &'static str,
        /// The setting that applies if `key` is not set.
        fallback: &'static str,
        /// The address that the node would advertise.
        found: Address,
    },
    /// The node advertises the same address to clients and to nodes, so one of them would reach the wrong listener.
    #[error("{found} is advertised to both clients and nodes: set advertise and peer_advertise to different addresses")]
    AdvertisedAlike {
        /// The advertised address.
        found: Address,
    },
    /// A setting of the archive is invalid.
    #[error("{key} is invalid: {why}")]
    Archive {
        /// The setting.
        key: &'static str,
        /// What to do.
        why: String,
    },
    /// See [`ListenersError`].
    #[error(transparent)]
    Listeners(#[from] ListenersError),
    /// A seed is `0.0.0.0` or `[::]`.
    #[error(
        "{key} contains {found}, to which no node can connect: use the address that the node advertises to its peers"
    )]
    SeedUnreachable {
        /// `seeds` or `join`.
        key: &'static str,
        /// The address.
        found: Address,
    },
    /// A node is listed more than once.
    #[error("{key} contains {found} more than once: list each node once")]
    SeedRepeated {
        /// `seeds` or `join`.
        key: &'static str,
        /// The address.
        found: Address,
    },
    /// `join` contains the node's own address.
    #[error("join contains {found}, which is this node: list nodes of the cluster to join")]
    JoinsItself {
        /// The address.
        found: Address,
    },
    /// More than one of `seeds`, `join` and `standby` is set.
    #[error(
        "{one} and {other} are both set: a node either forms a cluster with its seeds, or joins one, or waits to be \
         added to one; keep one of them"
    )]
    WaysIn {
        /// One of the settings.
        one: &'static str,
        /// Another of the settings.
        other: &'static str,
    },
    /// Two settings for forming or joining a cluster conflict.
    #[error("{one} and {other} are both set: {advice}")]
    EntryDisputed {
        /// One of the settings.
        one: &'static str,
        /// The other one.
        other: &'static str,
        /// The reason for the conflict, and how to resolve it.
        advice: &'static str,
    },
    /// An invitation is set, but there is no node to present it to.
    #[error("invitation_file is set, but no node of the cluster is specified: set join")]
    NowhereToJoin,
    /// Only one of the certificate file and the key file is set.
    #[error("{set} is set and {missing} is not: a certificate and its key are used together, set both or neither")]
    TlsFileMissing {
        /// The setting that is set.
        set: &'static str,
        /// The setting that is missing.
        missing: &'static str,
    },
    /// A Raft timeout has a fraction of a millisecond, but its timer counts whole milliseconds.
    #[error("{key} is {}, which is not a whole number of milliseconds: round it", format(*.found))]
    FractionOfMillisecond {
        /// The setting.
        key: &'static str,
        /// Its value.
        found: Duration,
    },
    /// The election timeout is so short that one or two lost heartbeats would depose a leader.
    #[error(
        "raft.election_timeout_min is {}, but must be at least {HEARTBEATS_PER_ELECTION_TIMEOUT_MIN} times \
         raft.heartbeat_interval, which is {}: set it to {} or more, or shorten the heartbeat interval",
        format(*.election_timeout_min),
        format(*.heartbeat_interval),
        format(.heartbeat_interval.saturating_mul(HEARTBEATS_PER_ELECTION_TIMEOUT_MIN))
    )]
    ElectionTimeoutTooShort {
        /// The shortest election timeout.
        election_timeout_min: Duration,
        /// The time between two heartbeats.
        heartbeat_interval: Duration,
    },
    /// The range of election timeouts is empty, so all replicas would become candidates at the same time.
    #[error(
        "raft.election_timeout_max is {}, but must be above raft.election_timeout_min, which is {}: raise the first or \
         lower the second",
        format(*.election_timeout_max),
        format(*.election_timeout_min)
    )]
    ElectionTimeoutsReversed {
        /// The shortest election timeout.
        election_timeout_min: Duration,
        /// The longest election timeout.
        election_timeout_max: Duration,
    },
}

impl NodeConfigError {
    /// The dotted keys of the settings that break the rule.
    #[must_use]
    pub fn keys(&self) -> Vec<&'static str> {
        match self {
            Self::OutOfBounds(OutOfBounds { key, .. }) | Self::FractionOfMillisecond { key, .. } => vec![key],
            Self::Archive { key, .. } => vec![key],
            Self::DataDirEmpty => vec!["data_dir"],
            Self::ListenersCollide { one, other, .. } => vec![one, other],
            Self::Unreachable { key, fallback, .. } => vec![key, fallback],
            Self::AdvertisedAlike { .. } => vec!["advertise", "peer_advertise", "listen", "peer_listen"],
            Self::Listeners(_) => vec!["listeners"],
            Self::SeedUnreachable { key, .. } | Self::SeedRepeated { key, .. } => vec![key],
            Self::JoinsItself { .. } => vec!["join", "peer_advertise", "peer_listen"],
            Self::WaysIn { one, other } | Self::EntryDisputed { one, other, .. } => vec![one, other],
            Self::NowhereToJoin => vec!["invitation_file", "join", "seeds"],
            Self::TlsFileMissing { set, .. } => vec![set],
            Self::ElectionTimeoutTooShort { .. } => vec!["raft.election_timeout_min", "raft.heartbeat_interval"],
            Self::ElectionTimeoutsReversed { .. } => vec!["raft.election_timeout_max", "raft.election_timeout_min"],
        }
    }
}
