//! Finds cycles of dependencies between transactions: `read-cycle`, and G0, which is only counted.

use std::collections::BTreeSet;

use super::ledger::Ledger;
use crate::checker::{AnomalyKind, Findings};

/// No transaction depends, through the records that it has read, on one that has read its own records.
pub(super) fn judge_read_cycles(ledger: &Ledger<'_>, findings: &mut Findings) {
    let edges = ledger.transactions.iter().enumerate().flat_map(|(reader, transaction)| {
        let values = transaction.call.inputs.iter().filter_map(|(_, (_, value))| *value);
        values.filter_map(move |value| Some((ledger.sent.get(&value)?.by, reader)))
    });
    for transaction in cyclic(ledger.transactions.len(), edges.collect()).into_iter().map(|at| &ledger.transactions[at])
    {
        let process = transaction.operation.process;
        let place = (transaction.operation.partition, None);
        findings
            .add_of(process, AnomalyKind::ReadCycle, place, || format!("{transaction} is part of a cycle of reads"));
    }
}

/// Returns the number of committed transactions that no order of whole transactions explains.
pub(super) fn count_write_cycles(ledger: &Ledger<'_>) -> u64 {
    let pairs = ledger.committed().zip(ledger.committed().skip(1));
    let edges = pairs.filter(|(one, next)| one.0 == next.0 && one.1 != next.1).map(|(one, next)| (one.1, next.1));
    cyclic(ledger.transactions.len(), edges.collect()).len() as u64
}

/// Returns the vertices that are on a cycle. It uses the strongly connected components of Kosaraju and Sharir.
fn cyclic(count: usize, edges: BTreeSet<(usize, usize)>) -> BTreeSet<usize> {
    let reversed = edges.iter().map(|(from, to)| (*to, *from)).collect();
    let mut is_visited = vec![false; count];
    let order: Vec<usize> = (0..count).flat_map(|vertex| visit(&edges, vertex, &mut is_visited)).collect();
    is_visited.fill(false);
    let components = order.into_iter().rev().map(|vertex| visit(&reversed, vertex, &mut is_visited));
    let is_cycle =
        |component: &Vec<usize>| component.len() > 1 || component.iter().any(|at| edges.contains(&(*at, *at)));
    components.filter(is_cycle).flatten().collect()
}

/// Returns the unvisited vertices that can be reached from `start`, in depth-first postorder.
fn visit(edges: &BTreeSet<(usize, usize)>, start: usize, is_visited: &mut [bool]) -> Vec<usize> {
    let mut order = Vec::new();
    let mut stack = vec![(start, false)];
    while let Some((vertex, is_finished)) = stack.pop() {
        if is_finished {
            order.push(vertex);
        } else if !std::mem::replace(&mut is_visited[vertex], true) {
            stack.push((vertex, true));
            stack.extend(edges.range((vertex, 0)..=(vertex, usize::MAX)).map(|(_, to)| (*to, false)));
        }
    }
    order
}
