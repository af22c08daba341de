//! The leader's part in transactions: it remembers their numbers, and appends their markers.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use quorate_cluster_config::{TransactionalId, limits::OPEN_TRANSACTIONS_MAX};
use quorate_log_engine::FrameKind;
use quorate_partition_state::{
    Outcome, ProducerEntry,
    entries::encode,
    transactions::{ABORT, COMMIT, OpenTransaction},
};
use quorate_record::{BatchBuilder, Compression, ProducerStamp, Record};
use serde::{Deserialize, Serialize};

use crate::{
    partition::{AppendError, PartitionReplica},
    replica::ProposeError,
};

/// The number of producers from which on their enlistments are forgotten. That only causes requests to coordinators.
const ENLISTMENTS_MAX: usize = 4 * OPEN_TRANSACTIONS_MAX;

/// The outcome of a transaction, for its participants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marker {
    /// The number of the transaction.
    pub number: u64,
    /// Its producer.
    pub producer_id: i64,
    /// The lowest epoch that the producer may use from now on.
    pub epoch: i16,
    /// False if it is aborted.
    pub commit: bool,
}

impl Marker {
    /// The payload of its entry.
    pub(in crate::partition) fn batch(self) -> Result<bytes::Bytes, quorate_record::BuildError> {
        let Self { producer_id, epoch, commit, .. } = self;
        let stamp =
            ProducerStamp { producer_id, producer_epoch: epoch, base_sequence: if commit { COMMIT } else { ABORT } };
        let mut batch = BatchBuilder::new(Compression::None);
        // Without a timestamp, so that no lookup by time finds it.
        batch.push(&Record::new(if commit { "commit" } else { "abort" }, -1));
        batch.build(stamp)
    }
}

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

/// The state of a producer in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerStatus {
    /// The producer.
    pub producer_id: i64,
    /// Its newest epoch.
    pub epoch: i16,
    /// The sequence of its last record in that epoch, or -1.
    pub last_sequence: i32,
    /// The leader time of its last batch or marker, milliseconds since 1970.
    pub last_time_ms: i64,
    /// The first offset of its open transaction.
    pub open_from: Option<u64>,
}

/// The transactional id, epoch and transaction number of a producer, once its coordinator has confirmed them.
type Slot = Arc<Mutex<Option<(TransactionalId, i16, u64)>>>;

/// The transactions in which the partition was enlisted during one term, by producer. A marker removes its slot.
#[derive(Debug, Default)]
pub(in crate::partition) struct Enlistments {
    term: u64,
    slots: HashMap<i64, Slot>,
}

impl Enlistments {
    fn slot(&mut self, term: u64, producer_id: i64) -> Slot {
        if self.term != term {
            *self = Self { term, ..Self::default() };
        } else if self.slots.len() >= ENLISTMENTS_MAX {
            self.slots.retain(|_, slot| Arc::strong_count(slot) > 1);
        }
        self.slots.entry(producer_id).or_default().clone()
    }
}

impl PartitionReplica {
    /// Returns the transaction to which the next batch of a producer belongs. For its first batch in this term, `ask`
    /// must get the number from the coordinator. Returns `None` if a marker of the producer has passed or the term has
    /// changed meanwhile, because that number may then be outdated.
    ///
    /// # Errors
    /// The error of `ask`.
    pub async fn enlist<E, F: Future<Output = Result<u64, E>>>(
        &self,
        id: &TransactionalId,
        (producer_id, epoch): (i64, i16),
        ask: impl FnOnce() -> F,
    ) -> Result<Option<Enlisted>, E> {
        let term = self.term();
        let slot = self.enlistments.lock().slot(term, producer_id);
        let known = slot.lock().as_ref().filter(|known| (&known.0, known.1) == (id, epoch)).map(|known| known.2);
        if let Some(number) = known {
            return Ok(Some(Enlisted { number, term }));
        }
        #[cfg(feature = "planted-bugs")]
        let ask = || {
            let former = slot
                .lock()
                .as_ref()
                .filter(|_| quorate_planted_bugs::PlantedBug::LateBatchReopens.is_planted())
                .map(|known| known.2);
            async move { ask().await.or_else(|error| former.ok_or(error)) }
        };
        let number = ask().await?;
        *slot.lock() = Some((id.clone(), epoch, number));
        let is_current = Arc::ptr_eq(&slot, &self.enlistments.lock().slot(self.term(), producer_id));
        Ok(is_current.then_some(Enlisted { number, term }))
    }

    /// Appends a marker, and returns true if it has closed an open transaction. A repeated marker has no effect. Once
    /// there are `page_length` aborted transactions in the partition's state, they are moved to an entry of their own.
    ///
    /// # Errors
    /// When this replica does not lead, or the outcome is unknown.
    pub async fn mark(&self, marker: Marker, page_length: usize) -> Result<bool, AppendError> {
        let Marker { number, producer_id, .. } = marker;
        let batch = marker.batch().map_err(|error| ProposeError::Unknown(error.to_string()))?;

        #[cfg(feature = "planted-bugs")]
        let former = self.enlistments.lock().slots.get(&producer_id).and_then(|slot| slot.lock().clone());
        self.enlistments.lock().slots.remove(&producer_id);
        #[cfg(feature = "planted-bugs")]
        if let Some((id, _, number)) =
            former.filter(|_| quorate_planted_bugs::PlantedBug::LateBatchReopens.is_planted())
        {
            // No epoch matches, so the number is used only if the coordinator rejects a batch.
            self.enlistments.lock().slots.insert(producer_id, Arc::new(Mutex::new(Some((id, -1, number)))));
        }
        let outcome = self.propose_numbered(FrameKind::Marker, Some(number), batch).await?;

        let aborted = self.machine.tracker().state().transactions().aborted.clone();
        if let Some(page) = aborted.get(..page_length.max(1)) {
            self.propose_own(FrameKind::Aborts, encode(&page)).await?;
        }
        Ok(matches!(outcome, Outcome::Appended { .. }))
    }

    /// The open transactions among the applied entries, oldest first.
    #[must_use]
    pub fn open_transactions(&self) -> Vec<OpenTransaction> {
        self.machine.inspect(|committed| committed.transactions.open().to_vec())
    }

    /// The transactions without a marker in this replica's whole log, oldest first.
    #[must_use]
    pub fn unmarked_transactions(&self) -> Vec<OpenTransaction> {
        self.machine.tracker().state().transactions().open().to_vec()
    }

    /// The producers in this replica's log, by id.
    #[must_use]
    pub fn producers(&self) -> Vec<ProducerStatus> {
        let tracker = self.machine.tracker();
        let open = tracker.state().transactions().open().iter();
        let open: HashMap<i64, u64> = open.map(|open| (open.producer_id, open.first_offset)).collect();
        let status = |(producer_id, producer): (i64, &ProducerEntry)| ProducerStatus {
            producer_id,
            epoch: producer.epoch,
            last_sequence: producer.last().map_or(-1, |last| last.last_sequence.max(-1)),
            last_time_ms: producer.last_time_ms,
            open_from: open.get(&producer_id).copied(),
        };
        let mut producers: Vec<_> = tracker.state().producers().iter().map(status).collect();
        producers.sort_unstable_by_key(|producer| producer.producer_id);
        producers
    }
}
