//! Arranges the transactions of a history, and determines which of them have committed.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    fmt::{self, Display},
};

use crate::history::{Call, Ending, LedgerCall, Operation, Transacted, Value};

#[derive(Debug)]
pub(super) struct Transaction<'a> {
    pub(super) operation: &'a Operation,
    pub(super) call: &'a Transacted,
    /// True if its client knows that it is aborted.
    pub(super) is_aborted: bool,
    /// True if a reader of committed records has returned one of its records.
    pub(super) is_seen: bool,
    /// The number of its records that the final reads of committed records have returned.
    pub(super) final_count: usize,
}

impl Transaction<'_> {
    pub(super) fn has_committed(&self) -> bool {
        self.call.ending == Ending::Committed || (self.is_seen && !self.is_aborted)
    }
}

impl Display for Transaction<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Operation { process, invoked_ns, .. } = self.operation;
        let seconds = *invoked_ns as f64 / 1e9;
        let ending = &self.call.ending;
        write!(formatter, "the transaction that process {process} began at {seconds:.3} s ({ending:?})")
    }
}

/// A record that was sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sent {
    /// The position of its transaction in [`Ledger::transactions`].
    pub(super) by: usize,
    pub(super) index: u32,
    /// The offset at which it was acknowledged, or else first read.
    pub(super) offset: Option<u64>,
}

#[derive(Debug, Default)]
pub(super) struct Ledger<'a> {
    pub(super) calls: Vec<(&'a Operation, &'a LedgerCall)>,
    pub(super) transactions: Vec<Transaction<'a>>,
    pub(super) sent: HashMap<Value, Sent>,
    /// The records whose offsets are known, by partition index and offset, each with its transaction.
    placed: BTreeSet<(u32, u64, Value, usize)>,
    pub(super) is_compacted: bool,
    /// True if a final read of committed records has reached the end of each partition.
    pub(super) is_read_back: bool,
}

impl<'a> Ledger<'a> {
    pub(super) fn new(history: &'a [Operation]) -> Self {
        let mut ledger = Self::default();
        let mut unread = BTreeSet::new();
        for operation in history {
            let Call::Ledger(call) = &operation.call else { continue };
            ledger.calls.push((operation, call));
            match call {
                LedgerCall::Create { is_compacted } => {
                    ledger.is_compacted |= *is_compacted;
                    unread.insert(operation.partition);
                }
                LedgerCall::Transaction(call) => ledger.add(operation, call),
                LedgerCall::Range { is_committed: true, position, end: Some(end), .. } if position >= end => {
                    unread.remove(&operation.partition);
                }
                _ => {}
            }
        }
        ledger.is_read_back = unread.is_empty();
        ledger.excuse_rejections();
        ledger.add_reads();
        let placed = ledger.sent.iter().filter_map(|(value, sent)| Some((sent.index, sent.offset?, *value, sent.by)));
        ledger.placed = placed.collect();
        ledger
    }

    fn add(&mut self, operation: &'a Operation, call: &'a Transacted) {
        for write in &call.writes {
            let sent = Sent { by: self.transactions.len(), index: write.index, offset: write.offset };
            self.sent.insert(Value { process: operation.process, number: write.number }, sent);
        }
        let is_aborted = matches!(call.ending, Ending::Aborted(_) | Ending::Rejected(_));
        self.transactions.push(Transaction { operation, call, is_aborted, is_seen: false, final_count: 0 });
    }

    /// A coordinator knows only the last outcome of an id. If another producer with that id may have ended a
    /// transaction before the retry of a commit, the rejection says nothing.
    fn excuse_rejections(&mut self) {
        let mut by_id: BTreeMap<u32, Vec<&Operation>> = BTreeMap::new();
        for transaction in &self.transactions {
            by_id.entry(transaction.call.id).or_default().push(transaction.operation);
        }
        for rejected in self.transactions.iter_mut().filter(|of| matches!(of.call.ending, Ending::Rejected(_))) {
            let during = rejected.call.commit_invoked_ns.unwrap_or_default()..=rejected.operation.completed_ns;
            let is_later =
                |other: &&Operation| other.process != rejected.operation.process && during.contains(&other.invoked_ns);
            rejected.is_aborted = !by_id[&rejected.call.id].iter().any(is_later);
        }
    }

    fn add_reads(&mut self) {
        let mut read_finally = BTreeSet::new();
        for (_, call) in &self.calls {
            let LedgerCall::Range { is_committed, reads, end, .. } = call else { continue };
            for (offset, value) in reads.iter().filter_map(|(offset, value)| Some((*offset, (*value)?))) {
                let Some(sent) = self.sent.get_mut(&value) else { continue };
                sent.offset.get_or_insert(offset);
                let transaction = &mut self.transactions[sent.by];
                transaction.is_seen |= is_committed;
                transaction.final_count += usize::from(*is_committed && end.is_some() && read_finally.insert(value));
            }
        }
    }

    /// Returns the records of a partition in `from..to`, with their offsets and transactions.
    pub(super) fn between(
        &self,
        index: u32,
        from: u64,
        to: u64,
    ) -> impl Iterator<Item = (u64, Value, &Transaction<'a>)> {
        let placed = self.placed.range((index, from, Value { process: 0, number: 0 }, 0)..);
        let placed = placed.take_while(move |(of, offset, ..)| *of == index && *offset < to);
        placed.map(|(_, offset, value, by)| (*offset, *value, &self.transactions[*by]))
    }

    /// Returns the partition index and the transaction of each committed record, in the order of their offsets.
    pub(super) fn committed(&self) -> impl Iterator<Item = (u32, usize)> {
        let all = self.placed.iter().map(|(index, .., by)| (*index, *by));
        all.filter(|(_, by)| self.transactions[*by].has_committed())
    }
}
