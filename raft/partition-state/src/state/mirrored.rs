//! The part of a partition's state that a mirror has written.

use quorate_log_engine::FrameKind;
use quorate_record::{BatchHeader, mirror};

use super::{Append, Outcome, PartitionState, Undo, UndoTables};

/// The prefix of a partition that was copied from another cluster.
///
/// Invariant: no mirrored entry follows another batch. The first write after a promotion therefore fences all copiers,
/// whatever metadata the leader has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Mirrored {
    /// The offset after the last mirrored entry; 0 if there is none.
    pub end_offset: u64,
    /// The leader epoch of that entry in the source, or -1.
    pub source_epoch: i32,
}

impl Mirrored {
    /// Returns the prefix that ends with the entry that has this header.
    #[must_use]
    pub fn ending_with(header: &BatchHeader, end_offset: u64) -> Self {
        Self { end_offset, source_epoch: mirror::source_epoch(header) }
    }
}

/// Returns true if an entry deletes everything before its end.
#[must_use]
pub fn moves_log_start(kind: FrameKind, header: &BatchHeader) -> bool {
    kind == FrameKind::Skip && mirror::moves_log_start(header)
}

impl PartitionState {
    /// The prefix that a mirror has written.
    #[must_use]
    pub fn mirrored(&self) -> Mirrored {
        self.mirrored
    }

    pub(crate) fn with_mirrored(self, mirrored: Mirrored) -> Self {
        Self { mirrored, ..self }
    }

    /// Returns the rejection of a mirrored entry that is to begin at `expected_end_offset`.
    #[must_use]
    pub fn refusal_of_mirrored(&self, expected_end_offset: Option<u64>) -> Option<Outcome> {
        let is_fenced = self.mirrored.end_offset != self.end_offset;
        #[cfg(feature = "planted-bugs")]
        let is_fenced = is_fenced && !quorate_planted_bugs::PlantedBug::MirrorNotFenced.is_planted();
        (is_fenced || expected_end_offset != Some(self.end_offset))
            .then_some(Outcome::EndOffsetMismatch { end_offset: self.end_offset })
    }

    /// Decides a mirrored batch or a skip.
    pub(super) fn mirror(&mut self, append: &Append<'_>) -> (Outcome, Undo) {
        let mut undo = self.undo_nothing();
        if let Some(refused) = self.refusal_of_mirrored(append.expected_end_offset) {
            return (refused, undo);
        }
        let base_offset = self.end_offset;
        self.end_offset += u64::from(append.batch.record_count.unsigned_abs());
        if moves_log_start(append.kind, append.batch) {
            self.log_start_offset = self.end_offset;
        }
        let mirrored = Mirrored::ending_with(append.batch, self.end_offset);
        undo.tables = UndoTables::Mirrored(core::mem::replace(&mut self.mirrored, mirrored));
        (Outcome::Appended { base_offset }, undo)
    }
}
