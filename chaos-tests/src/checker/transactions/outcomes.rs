//! Compares transactions with the final state: `torn-transaction`, `false-outcome` and `not-exactly-once`.

use std::collections::BTreeMap;

use super::ledger::{Ledger, Transaction};
use crate::{
    checker::{AnomalyKind, Findings},
    history::{ClientKind, Ending, LedgerCall, Operation},
};

pub(super) fn judge(ledger: &Ledger<'_>, findings: &mut Findings) {
    for transaction in &ledger.transactions {
        let Transaction { operation, call, final_count, is_aborted, .. } = *transaction;
        let kind = match call.ending {
            _ if (1..call.writes.len()).contains(&final_count) => AnomalyKind::TornTransaction,
            Ending::Committed if final_count == 0 => AnomalyKind::FalseOutcome,
            Ending::Rejected(_) if final_count > 0 && is_aborted => AnomalyKind::FalseOutcome,
            _ => continue,
        };
        findings.add_of(operation.process, kind, (operation.partition, None), || {
            format!("{final_count} of the {} records of {transaction} are committed", call.writes.len())
        });
    }
    for (operation, call) in &ledger.calls {
        if let LedgerCall::Committed { offset } = call {
            judge_group(ledger, operation, *offset, findings);
        }
    }
}

/// The committed transactions of a group have read each record below its committed offset once, and no other.
fn judge_group(ledger: &Ledger<'_>, operation: &Operation, committed: u64, findings: &mut Findings) {
    let Operation { process, partition, .. } = *operation;
    let mut add = |offset: u64, detail: String| {
        findings.add_of(process, AnomalyKind::NotExactlyOnce, (partition, offset), || detail);
    };
    let mut readers = BTreeMap::new();
    let of_group =
        ledger.transactions.iter().filter(|of| ClientKind::of(of.operation.process) == ClientKind::of(process));
    for transaction in of_group.filter(|transaction| transaction.has_committed()) {
        for (_, (offset, _)) in transaction.call.inputs.iter().filter(|(index, _)| *index == partition.index) {
            if let Some(other) = readers.insert(*offset, transaction) {
                add(*offset, format!("offset {offset} was processed by {other} and by {transaction}"));
            } else if *offset >= committed {
                add(
                    *offset,
                    format!("offset {offset} was processed by {transaction}, but the group is at {committed}"),
                );
            }
        }
    }
    for (offset, _, writer) in ledger.between(partition.index, 0, committed) {
        if writer.has_committed() && !readers.contains_key(&offset) {
            add(
                offset,
                format!("no committed transaction has processed offset {offset}, but the group is at {committed}"),
            );
        }
    }
}
