//! The nodes whose followers serve reads. Their leaders must tell them soon what is committed.

use std::{collections::BTreeSet, time::Duration};

use parking_lot::{Mutex, RwLock};
use quorate_cluster_config::NodeId;
use tokio::time::Instant;

/// The time for which a read counts. It exceeds the longest wait of a fetch.
const RECENT_FOR: Duration = Duration::from_secs(10 * 60);

/// The follower reads of this node, and what the other nodes have reported about theirs.
#[derive(Debug, Default)]
pub(crate) struct FollowerReads {
    last_here: Mutex<Option<Instant>>,
    /// Older builds report nothing, so a node has readers unless it is listed.
    absent_on: RwLock<BTreeSet<NodeId>>,
}

impl FollowerReads {
    pub(crate) fn record_read(&self) {
        *self.last_here.lock() = Some(Instant::now());
    }

    pub(crate) fn are_recent_here(&self) -> bool {
        self.last_here.lock().is_some_and(|at| at.elapsed() < RECENT_FOR)
    }

    pub(crate) fn record_report(&self, node: NodeId, has_reads: bool) {
        let mut absent_on = self.absent_on.write();
        if has_reads {
            absent_on.remove(&node);
        } else {
            absent_on.insert(node);
        }
    }

    /// Returns true if a node's followers have readers, or may get them from this node.
    pub(super) fn are_likely_on(&self, node: NodeId) -> bool {
        self.are_recent_here() || !self.absent_on.read().contains(&node)
    }
}
