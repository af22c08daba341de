//! The numbers of the transactions in which a leader's partition takes part.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use quorate_cluster_config::{TransactionalId, limits::OPEN_TRANSACTIONS_MAX};
#[cfg(feature = "planted-bugs")]
use quorate_planted_bugs::PlantedBug;

/// The number of producers at which their enlistments are forgotten. That only causes requests to coordinators.
const ENLISTMENTS_MAX: usize = 4 * OPEN_TRANSACTIONS_MAX;

/// Proof that the coordinator has saved this partition as a participant of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Enlisted {
    pub(in crate::partition) number: u64,
    pub(in crate::partition) term: u64,
}

impl Enlisted {
    /// The only term in which it is valid: in another one, this replica may have missed the marker.
    #[must_use]
    pub fn term(self) -> u64 {
        self.term
    }
}

/// A transaction that its coordinator has confirmed.
#[derive(Clone, Debug)]
struct Confirmed {
    id: TransactionalId,
    epoch: i16,
    number: u64,
}

/// The place for the transaction of one producer. It is empty while the coordinator is being asked.
type Slot = Arc<Mutex<Option<Confirmed>>>;

/// A cache of the transactions in which the partition was enlisted during one term, by producer.
///
/// Invariant: a number is never returned once the marker of its transaction has been proposed, or in another term. A
/// marker and a new term both remove the producer's slot, so a late response of the coordinator finds another one.
///
/// Lock order: the table, then a slot. Neither is held across a wait.
#[derive(Debug, Default)]
pub(in crate::partition) struct Enlistments(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    term: u64,
    slots: HashMap<i64, Slot>,
}

impl Enlistments {
    /// See [`PartitionReplica::enlist`](crate::PartitionReplica::enlist).
    pub(super) async fn enlist<E, F: Future<Output = Result<u64, E>>>(
        &self,
        id: &TransactionalId,
        producer_id: i64,
        epoch: i16,
        current_term: impl Fn() -> u64,
        ask: impl FnOnce() -> F,
    ) -> Result<Option<Enlisted>, E> {
        let term = current_term();
        let slot = self.slot(term, producer_id);
        let is_same = |known: &&Confirmed| known.id == *id && known.epoch == epoch;
        let known_number = slot.lock().as_ref().filter(is_same).map(|known| known.number);
        if let Some(number) = known_number {
            return Ok(Some(Enlisted { number, term }));
        }
        #[cfg(feature = "planted-bugs")]
        let ask = || {
            let former = slot.lock().as_ref().map(|known| known.number);
            let former = former.filter(|_| PlantedBug::LateBatchReopens.is_planted());
            async move { ask().await.or_else(|error| former.ok_or(error)) }
        };
        let number = ask().await?;
        *slot.lock() = Some(Confirmed { id: id.clone(), epoch, number });
        let is_current = Arc::ptr_eq(&slot, &self.slot(current_term(), producer_id));
        Ok(is_current.then_some(Enlisted { number, term }))
    }

    /// Forgets the transaction of a producer. Call this before its marker is proposed.
    pub(super) fn end(&self, producer_id: i64) {
        let mut table = self.0.lock();
        #[cfg(feature = "planted-bugs")]
        if PlantedBug::LateBatchReopens.is_planted()
            && let Some(former) = table.slots.get(&producer_id).and_then(|slot| slot.lock().clone())
        {
            // No epoch matches, so the number is used only if the coordinator rejects a batch.
            table.slots.insert(producer_id, Arc::new(Mutex::new(Some(Confirmed { epoch: -1, ..former }))));
            return;
        }
        table.slots.remove(&producer_id);
    }

    fn slot(&self, term: u64, producer_id: i64) -> Slot {
        let mut table = self.0.lock();
        if table.term != term {
            *table = Table { term, ..Table::default() };
        } else if table.slots.len() >= ENLISTMENTS_MAX {
            table.slots.retain(|_, slot| Arc::strong_count(slot) > 1);
        }
        table.slots.entry(producer_id).or_default().clone()
    }
}
