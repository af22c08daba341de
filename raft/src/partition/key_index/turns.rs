//! The order of batches with a condition on a key, and of the other batches with that key.
//!
//! A batch has a turn from before its proposal until it is applied or rejected. It waits for the earlier turns that share a
//! key with it, unless neither has a condition. So a condition is checked while no other batch with its key is in flight.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::AtomicU64},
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

/// The turns of a partition, by ticket.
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

/// The batches that are in flight in a partition. The memory for appends bounds their number.
#[derive(Debug, Default)]
pub(in crate::partition) struct Turns {
    taken: Mutex<Taken>,
    ended: Notify,
    /// A term in which this replica has applied all entries of earlier terms, which have no turns.
    pub(super) settled_term: AtomicU64,
}

/// The turn of a batch. It must be kept until the batch is applied or rejected: pass it as part of the append's claim.
#[derive(Debug)]
pub struct Turn {
    turns: Arc<Turns>,
    ticket: u64,
}

impl Turns {
    pub(super) async fn plain(self: &Arc<Self>, keys: BatchKeys) -> Turn {
        self.take(|taken, ticket| drop(taken.plain.insert(ticket, keys))).await
    }

    pub(super) async fn conditional(self: &Arc<Self>, key: u32) -> Turn {
        self.take(|taken, ticket| _ = taken.conditional.insert(ticket, key)).await
    }

    async fn take(self: &Arc<Self>, insert: impl FnOnce(&mut Taken, u64)) -> Turn {
        let (ticket, mut must_wait) = {
            let mut taken = self.taken.lock();
            let ticket = taken.next_ticket;
            taken.next_ticket += 1;
            insert(&mut taken, ticket);
            (ticket, taken.must_wait(ticket))
        };
        let turn = Turn { turns: self.clone(), ticket };
        while must_wait {
            let ended = self.ended.notified();
            must_wait = self.taken.lock().must_wait(ticket);
            if must_wait {
                ended.await;
            }
        }
        turn
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut taken = self.turns.taken.lock();
        let was_conditional = taken.plain.remove(&self.ticket).is_none();
        taken.conditional.remove(&self.ticket);
        let may_be_awaited = was_conditional || !taken.conditional.is_empty();
        drop(taken);
        if may_be_awaited {
            self.turns.ended.notify_waiters();
        }
    }
}

impl PartitionReplica {
    /// Waits until no earlier batch with a condition on one of these keys is in flight. Each batch of a client that has no
    /// such condition needs a turn. The caller needs a deadline.
    pub async fn turn(&self, keys: BatchKeys) -> Turn {
        self.turns.plain(keys).await
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use futures::FutureExt;

    use super::*;

    #[test]
    fn a_turn_waits_only_for_earlier_ones_with_its_key_and_a_condition() {
        let turns = Arc::new(Turns::default());
        let plain = turns.plain(BatchKeys::Known(vec![1, 2])).now_or_never().unwrap();
        let other = turns.conditional(3).now_or_never().unwrap();
        assert!(turns.plain(BatchKeys::Known(vec![1])).now_or_never().is_some(), "neither has a condition");
        assert!(turns.conditional(3).now_or_never().is_none());
        assert!(turns.plain(BatchKeys::Unknown).now_or_never().is_none());
        drop(other);

        let mut first = Box::pin(turns.conditional(2));
        let mut second = Box::pin(turns.plain(BatchKeys::Known(vec![2])));
        assert!((&mut first).now_or_never().is_none() && (&mut second).now_or_never().is_none());
        drop(plain);
        let first = first.now_or_never().unwrap();
        assert!((&mut second).now_or_never().is_none());
        drop(first);
        assert!(second.now_or_never().is_some());
    }
}
