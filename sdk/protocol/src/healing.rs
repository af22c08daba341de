//! The status and the administration of self-healing.

use std::time::Duration;

use quorate_cluster_config::NodeId;
use serde::{Deserialize, Serialize};

/// The first protocol version with the requests of this module.
pub const HEALING_SINCE: u16 = 17;

/// A request about self-healing. Any node serves it, and the response is the status afterward.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum HealingRequest {
    /// Changes nothing.
    Status,
    /// Starts no rebuilds and admits no damaged nodes for this long. Leadership still moves away from unfit nodes.
    Pause(Duration),
    /// Ends the pause.
    Resume,
}

/// The status of self-healing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HealingStatus {
    /// The remaining time of the pause, if there is one.
    pub paused_for: Option<Duration>,
    /// The nodes that are not fit, or that are the subject of an action.
    pub nodes: Vec<NodeHealing>,
}

/// The fitness of a node, and the cluster's response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeHealing {
    /// The node.
    pub node: NodeId,
    /// `fit`, `recovering`, `no_archive`, `slow`, `partitioned`, `full`, `stalled`, `failed` or `down`. Later builds
    /// may add values.
    pub fitness: String,
    /// The evidence for it.
    pub cause: String,
    /// The time for which it has had this fitness, as far as the responding node knows.
    pub duration: Duration,
    /// What the cluster does with its replicas, or the reason why it waits.
    pub action: Option<String>,
}

impl NodeHealing {
    /// Describes a node without an action.
    #[must_use]
    pub fn new(node: NodeId, fitness: &str, cause: String, duration: Duration) -> Self {
        Self { node, fitness: fitness.to_owned(), cause, duration, action: None }
    }
}
