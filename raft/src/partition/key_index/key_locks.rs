//! The order of batches with a condition on a key, and of the other batches with that key.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{
            AtomicU64,
            Ordering::{Acquire, Release},
        },
    },
};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::partition::PartitionReplica;

/// The keys of a batch, as their [murmur2 hashes](quorate_record::hash_of_key). A collision only causes a wait.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum BatchKeys {
    /// The batch may have any key. Topics without an index use this, since they may get one while it is in flight.
    #[default]
    Unknown,
    /// The hashes, ascending.
    Known(Vec<u32>),
}

impl BatchKeys {
    fn may_include(&self, key: u32) -> bool {
        match self {
            Self::Unknown => true,
            Self::Known(keys) => keys.binary_search(&key).is_ok(),
        }
    }
}

/// The locks of a partition, by ticket.
#[derive(Debug, Default)]
struct Taken {
    next_ticket: u64,
    plain: BTreeMap<u64, BatchKeys>,
    conditional: BTreeMap<u64, u32>,
}

impl Taken {
    fn must_wait(&self, ticket: u64) -> bool {
        let mut conditional = self.conditional.range(..ticket).map(|(_, key)| *key);
        match (self.conditional.get(&ticket), self.plain.get(&ticket)) {
            #[cfg(feature = "planted-bugs")]
            _ if quorate_planted_bugs::PlantedBug::ConditionIgnoresInFlight.is_planted() => false,
            (Some(key), _) => {
                conditional.any(|other| other == *key)
                    || self.plain.range(..ticket).any(|(_, keys)| keys.may_include(*key))
            }
            (None, keys) => keys.is_some_and(|keys| conditional.any(|key| keys.may_include(key))),
        }
    }
}

/// The locks of the batches that are in flight in a partition. The memory for appends bounds their number.
///
/// A batch has a lock from before its proposal until it is applied or rejected. It waits for the earlier locks that
/// share a key with it, unless neither batch has a condition.
///
/// Invariant: a condition is checked while no other batch with its key is in flight. A lock waits only for earlier
/// ones, so there is no deadlock.
#[derive(Debug, Default)]
pub(in crate::partition) struct KeyLocks {
    taken: Mutex<Taken>,
    ended: Notify,
    /// A term in which this replica has applied all entries of earlier terms, which have no locks.
    settled_term: AtomicU64,
}

/// The lock of a batch. It must be kept until the batch is applied or rejected: pass it as part of the append's claim.
#[derive(Debug)]
pub struct KeyLock {
    locks: Arc<KeyLocks>,
    ticket: u64,
}

impl KeyLocks {
    /// Returns true if all batches that may be in flight in this term have a lock.
    pub(super) fn cover_term(&self, term: u64) -> bool {
        self.settled_term.load(Acquire) == term
    }

    /// Records that this replica has applied all entries from before this term.
    pub(super) fn note_settled(&self, term: u64) {
        self.settled_term.store(term, Release);
    }

    pub(super) async fn plain(self: &Arc<Self>, keys: BatchKeys) -> KeyLock {
        self.take(|taken, ticket| drop(taken.plain.insert(ticket, keys))).await
    }

    pub(super) async fn conditional(self: &Arc<Self>, key: u32) -> KeyLock {
        self.take(|taken, ticket| _ = taken.conditional.insert(ticket, key)).await
    }

    async fn take(self: &Arc<Self>, insert: impl FnOnce(&mut Taken, u64)) -> KeyLock {
        let (ticket, mut must_wait) = {
            let mut taken = self.taken.lock();
            let ticket = taken.next_ticket;
            taken.next_ticket += 1;
            insert(&mut taken, ticket);
            (ticket, taken.must_wait(ticket))
        };
        let lock = KeyLock { locks: self.clone(), ticket };
        while must_wait {
            let ended = self.ended.notified();
            must_wait = self.taken.lock().must_wait(ticket);
            if must_wait {
                ended.await;
            }
        }
        lock
    }
}

impl Drop for KeyLock {
    fn drop(&mut self) {
        let mut taken = self.locks.taken.lock();
        let was_conditional = taken.plain.remove(&self.ticket).is_none();
        taken.conditional.remove(&self.ticket);
        let may_be_awaited = was_conditional || !taken.conditional.is_empty();
        drop(taken);
        if may_be_awaited {
            self.locks.ended.notify_waiters();
        }
    }
}

impl PartitionReplica {
    /// Waits until no earlier batch with a condition on one of these keys is in flight. Each batch of a client that has
    /// no such condition needs a lock. The caller needs a deadline.
    pub async fn lock_keys(&self, keys: BatchKeys) -> KeyLock {
        self.key_locks.plain(keys).await
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use futures::FutureExt;

    use super::*;

    #[test]
    fn a_lock_waits_only_for_earlier_ones_with_its_key_and_a_condition() {
        let locks = Arc::new(KeyLocks::default());
        let plain = locks.plain(BatchKeys::Known(vec![1, 2])).now_or_never().unwrap();
        let other = locks.conditional(3).now_or_never().unwrap();
        assert!(locks.plain(BatchKeys::Known(vec![1])).now_or_never().is_some(), "neither has a condition");
        assert!(locks.conditional(3).now_or_never().is_none());
        assert!(locks.plain(BatchKeys::Unknown).now_or_never().is_none());
        drop(other);

        let mut first = Box::pin(locks.conditional(2));
        let mut second = Box::pin(locks.plain(BatchKeys::Known(vec![2])));
        assert!((&mut first).now_or_never().is_none() && (&mut second).now_or_never().is_none());
        drop(plain);
        let first = first.now_or_never().unwrap();
        assert!((&mut second).now_or_never().is_none());
        drop(first);
        assert!(second.now_or_never().is_some());
    }
}
