//! Change tracking for the replicas of a node, so that its background loops need not poll every replica.
//!
//! Each watcher has its own set of changed replicas. A change is recorded after it has happened, and a watcher takes
//! its set before it inspects the replicas. So it either sees the change or finds the replica in its next set. A set
//! contains each replica at most once, which bounds its size.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicU8, Ordering::AcqRel},
    },
};

use parking_lot::Mutex;
use quorate_cluster_config::ReplicaId;

/// A background loop that watches the replicas of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Watcher {
    /// Reports their statuses.
    Status,
    /// Runs their periodic maintenance.
    Upkeep,
    /// Elects their leaders. It ignores changes to records.
    Elections,
    /// Indexes their keys.
    KeyIndexes,
}

const WATCHERS: [Watcher; 4] = [Watcher::Status, Watcher::Upkeep, Watcher::Elections, Watcher::KeyIndexes];

impl Watcher {
    fn bit(self) -> u8 {
        1 << self as u8
    }
}

/// The kind of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// A change of the log's end, durable position, committed position or start.
    Records,
    /// Anything else.
    Role,
}

/// The changed replicas of a node, for each [`Watcher`].
#[derive(Clone, Debug, Default)]
pub struct Changes(Arc<[Mutex<Pending>; WATCHERS.len()]>);

#[derive(Debug, Default)]
struct Pending {
    /// The replicas that recorded a change themselves.
    own: Vec<Arc<Flags>>,
    /// The replicas for which the node recorded a change.
    others: BTreeSet<ReplicaId>,
}

/// The watchers whose sets contain this replica. With these flags, a busy replica need not take a lock for each record.
#[derive(Debug)]
struct Flags {
    replica: ReplicaId,
    noted: AtomicU8,
}

/// Records the changes of one replica.
#[derive(Clone, Debug)]
pub(crate) struct Notes {
    changes: Changes,
    flags: Arc<Flags>,
}

impl Changes {
    /// Records a change that the replica does not record itself, such as its start or removal.
    pub fn note(&self, replica: ReplicaId) {
        for noted in &*self.0 {
            noted.lock().others.insert(replica);
        }
    }

    /// As [`Changes::note`], for one watcher.
    pub fn note_for(&self, watcher: Watcher, replica: ReplicaId) {
        self.0[watcher as usize].lock().others.insert(replica);
    }

    /// The replicas that have changed since the last call for this watcher.
    #[must_use]
    pub fn take(&self, watcher: Watcher) -> BTreeSet<ReplicaId> {
        let Pending { own, others: mut changed } = std::mem::take(&mut *self.0[watcher as usize].lock());
        for flags in own {
            // Cleared before the caller looks: a change from now on is noted again.
            flags.noted.fetch_and(!watcher.bit(), AcqRel);
            changed.insert(flags.replica);
        }
        changed
    }

    pub(crate) fn of(&self, replica: ReplicaId) -> Notes {
        Notes { changes: self.clone(), flags: Arc::new(Flags { replica, noted: AtomicU8::new(0) }) }
    }
}

impl Notes {
    pub(crate) fn note(&self, change: Change) {
        let concerned = |watcher: &Watcher| change == Change::Role || *watcher != Watcher::Elections;
        let bits = WATCHERS.iter().filter(|watcher| concerned(watcher)).map(|watcher| watcher.bit()).sum::<u8>();
        // Written even if all flags are set: a watcher that clears them synchronizes with this write.
        let new = bits & !self.flags.noted.fetch_or(bits, AcqRel);
        for watcher in WATCHERS.iter().filter(|watcher| new & watcher.bit() != 0) {
            self.changes.0[*watcher as usize].lock().own.push(self.flags.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn taken(changes: &Changes) -> [Vec<u64>; 3] {
        [Watcher::Status, Watcher::Upkeep, Watcher::Elections]
            .map(|watcher| changes.take(watcher).into_iter().map(|replica| replica.0).collect())
    }

    #[test]
    fn each_watcher_hears_of_each_changed_replica_once() {
        let changes = Changes::default();
        let one = changes.of(ReplicaId(1));
        let two = changes.of(ReplicaId(2));
        assert!(taken(&changes).iter().all(Vec::is_empty));
        (0..1_000).for_each(|_| one.note(Change::Records));
        two.note(Change::Role);
        changes.note(ReplicaId(1));
        changes.note_for(Watcher::Status, ReplicaId(3));
        assert_eq!(changes.0[0].lock().own.len(), 2, "a set is bounded by the number of replicas");
        assert_eq!(taken(&changes), [vec![1, 2, 3], vec![1, 2], vec![1, 2]]);
        one.note(Change::Records);
        assert_eq!(taken(&changes), [vec![1], vec![1], vec![]], "records do not concern elections");
    }

    #[test]
    fn no_change_is_missed_while_others_are_taken() {
        let changes = Changes::default();
        let count = Arc::new(std::sync::atomic::AtomicU64::new(0));
        let notes = changes.of(ReplicaId(1));
        let counted = count.clone();
        let writer = std::thread::spawn(move || {
            for _ in 0..20_000 {
                counted.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
                notes.note(Change::Records);
            }
        });
        let mut seen = 0;
        while seen < 20_000 {
            let is_over = writer.is_finished();
            if !changes.take(Watcher::Status).is_empty() {
                seen = count.load(std::sync::atomic::Ordering::Relaxed);
            } else {
                assert!(!is_over, "saw {seen}");
            }
        }
        assert!(writer.join().is_ok());
    }
}
