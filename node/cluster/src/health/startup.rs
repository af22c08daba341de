//! How far this node has come since it started.

use std::{
    sync::atomic::{
        AtomicBool,
        Ordering::{Acquire, Release},
    },
    time::Duration,
};

use tokio::time::Instant;

/// The time that a restarted node waits for current metadata before it uses its stored users, permissions and tasks.
const OLD_METADATA_AFTER: Duration = Duration::from_secs(10);

/// The milestones of a node's startup.
///
/// Invariant: a milestone that is reached stays reached until the process ends. It says nothing about the present: the
/// node may have lost its peers since.
#[derive(Debug)]
pub struct Startup {
    began: Instant,
    is_new: bool,
    has_current_metadata: AtomicBool,
    has_caught_up: AtomicBool,
}

impl Startup {
    pub(crate) fn new(is_new: bool) -> Self {
        Self {
            began: Instant::now(),
            is_new,
            has_current_metadata: AtomicBool::new(false),
            has_caught_up: AtomicBool::new(false),
        }
    }

    /// The time at which this node became active in the cluster.
    pub fn began(&self) -> Instant {
        self.began
    }

    /// Returns true if this node had no metadata at startup, so that it may replace a lost one.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// Returns true once this node has heard from the metadata leader. Until then its metadata may be stale.
    pub fn has_current_metadata(&self) -> bool {
        self.has_current_metadata.load(Acquire)
    }

    pub(crate) fn note_current_metadata(&self) {
        self.has_current_metadata.store(true, Release);
    }

    /// Returns true if this node has just started and is still waiting for current metadata.
    pub(crate) fn awaits_metadata(&self) -> bool {
        !self.has_current_metadata() && self.began.elapsed() < OLD_METADATA_AFTER
    }

    /// Returns true once all replicas have caught up with their leaders.
    pub fn has_caught_up(&self) -> bool {
        self.has_caught_up.load(Acquire)
    }

    /// Records that all replicas have caught up with their leaders.
    pub fn note_caught_up(&self) {
        self.has_caught_up.store(true, Release);
    }
}
