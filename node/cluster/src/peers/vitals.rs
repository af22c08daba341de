//! The messages of self-healing: what each node reports about its fitness, and the request of a damaged node to rejoin.

use std::{collections::BTreeMap, time::Duration};

use quorate_cluster_config::{ClusterId, NodeId, PartitionId};
use quorate_metadata::Join;
use serde::{Deserialize, Serialize};

/// The first version of the peer protocol with these messages.
pub(crate) const HEALING_SINCE: u16 = 17;

/// How well a node works, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Fitness {
    /// There is no evidence of a fault.
    #[default]
    Fit,
    /// It was unfit recently, so balancing gives it no leadership yet.
    Recovering,
    /// It cannot use the archive, although most other nodes can.
    NoArchive,
    /// It responds or syncs far more slowly than the other nodes.
    Slow,
    /// It cannot reach a node that others can reach.
    Partitioned,
    /// Its disk has no room for records.
    Full,
    /// An operation of its storage does not return.
    Stalled,
    /// Its storage returns errors.
    Failed,
    /// It does not respond. Only other nodes come to this verdict.
    Down,
}

impl Fitness {
    /// Returns the name that operators see.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Fit => "fit",
            Self::Recovering => "recovering",
            Self::NoArchive => "no_archive",
            Self::Slow => "slow",
            Self::Partitioned => "partitioned",
            Self::Full => "full",
            Self::Stalled => "stalled",
            Self::Failed => "failed",
            Self::Down => "down",
        }
    }

    /// Returns true if the node should lead nothing, and get no new replicas.
    pub(crate) fn is_unfit(self) -> bool {
        self > Self::Recovering
    }

    /// Returns true if the node can take part in a majority that commits records.
    pub(crate) fn stores_records(self) -> bool {
        self < Self::Full
    }
}

/// A node's verdict on itself, and the measurements that other nodes need for theirs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Vitals {
    pub fitness: Fitness,
    /// The evidence for it.
    pub cause: String,
    /// The time for which it has had this fitness.
    pub duration: Duration,
    /// True if it has given up its clients and its leaderships, because its storage does not work.
    pub is_withdrawn: bool,
    /// The 90th percentile of its recent round trips to each other node.
    pub round_trips: BTreeMap<NodeId, Duration>,
    /// The 90th percentile of its recent syncs, or the age of its oldest disk operation if that is more.
    pub disk_delay: Duration,
    /// The bytes that rebuilds may add to its disk.
    pub room_bytes: u64,
    pub leads_metadata: bool,
    /// The partitions whose key index it still builds from the archive.
    pub indexing: Vec<PartitionId>,
    /// Its decisions about other nodes, as the metadata leader or after a request to rejoin.
    pub actions: Vec<(NodeId, String)>,
}

/// The request of a damaged node for a new identity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rejoin {
    pub cluster: ClusterId,
    /// Its ID so far.
    pub old: NodeId,
    pub join: Join,
}
