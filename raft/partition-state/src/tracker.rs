//! The partition's state at the end of the log, and the outcomes of entries that are not applied yet.

use alloc::{
    collections::VecDeque,
    format,
    string::{String, ToString},
    sync::Arc,
};

use bytes::Bytes;
use quorate_archive_format::Chain;
use quorate_log_engine::{Frame, FrameKind, RecoveredEntry, Stamp};
use quorate_record::BatchHeader;

use crate::{
    compaction::{Compaction, Step},
    entries::{decode_change, decode_expiry, decode_trim},
    state::{Append, Outcome, PartitionState, Undo},
    transactions::{Transactions, decode_aborts},
};

#[cfg(feature = "planted-bugs")]
use quorate_planted_bugs::PlantedBug;

#[derive(Debug)]
struct Unapplied {
    index: u64,
    /// `None` for one of Raft's own entries.
    decided: Option<(Outcome, Undo)>,
    /// The state of compaction after the entry, if it has changed it.
    compaction: Option<Arc<Compaction>>,
    /// The same for the transactions.
    transactions: Option<Arc<Transactions>>,
    /// The same for the archived chunks.
    chain: Option<Arc<Chain>>,
}

/// Decides the outcome of each entry at its append, and keeps outcome and undo record until the entry is applied or
/// truncated.
///
/// Invariant: `unapplied` is dense in log index and ends with the log.
#[derive(Debug, Default)]
pub struct Tracker {
    state: PartitionState,
    unapplied: VecDeque<Unapplied>,
}

impl Tracker {
    /// Begins with the state before the next entry. All earlier entries are applied.
    pub fn new(state: PartitionState) -> Self {
        Self { state, unapplied: VecDeque::new() }
    }

    /// The state at the end of the log.
    pub fn state(&self) -> &PartitionState {
        &self.state
    }

    /// Decides a new entry and stamps its frame.
    pub fn append(&mut self, frame: &mut Frame) -> Result<(), String> {
        let batch = match frame.kind.is_batch() {
            true => Some(BatchHeader::parse(&frame.payload).map_err(|error| error.to_string())?),
            false => None,
        };
        let append = batch.as_ref().map(|batch| Append {
            index: frame.index,
            batch,
            kind: frame.kind,
            expected_end_offset: frame.expected_end_offset,
            leader_time_ms: frame.leader_time_ms,
        });
        let decided =
            self.decide(frame.index, frame.kind, append.as_ref(), &frame.payload, frame.payload.len() as u64)?;
        if let Some((Outcome::Appended { base_offset }, _)) = decided {
            // Kafka's field is 32 bits wide; the frame header holds the whole term.
            let leader_epoch = i32::try_from(frame.term).unwrap_or(i32::MAX);
            frame.stamp = Some(Stamp { base_offset, leader_epoch });
        }
        frame.next_offset = self.state.end_offset();
        self.push(frame.index, decided);
        Ok(())
    }

    /// Decides an entry by its index and kind. A recovery knows only the size of a payload that has records.
    fn decide(
        &mut self,
        index: u64,
        kind: FrameKind,
        append: Option<&Append<'_>>,
        payload: &Bytes,
        payload_bytes: u64,
    ) -> Result<Option<(Outcome, Undo)>, String> {
        Ok(match (kind, append) {
            (_, Some(append)) => Some(self.state.advance(append)),
            (FrameKind::Trim, None) => {
                let before = decode_trim(payload.clone()).map_err(|error| error.to_string())?;
                Some(self.state.trim(before))
            }
            (FrameKind::ProducerExpiry, None) => {
                let idle = decode_expiry(payload.clone()).map_err(|error| error.to_string())?;
                Some(self.state.expire(&idle))
            }
            (FrameKind::Aborts, None) => {
                Some(self.state.add_page(index, &decode_aborts(payload).map_err(|error| error.to_string())?))
            }
            (FrameKind::Archived, None) => {
                Some(self.state.change_chain(index, &decode_change(payload).map_err(|error| error.to_string())?))
            }
            (FrameKind::Survivors, None) => Some(self.state.add_survivors(index, payload_bytes)),
            (FrameKind::Compaction, None) => {
                Some(self.state.compact(index, &Step::decode(payload).map_err(|error| error.to_string())?))
            }
            #[cfg(feature = "planted-bugs")]
            (FrameKind::Blank, None) if PlantedBug::DedupLostOnFailover.is_planted() => {
                self.state.forget_producers();
                None
            }
            _ => None,
        })
    }

