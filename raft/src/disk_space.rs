//! Tracks the free space on a node's disk. A reserve is kept for writes that must always succeed: votes, memberships,
//! and the trims that free space.
//!
//! There are two thresholds. When free space falls below the reserve, a leader rejects new batches. Below half of the
//! reserve, a follower also rejects batches from its leader. So batches that a leader has accepted still fit on its
//! followers.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use parking_lot::Mutex;
use quorate_cluster_config::ReplicaId;
use quorate_log_engine::Shortage;

#[derive(Debug)]
struct Inner {
    reserve: u64,
    available: AtomicU64,
    /// Bytes of batches accepted since the free space was last read.
    taken: AtomicU64,
    /// Replicas that were not started for lack of disk space or open files.
    postponed: Mutex<BTreeMap<ReplicaId, Shortage>>,
    /// The number of replicas that have stopped for lack of disk space or open files.
    stopped: AtomicU64,
}

/// The free space as last read; clones share it.
#[derive(Clone, Debug)]
pub struct DiskSpace(Arc<Inner>);

impl DiskSpace {
    /// Creates a tracker that rejects nothing before the free space is first read, or with a reserve of 0.
    #[must_use]
    pub fn new(reserve: u64) -> Self {
        let available = AtomicU64::new(u64::MAX);
        let taken = AtomicU64::new(0);
        Self(Arc::new(Inner { reserve, available, taken, postponed: Mutex::default(), stopped: AtomicU64::new(0) }))
    }

    /// The bytes kept free.
    #[must_use]
    pub fn reserve(&self) -> u64 {
        self.0.reserve
    }

    /// The free bytes as last read, less the bytes accepted since.
    #[must_use]
    pub fn available(&self) -> u64 {
        self.0.available.load(Relaxed).saturating_sub(self.0.taken.load(Relaxed))
    }

    /// Records the current free space. Returns whether batches are rejected from now on, or `None` if that has not
    /// changed.
    pub fn saw(&self, available: u64) -> Option<bool> {
        let before = self.is_low();
        self.0.available.store(available, Relaxed);
        self.0.taken.store(0, Relaxed);
        let now = self.is_low();
        (now != before).then_some(now)
    }

    /// Counts bytes that are about to be written.
    pub fn take(&self, bytes: u64) {
        self.0.taken.fetch_add(bytes, Relaxed);
    }

    /// Records that a replica was not started for lack of disk space or open files.
    pub fn postpone(&self, replica: ReplicaId, shortage: Shortage) {
        self.0.postponed.lock().insert(replica, shortage);
    }

    /// The replicas that were not started for lack of disk space or open files. They have to be started again.
    #[must_use]
    pub fn postponed(&self) -> BTreeMap<ReplicaId, Shortage> {
        self.0.postponed.lock().clone()
    }

    /// Removes a replica from the postponed set: it is running, has failed for another reason, or is no longer needed.
    pub fn forget_postponed(&self, replica: ReplicaId) {
        self.0.postponed.lock().remove(&replica);
    }

    /// Records how many replicas have stopped for lack of disk space or open files.
    pub fn saw_stopped(&self, replicas: u64) {
        self.0.stopped.store(replicas, Relaxed);
    }

    /// The replicas not started for lack of disk space, plus all that have stopped. A disk quota can be exhausted even
    /// if the disk has free space.
    #[must_use]
    pub fn without_room(&self) -> u64 {
        let postponed = self.0.postponed.lock().values().filter(|shortage| **shortage == Shortage::DiskSpace).count();
        self.0.stopped.load(Relaxed) + postponed as u64
    }

    /// Returns true if a leader must reject batches.
    #[must_use]
    pub fn is_low(&self) -> bool {
        self.available() < self.0.reserve
    }

    /// Returns true if there is space for the metadata. It needs little space, and nothing can be deleted without it.
    #[must_use]
    pub fn has_some(&self) -> bool {
        self.available() >= self.0.reserve / 16
    }

    /// Returns true if a follower must reject batches from its leader.
    #[must_use]
    pub fn is_exhausted(&self) -> bool {
        self.available() < self.0.reserve / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_stops_before_its_followers_and_both_go_on_when_there_is_room() {
        let space = DiskSpace::new(100);
        assert!(!space.is_low());
        assert_eq!(space.saw(130), None);
        space.take(40);
        assert!(space.is_low() && !space.is_exhausted());
        assert_eq!(space.saw(49), None);
        assert!(space.is_exhausted());
        assert_eq!(space.saw(60), None);
        assert!(space.is_low() && !space.is_exhausted());
        assert_eq!(space.saw(100), Some(false));
        assert!(!space.is_low());
        assert_eq!(space.saw(99), Some(true));
    }

    #[test]
    fn without_a_reserve_nothing_is_refused() {
        let space = DiskSpace::new(0);
        space.saw(0);
        assert!(!space.is_low() && !space.is_exhausted());
    }
}
