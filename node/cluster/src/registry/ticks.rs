//! The periodic work of this node's replicas: durable marks, trimmed segments, and the commit position of each log.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Instant,
};

use parking_lot::Mutex;
use quorate_cluster_config::ReplicaId;
use quorate_raft::{KvError, MetadataReplica, PartitionReplica, Watcher};

use super::{Replicas, schedule::Due};

/// The number of ticks that a replica gets after a change: later ticks continue the background work of earlier ones.
const AFTER_CHANGE: u8 = 4;

/// The per-replica state that is kept between ticks.
#[derive(Debug)]
pub(crate) struct Ticks {
    /// Locked for a whole tick.
    waiting: Mutex<Waiting>,
    /// The high watermarks of each replica at its last tick and at the one before.
    settled: Mutex<BTreeMap<ReplicaId, [u64; 2]>>,
    /// True if the store may contain unflushed writes.
    unflushed: AtomicBool,
}

/// The replicas that wait for a tick.
#[derive(Debug)]
struct Waiting {
    due: Due,
    /// The remaining ticks of each changed replica.
    remaining: BTreeMap<ReplicaId, u8>,
}

impl Default for Ticks {
    fn default() -> Self {
        let waiting = Mutex::new(Waiting { due: Due::new(Watcher::Upkeep), remaining: BTreeMap::new() });
        Self { waiting, settled: Mutex::default(), unflushed: AtomicBool::new(false) }
    }
}

impl Replicas {
    /// Runs the once-per-second work of all replicas that have changed, then flushes the store once. Blocks.
    pub(crate) fn tick(&self, metadata: &MetadataReplica) -> Result<(), KvError> {
        let mut waiting = self.ticks().waiting.lock();
        let Waiting { due, remaining } = &mut *waiting;
        let looks = due.take(self, Instant::now());
        remaining.extend(looks.changed.into_iter().map(|replica| (replica, AFTER_CHANGE)));
        looks.others.into_iter().for_each(|replica| _ = remaining.entry(replica).or_insert(1));
        // After a failed flush, as on a full disk, flush again even if nothing new was written.
        let unflushed = &self.ticks().unflushed;
        let written = metadata.tick().and_then(|written| Ok(written | self.tick_each(remaining)?));
        let written = written.inspect_err(|_| unflushed.store(true, Relaxed))?;
        if !written && !unflushed.load(Relaxed) {
            return Ok(());
        }
        let flushed = self.environment().store.flush();
        unflushed.store(flushed.is_err(), Relaxed);
        flushed
    }

    /// Runs the periodic work of all replicas, whether they have changed or not, then flushes the store once. Blocks.
    pub fn tick_all(&self, metadata: &MetadataReplica) -> Result<(), KvError> {
        let all = self.all_running();
        self.ticks().waiting.lock().remaining.extend(all.iter().map(|replica| (replica.raft().id(), AFTER_CHANGE)));
        self.tick(metadata)
    }

    /// Ticks these replicas, and returns true if one of them wrote to the store. After an error, all of them wait for
    /// the next tick.
    fn tick_each(&self, waiting: &mut BTreeMap<ReplicaId, u8>) -> Result<bool, KvError> {
        let mut written = false;
        for replica in waiting.keys() {
            match self.running(*replica) {
                Some(running) => {
                    written |= running.tick()?;
                    self.settle(&running);
                }
                None => _ = self.ticks().settled.lock().remove(replica),
            }
        }
        waiting.retain(|replica, left| {
            *left -= 1;
            if *left == 1 {
                // By now, a log that is idle after a change has grown by its mark.
                self.environment().changes.note_for(Watcher::Status, *replica);
            }
            *left > 0
        });
        Ok(written)
    }

    fn settle(&self, replica: &PartitionReplica) {
        let id = replica.raft().id();
        let high_watermark = replica.high_watermark();
        let mut settled = self.ticks().settled.lock();
        let before = settled.get(&id).copied().unwrap_or_default();
        let now = [high_watermark, before[0]];
        settled.insert(id, now);
        drop(settled);
        if now != before {
            self.environment().changes.note_for(Watcher::Status, id);
        }
    }

    /// Returns the high watermark that a replica had one to two seconds ago.
    pub(super) fn settled_offset(&self, replica: ReplicaId) -> u64 {
        self.ticks().settled.lock().get(&replica).map_or(0, |[_, before]| *before)
    }
}
