//! Checks each read separately: `aborted-read`, `open-read`, `lost-write`, `stale-end`, `stuck-reader`, and the
//! offsets.

use std::{collections::BTreeSet, ops::Range};

use super::ledger::Ledger;
use crate::{
    checker::{AnomalyKind, Findings},
    history::{Ending, LedgerCall, Operation, Read},
};

/// The number of offsets beyond an end offset that are checked. It keeps the check linear.
const BEYOND_END_MAX: u64 = 100;

pub(super) fn judge(ledger: &Ledger<'_>, findings: &mut Findings) {
    for (operation, call) in &ledger.calls {
        let mut judge = Judge { ledger, operation, findings };
        match call {
            LedgerCall::Range { is_committed, from, reads, position, end } => {
                reads.iter().for_each(|read| judge.record(*read, *is_committed));
                judge.range(reads, *from..*position, *is_committed);
                if let Some(end) = end.filter(|end| position < end) {
                    let detail = || format!("a consumer stays at offset {position}, but the end offset is {end}");
                    judge.add(AnomalyKind::StuckReader, *position, detail);
                }
            }
            LedgerCall::Open { first_offsets, stable, end } => judge.open(first_offsets, *stable, *end),
            _ => {}
        }
    }
}

struct Judge<'a> {
    ledger: &'a Ledger<'a>,
    operation: &'a Operation,
    findings: &'a mut Findings,
}

impl Judge<'_> {
    fn add(&mut self, kind: AnomalyKind, offset: u64, detail: impl FnOnce() -> String) {
        let Operation { process, partition, completed_ns, .. } = *self.operation;
        let detail = || format!("{}; seen by process {process} at {:.3} s", detail(), completed_ns as f64 / 1e9);
        self.findings.add_of(process, kind, (partition, offset), detail);
    }

    fn record(&mut self, read: Read, is_committed: bool) {
        let (offset, value) = read;
        let ledger = self.ledger;
        let index = self.operation.partition.index;
        let sent = value.and_then(|value| ledger.sent.get(&value)).filter(|sent| sent.index == index);
        let Some((value, sent)) = value.zip(sent) else {
            return self.add(AnomalyKind::Unexpected, offset, || format!("offset {offset} contains {value:?}"));
        };
        if let Some(other) = sent.offset.filter(|other| *other != offset) {
            self.add(AnomalyKind::Duplicate, offset, || format!("{value} is at offsets {other} and {offset}"));
        }
        let transaction = &ledger.transactions[sent.by];
        let detail = || format!("offset {offset} was read as committed, but belongs to {transaction}");
        let open_until_ns = transaction.call.commit_invoked_ns.unwrap_or_default();
        if is_committed && self.operation.completed_ns < open_until_ns {
            self.add(AnomalyKind::OpenRead, offset, detail);
        } else if is_committed && transaction.is_aborted {
            self.add(AnomalyKind::AbortedRead, offset, detail);
        }
    }

    /// A reader skips no committed record. Without compaction, one of uncommitted records skips none at all.
    fn range(&mut self, reads: &[Read], offsets: Range<u64>, is_committed: bool) {
        for pair in reads.windows(2).filter(|pair| pair[0].0 >= pair[1].0) {
            let before = pair[0].0;
            let offset = pair[1].0;
            self.add(AnomalyKind::NonmonotonicPoll, offset, || format!("offset {offset} was read after {before}"));
        }
        let ledger = self.ledger;
        let read = BTreeSet::from_iter(reads);
        let has_all = !is_committed && !ledger.is_compacted;
        for (offset, value, transaction) in ledger.between(self.operation.partition.index, offsets.start, offsets.end) {
            if (has_all || transaction.has_committed()) && !read.contains(&(offset, Some(value))) {
                let detail = || format!("{value} is missing at offset {offset}; it belongs to {transaction}");
                self.add(AnomalyKind::LostWrite, offset, detail);
            }
        }
    }

    /// Once a commit is acknowledged, its transaction is open in no partition, and its records are below the end.
    fn open(&mut self, first_offsets: &[u64], stable: u64, end: u64) {
        let ledger = self.ledger;
        let operation = self.operation;
        if stable != first_offsets.iter().copied().min().unwrap_or(end) {
            let detail = || format!("the last stable offset is {stable} of {end}, but {first_offsets:?} are open");
            self.add(AnomalyKind::StaleEnd, stable, detail);
        }
        let open = first_offsets.iter().map(|first| (*first, first.saturating_add(1)));
        let unfinished = open.chain([(end, end.saturating_add(BEYOND_END_MAX))]);
        for (offset, _, transaction) in
            unfinished.flat_map(|(from, to)| ledger.between(operation.partition.index, from, to))
        {
            if transaction.call.ending == Ending::Committed
                && transaction.operation.completed_ns <= operation.invoked_ns
            {
                self.add(AnomalyKind::StaleEnd, offset, || {
                    format!("offset {offset} is unfinished after {transaction}")
                });
            }
        }
    }
}
