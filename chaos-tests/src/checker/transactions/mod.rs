//! Checks transactions. Unlike all other checks, these concern several partitions at once.
//!
//! Every transaction writes a record, and commits only after all of its records are acknowledged. So one with an
//! unknown outcome has committed if and only if a reader of committed records has seen one of them.

mod graph;
mod ledger;
mod outcomes;
mod reads;

use serde::Serialize;

use super::{AnomalyKind, Report, replicas, view::View};
use crate::history::{Call, Ending, LedgerCall, Operation, Outcome};
use ledger::Ledger;

/// The activity of transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct TransactionCounts {
    /// Transactions whose commit was acknowledged.
    pub committed: u64,
    /// Transactions that were aborted, abandoned or rejected.
    pub aborted: u64,
    /// Transactions with an unknown outcome.
    pub unknown: u64,
    /// The records that committed transactions have read.
    pub inputs: u64,
    /// Committed transactions on a cycle of write-write dependencies (G0). This is allowed.
    pub write_cycles: u64,
}

/// Compares the replicas of a partition if it belongs to the ledger. Returns false if it does not.
pub(super) fn check_partition(view: &View<'_>, operations: &[&Operation], report: &mut Report) -> bool {
    let is_ledger = operations.iter().any(|operation| matches!(operation.call, Call::Ledger(_)));
    if is_ledger {
        replicas::judge_compacted(view, &mut report.findings);
    }
    is_ledger
}

/// Checks the transactions of a history, if it has any.
pub(super) fn check(history: &[Operation], report: &mut Report) {
    let ledger = Ledger::new(history);
    let counts = &mut report.counts.transactions;
    let findings = &mut report.findings;
    for transaction in &ledger.transactions {
        match transaction.call.ending {
            Ending::Committed => counts.committed += 1,
            Ending::Aborted(_) | Ending::Rejected(_) => counts.aborted += 1,
            Ending::Unknown(_) => counts.unknown += 1,
        }
        counts.inputs += if transaction.has_committed() { transaction.call.inputs.len() as u64 } else { 0 };
    }
    for (operation, call) in &ledger.calls {
        if let LedgerCall::Settle { outcome: Outcome::Fail(why) | Outcome::Info(why) } = call {
            findings.add(AnomalyKind::HangingTransaction, (operation.partition, None), || why.clone());
        }
    }
    reads::judge(&ledger, findings);
    graph::judge_read_cycles(&ledger, findings);
    counts.write_cycles = graph::count_write_cycles(&ledger);
    if ledger.is_read_back {
        outcomes::judge(&ledger, findings);
    } else if !ledger.calls.is_empty() {
        report.inconclusive.push("the final read of the transactions did not finish".to_owned());
    }
}
