//! The journal's part of a round.

use std::sync::Arc;

use super::{counters::Counters, dirty::Dirty, syncs::Syncs};
use crate::{journal::Journal, shared::Shared};

#[derive(Default)]
pub(super) struct Commit {
    /// Writes that their segments have accepted. Those of one log are in order.
    pub(super) writes: Vec<Dirty>,
    pub(super) closed: Vec<Arc<Shared>>,
}

impl Commit {
    pub(super) fn logs(&self) -> impl Iterator<Item = u64> {
        self.writes.iter().map(|write| &write.log).chain(&self.closed).map(|log| log.id)
    }

    /// Makes the writes durable in the journal. Those for which it has no space sync their segments.
    pub(super) fn run(self, journal: &mut Journal, syncs: &Arc<Syncs>, counters: &Counters) {
        let Self { mut writes, closed } = self;
        while !writes.is_empty() {
            let count = journal.write(&Vec::from_iter(writes.iter().map(Dirty::piece)), counters);
            if count == 0 {
                counters.count_journal_misses(writes.len());
                writes.drain(..).for_each(|write| syncs.add(write));
            }
            writes.drain(..count).for_each(|write| write.finish(&Ok(())));
        }
        journal.settle_closed(&closed);
        journal.settle_old(counters);
        journal.finish_replacement();
    }
}
