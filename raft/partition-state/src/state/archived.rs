//! The part of a partition's state that says which chunks of the archive hold its entries.

use alloc::sync::Arc;

use quorate_archive_format::{Chain, Change};

use super::{Outcome, PartitionState, Undo, UndoTables};

impl PartitionState {
    /// The archived chunks.
    pub fn chain(&self) -> &Arc<Chain> {
        &self.chain
    }

    /// Returns true if only builds with the archive can read this state.
    pub(crate) fn has_chain(&self) -> bool {
        *self.chain != Chain::default()
    }

    /// Replaces the archived chunks, as a restore does.
    pub fn with_chain(self, chain: Chain) -> Self {
        Self { chain: Arc::new(chain), ..self }
    }

    /// Decides an `Archived` entry. Nothing is released while records are read from compacted runs.
    pub(crate) fn change_chain(&mut self, index: u64, change: &Change) -> (Outcome, Undo) {
        let is_held = matches!(change, Change::Release { .. }) && self.compaction.copied_to() > self.log_start_offset;
        let Some(next) = self.chain.after(change, index, self.log_start_offset).filter(|_| !is_held) else {
            return (Outcome::StaleStep, self.undo_nothing());
        };
        let tables = UndoTables::Archived(core::mem::replace(&mut self.chain, Arc::new(next)));
        (Outcome::Noted, Undo { tables, ..self.undo_nothing() })
    }
}

impl Undo {
    pub(crate) fn changes_chain(&self) -> bool {
        matches!(self.tables, UndoTables::Archived(_))
    }
}
