//! Rebuilds a partition's state while its log is opened.

use std::sync::{Arc, LazyLock};

use quorate_log_engine::RecoveredEntry;
use quorate_partition_state::{PartitionState, Tracker};

use super::{PartitionMachine, machine::Committed};
use crate::{clock::WallClock, types::LogId};

/// The state of a partition after the entries read so far.
#[derive(Debug)]
pub(crate) struct PartitionRecovery {
    tracker: Tracker,
    /// The last state that is known to be committed. Its log index is set at the end.
    committed: Committed,
}

impl Default for PartitionRecovery {
    fn default() -> Self {
        // Its parts are copied on write, so partitions that never change them share their memory.
        static EMPTY: LazyLock<PartitionState> = LazyLock::new(PartitionState::default);
        Self { tracker: Tracker::new(EMPTY.clone()), committed: Committed::before(0, &EMPTY) }
    }
}

impl PartitionRecovery {
    /// Begins with the state of a checkpoint. A recovery uses only checkpoints with nothing uncommitted before them.
    pub(crate) fn restore(&mut self, state: PartitionState) {
        self.committed = Committed::before(0, &state);
        self.tracker = Tracker::new(state);
    }

    /// Processes the next entry. An error describes the inconsistency.
    pub(crate) fn entry(&mut self, entry: &RecoveredEntry<'_>, committed: Option<u64>) -> Result<(), String> {
        self.tracker.recover(entry, committed)?;
        if committed.is_some_and(|committed| entry.header.index <= committed) {
            self.committed = Committed::before(0, self.tracker.state());
        }
        Ok(())
    }

    /// Counts the entries read up to this log index as committed. That was not known when they were read.
    pub(crate) fn commit(&mut self, index: u64) {
        self.committed = Committed::before(0, &self.tracker.state_before(index + 1));
        self.tracker.skip_through(index);
    }

    /// The offset the next record will get.
    pub(crate) fn end_offset(&self) -> u64 {
        self.tracker.state().end_offset()
    }

    /// Returns a test whether the log may begin with a segment, given its first log index and offset, as far as is
    /// known to be committed.
    pub(crate) fn may_start_at(&self) -> impl Fn(u64, u64) -> bool + use<> {
        self.committed.may_start_at()
    }

    /// The state at the end of the log.
    pub(super) fn into_tracker(self) -> Tracker {
        self.tracker
    }

    /// The machine of a log that is known to be committed through this log id.
    pub(crate) fn into_machine(self, committed: Option<LogId>, clock: Arc<dyn WallClock>) -> Arc<PartitionMachine> {
        let end_index = committed.map_or(0, |id| id.index + 1);
        PartitionMachine::new(self.tracker, Committed { end_index, ..self.committed }, clock)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_partition_state::{KeyTable, ProducerTable};

    use crate::{clock::SystemClock, types::log_id};

    #[test]
    fn a_checkpoint_right_behind_the_commit_says_how_far_readers_may_read() {
        let mut recovery = PartitionRecovery::default();
        recovery.restore(PartitionState::new(7, 3, ProducerTable::default(), KeyTable::default()));
        assert_eq!(recovery.end_offset(), 7);
        let machine = recovery.into_machine(Some(log_id(2, 4)), Arc::new(SystemClock));
        assert_eq!(
            machine.now(),
            Committed { end_index: 5, high_watermark: 7, log_start_offset: 3, ..Committed::default() }
        );
    }
}
