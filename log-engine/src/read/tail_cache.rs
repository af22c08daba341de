//! The tail cache: the newest frames of all logs of a node, with a common limit in bytes.
//!
//! Frames leave in the order in which they came, whichever log they belong to. So busy logs get the memory, and idle
//! ones none. The *position* of a frame is the number of bytes that all logs had added up to its end. A busy log drops
//! its expired frames after each sync, and the cache visits the logs that have become idle.
//!
//! Frames that are not on stable storage yet stay in memory, whatever the limit. Their number is bounded by what
//! callers have in flight.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use parking_lot::Mutex;

/// The cache visits idle logs this many times while its content is replaced once.
const VISITS: u64 = 16;

/// A log that has frames in the cache.
pub(crate) trait CachedLog: Send + Sync {
    /// Drops its expired frames.
    fn shrink_tail(&self);
}

/// The memory that the logs of a node share.
#[derive(Clone, Debug)]
pub(crate) struct TailCache(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// A frame expires when this many bytes were added after it. One step less than the limit, because an idle log
    /// drops its frames up to one step late.
    lifetime: u64,
    /// The distance between visits.
    step: u64,
    /// The position of the newest frame.
    end: AtomicU64,
    /// The logs to visit, by the position up to which their frames are.
    visits: Mutex<BTreeMap<u64, Vec<Weak<dyn CachedLog>>>>,
    /// The first key of `visits`.
    first_visit: AtomicU64,
}

impl TailCache {
    /// A cache of at most `bytes_max` bytes over all logs, and one more frame.
    pub(crate) fn new(bytes_max: usize) -> Self {
        let step = (bytes_max as u64 / VISITS).max(1);
        Self(Arc::new(Inner {
            lifetime: (bytes_max as u64).saturating_sub(step),
            step,
            end: AtomicU64::new(0),
            visits: Mutex::default(),
            first_visit: AtomicU64::new(u64::MAX),
        }))
    }

    /// Returns the position of a new frame of this size.
    pub(super) fn add(&self, bytes: usize) -> u64 {
        self.0.end.fetch_add(bytes as u64, Relaxed) + bytes as u64
    }

    /// Returns the position up to which frames have expired.
    pub(super) fn expired_through(&self) -> u64 {
        self.0.end.load(Relaxed).saturating_sub(self.0.lifetime)
    }

    /// Returns the first visit that drops the frame at a position.
    pub(super) fn visit_after(&self, position: u64) -> u64 {
        position.next_multiple_of(self.0.step)
    }

    /// Visits a log once the frames up to this position have expired.
    pub(crate) fn plan_visit(&self, position: u64, log: Weak<dyn CachedLog>) {
        let mut visits = self.0.visits.lock();
        visits.entry(position).or_default().push(log);
        self.0.first_visit.fetch_min(position, Relaxed);
    }

    /// Makes the visits that are due. The caller must not hold the lock of any log.
    pub(crate) fn visit_idle_logs(&self) {
        let expired_through = self.expired_through();
        if expired_through < self.0.first_visit.load(Relaxed) {
            return;
        }
        let mut visits = self.0.visits.lock();
        let later = visits.split_off(&(expired_through + 1));
        let due = std::mem::replace(&mut *visits, later);
        self.0.first_visit.store(visits.keys().next().copied().unwrap_or(u64::MAX), Relaxed);
        drop(visits);
        due.into_values().flatten().filter_map(|log| log.upgrade()).for_each(|log| log.shrink_tail());
    }
}
