//! The open and the aborted transactions of a partition, as a pure function of the log prefix.
//!
//! The types here are stored in entries and checkpoints as bincode with fixed-width integers. Changing a field changes
//! the disk format.

use alloc::{sync::Arc, vec::Vec};
use core::ops::Range;

use quorate_record::BatchHeader;
use serde::{Deserialize, Serialize};

use crate::{decode::DecodeError, entries::decode};

/// The first sequence of a marker that commits. A recovery reads only the header of a batch.
pub const COMMIT: i32 = 1;
/// The first sequence of a marker that aborts.
pub const ABORT: i32 = 0;

/// Returns true if the marker with this header commits its transaction.
pub(crate) fn is_commit(marker: &BatchHeader) -> bool {
    marker.base_sequence == COMMIT
}

/// A transaction that has records in the partition, and no marker yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenTransaction {
    /// Its producer.
    pub producer_id: i64,
    /// The epoch of its first batch.
    pub epoch: i16,
    /// The number that its coordinator has given it.
    pub number: u64,
    /// The offset of its first record.
    pub first_offset: u64,
    /// The leader time of its first batch, milliseconds since 1970.
    pub started_at_ms: i64,
}

/// An aborted transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Aborted {
    /// The number that its coordinator has given it.
    pub number: u64,
    /// From its first record to its marker.
    pub offsets: Range<u64>,
}

/// A reference to an `Aborts` entry. It follows the records that it describes, so it is not purged before them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// The log index of the entry.
    pub index: u64,
    /// The offsets that its transactions span.
    pub offsets: Range<u64>,
}

/// The transactions of a partition after some prefix of the log. Cloning does not copy the aborted ones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transactions {
    /// Ascending by first offset; at most one per producer.
    open: Vec<OpenTransaction>,
    /// The aborted transactions that are in no page yet, ascending by the offset of the marker.
    pub aborted: Arc<Vec<Aborted>>,
    /// The earlier ones, in the same order.
    pub pages: Arc<Vec<Page>>,
}

/// Decodes the payload of an `Aborts` entry.
pub fn decode_aborts(payload: &[u8]) -> Result<Vec<Aborted>, DecodeError> {
    decode(payload, "index of aborted transactions")
}

impl Transactions {
    /// Returns true if no transaction is open or aborted.
    pub fn is_empty(&self) -> bool {
        self.open.is_empty() && self.aborted.is_empty() && self.pages.is_empty()
    }

    /// The open transactions, oldest first.
    pub fn open(&self) -> &[OpenTransaction] {
        &self.open
    }

    /// The open transaction of a producer.
    pub fn open_of(&self, producer_id: i64) -> Option<&OpenTransaction> {
        self.open.iter().find(|open| open.producer_id == producer_id)
    }

    #[cfg(feature = "planted-bugs")]
    pub(crate) fn into_planted(self: Arc<Self>) -> Arc<Self> {
        let is_lost = quorate_planted_bugs::PlantedBug::AbortsLostInSnapshot.is_planted();
        if is_lost { Arc::new(Self { open: self.open.clone(), ..Self::default() }) } else { self }
    }

    /// Returns the state after the first batch of a transaction.
    pub(crate) fn with_opened(&self, transaction: OpenTransaction) -> Self {
        let mut next = self.clone();
        next.open.push(transaction);
        next
    }

    /// Returns the state after the marker of an open transaction.
    pub(crate) fn with_closed(&self, transaction: &OpenTransaction, commit: bool, marker_offset: u64) -> Self {
        let mut next = self.clone();
        next.open.retain(|open| open != transaction);
        if !commit {
            let offsets = transaction.first_offset..marker_offset;
            Arc::make_mut(&mut next.aborted).push(Aborted { number: transaction.number, offsets });
        }
        next
    }

    /// Returns the state after an `Aborts` entry, or `None` unless it lists the oldest transactions that are in no
    /// page.
    pub(crate) fn with_page(&self, index: u64, listed: &[Aborted]) -> Option<Self> {
        let rest = self.aborted.strip_prefix(listed)?;
        let offsets = listed.iter().map(|aborted| aborted.offsets.start).min()?..listed.last()?.offsets.end;
        let mut next = Self { aborted: Arc::new(rest.to_vec()), ..self.clone() };
        Arc::make_mut(&mut next.pages).push(Page { index, offsets });
        Some(next)
    }

    /// Returns the state without the aborted transactions below `offset`, or `None` if there are none.
    pub(crate) fn without_aborted_below(&self, offset: u64) -> Option<Self> {
        let aborted = self.aborted.partition_point(|aborted| aborted.offsets.end <= offset);
        let pages = self.pages.partition_point(|page| page.offsets.end <= offset);
        (aborted + pages > 0).then(|| Self {
            open: self.open.clone(),
            aborted: Arc::new(self.aborted[aborted..].to_vec()),
            pages: Arc::new(self.pages[pages..].to_vec()),
        })
    }
}
