//! Concurrent syncs of segments, for the writes that bypass the journal.
//!
//! A log has one sync at a time. The writes that it adds meanwhile share the next one, and all complete in order.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;

use super::{counters::Counters, dirty::Dirty, job::Job, pool::Pool, queue::Queue};

/// The number of concurrent syncs, enough for 3,000 per second at 10 ms each.
const THREADS_MAX: usize = 32;

/// The running syncs of a node.
pub(super) struct Syncs {
    logs: Mutex<BTreeMap<u64, Syncing>>,
    pool: Arc<Pool>,
    counters: Arc<Counters>,
}

#[derive(Default)]
struct Syncing {
    /// The writes for the next sync. They are of one segment, because a roll waits for them.
    written: Vec<Dirty>,
    /// The queue that gets a [`Job::Resume`] after the last sync.
    waiter: Option<Arc<Queue>>,
}

impl Syncs {
    pub(super) fn new(counters: Arc<Counters>) -> Arc<Self> {
        Arc::new(Self { logs: Mutex::default(), pool: Pool::new("log-sync", THREADS_MAX), counters })
    }

    /// The number of logs that are syncing.
    pub(super) fn count(&self) -> usize {
        self.logs.lock().len()
    }

    /// Returns true if a log is syncing. `queue` then gets a [`Job::Resume`] once all its writes are complete.
    pub(super) fn resume_later(&self, log: u64, queue: &Arc<Queue>) -> bool {
        self.logs.lock().get_mut(&log).map(|syncing| syncing.waiter = Some(queue.clone())).is_some()
    }

    /// Syncs and completes a write. If the write has failed, its log is poisoned, and it completes with that failure.
    pub(super) fn add(self: &Arc<Self>, written: Dirty) {
        let log = written.log.id;
        let mut logs = self.logs.lock();
        let is_running = logs.contains_key(&log);
        logs.entry(log).or_default().written.push(written);
        drop(logs);
        if !is_running {
            self.start(log);
        }
    }

    fn start(self: &Arc<Self>, log: u64) {
        let syncs = self.clone();
        self.pool.spawn(move || syncs.run(log));
    }

    fn run(self: Arc<Self>, log: u64) {
        loop {
            // Before the sync, which may miss later writes.
            let written = std::mem::take(&mut self.logs.lock().entry(log).or_default().written);
            let result = written.last().map_or(Ok(()), |last| last.sync(&self.counters));
            let last = written.last().map(|last| (last.log.clone(), last.file.clone()));
            written.into_iter().for_each(|write| write.finish(&result));
            last.into_iter().for_each(|(log, file)| log.evict_synced(&file));
            let mut logs = self.logs.lock();
            if logs.get(&log).is_none_or(|syncing| syncing.written.is_empty()) {
                let waiter = logs.remove(&log).and_then(|syncing| syncing.waiter);
                drop(logs);
                return waiter.into_iter().for_each(|queue| queue.push(Job::Resume(log)));
            }
            if logs.len() > THREADS_MAX {
                // Other logs are waiting for a thread.
                drop(logs);
                return self.start(log);
            }
        }
    }
}