    /// Decides an entry of an existing log again, and checks that the log stores the same outcome.
    pub fn recover(&mut self, entry: &RecoveredEntry<'_>, applied_through: Option<u64>) -> Result<(), String> {
        let index = entry.header.index;
        let append = entry.batch.map(|batch| Append {
            index,
            batch,
            kind: entry.header.kind,
            expected_end_offset: entry.header.expected_end_offset,
            leader_time_ms: entry.header.leader_time_ms,
        });
        let decided =
            self.decide(index, entry.header.kind, append.as_ref(), &entry.payload, entry.header.payload_bytes.into())?;
        if let Some(batch) = entry.batch {
            let stored = (!entry.header.rejected).then(|| batch.base_offset.cast_unsigned());
            let decides = match decided {
                Some((Outcome::Appended { base_offset }, _)) => Some(base_offset),
                _ => None,
            };
            if stored != decides {
                return Err(format!(
                    "log index {index} is stored as {stored:?}, but replaying the preceding entries gives {decided:?}"
                ));
            }
        }
        if applied_through.is_none_or(|applied| index > applied) {
            self.push(index, decided);
        }
        Ok(())
    }

    /// Counts all entries up to this log index as applied: their effects came with a snapshot that ends there.
    pub fn skip_through(&mut self, index: u64) {
        while self.unapplied.pop_front_if(|first| first.index <= index).is_some() {}
        self.release_if_idle();
    }

    /// The state before the entry at this log index. That entry must not be applied yet; it may be the next one to
    /// come.
    pub fn state_before(&self, index: u64) -> PartitionState {
        let applied = self.unapplied.front().is_some_and(|first| first.index > index);
        assert!(!applied, "an applied entry cannot be undone");
        let mut state = self.state.clone();
        let later = self.unapplied.iter().rev().take_while(|entry| entry.index >= index);
        later.filter_map(|entry| entry.decided.as_ref()).for_each(|(_, undo)| state.undo(undo.clone()));
        state
    }

    /// Undoes all entries from this log index on.
    pub fn truncate_from(&mut self, index: u64) {
        while let Some(last) = self.unapplied.pop_back_if(|last| last.index >= index) {
            if let Some((_, undo)) = last.decided {
                self.state.undo(undo);
            }
        }
    }

    /// The state of compaction after the next entry to be applied, if that entry changes it.
    pub fn next_compaction(&self) -> Option<Arc<Compaction>> {
        self.unapplied.front()?.compaction.clone()
    }

    /// The transactions after the next entry to be applied, if that entry changes them.
    pub fn next_transactions(&self) -> Option<Arc<Transactions>> {
        self.unapplied.front()?.transactions.clone()
    }

    /// The archived chunks after the next entry to be applied, if that entry changes them.
    pub fn next_chain(&self) -> Option<Arc<Chain>> {
        self.unapplied.front()?.chain.clone()
    }

    /// The outcome of the next entry to be applied; `None` if that is one of Raft's own.
    pub fn apply(&mut self, index: u64) -> Option<Outcome> {
        let next = self.unapplied.pop_front();
        self.release_if_idle();
        assert_eq!(next.as_ref().map(|next| next.index), Some(index), "entries are applied in order, once");
        next.and_then(|next| next.decided).map(|(outcome, _)| outcome)
    }

    /// The log index of the next entry to be applied, if the log has it.
    pub fn next_unapplied(&self) -> Option<u64> {
        self.unapplied.front().map(|next| next.index)
    }

    /// A node has thousands of idle partitions.
    fn release_if_idle(&mut self) {
        if self.unapplied.is_empty() {
            self.unapplied = VecDeque::new();
        }
    }

    fn push(&mut self, index: u64, decided: Option<(Outcome, Undo)>) {
        assert!(self.unapplied.back().is_none_or(|last| last.index + 1 == index), "log indexes are consecutive");
        let compaction =
            matches!(decided, Some((Outcome::Compacted { .. }, _))).then(|| self.state.compaction().clone());
        let is_changed = decided.as_ref().is_some_and(|(_, undo)| undo.transactions.is_some());
        let transactions = is_changed.then(|| self.state.transactions().clone());
        let chain = decided.as_ref().filter(|(_, undo)| undo.changes_chain()).map(|_| self.state.chain().clone());
        self.unapplied.push_back(Unapplied { index, decided, compaction, transactions, chain });
    }
}

#[cfg(test)]
mod tests;
