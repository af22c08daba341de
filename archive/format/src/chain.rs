//! A partition's chain of chunks, which is part of its replicated state.
//!
//! The types here are stored in log entries, checkpoints and points. Changing a field changes these formats.

use std::ops::Range;

use quorate_cluster_config::{ClusterId, PartitionId};
use quorate_log_engine::{Frame, LogStart};
use serde::{Deserialize, Serialize};

use crate::ChunkRef;

/// The place before a log entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The log index of the entry.
    pub index: u64,
    /// The term of the previous entry.
    pub term: u64,
    /// The end offset after the previous entry.
    pub offset: u64,
}

impl Position {
    /// The place after entries that begin here.
    #[must_use]
    pub fn after(self, entries: &[Frame]) -> Self {
        entries.last().map_or(self, |last| Self { index: last.index + 1, term: last.term, offset: last.next_offset })
    }
}

impl From<LogStart> for Position {
    fn from(LogStart { index, term, offset }: LogStart) -> Self {
        Self { index, term, offset }
    }
}

/// The greatest log index and offset at which a log may begin without losing an entry that is still needed.
///
/// It is stored and sent as a pair, with the index first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "(u64, u64)", into = "(u64, u64)")]
pub struct StartMax {
    /// The greatest log index.
    pub index: u64,
    /// The greatest offset.
    pub offset: u64,
}

impl StartMax {
    /// Returns true if a log may begin at this log index and offset.
    #[must_use]
    pub fn allows(self, index: u64, offset: u64) -> bool {
        index <= self.index && offset <= self.offset
    }
}

impl From<(u64, u64)> for StartMax {
    fn from((index, offset): (u64, u64)) -> Self {
        Self { index, offset }
    }
}

impl From<StartMax> for (u64, u64) {
    fn from(StartMax { index, offset }: StartMax) -> Self {
        (index, offset)
    }
}

/// A partition of a cluster. Its chunks have a directory of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    /// The cluster.
    pub cluster: ClusterId,
    /// The partition.
    pub partition: PartitionId,
}

/// The chunks that hold a prefix of a partition's log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chain {
    /// Increases with each chunk and each restart. A chunk with this or a lower number can no longer be appended.
    pub serial: u64,
    /// The serial number of the last restart.
    pub branch: u64,
    /// The number of repairs of the archive before its chunks were written.
    pub repairs: u64,
    /// The log index at which it begins.
    pub first_index: u64,
    /// The last chunk.
    pub last: Option<ChunkRef>,
    /// The end of that chunk, or the place at which the first one must begin.
    pub end: Position,
    /// In a tiered topic, the last chunk whose entries may leave the disks, with its end.
    pub released: Option<(ChunkRef, Position)>,
    /// After a restore, the partitions that have the released chunks until they are copied.
    pub origins: Vec<Owner>,
    /// The log indexes of the last consecutive entries that have changed it.
    pub changed_at: Range<u64>,
}

/// The contents of an `Archived` entry. New variants may only be appended, and need a new metadata level.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Adds a chunk that has been uploaded.
    Append {
        /// The serial number that the chain must have.
        after: u64,
        /// The chunk.
        chunk: ChunkRef,
        /// Its end.
        end: Position,
        /// The number of repairs so far.
        repairs: u64,
    },
    /// Drops all chunks, except the released ones if they have retained records.
    Restart {
        /// The serial number that the chain must have.
        after: u64,
        /// Its next one.
        serial: u64,
        /// The beginning of the new chain, if no chunk stays.
        start: Position,
    },
    /// Lets entries leave the disks. Their chunks must have been read back.
    Release {
        /// The branch that the chain must have.
        branch: u64,
        /// The last of these chunks.
        chunk: ChunkRef,
        /// Its end.
        end: Position,
    },
    /// Records that the released chunks have been copied from their origins.
    Adopt,
}

impl Chain {
    /// The serial number of the next chunk or restart in a term. An unsafe recovery may take a chain back, but skips
    /// terms.
    #[must_use]
    pub fn next_serial(&self, term: u64) -> u64 {
        self.serial.max(term.saturating_mul(1 << 32)).saturating_add(1)
    }

    /// The end of the entries that may leave the disks.
    #[must_use]
    pub fn released_end(&self) -> Position {
        self.released.map(|(_, end)| end).unwrap_or_default()
    }

    /// The chain of a restored partition that has no entries up to the end of the `released` chunk.
    #[must_use]
    pub fn inherited(&self, owner: Owner, released: ChunkRef, end: Position) -> Self {
        Self {
            serial: self.serial,
            first_index: self.first_index,
            last: Some(released),
            end,
            released: Some((released, end)),
            origins: [&[owner], &self.origins[..]].concat(),
            ..Self::default()
        }
    }

    /// Returns the chain after the entry at `index`, or `None` if the change was made for another chain.
    #[must_use]
    pub fn after(&self, change: &Change, index: u64, log_start_offset: u64) -> Option<Self> {
        let mut next = self.clone();
        match *change {
            Change::Append { after, chunk, end, repairs } if after == self.serial => {
                next.serial = chunk.name.serial;
                next.last = Some(chunk);
                next.end = end;
                next.repairs = repairs;
            }
            Change::Restart { after, serial, start } if after == self.serial => {
                next = match self.released.filter(|(_, end)| end.offset > log_start_offset) {
                    Some((chunk, end)) => Self { last: Some(chunk), end, ..next },
                    None => Self { first_index: start.index, end: start, ..Self::default() },
                };
                next.serial = serial;
                next.branch = serial;
            }
            Change::Release { branch, chunk, end }
                if branch == self.branch && end.index > self.released_end().index =>
            {
                next.released = Some((chunk, end));
            }
            Change::Adopt => next.origins.clear(),
            _ => return None,
        }
        next.changed_at = if self.changed_at.end == index { self.changed_at.start } else { index }..index + 1;
        Some(next)
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;
    use crate::{ChunkName, Hash};

    fn chunk(serial: u64) -> ChunkRef {
        ChunkRef { name: ChunkName { serial, ..ChunkName::default() }, hash: Hash::default() }
    }

    fn at(index: u64) -> Position {
        Position { index, term: 1, offset: index * 10 }
    }

    fn append(after: u64, serial: u64) -> Change {
        Change::Append { after, chunk: chunk(serial), end: at(serial), repairs: 0 }
    }

    #[test]
    fn a_change_applies_only_to_the_chain_for_which_it_was_made() {
        let chain = Chain::default().after(&append(0, 4), 20, 0).unwrap().after(&append(4, 8), 21, 0).unwrap();
        assert_eq!((chain.end, chain.changed_at.clone()), (at(8), 20..22));
        assert_eq!(chain.after(&append(4, 9), 22, 0), None);
        let release = Change::Release { branch: 0, chunk: chunk(4), end: at(4) };
        let restart = Change::Restart { after: 8, serial: 9, start: at(6) };
        assert_eq!(chain.after(&restart, 22, 0).unwrap().after(&release, 23, 0), None, "its chunks were dropped");

        let released = chain.after(&release, 30, 0).unwrap();
        assert_eq!((released.changed_at.clone(), released.after(&release, 31, 0)), (30..31, None));
        let kept = released.after(&restart, 31, 39).unwrap();
        assert_eq!((kept.last, kept.end, kept.released_end()), (Some(chunk(4)), at(4), at(4)));
        let trimmed = released.after(&restart, 31, 40).unwrap();
        assert_eq!((trimmed.last, trimmed.end, trimmed.released), (None, at(6), None));
    }
}
