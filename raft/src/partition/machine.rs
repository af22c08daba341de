//! The partition state machine. The outcome of an entry is decided when it is appended; applying the committed entry
//! makes the outcome visible.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use quorate_log_engine::FrameKind;
use quorate_partition_state::{
    Mirrored, Outcome, PartitionState, Tracker, compaction::Compaction, entries::decode_expiry, moves_log_start,
    transactions::Transactions,
};
use tokio::sync::watch;

use super::{ages::Ages, forgotten::Forgotten};
use crate::{
    changes::{Change, Notes},
    clock::WallClock,
    runtime::modify_quietly,
    types::{Applied, Entry},
};
use openraft::EntryPayload;
use quorate_archive::Chain;
use quorate_cluster_config::limits::DELIVERY_TIMEOUT_MAX;
use quorate_record::BatchHeader;

/// The partition state shared by the log store, the state machine and readers.
///
/// It has two views of the partition. `tracker` is the state after the whole log, which decides the outcome of the next
/// entry, and is rolled back by a truncation. `committed` is the state after the applied entries, which readers see.
///
/// Invariant: `committed` only moves forward, and every entry has the same offsets in both views.
///
/// Lock order: `tracker`, then any one of the others.
#[derive(Debug)]
pub(crate) struct PartitionMachine {
    tracker: Mutex<Tracker>,
    committed: watch::Sender<Committed>,
    clock: Arc<dyn WallClock>,
    ages: Mutex<Ages>,
    forgotten: Mutex<Forgotten>,
    /// Tells the node's background tasks that this replica has changed.
    notes: OnceLock<Notes>,
}

/// The committed position of a partition, in this replica's view.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Committed {
    /// One past the last applied log index.
    pub(crate) end_index: u64,
    /// The first offset not yet committed.
    pub(crate) high_watermark: u64,
    /// The first retained offset.
    pub(crate) log_start_offset: u64,
    /// The runs that readers use. Those of the tracker may not be committed yet.
    pub(crate) compaction: Arc<Compaction>,
    /// The open and aborted transactions among the applied entries.
    pub(crate) transactions: Arc<Transactions>,
    /// The archived chunks.
    pub(crate) chain: Arc<Chain>,
    /// The prefix that a mirror has written.
    pub(crate) mirrored: Mirrored,
}

impl Committed {
    /// Returns the committed position before the entry at `end_index`, where the partition has this state.
    pub(super) fn before(end_index: u64, state: &PartitionState) -> Self {
        let high_watermark = state.end_offset();
        let log_start_offset = state.log_start_offset();
        let compaction = state.compaction().clone();
        let transactions = state.transactions().clone();
        let chain = state.chain().clone();
        let mirrored = state.mirrored();
        Self { end_index, high_watermark, log_start_offset, compaction, transactions, chain, mirrored }
    }

    /// Advances the position past a batch that was appended.
    fn advance(&mut self, kind: FrameKind, batch: &BatchHeader) {
        self.high_watermark += u64::from(batch.record_count.unsigned_abs());
        if kind.is_mirrored() {
            self.mirrored = Mirrored::ending_with(batch, self.high_watermark);
        }
        if moves_log_start(kind, batch) {
            self.log_start_offset = self.high_watermark;
        }
    }

    /// Returns a test for a segment, given its first log index and offset: true if no retained record is read from this
    /// replica's entries before it. This is the only rule for what may be purged.
    pub(super) fn may_start_at(&self) -> impl Fn(u64, u64) -> bool + use<> {
        let start_max = self.compaction.start_max(self.log_start_offset);
        let released = self.chain.released_end().index;
        #[cfg(feature = "planted-bugs")]
        let released = match quorate_planted_bugs::PlantedBug::PurgeBeforeArchived.is_planted() {
            true if released > 0 => self.end_index,
            _ => released,
        };
        move |index, offset| index <= released || start_max.allows(index, offset)
    }

    /// The first retained offset that an open transaction holds back.
    pub(super) fn held_from(&self) -> Option<u64> {
        self.transactions.open().first().map(|oldest| oldest.first_offset.max(self.log_start_offset))
    }

    /// The last stable offset. It never decreases.
    pub(super) fn stable_end(&self) -> u64 {
        self.held_from().unwrap_or(self.high_watermark)
    }

    /// The end of the records that a reader gets.
    pub(super) fn end(&self, is_stable: bool) -> u64 {
        if is_stable { self.stable_end() } else { self.high_watermark }
    }

    /// The first retained offset that is read from its original batch.
    pub(super) fn first_original(&self) -> u64 {
        self.log_start_offset.max(self.compaction.copied_to())
    }
}

