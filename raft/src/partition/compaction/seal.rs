//! The `Seal` of a pass, and its wait for the transactions that are open there: only their outcome decides what is
//! copied.

use std::time::Duration;

use quorate_partition_state::compaction::Step;
use tokio::time::timeout;

use super::{
    pass::{Pass, PassError},
    plan::PassReason,
};
use crate::partition::{PartitionReplica, read::ENTRY_BYTES_MAX};

/// The time for which a pass keeps its cleaner while it waits.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// The `Seal` of a requested pass that has ended before it copied anything. The next pass uses it, since at a new one
/// further transactions may be open.
#[derive(Clone, Copy, Debug)]
pub(super) struct PostponedSeal {
    term: u64,
    index: u64,
    pub(super) end_offset: u64,
}

impl PartitionReplica {
    /// Returns the postponed `Seal`, unless another leader may have copied records since, or a newer request follows
    /// it.
    pub(super) fn postponed_seal(&self) -> Option<PostponedSeal> {
        let seal = self.cleaner.lock().postponed_seal?;
        let request = self.machine.now().compaction.pending?;
        (seal.term == self.term() && request.index < seal.index).then_some(seal)
    }
}

impl Pass<'_> {
    /// Seals the active segment. Returns the log index of the `Seal` if all batches before it can be copied, and the
    /// offset up to which they can. A requested pass needs all of them, and is postponed otherwise.
    pub(super) async fn seal(&self) -> Result<(Option<u64>, u64), PassError> {
        let postponed = self.replica.postponed_seal();
        self.replica.cleaner.lock().postponed_seal = None;
        let (index, end_offset) = match postponed {
            Some(seal) => (seal.index, seal.end_offset),
            None => {
                self.reserve_space(ENTRY_BYTES_MAX as u64)?;
                self.commit(&Step::Seal).await?
            }
        };
        let is_stable = || self.replica.stable_end() >= end_offset;
        if is_stable() || timeout(WAIT_MAX, self.replica.wait_for_visible(end_offset - 1, true)).await.is_ok() {
            return Ok((Some(index), end_offset));
        }
        if self.summary.reason != PassReason::Requested {
            return Ok((None, self.replica.stable_end().min(end_offset)));
        }
        self.replica.cleaner.lock().postponed_seal = Some(PostponedSeal { term: self.term, index, end_offset });
        Err(PassError::Postponed)
    }
}
