//! The state of a transaction coordinator, and the rows in which it is persisted.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate_cluster_config::{PartitionId, TransactionalId};
use quorate_protocol::ProducerEpoch;
use serde::{Deserialize, Serialize};

use crate::ConnectionOrder;

/// A change of a coordinator's state. Replaying the rows in order rebuilds it. New variants may only be appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransactionRow {
    /// The new state of an id, without the participants of its transaction.
    Id(TransactionalId, Entry),
    /// Further participants of the transaction with this number. They follow its `Id` row.
    Participants(u64, Vec<PartitionId>),
    /// The id was forgotten.
    Gone(TransactionalId),
    /// The new counters. They precede the rows that use a number.
    Counters(Counters),
}

/// The state that all ids of a coordinator share.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    /// The count in the number of the last transaction.
    pub(super) transactions: u64,
    /// The metadata index up to which recoveries of the coordinator's own partition are handled.
    pub(super) recoveries_as_of: u64,
}

/// The state of a transactional id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The only producer that may begin or end a transaction.
    pub(super) producer: ProducerEpoch,
    /// The same producer before its epoch was raised. It may ask for the new epoch.
    pub(super) former: Option<ProducerEpoch>,
    pub(super) timeout: Duration,
    /// True if the rule of one current connection applies.
    pub(super) is_ordered: bool,
    /// True if the producer has added participants explicitly in this epoch. It then gets no implicit adds.
    pub(super) adds_explicitly: bool,
    /// The time of the last change, milliseconds since 1970.
    pub(super) used_at_ms: i64,
    /// The transaction whose markers are not known to be committed.
    pub(super) unfinished: Option<Unfinished>,
    /// The last decision.
    pub(super) last: Option<Outcome>,
}

/// A transaction that is open, or whose participants are being told its outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Unfinished {
    pub(super) number: u64,
    pub(super) producer: ProducerEpoch,
    pub(super) started_at_ms: i64,
    /// The coordinator's metadata index at the start. A later recovery of a participant may have lost records.
    pub(super) metadata_index: u64,
    /// True to commit, and the epoch of the markers. It never changes once it is set.
    pub(super) decision: Option<(bool, i16)>,
}

/// The saved response to the end of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Outcome {
    pub(super) by: ProducerEpoch,
    pub(super) commit: bool,
    /// The producer as which it may continue; `None` if it was fenced.
    pub(super) next: Option<ProducerEpoch>,
}

/// The transactional ids of one coordinator. Operations change this state immediately; the caller then writes the rows
/// of [`take_changes`](Self::take_changes). If that fails, it must discard this state and load the rows again.
///
/// Invariants:
///
/// 1. A decision is committed before any marker is sent. It never changes, and is kept until all participants have
///    committed their markers.
/// 2. A participant is saved before it accepts a batch or an offset.
/// 3. A marker closes only the transaction with its number.
/// 4. A reader of committed records sees no record of an open or aborted transaction, and skips no other.
/// 5. An error that means "aborted" is returned only after that decision is committed. The exception is a commit that
///    is retried after a later transaction of its id has ended: it is rejected as fenced.
/// 6. A timeout only proposes an abort. The log decides.
#[derive(Clone, Debug, Default)]
pub struct TransactionCoordinator {
    pub(super) ids: BTreeMap<TransactionalId, Entry>,
    /// The id and the participants of each unfinished transaction, by number.
    pub(super) unfinished: BTreeMap<u64, (TransactionalId, BTreeSet<PartitionId>)>,
    pub(super) counters: Counters,
    /// The decided transactions whose markers the node has not been asked to send.
    pub(super) unsent: BTreeSet<u64>,
    /// The order of the connections of producers that keep their epoch.
    pub connections: ConnectionOrder,
    saved_counters: Counters,
    pub(super) changed: BTreeSet<TransactionalId>,
    /// Ids whose only change is the completion of their markers, which no response has to wait for.
    pub(super) finished: BTreeSet<TransactionalId>,
    pub(super) added: BTreeMap<u64, Vec<PartitionId>>,
}

impl TransactionRow {
    /// The id that changes, if the row names one.
    #[must_use]
    pub fn id(&self) -> Option<&TransactionalId> {
        match self {
            Self::Id(id, _) | Self::Gone(id) => Some(id),
            Self::Participants(..) | Self::Counters(_) => None,
        }
    }
}

impl TransactionCoordinator {
    /// Loads a saved row.
    pub fn load(&mut self, row: TransactionRow) {
        match row {
            TransactionRow::Counters(counters) => {
                self.counters = counters;
                self.saved_counters = counters;
            }
            TransactionRow::Participants(number, added) => {
                if let Some((_, participants)) = self.unfinished.get_mut(&number) {
                    participants.extend(added);
                }
            }
            TransactionRow::Gone(id) => self.replace(id, None),
            TransactionRow::Id(id, entry) => self.replace(id, Some(entry)),
        }
    }

    fn replace(&mut self, id: TransactionalId, entry: Option<Entry>) {
        let now = entry.as_ref().and_then(|entry| entry.unfinished);
        let before = self.ids.remove(&id).and_then(|entry| entry.unfinished);
        if let Some(before) = before.filter(|before| now.is_none_or(|now| now.number != before.number)) {
            self.unfinished.remove(&before.number);
            self.unsent.remove(&before.number);
        }
        if let Some(now) = now {
            self.unfinished.entry(now.number).or_insert_with(|| (id.clone(), BTreeSet::new()));
            self.unsent.extend(now.decision.map(|_| now.number));
        }
        self.ids.extend(entry.map(|entry| (id, entry)));
    }

    /// The whole state as rows. They can also be loaded after the rows that have led to it.
    #[must_use]
    pub fn snapshot(&self) -> Vec<TransactionRow> {
        let mut rows = vec![TransactionRow::Counters(self.counters)];
        rows.extend(self.ids.iter().map(|(id, entry)| TransactionRow::Id(id.clone(), entry.clone())));
        let participants = |(number, (_, participants)): (&u64, &(_, BTreeSet<PartitionId>))| {
            TransactionRow::Participants(*number, participants.iter().copied().collect())
        };
        rows.extend(self.unfinished.iter().map(participants));
        rows
    }

    /// The changes since the last call, in the order in which they must be written. Completions are included only with
    /// other changes, or with `flush`: if they are lost, the markers are merely sent again.
    pub fn take_changes(&mut self, flush: bool) -> Vec<TransactionRow> {
        let counters = (self.counters != self.saved_counters).then_some(TransactionRow::Counters(self.counters));
        self.saved_counters = self.counters;
        if flush || !self.changed.is_empty() || !self.added.is_empty() {
            self.changed.append(&mut self.finished);
        }
        let row = |id| match self.ids.get(&id) {
            Some(entry) => TransactionRow::Id(id, entry.clone()),
            None => TransactionRow::Gone(id),
        };
        let ids = std::mem::take(&mut self.changed).into_iter().map(row);
        let added = std::mem::take(&mut self.added).into_iter();
        counters
            .into_iter()
            .chain(ids)
            .chain(added.map(|(number, added)| TransactionRow::Participants(number, added)))
            .collect()
    }
}