impl PartitionMachine {
    pub(crate) fn new(tracker: Tracker, committed: Committed, clock: Arc<dyn WallClock>) -> Arc<Self> {
        let ages = Mutex::new(Ages::new(committed.end_index, clock.instant()));
        let tracker = Mutex::new(tracker);
        let committed = watch::Sender::new(committed);
        Arc::new(Self { tracker, committed, clock, ages, forgotten: Mutex::default(), notes: OnceLock::new() })
    }

    /// Records all changes in `notes` from now on.
    pub(crate) fn report_changes_to(&self, notes: Notes) {
        self.notes.get_or_init(|| notes);
    }

    /// To be called after each change of the log that a reader could see.
    pub(crate) fn note_change(&self) {
        if let Some(notes) = self.notes.get() {
            notes.note(Change::Records);
        }
    }

    pub(crate) fn tracker(&self) -> MutexGuard<'_, Tracker> {
        // A panic under this lock means a broken invariant, and it ends the replica.
        self.tracker.lock()
    }

    pub(crate) fn committed(&self) -> watch::Receiver<Committed> {
        self.committed.subscribe()
    }

    /// The committed position at this moment.
    pub(crate) fn now(&self) -> Committed {
        self.committed.borrow().clone()
    }

    /// Looks at the committed position without copying it.
    pub(crate) fn inspect<T>(&self, look: impl FnOnce(&Committed) -> T) -> T {
        look(&self.committed.borrow())
    }

    /// Makes the outcome of a committed entry visible, and returns it.
    pub(crate) fn apply(&self, entry: &Entry) -> Applied {
        let index = entry.log_id.index;
        let mut tracker = self.tracker();
        let compaction = tracker.next_compaction();
        let transactions = tracker.next_transactions();
        let chain = tracker.next_chain();
        let outcome = tracker.apply(index);
        drop(tracker);
        modify_quietly(&self.committed, |committed| {
            committed.end_index = index + 1;
            if let Some(compaction) = compaction {
                committed.compaction = compaction;
            }
            if let Some(transactions) = transactions {
                committed.transactions = transactions;
            }
            if let Some(chain) = chain {
                committed.chain = chain;
            }
            match (outcome, &entry.payload) {
                (Some(Outcome::Appended { base_offset }), EntryPayload::Normal(proposal)) => {
                    assert_eq!(base_offset, committed.high_watermark, "append and apply agree on every offset");
                    if let Ok(batch) = BatchHeader::parse(&proposal.payload) {
                        committed.advance(proposal.kind, &batch);
                    }
                }
                (Some(Outcome::Trimmed { log_start_offset }), _) => committed.log_start_offset = log_start_offset,
                _ => {}
            }
        });
        self.note_change();
        self.ages.lock().note(index + 1, self.clock.instant());
        if let (Some(Outcome::Expired { .. }), EntryPayload::Normal(proposal)) = (outcome, &entry.payload) {
            self.remember_forgotten(&proposal.payload);
        }
        outcome.map_or(Applied::Nothing, Applied::Partition)
    }

    /// The log index before which everything has been committed for at least `age`, as far as this replica has seen it.
    pub(super) fn committed_for(&self, age: Duration) -> u64 {
        self.ages.lock().committed_for(age, self.clock.instant())
    }

    /// Returns true if the producer was forgotten a short while ago for being idle.
    pub(super) fn has_forgotten(&self, producer_id: i64) -> bool {
        self.forgotten.lock().has(producer_id, self.clock.instant())
    }

    /// Remembers the producers that are forgotten for being idle. Finished producers are left out: no batch of theirs
    /// is on its way.
    pub(super) fn remember_forgotten(&self, expiry: &Bytes) {
        let idle_before = self.committed_for(DELIVERY_TIMEOUT_MAX);
        let named = decode_expiry(expiry.clone()).unwrap_or_default();
        let idle = named.iter().filter(|producer| producer.last_index < idle_before).map(|idle| idle.producer_id);
        self.forgotten.lock().note(idle, self.clock.instant());
    }

    /// Counts all entries up to this log index as committed and applied, since a snapshot ends there. The log keeps
    /// them.
    pub(crate) fn skip_through(&self, index: u64, at: &PartitionState) {
        self.tracker().skip_through(index);
        self.committed.send_replace(Committed::before(index + 1, at));
        self.note_change();
        self.ages.lock().note(index + 1, self.clock.instant());
    }

    /// Continues from a snapshot that ends at this log index. `restart_log` makes the log begin after it.
    pub(crate) fn restart(&self, index: u64, at: &PartitionState, restart_log: impl FnOnce()) {
        let mut tracker = self.tracker();
        restart_log();
        *tracker = Tracker::new(at.clone());
        self.committed.send_replace(Committed::before(index + 1, at));
        self.note_change();
        self.ages.lock().note(index + 1, self.clock.instant());
    }
}
