//! The leader's part in transactions: it enlists the partition, and appends markers.

use std::collections::HashMap;

use quorate_cluster_config::TransactionalId;
use quorate_log_engine::FrameKind;
use quorate_partition_state::{
    Outcome, ProducerEntry,
    entries::encode,
    transactions::{ABORT, COMMIT, OpenTransaction},
};
use quorate_record::{BatchBuilder, Compression, ProducerStamp, Record};
use serde::{Deserialize, Serialize};

use super::Enlisted;
use crate::{
    partition::{AppendError, PartitionReplica},
    replica::ProposeError,
};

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
        producer_id: i64,
        epoch: i16,
        ask: impl FnOnce() -> F,
    ) -> Result<Option<Enlisted>, E> {
        self.enlistments.enlist(id, producer_id, epoch, || self.term(), ask).await
    }

    /// Appends a marker, and returns true if it has closed an open transaction. A repeated marker has no effect. Once
    /// there are `page_length` aborted transactions in the partition's state, they are moved to an entry of their own.
    ///
    /// # Errors
    /// When this replica does not lead, or the outcome is unknown.
    pub async fn mark(&self, marker: Marker, page_length: usize) -> Result<bool, AppendError> {
        let Marker { number, producer_id, .. } = marker;
        let batch = marker.batch().map_err(|error| ProposeError::Unknown(error.to_string()))?;

        self.enlistments.end(producer_id);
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
